"""Run a foreign module on a node, and return its result."""

import contextlib
import json
import re
from collections.abc import Mapping
from typing import Any

from provision.agent.foreign_start import SECRETS_PREFIX
from provision.errors import TaskFailed
from provision.installed_ansible import NEWEST_FOLLOWED, installed_ansible
from provision.playbook.foreign import ForeignSpec
from provision.runner.context import TaskContext
from provision.runner.foreign.program import Executable, program_of
from provision.runner.outcome import PARSED, Result, add_lines
from provision.runner.private_values import spellings

_TYPE = "__ansible_type"
_NEW_SECRETS = "_ansible_new_secrets"
_SECRETS_LINE = re.compile(rf"\n{re.escape(SECRETS_PREFIX)}(.*)\n")


def run(context: TaskContext) -> Result:
    """Run a foreign module on the node. Raises Unreachable or TaskFailed."""
    spec = context.spec
    assert isinstance(spec, ForeignSpec)
    if spec.refusal:
        raise TaskFailed(spec.refusal, at=context.task.at, hint=spec.hint)
    foreign = context.run.catalog.foreign
    program = program_of(spec, foreign.collections, tuple(foreign.utilities))
    params = {**context.args, **_internal_params(context)}
    if isinstance(program, Executable):
        report = context.call(
            "foreign",
            {
                "interpreter": _interpreter(program, context),
                "arguments": program.arguments(params),
                "remote_tmp": context.remote_tmp,
            },
            program.with_params(params),
        )
    else:
        args = {
            "name": program.name,
            "params": params,
            "bundle": program.payload.name,
            "library": program.library,
            "checksum": program.payload.checksum,
            "remote_tmp": context.remote_tmp,
        }
        # A background job cannot ask for the content later.
        content = program.payload.zipped() if context.job_directory else b""
        report = context.call("foreign", args, content)
        if report.get("need_content"):
            report = context.call("foreign", args, program.payload.zipped())
    if "module_stdout" not in report:
        return report  # the module timed out, could not be started, or runs in the background
    result = result_of(spec.name, take_secrets(context, report))
    add_lines(result)
    return result


def take_secrets(context: TaskContext, report: Result) -> Result:
    """Hide the secrets that a module has reported, and return the report without their list.

    Parameters:
        report: The agent's result with module_stdout and module_stderr.
    """
    declared: list[str] = []
    for line in _SECRETS_LINE.findall(report["module_stderr"]):
        with contextlib.suppress(ValueError, RecursionError):
            declared += _texts(json.loads(line))
    context.censor.add_secrets([text for secret in declared for text in spellings(secret)])
    if declared and _results_keep_secrets():
        context.run.secrets.add(declared)
    if _NEW_SECRETS in report["module_stdout"]:
        raw_result, _ = _find_json(report["module_stdout"])
        context.run.secrets.add(_texts(plain((raw_result or {}).get(_NEW_SECRETS))))
    return {**report, "module_stderr": _SECRETS_LINE.sub("", report["module_stderr"])}


def _texts(values: Any) -> list[str]:
    return [str(value) for value in values] if isinstance(values, list) else []


def _results_keep_secrets() -> bool:
    """Return whether Ansible's library leaves secrets in results, where later tasks find them."""
    ansible = installed_ansible()
    if ansible is None:
        return False
    has_registry = (ansible.core / "module_utils" / "secrets.py").is_file()
    return has_registry or ansible.release > NEWEST_FOLLOWED


def _internal_params(context: TaskContext) -> dict[str, Any]:
    """Return the parameters that tell a module how it is run.

    https://docs.ansible.com/ansible/latest/dev_guide/developing_program_flow_modules.html#internal-arguments
    """
    ansible = installed_ansible()
    return {
        "_ansible_check_mode": context.check,
        "_ansible_diff": context.diff,
        "_ansible_no_log": context.censor.no_log,
        "_ansible_debug": False,
        "_ansible_verbosity": context.run.options.verbosity,
        "_ansible_version": ansible.version if ansible else "",
        "_ansible_module_name": context.spec.name,
        "_ansible_keep_remote_files": False,
    }


def _interpreter(program: Executable, context: TaskContext) -> list[str]:
    """Return a script's interpreter command. An empty first word means the agent's Python."""
    if not program.interpreter:
        return []
    words = list(program.interpreter)
    if words[0].endswith("/env") and len(words) > 1:
        del words[0]
    name = words[0].rpartition("/")[2]
    if name.startswith("python"):
        words[0] = ""
    else:
        words[0] = str(context.scope.get(f"ansible_{name}_interpreter") or words[0])
    return words


def result_of(name: str, report: Mapping[str, Any]) -> Result:
    """Return the result that a foreign module printed.

    Parameters:
        report: The agent's result with rc, module_stdout and module_stderr.
    """
    raw_result, trailing_text = _find_json(report["module_stdout"])
    if raw_result is None:
        return _failure_without_result(name, report)
    result: Result = {
        key: plain(value)
        for key, value in raw_result.items()
        if key != "invocation" and not str(key).startswith("_ansible_")
    }
    result[PARSED] = True
    if "msg" not in result and isinstance(error := result.get("exception"), str) and error:
        result["msg"] = f"Task failed: Module failed: {error.strip().splitlines()[-1]}"
    if trailing_text:
        warnings = result.get("warnings")
        warnings = warnings if isinstance(warnings, list) else [warnings] if warnings else []
        result["warnings"] = [*warnings, f"{name} also printed: {trailing_text}"]
    return result


def _find_json(text: str) -> tuple[dict[str, Any] | None, str]:
    """Return the first JSON object that is on lines of its own, and the text after it.

    Binary output often has ``{}`` somewhere, which must not be mistaken for a successful result.
    """
    decoder = json.JSONDecoder()
    for line in re.finditer(r"^[ \t]*(?=\{)", text, re.MULTILINE):
        try:
            value, end = decoder.raw_decode(text, line.end())
        except ValueError, RecursionError:
            continue
        last_line, _, rest = text[end:].partition("\n")
        if isinstance(value, dict) and not last_line.strip():
            return value, rest.strip()
    return None, ""


def _failure_without_result(name: str, report: Mapping[str, Any]) -> Result:
    output = (report["module_stderr"] or report["module_stdout"]).strip()
    last_line = output.splitlines()[-1] if output else "it printed nothing"
    result: Result = {
        "changed": False,
        "failed": True,
        PARSED: False,
        "msg": f"{name} ended with status {report['rc']} and without a result: {last_line}",
        "rc": report["rc"],
        "module_stdout": report["module_stdout"],
        "module_stderr": report["module_stderr"],
    }
    if "Traceback (most recent call last)" in output:
        result["exception"] = output
    return result


def plain(value: Any) -> Any:
    """Return a value without the marks and the data that ansible-core adds for itself."""
    if isinstance(value, list):
        return [plain(inner) for inner in value]
    if not isinstance(value, dict):
        return value
    kind = value.get(_TYPE)
    if kind is None:
        return {
            key: plain(inner)
            for key, inner in value.items()
            if not str(key).startswith("_ansible_")  # ansible-core's own data
        }
    fields = {key: plain(inner) for key, inner in value.items() if key not in (_TYPE, "event")}
    if kind == "DeprecationSummary":
        origin = fields.get("deprecator") or {}
        collection = ".".join(str(origin.get("resolved_name") or "").split(".")[:2])
        return {"msg": _message(value), **fields, "collection_name": collection or None}
    if "event" in value:
        return _message(value)
    return fields.get("value", fields)


def _message(summary: dict[str, Any]) -> str:
    event = summary.get("event")
    return str(event.get("msg") or "") if isinstance(event, dict) else str(event)
