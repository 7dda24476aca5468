"""gather_facts: collect information about the host, usually as the first task of a play."""

from dataclasses import replace
from typing import Any

from provision.agent.spec import Param, Spec
from provision.errors import TaskFailed
from provision.playbook.foreign import ForeignSpec
from provision.runner.context import Action, TaskContext
from provision.runner.outcome import Result
lazy from provision.runner.foreign import call
lazy from provision.templating.filters.mappings import combine

INTERPRETER = "discovered_interpreter_python"
_MERGE = "append_rp"


def run(context: TaskContext) -> Result:
    """Return the facts of `setup`, or of the modules that a variable or setting names."""
    modules = context.scope.get("ansible_facts_modules") or context.run.options.facts_modules
    names = modules.split(",") if isinstance(modules, str) else modules
    network_os = context.scope.get("ansible_network_os")
    default_module = f"{network_os}_facts" if network_os else "setup"
    names = [
        default_module if name.strip() == "smart" else name.strip() for name in names or ["smart"]
    ]
    if names == ["setup"]:
        return _setup(context)
    facts: dict[str, Any] = {}
    for name in names:
        result = _run_module(context, name)
        if result.get("failed"):
            return result
        facts = combine(facts, result.get("ansible_facts", {}), recursive=True, list_merge=_MERGE)
    return {"changed": False, "ansible_facts": {**facts, "_ansible_facts_gathered": True}}


def _run_module(context: TaskContext, name: str) -> Result:
    spec = context.run.catalog.find(name)
    if spec is None:
        raise TaskFailed(f"there is no module '{name}' to gather facts", at=context.task.at)
    if spec.name == "setup":
        return _setup(context)
    if isinstance(spec, ForeignSpec):
        return call.run(replace(context, spec=spec, args=context.defaults_of(spec.name)))
    return context.call(spec.name, spec.validate(context.defaults_of(spec.name)))


def _setup(context: TaskContext) -> Result:
    """Return the host's facts, and the interpreter if no variable names one."""
    result = _gather(context)
    add_interpreter(context, result)
    return result


def add_interpreter(context: TaskContext, result: Result) -> None:
    """Add the host's interpreter to the facts in a result, if no variable names one."""
    python = context.scope.get("ansible_python_interpreter") or "auto"
    if str(python).startswith("auto") and "ansible_facts" in result:
        python = context.connection.target.python
        result["ansible_facts"] = {
            **result["ansible_facts"],
            INTERPRETER: python,
        }


def _gather(context: TaskContext) -> Result:
    """Return the facts from the session's start, or run `setup` if those cannot be reused."""
    names = ("gather_subset", "filter", "gather_timeout", "fact_path")
    args = context.defaults_of("setup")
    args.update({name: context.args[name] for name in names if context.args[name]})
    session = context.session
    # The session may have been opened at the start of the run, long before this batch or play.
    is_new = context.run.first_use(session) and not context.run.has_run_tasks
    # "local" is missing if the node has executable custom facts, which only run on request.
    if is_new and not args and not context.env and "local" in session.facts:
        facts = {"ansible_" + name: value for name, value in session.facts.items()}
        facts.update(gather_subset=["all"], module_setup=True)
        return {"changed": False, "ansible_facts": facts}
    return context.call("setup", context.arguments_for("setup", args))


ACTION = Action(
    Spec(
        name="gather_facts",
        summary="Collect facts about the host.",
        params=(
            Param("gather_subset", "See `setup`.", type="list"),
            Param("filter", "See `setup`.", type="list"),
            Param("gather_timeout", "See `setup`.", type="int"),
            Param("fact_path", "See `setup`.", type="path"),
            Param("parallel", "Accepted for compatibility. It has no effect.", type="bool"),
        ),
        returns=(("ansible_facts", "the facts"),),
    ),
    run,
)
