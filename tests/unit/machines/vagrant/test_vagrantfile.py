"""Run the Vagrantfile in Ruby, and record its settings for libvirt. tests/vm boots the result."""

import json
import subprocess

from provision.resources import resource

RECORD = """
require "etc"
require "json"
file, architecture = ARGV
Etc.define_singleton_method(:uname) { { machine: architecture } }
$LOADED_FEATURES << "vagrant/util/subprocess.rb"
CALLS = []

class Settings
  def define(_name) = yield(self)
  def provider(name) = name == "libvirt" && yield(self)

  def method_missing(name, *values)
    CALLS << [name, values.first]
    self
  end
end

module Vagrant
  module Util
    class Subprocess; end
  end
  class MachineIndex; end
  def self.configure(_version) = yield(Settings.new)
end

load file
puts JSON.generate(CALLS)
"""


def libvirt_settings(architecture: str, monkeypatch) -> tuple[list[str], str]:
    """Return the additional arguments of QEMU, and the type of the graphical console."""
    monkeypatch.setenv("NODES", "1")
    command = ["ruby", "-e", RECORD, str(resource("Vagrantfile")), architecture]
    calls = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)
    arguments = [value["value"] for name, value in calls if name == "qemuargs"]
    return arguments, dict(calls)["graphics_type="]


def test_a_vm_with_a_bios_has_a_video_device_but_no_graphical_console(monkeypatch):
    assert libvirt_settings("x86_64", monkeypatch) == (["-device", "VGA,addr=0x10"], "none")


def test_vagrant_logs_in_at_the_port_to_which_sshd_has_moved(tmp_path, monkeypatch):
    machine = {"name": "web", "address": "192.0.2.11", "ssh_port": 2200}
    (tmp_path / "shape.json").write_text(json.dumps({"machines": [machine]}))
    monkeypatch.setenv("PROVISION_SHAPE", str(tmp_path / "shape.json"))
    command = ["ruby", "-e", RECORD, str(resource("Vagrantfile")), "x86_64"]
    calls = dict(json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout))
    assert (calls["host="], calls["port="]) == ("192.0.2.11", 2200)


def test_an_arm_vm_gets_no_device_of_a_pc(monkeypatch):
    assert libvirt_settings("aarch64", monkeypatch) == ([], "none")
