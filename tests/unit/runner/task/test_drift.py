"""Check mode predicts no change for a task whose real run gets an error that it expects."""

import pytest

MISSING = "'{{ playbook_dir }}/missing/file'"
TIGHTEN = f"file: {{path: {MISSING}, state: file, mode: o-x}}"
COMMAND = "- {command: 'true', changed_when: false}\n"


@pytest.mark.parametrize(
    "module",
    [
        TIGHTEN,
        f"file: {{path: {MISSING}, state: touch}}",
        f"file: {{path: {MISSING}, state: link, src: /}}",
        f"lineinfile: {{path: {MISSING}, line: x}}",
        f"copy: {{dest: {MISSING}, content: x}}",
        f"unarchive: {{dest: {MISSING}, src: {MISSING}, remote_src: true}}",
    ],
)
@pytest.mark.parametrize(
    "form",
    [
        COMMAND + "- {%s, failed_when: false}",
        "- {%s, ignore_errors: true, loop: [1, 2]}",
        "- ping:\n- {block: [{%s}], rescue: [{ping: }]}",
    ],
)
def test_check_mode_has_the_recap_of_a_real_run(project, module, form):
    for check in (True, False):
        run = project.tasks(form % module, "a", check=check)
        assert (run.exit_code, run.recap["a"].changed) == (0, 0)


@pytest.mark.parametrize(
    "earlier", [COMMAND, "- file: {path: '{{ playbook_dir }}/new', state: touch}\n"]
)
def test_a_file_may_be_missing_after_work_that_was_left_undone(project, earlier):
    run = project.tasks(f"{earlier}- {{block: [{TIGHTEN}], rescue: [{{fail: }}]}}", "a", check=True)
    assert run.exit_code == 0
    assert run.results("a")[-1]["changed"]


def test_a_real_change_is_still_predicted(project):
    task = "- {copy: {src: play.yml, dest: '{{ playbook_dir }}/new/'}, ignore_errors: true}"
    assert project.tasks(task, "a", check=True).recap["a"].changed == 1


def test_a_folder_is_copied_into_the_folders_that_its_own_task_creates(project):
    project.write("tree/below/file", "x")
    task = "- {copy: {src: tree, dest: '{{ playbook_dir }}/new'}, ignore_errors: true}"
    tally = project.tasks(task, "a", check=True).recap["a"]
    assert (tally.changed, tally.ignored) == (1, 0)
