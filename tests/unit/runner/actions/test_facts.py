"""The gather_facts and set_fact actions set the variables of a host."""

from tests.unit.runner.harness import Project


def test_facts_contain_the_discovered_python(project: Project) -> None:
    run = project.play("""
        - hosts: a
          tasks:
            - debug: {msg: "{{ discovered_interpreter_python }}"}
    """)
    assert run.messages("a") == ["/usr/bin/python3"]


def test_only_the_first_setup_returns_the_discovered_python(project: Project) -> None:
    task = "- setup: {filter: ansible_system}\n"
    run = project.tasks(task * 2 + "- debug: {msg: '{{ discovered_interpreter_python }}'}", "a")
    first, second, _ = run.results("a")
    assert first["ansible_facts"].keys() == {"ansible_system", "discovered_interpreter_python"}
    assert second["ansible_facts"].keys() == {"ansible_system"}
    assert run.messages("a") == ["/usr/bin/python3"]


def test_facts_of_a_new_session_need_no_call(project: Project) -> None:
    run = project.play("""
        - hosts: a
          tasks:
            - debug: {msg: "{{ ansible_hostname }}"}
        - hosts: a
          tasks: []
    """)
    assert run.messages("a") == ["a"]
    # The second play gathers facts again, because tasks may have changed the host.
    assert [module for _, module, _ in run.sessions.calls] == ["setup"]


def test_the_vault_filter_can_write_an_encrypted_variable(project: Project) -> None:
    recorded = project.tasks(
        """
        - set_fact: {token: "{{ 'hush' | vault('key', wrap_object=true) }}"}
        - debug: {msg: "{{ {'token': token} | to_nice_yaml }}"}
        - debug: {msg: "{{ token | unvault('key') == 'hush' }}"}
        """,
        "a",
    )
    document, is_decrypted = recorded.messages("a")
    assert document.startswith("token: !vault |") and "hush" not in document
    assert is_decrypted is True


def test_a_later_batch_gathers_facts_that_are_newer_than_its_session(project: Project) -> None:
    run = project.play("""
        - hosts: web
          serial: 1
          tasks:
            - ping:
    """)
    calls = [(host, module) for host, module, _ in run.sessions.calls]
    assert calls == [("a", "ping"), ("b", "setup"), ("b", "ping")]
