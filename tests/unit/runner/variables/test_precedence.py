"""Variables have the same precedence as in ansible-core 2.19."""

import itertools

import pytest

from provision.errors import DataError
from provision.runner.events import Warned
from tests.unit.runner.harness import Project

# The ways to define ``x``, from the lowest precedence to the highest.
ORDER = (
    "role defaults",
    "group",
    "host",
    "play vars",
    "vars_files",
    "role vars",
    "block vars",
    "task vars",
    "include_vars",
    "set_fact",
    "role params",
    "extra vars",
)


def run_with(project: Project, ways: set[str]) -> object:
    def when(way: str, text: str) -> str:
        return text if way in ways else ""

    project.write("roles/r/defaults/main.yml", when("role defaults", "x: role defaults") or "{}")
    project.write("roles/r/vars/main.yml", when("role vars", "x: role vars") or "{}")
    project.write("vf.yml", when("vars_files", "x: vars_files") or "{}")
    project.write("iv.yml", when("include_vars", "x: include_vars") or "{}")
    project.write("group_vars/web.yml", when("group", "x: group") or "{}")
    project.write("host_vars/a.yml", when("host", "x: host") or "{}")
    project.write(
        "roles/r/tasks/main.yml",
        f"""
- include_vars: ../../../iv.yml
- set_fact: {{{when("set_fact", "x: set_fact") or "y: 1"}}}
- block:
    - debug: {{msg: "{{{{ x }}}}"}}
      vars: {{{when("task vars", "x: task vars")}}}
  vars: {{{when("block vars", "x: block vars")}}}
""",
    )
    run = project.play(
        f"""
- hosts: a
  gather_facts: false
  vars: {{{when("play vars", "x: play vars")}}}
  vars_files: [vf.yml]
  roles:
    - {{role: r, {when("role params", "x: role params") or "z: 1"}}}
""",
        extra_vars={"x": "extra vars"} if "extra vars" in ways else {},
    )
    return run.messages("a")[-1]


@pytest.mark.parametrize(("lower", "higher"), list(itertools.pairwise(ORDER)))
def test_the_variable_with_higher_precedence_wins(
    project: Project, lower: str, higher: str
) -> None:
    assert run_with(project, {lower}) == lower
    assert run_with(project, {lower, higher}) == higher


def test_variables_of_an_include_override_set_fact(project: Project) -> None:
    project.write("inc.yml", '- debug: {msg: "{{ x }} {{ y }}"}\n')
    run = project.tasks(
        """
        - set_fact: {x: fact}
        - include_tasks: inc.yml
          vars: {x: include}
          loop: [1, 2]
          loop_control: {loop_var: y}
        - debug: {msg: "{{ x }}"}
          vars: {x: task}
        """,
        hosts="a",
    )
    assert run.messages("a") == ["include 1", "include 2", "fact"]


def test_facts_override_the_inventory_but_not_plays(project: Project) -> None:
    project.write("group_vars/all.yml", "ansible_os_family: inventory\n")
    run = project.play("""
        - hosts: a
          tasks:
            - debug: {msg: "{{ ansible_os_family }} {{ ansible_facts.os_family }}"}
        - hosts: b
          vars: {ansible_os_family: play}
          tasks:
            - debug: {msg: "{{ ansible_os_family }}"}
    """)
    assert run.messages("a") == ["Debian Debian"]
    assert run.messages("b") == ["play"]


def test_variables_of_an_included_role_are_private_by_default(project: Project) -> None:
    project.write("roles/r/defaults/main.yml", "d: default\n")
    project.write("roles/r/tasks/main.yml", '- debug: {msg: "{{ d }} {{ role_name }}"}\n')
    run = project.tasks(
        """
        - include_role: {name: r}
        - debug: {msg: "{{ d | default('gone') }}"}
        - include_role: {name: r, public: true}
        - debug: {msg: "{{ d }}"}
        """,
        hosts="a",
    )
    assert run.messages("a") == ["default r", "gone", "default r", "default"]


def test_magic_variables_describe_the_play_and_its_hosts(project: Project) -> None:
    run = project.play("""
        - hosts: web
          name: the play
          gather_facts: false
          serial: 1
          tasks:
            - set_fact: {mine: "{{ inventory_hostname }}!"}
            - debug:
                msg:
                  - "{{ inventory_hostname }} {{ group_names }} {{ groups.db }}"
                  - "{{ ansible_play_batch }} {{ ansible_play_hosts_all }}"
                  - "{{ ansible_play_name }} {{ ansible_check_mode }} {{ ansible_version.major }}"
                  - "{{ hostvars['a'].mine }} {{ hostvars.c.group_names }}"
    """)
    assert run.messages("b") == [
        [
            "b ['web'] ['c']",
            "['b'] ['a', 'b']",
            "the play False 2",
            "a! ['db']",
        ]
    ]


def test_keywords_of_a_play_can_be_templates(project: Project) -> None:
    project.write("os_debian.yml", "known: late\n")
    run = project.play(
        """
        - hosts: "{{ where }}"
          vars: {facts: true}
          gather_facts: "{{ facts }}"
          vars_files: [[missing.yml, os_debian.yml], "os_{{ ansible_os_family | lower }}.yml"]
          tasks:
            - debug: {msg: "{{ known }}"}
        """,
        extra_vars={"where": "db"},
    )
    assert (run.messages("c"), run.messages("a")) == (["late"], [])


def test_failed_tasks_set_no_facts(project: Project) -> None:
    run = project.tasks(
        """
        - set_fact: {x: 1}
          failed_when: true
          ignore_errors: true
        - set_fact: {y: "{{ item }}"}
          loop: [1, 2]
          failed_when: y == 2
          ignore_errors: true
        - set_fact: {z: "{{ z | default([]) + [item] }}"}
          loop: [1, 2]
        - debug: {msg: "{{ [x is defined, y is defined, z] }}"}
        """,
        hosts="a",
    )
    assert run.messages("a") == [[False, False, [1, 2]]]


def test_a_variable_that_shadows_a_template_function_causes_a_warning(project: Project) -> None:
    playbook = """
- hosts: a
  gather_facts: false
  tasks:
    - set_fact: {query: 1, other: 2}
"""
    (warning,) = project.play(playbook).of(Warned)
    assert warning.message == "Found variable using reserved name 'query'."


@pytest.mark.parametrize(
    ("private", "seen"),
    [
        (None, "role none public none"),
        (False, "role none public included"),
        (True, "none none public none"),
    ],
)
def test_variables_of_roles_can_be_private(
    project: Project, private: bool | None, seen: str
) -> None:
    for name in ("role", "hidden", "public", "included"):
        project.write(f"roles/{name}/vars/main.yml", f"{name}_variable: {name}\n")
        project.write(f"roles/{name}/defaults/main.yml", f"{name}_default: {name}\n")
        project.write(
            f"roles/{name}/tasks/main.yml", f"- assert: {{that: {name}_variable == {name}_default}}"
        )
    run = project.play(
        """
        - hosts: a
          gather_facts: false
          roles: [role]
          tasks:
            - import_role: {name: hidden, public: false}
            - import_role: {name: public, public: true}
            - include_role: {name: included}
            - debug:
                msg: >-
                  {{ role_variable | default('none') }}
                  {{ hidden_default | default('none') }}
                  {{ public_variable | default('none') }}
                  {{ included_default | default('none') }}
        """,
        private_role_vars=private,
    )
    assert run.messages("a") == [seen]


def test_a_name_in_vars_files_can_use_an_earlier_file(project: Project) -> None:
    project.write("common.yml", "stage: test")
    project.write("test.yml", "port: 8080")
    run = project.play("""
        - hosts: a
          gather_facts: false
          vars_files: [common.yml, "{{ stage }}.yml"]
          tasks: [debug: {msg: "{{ port }}"}]
    """)
    assert run.results("a")[0]["msg"] == 8080


def test_an_error_in_vars_files_ends_a_play_without_tasks(project: Project) -> None:
    project.write("v.yml", "{ }}")
    with pytest.raises(DataError, match="YAML parsing failed"):
        project.play("[{hosts: a, gather_facts: false, vars_files: [v.yml]}]")


def test_plays_use_only_the_group_vars_next_to_their_file(project: Project) -> None:
    for own, other in (("a", "b"), ("b", "a")):
        project.write(f"{own}/group_vars/all.yml", f"{own}: 1")
        task = f"assert: {{that: [{own} is defined, {other} is undefined]}}"
        project.write(f"{own}/p.yml", f"- {{hosts: all, gather_facts: no, tasks: [{task}]}}")
    assert project.play("[import_playbook: a/p.yml, import_playbook: b/p.yml]").exit_code == 0


def test_commands_of_lookups_in_roles_run_next_to_the_playbook(project: Project) -> None:
    project.write(
        "roles/web/tasks/main.yml", """- debug: {msg: "{{ lookup('pipe', 'ls -d r*') }}"}"""
    )
    assert project.play("- {hosts: a, gather_facts: no, roles: [web]}").messages("a") == ["roles"]


def test_a_fact_of_a_host_without_facts_has_ansibles_error_and_a_hint(project: Project) -> None:
    (result,) = project.tasks("- debug: {msg: '{{ hostvars.b.ansible_os }}'}", "a").results("a")
    assert "object of type 'HostVarsVars' has no attribute 'ansible_os'" in result["msg"]
    assert "has no facts" in result["hint"]
