"""Debian's registry with a password. Nodes reach it on their loopback interface, through SSH."""

import base64
import json
import os
import socket
import subprocess
from contextlib import ExitStack

import bcrypt

from tests.waiting import eventually


def docker(*arguments):
    return subprocess.check_output(["docker", *map(str, arguments)], text=True).strip()


class PrivateRegistry(ExitStack):
    """Leaving its block stops it. $DOCKER_CONFIG gets the login."""

    def __init__(self, lab, folder, monkeypatch):
        super().__init__()
        self.lab, self.folder = lab, folder
        monkeypatch.setenv("DOCKER_CONFIG", str(self.folder))
        with socket.create_server(("127.0.0.1", 0)) as free:
            self.address = f"127.0.0.1:{free.getsockname()[1]}"

    def start(self):
        settings = {
            "version": "0.1",
            "storage": {"inmemory": {}},
            "http": {"addr": self.address},
            "auth": {"htpasswd": {"realm": "test", "path": "/settings/users"}},
        }
        (self.folder / "registry.yml").write_text(json.dumps(settings))
        self.set_password("first")
        image = self._load("registry:1", "--deb", "docker-registry")
        self.callback(docker, "image", "rm", image)
        options = ["--network=host", f"--user={os.getuid()}", f"--volume={self.folder}:/settings"]
        command = ["/usr/bin/docker-registry", "serve", "/settings/registry.yml"]
        self.callback(docker, "rm", "--force", docker("run", "-d", *options, image, *command))
        self.connect(self.lab.state / "ssh_config", self.lab.nodes)

    def connect(self, ssh_config, nodes):
        for node in nodes:
            ssh = ["ssh", "-F", ssh_config, "-S", "none", node]
            tunnel = subprocess.Popen([*ssh, "-NR", f"{self.address}:{self.address}"])
            self.callback(self.enter_context(tunnel).kill)
            curl = [*ssh, f"curl -s --noproxy '*' {self.address}"]
            eventually(lambda curl=curl: subprocess.call(curl) == 0, "the registry answers")

    def set_password(self, password):
        hashed = bcrypt.hashpw(password.encode(), bcrypt.gensalt(4))
        (self.folder / "users").write_bytes(b"ci:" + hashed)
        login = {"auth": base64.b64encode(f"ci:{password}".encode()).decode()}
        (self.folder / "config.json").write_text(json.dumps({"auths": {self.address: login}}))

    def publish(self, name, version):
        """Push a busybox with a text in /version, and return its whole name."""
        (file := self.folder / "version").write_text(version)
        busybox = ("--deb", "busybox-static", "--link", "/bin/sh:/bin/busybox")
        image = self._load(name, *busybox, "--add", f"{file}:/version")
        docker("push", image)
        docker("image", "rm", image)
        return image

    def _load(self, name, *contents):
        image, archive = f"{self.address}/{name}", self.folder / "image.tar"
        self.lab.run("image", "pack", image, "-o", str(archive), *contents)
        docker("load", "--input", archive)
        return image
