"""Ask a registry about an image, and tell the reasons for a failure apart."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum

from provision.agent.docker.registries import DOCKER_HUB, full_name, registry_of, split_name
from provision.agent.task import ModuleFailed
lazy from provision.agent.docker.engine_api import Engine

REGISTRY_TIMEOUT = 20.0

# An Engine reports most answers of a registry as its own error 500, so the text has to decide.
DENIED = re.compile(
    r"\bunauthorized\b|(?<!permission )\bdenied\b|(?<!proxy )authentication (is )?required"
    r"|authorization failed|insufficient_scope|(auth|bad) credentials|\b40[13] \w"
    r"|blocked due to recurrent (login|request) failures",
    re.IGNORECASE,
)
_LIMITED = re.compile(r"toomanyrequests|too many requests|rate limit", re.IGNORECASE)
_MISSING = re.compile(
    r"(manifest|name) unknown|no such manifest|\bnot found\b|was deleted or has expired",
    re.IGNORECASE,
)
_ADDRESS = re.compile(r"\S*\w/\w\S*")
"""A URL or an image's name. Its words say nothing about the failure."""


class Fault(Enum):
    """The reason why a registry gave no digest."""

    MISSING = "the registry does not have it"
    LOGIN = "the registry asks for a login"
    RATE_LIMIT = "the registry's rate limit is reached"
    NO_ANSWER = "the registry does not answer"


def classify(reason: str, status: int = 0) -> Fault:
    """Return the fault that an Engine's error stands for. An unknown one counts as no answer."""
    words = _ADDRESS.sub("", reason)
    if status == 429 or _LIMITED.search(words):
        return Fault.RATE_LIMIT
    if status in (401, 403) or DENIED.search(words):
        return Fault.LOGIN
    if status == 404 or _MISSING.search(words):
        return Fault.MISSING
    return Fault.NO_ANSWER


@dataclass(frozen=True, slots=True)
class Resolved:
    """A digest, or why there is none.

    Parameters:
        error: the Engine's own words.
        advice: the cause and its fix, unless the registry does not answer.
        fault: the default is the one that ``error`` stands for.
    """

    digest: str = ""
    error: str = ""
    advice: str = ""
    fault: Fault | None = None

    def __post_init__(self) -> None:
        if self.error and self.fault is None:
            object.__setattr__(self, "fault", classify(self.error))


def ask_registry(
    engine: Engine,
    image: str,
    login: Mapping[str, str] | None = None,
    timeout: float = REGISTRY_TIMEOUT,
) -> Resolved:
    """Ask an image's registry for its digest, through an Engine.

    Parameters:
        login: the result of ``login_header``.
    """
    path = f"/distribution/{full_name(image)}/json"
    try:
        answer = engine.waiting(timeout).request("GET", path, headers=login)
    except ModuleFailed as failure:
        reason = " ".join(getattr(failure, "reason", failure.message).split())
        status = getattr(failure, "status", 0)
    else:
        return Resolved(answer["Descriptor"].get("digest", ""))
    # Without a status, it is the Engine that did not answer.
    fault = classify(reason, status) if status else Fault.NO_ANSWER
    is_refused_name = fault is Fault.LOGIN and not login and "denied" in reason
    if is_refused_name and _is_never_private(image):
        fault = Fault.MISSING
    return Resolved("", reason, _advice(fault, image, has_login=bool(login)), fault)


def _is_never_private(image: str) -> bool:
    """Return whether only an official image of Docker Hub can have this name.

    Docker Hub refuses a repository that does not exist in the same words as a private one.
    """
    repository = split_name(image.partition("@")[0])[0]
    path = re.sub(r"^((index\.)?docker\.io/)?(library/)?", "", repository)
    return "/" not in path


def _advice(fault: Fault, image: str, *, has_login: bool) -> str:
    registry = registry_of(image)
    login = "`docker login`" if registry == DOCKER_HUB else f"`docker login {registry}`"
    send_login = f"run {login}, and deploy with --with-registry-auth"
    match fault:
        case Fault.MISSING:
            return "its registry lacks the image; check the spelling of its name and tag"
        case Fault.LOGIN if has_login:
            return (
                f"its registry refuses your login or lacks the image; run {login}, and deploy again"
            )
        case Fault.LOGIN:
            return f"its registry asks for a login, or lacks the image; {send_login}"
        case Fault.RATE_LIMIT if has_login:
            return "its registry's rate limit is reached; deploy again later"
        case Fault.RATE_LIMIT:
            return f"its registry's rate limit is reached; deploy again later, or {send_login}"
    return ""
