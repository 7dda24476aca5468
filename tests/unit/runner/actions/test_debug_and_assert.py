"""The debug and assert actions evaluate expressions and report the results."""

from tests.unit.runner.harness import Project


def test_assert_returns_the_false_condition(project: Project) -> None:
    run = project.tasks("- assert: {that: ['1 == 1', '1 == 2'], fail_msg: wrong}", hosts="a")
    result = run.results("a")[0]
    assert (result["assertion"], result["evaluated_to"], result["msg"]) == (
        "1 == 2",
        False,
        "wrong",
    )


def test_debug_shows_undefined_variables_without_failing(project: Project) -> None:
    run = project.tasks("- debug: {var: nothing.at.all}\n- debug: {var: 1 + 1}", hosts="a")
    assert run.exit_code == 0
    assert run.results("a")[0]["nothing.at.all"] == "<< error 1 - 'nothing' is undefined >>"
    assert run.results("a")[1]["1 + 1"] == 2


def test_debug_shows_that_a_variable_is_omitted(project: Project) -> None:
    run = project.tasks(
        """
        - debug: {var: x}
          vars: {x: "{{ omit }}"}
    """,
        hosts="a",
    )
    (result,) = run.results("a")
    assert result["x"] == "<<Omit>>"
    assert "could not be omitted" in result["warnings"][0]
