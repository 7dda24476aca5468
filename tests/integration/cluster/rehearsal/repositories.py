"""Generate small Ansible repositories from a seed. No playbook installs a package.

Every play writes below ``FOLDER``, so that its files show what it saw.
"""

import enum
import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

FOLDER = "/srv/site"
ALIAS = "cache.example.test"

_HOSTS = {"web1.example.test": "web", "db1": "db", "web2": "web"}


class Verdict(enum.Enum):
    PASSED = enum.auto()
    FAILED = enum.auto()
    NOT_IDEMPOTENT = enum.auto()
    LOCKED_OUT = enum.auto()


@dataclass(frozen=True)
class Login:
    """The only login of new servers. A user other than root has sudo."""

    user: str
    sudo_password: str
    port: int


@dataclass(frozen=True)
class Addresses:
    public: str
    private: str


_PREPARATION = """
- name: Prepare the folder
  hosts: servers
  become: true
  tasks:
    - file: {path: "{{ folder }}", state: directory, mode: "0755"}
"""

PIECES = {
    "templates": """
- name: Render what the inventory says
  hosts: all
  become: true
  gather_facts: false
  tasks:
    - template: {src: peers.j2, dest: "{{ folder }}/peers-{{ inventory_hostname }}", mode: "0640"}
""",
    "own files": """
- name: Write as the login
  hosts: servers
  tasks:
    - file:
        path: "{{ folder }}/app"
        state: directory
        owner: "{{ ansible_user }}"
        group: "{{ ansible_user }}"
        mode: "0750"
      become: true
    - copy:
        content: >-
          {{ ansible_facts.user_id }} {{ ansible_facts.user_dir }} {{ ansible_facts.user_shell }}
        dest: "{{ folder }}/app/login"
        mode: "0600"
    - shell: echo "$SSH_CONNECTION" | cut -d ' ' -f 4 > {{ folder }}/app/port
      args: {creates: "{{ folder }}/app/port"}
    - shell: sudo -kn true 2> /dev/null; echo $? > {{ folder }}/app/sudo
      args: {creates: "{{ folder }}/app/sudo"}
""",
    "service": """
- name: Start a service on the database server
  hosts: db
  become: true
  gather_facts: false
  tasks:
    - copy: {src: serve.py, dest: "{{ folder }}/serve.py", mode: "0755"}
    - template: {src: site.service.j2, dest: /etc/systemd/system/site.service, mode: "0644"}
    - systemd: {name: site, state: started, daemon_reload: true}
    - wait_for: {host: "{{ private_ip }}", port: 8080, timeout: 30}
- name: Call the service by address and by name
  hosts: web
  become: true
  gather_facts: false
  tasks:
    - uri:
        url: "http://{{ item }}:8080/caller"
        return_content: true
        use_proxy: false
        timeout: 5
      loop: ["{{ hostvars.db1.private_ip }}", "{{ hostvars.db1.ansible_host }}", db1]
      register: calls
    - copy:
        content: "{{ calls.results | map(attribute='content') | join(', ') }}"
        dest: "{{ folder }}/calls"
        mode: "0644"
""",
    "controller": """
- name: Check the servers from the controller
  hosts: localhost
  gather_facts: false
  tasks:
    - wait_for:
        host: "{{ hostvars[item].ansible_host }}"
        port: "{{ hostvars[item].ansible_port | default(22) }}"
        search_regex: OpenSSH
        timeout: 15
      loop: "{{ groups.servers }}"
- name: Call the service from the controller
  hosts: db
  gather_facts: false
  tasks:
    - uri: {url: "http://{{ private_ip }}:8080/", return_content: true, use_proxy: false}
      delegate_to: localhost
      register: health
    - copy: {content: "{{ health.content }}", dest: "{{ folder }}/health", mode: "0644"}
      become: true
""",
    "delegation": """
- name: Register the web servers
  hosts: web
  become: true
  gather_facts: false
  tasks:
    - copy:
        content: "{{ inventory_hostname }} {{ private_ip }} {{ greeting }}"
        dest: "{{ folder }}/client-{{ inventory_hostname }}"
        mode: "0644"
      delegate_to: "{{ groups.db | first }}"
""",
    "run_once": """
- name: Migrate once
  hosts: servers
  become: true
  gather_facts: false
  tasks:
    - shell: echo {{ inventory_hostname }} of {{ ansible_play_hosts | length }} > {{ folder }}/once
      args: {creates: "{{ folder }}/once"}
      run_once: true
""",
    "handlers": """
- name: Notify a handler
  hosts: servers
  become: true
  gather_facts: false
  serial: 2
  tasks:
    - lineinfile: {path: "{{ folder }}/app.conf", line: "bind {{ private_ip }}", create: true}
      notify: Reload the app
  handlers:
    - name: Reload the app
      shell: echo reloaded >> {{ folder }}/reloads
""",
    "hardening": """
- name: Harden sshd
  hosts: servers
  become: true
  gather_facts: false
  tasks:
    - copy:
        content: |
          PermitRootLogin {{ 'prohibit-password' if ansible_user == 'root' else 'no' }}
          AllowUsers {{ ansible_user }}
        dest: /etc/ssh/sshd_config.d/20-hardening.conf
        mode: "0644"
      notify: Reload sshd
  handlers:
    - name: Reload sshd
      service: {name: ssh, state: reloaded}
""",
}

FAULTS = {
    "forgotten become": """
- name: Forget become
  hosts: db
  gather_facts: false
  tasks:
    - copy: {content: "{{ greeting }}", dest: "{{ folder }}/motd", mode: "0644"}
""",
    "broken template": """
- name: Render a broken template
  hosts: web
  become: true
  gather_facts: false
  tasks:
    - template: {src: broken.j2, dest: "{{ folder }}/balancer.conf", mode: "0644"}
""",
    "not idempotent": """
- name: Append a line each time
  hosts: db
  become: true
  gather_facts: false
  tasks:
    - shell: echo {{ ansible_host }} >> {{ folder }}/runs
""",
    "lockout": """
- name: Lock the login out
  hosts: db
  become: true
  gather_facts: false
  tasks:
    - copy: {content: "DenyUsers {{ ansible_user }}", dest: /etc/ssh/sshd_config.d/10-deny.conf}
      notify: Reload sshd
  handlers:
    - name: Reload sshd
      service: {name: ssh, state: reloaded}
""",
}

_FILES = {
    "templates/peers.j2": """\
{{ greeting }} from {{ ansible_user }}@{{ ansible_host }}:{{ ansible_port | default(22) }}
{{ group_names | join(' ') }}
{% for name in groups.all %}
{{ name }} {{ hostvars[name].ansible_host }} {{ hostvars[name].private_ip }}
{% endfor %}
""",
    "templates/broken.j2": "server {{ hostvars[groups.db[0]].privat_ip }}\n",
    "templates/site.service.j2": """\
[Service]
{% set addresses = [ansible_host, private_ip] | unique %}
ExecStart={{ folder }}/serve.py {{ inventory_hostname }} {{ addresses | join(' ') }}
""",
    "files/serve.py": """\
#!/usr/bin/python3
import socketserver, sys, threading
from http.server import BaseHTTPRequestHandler

class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(sys.argv[1].encode())
        if self.path == "/caller":
            own_address = self.connection.getsockname()[0]
            self.wfile.write(f" at {own_address} from {self.client_address[0]}".encode())

for address in sys.argv[2:]:
    threading.Thread(target=socketserver.TCPServer((address, 8080), Handler).serve_forever).start()
""",
}


@dataclass(frozen=True)
class Repository:
    """The choices from which a repository is written.

    Parameters:
        hosts: one name per server.
        plays: keys of ``PIECES`` and ``FAULTS``, in the playbook's order.
        has_alias: whether the server db1 has a second name.
        has_private_network: whether ``private_ip`` differs from ``ansible_host``.
        variables_folder: the folder with group_vars.
    """

    hosts: Sequence[str]
    login: Login
    plays: Sequence[str]
    has_alias: bool
    has_private_network: bool
    variables_folder: str

    @property
    def verdict(self) -> Verdict:
        """Return the verdict that the playbook deserves."""
        needs_become = self.login.user != "root"
        if "broken template" in self.plays or (needs_become and "forgotten become" in self.plays):
            return Verdict.FAILED
        if "lockout" in self.plays:
            return Verdict.LOCKED_OUT
        return Verdict.NOT_IDEMPOTENT if "not idempotent" in self.plays else Verdict.PASSED

    def write(
        self, folder: Path, addresses: Mapping[str, Addresses], ssh: Mapping[str, str]
    ) -> None:
        """Write site.yml and production/hosts.yml, given the variables for keys in ``ssh``."""
        variables: dict[str, Any] = {"folder": FOLDER, "greeting": "hello", **ssh}
        variables["ansible_user"] = self.login.user
        if self.login.port != 22:
            variables["ansible_port"] = self.login.port
        if self.login.sudo_password:
            variables["ansible_become_password"] = self.login.sudo_password
        texts = PIECES | FAULTS
        files = {
            **_FILES,
            "site.yml": _PREPARATION + "".join(texts[name] for name in self.plays),
            "production/hosts.yml": yaml.safe_dump(self._inventory(addresses), sort_keys=False),
            f"{self.variables_folder}/group_vars/all.yml": yaml.safe_dump(variables),
            f"{self.variables_folder}/group_vars/web.yml": "greeting: welcome\n",
        }
        for name, text in files.items():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_text(text)

    def _inventory(self, addresses: Mapping[str, Addresses]) -> dict[str, Any]:
        def variables(host: str) -> dict[str, str]:
            return {"ansible_host": addresses[host].public, "private_ip": addresses[host].private}

        groups: dict[str, Any] = {"web": {"hosts": {}}, "db": {"hosts": {}}}
        for host in self.hosts:
            groups[_HOSTS[host]]["hosts"][host] = variables(host)
        # The second name is not among the servers, because two hosts would race for one file.
        inventory: dict[str, Any] = {"servers": {"children": groups}}
        if self.has_alias:
            inventory["cache"] = {"hosts": {ALIAS: variables("db1")}}
        return inventory


def generate(seed: int) -> Repository:
    """Return a repository. Consecutive seeds take turns with the faults and the logins."""
    chance = random.Random(seed)
    fault = [None, *FAULTS][seed % (len(FAULTS) + 1)]
    user, password = [("deploy", "open sesame"), ("admin", ""), ("root", "")][seed % 3]
    plays = chance.sample(list(PIECES), chance.randint(4, len(PIECES)))
    if "controller" in plays:  # It calls the service.
        plays = [name for name in plays if name != "service"]
        plays.insert(plays.index("controller"), "service")
    if fault == "lockout":  # Whether a later play needs a new login is not defined.
        plays.append(fault)
    elif fault:
        plays.insert(chance.randint(len(plays) // 2, len(plays)), fault)
    return Repository(
        hosts=list(_HOSTS)[: chance.choice([2, 2, 3])],
        login=Login(user, password, chance.choice([22, 2222])),
        plays=plays,
        has_alias=chance.random() < 0.5,
        has_private_network=chance.random() < 0.5,
        variables_folder=chance.choice(["production", "."]),
    )
