"""Create and remove secrets and configs: named, immutable data in a swarm.

An Engine does not return a secret's data. A label contains its hash, with the same name and format
as in community.docker, so that both detect the same changes.
"""

from __future__ import annotations

import base64
import binascii
import hashlib
from typing import Any, Callable, Dict, List, Optional, Tuple

from provision.agent.conversion import to_json, to_text
from provision.agent.docker.connection import CONNECTION, text_values
from provision.agent.docker.engine_api import Engine, EngineError, segment
from provision.agent.docker.swarm import find_named, require_manager
from provision.agent.filesystem import files
from provision.agent.spec import Param
from provision.agent.task import ModuleTask

HASH_LABEL = "ansible_key"
VERSION_LABEL = "ansible_version"
HTTP_CONFLICT = 409


def params(kind: str) -> Tuple[Param, ...]:
    """Return the parameters of docker_secret or docker_config.

    Parameters:
        kind: ``secret`` or ``config``.
    """
    return (
        Param("name", f"The {kind}'s name.", required=True),
        Param("state", default="present", choices=("present", "absent")),
        Param(
            "data",
            f"The {kind} itself. A list or dict is stored as JSON.",
            structure="keep",
            secret=kind == "secret",
        ),
        Param("data_is_b64", "data is base64.", type="bool", default=False),
        Param("data_src", "A file on the node with the data.", type="path"),
        Param("labels", "Its labels. A new or changed label recreates it.", type="dict"),
        Param("force", "Recreate it even without changes.", type="bool", default=False),
        Param(
            "rolling_versions",
            "Create NAME_v1, NAME_v2 and so on, so that services can switch to the next version.",
            type="bool",
            default=False,
        ),
        Param(
            "versions_to_keep",
            "How many versions to keep, including the newest. -1 keeps all. Those in use stay.",
            type="int",
            default=5,
        ),
        *CONNECTION,
    )


def make_run_function(kind: str, extra: Callable[[ModuleTask], Dict[str, Any]]) -> Any:
    """Return the function ``run`` of docker_secret or docker_config.

    Parameters:
        extra: takes the task and returns additional keys for the Spec.
    """

    def body(task: ModuleTask, engine: Engine) -> Dict[str, Any]:
        require_manager(engine)
        return _StoredData(kind, task, engine, extra(task)).run()

    return body


class _StoredData:
    def __init__(self, kind: str, task: ModuleTask, engine: Engine, extra: Dict[str, Any]) -> None:
        self._kind = kind
        self._task = task
        self._engine = engine
        self._extra = extra
        self._name = task.args["name"]

    def run(self) -> Dict[str, Any]:
        if self._task.args["state"] == "absent":
            versions = (
                self._versions() if self._task.args["rolling_versions"] else self._exact_match()
            )
            self._require_unused(versions)
            for version in versions:
                self._remove(version)
            return {"changed": bool(versions)}
        return self._present(self._data())

    def _present(self, spellings: List[bytes]) -> Dict[str, Any]:
        labels = text_values(self._task.args["labels"])
        hashes = [hashlib.sha224(data).hexdigest() for data in spellings]
        rolling = self._task.args["rolling_versions"]
        versions = self._versions() if rolling else self._exact_match()
        newest = versions[-1] if versions else None
        if newest and not self._task.args["force"] and self._is_current(newest, labels, hashes):
            result = self._result(False, newest["ID"], newest["Spec"]["Name"])
            if HASH_LABEL not in (newest["Spec"].get("Labels") or {}):
                problem = f"{self._kind} {self._name} was created by another client"
                result["warnings"] = [f"{problem}; use force=true to replace it"]
            return result
        name = self._name
        labels[HASH_LABEL] = hashes[0]
        if rolling:
            number = _version_number(newest) + 1 if newest else 1
            labels[VERSION_LABEL] = str(number)
            name = f"{self._name}_v{number}"
        elif newest:
            self._require_unused([newest])
        identity = None
        if not self._task.check:
            text = base64.b64encode(spellings[0]).decode()
            body = dict(self._extra, Name=name, Labels=labels, Data=text)
            identity = self._create(body, None if rolling else newest)
        if rolling:
            self._remove_old_versions(versions)
        return self._result(True, identity, name)

    def _create(self, body: Dict[str, Any], replaced: Optional[Dict[str, Any]]) -> str:
        path = f"/{self._kind}s/create"
        try:
            return str(self._engine.post(path, body)["ID"])
        except EngineError as error:
            # The swarm looks at the name last, so a conflict proves that it accepts the rest.
            if replaced is None or error.status != HTTP_CONFLICT:
                raise
        self._remove(replaced)
        return str(self._engine.post(path, body)["ID"])

    def _is_current(
        self, stored: Dict[str, Any], labels: Dict[str, str], hashes: List[str]
    ) -> bool:
        if stored["Spec"].get("Templating") != self._extra.get("Templating"):
            return False
        current = stored["Spec"].get("Labels") or {}
        if HASH_LABEL not in current:
            return True  # another client created it, so only force replaces it
        return current[HASH_LABEL] in hashes and all(
            current.get(key) == text
            for key, text in labels.items()
            if key not in (HASH_LABEL, VERSION_LABEL)
        )

    def _data(self) -> List[bytes]:
        """Return the data to store, then other spellings of it."""
        args = self._task.args
        if args["data_src"]:
            return [files.read_bytes(args["data_src"])]
        if args["data"] is None:
            raise self._task.fail(f"{self._kind} {self._name}: data or data_src is required")
        # Ansible stores a list or dict in Python's notation, which stays in place.
        texts = [to_json(args["data"]), to_text(args["data"])]
        if args["data_is_b64"]:
            try:
                return [base64.b64decode("".join(texts[0].split()), validate=True)]
            except (binascii.Error, ValueError):
                raise self._task.fail(
                    "data is not valid base64; remove data_is_b64 or encode it"
                ) from None
        return [text.encode("utf-8", "surrogateescape") for text in texts]

    def _exact_match(self) -> List[Dict[str, Any]]:
        stored = find_named(self._engine, self._kind + "s", self._name)
        return [stored] if stored and stored["Spec"]["Name"] == self._name else []

    def _versions(self) -> List[Dict[str, Any]]:
        filters = {"filters": {"name": [self._name + "_v"]}}
        candidates = self._engine.get(f"/{self._kind}s", filters)
        versions = [
            candidate
            for candidate in candidates
            if candidate["Spec"]["Name"].rpartition("_v")[0] == self._name
            and _version_number(candidate)
        ]
        return sorted(versions, key=_version_number)

    def _remove_old_versions(self, versions: List[Dict[str, Any]]) -> None:
        keep = self._task.args["versions_to_keep"]
        if keep < 0:
            return
        for version in versions[: max(0, len(versions) + 1 - max(keep, 1))]:
            if not self._services_using(version):
                self._remove(version)

    def _require_unused(self, versions: List[Dict[str, Any]]) -> None:
        # In check mode, an earlier task may only have pretended to release them.
        for version in [] if self._task.check else versions:
            services = self._services_using(version)
            if services:
                raise self._task.fail(
                    f"cannot remove {self._kind} {version['Spec']['Name']}: it is in use by "
                    f"{', '.join(services)}; take it out of these services first, or use "
                    "rolling_versions to change its data"
                )

    def _services_using(self, stored: Dict[str, Any]) -> List[str]:
        title = self._kind.capitalize()
        names = []
        for service in self._engine.get("/services"):
            container = service["Spec"]["TaskTemplate"].get("ContainerSpec") or {}
            if any(
                entry.get(title + "ID") == stored["ID"]
                for entry in container.get(title + "s") or ()
            ):
                names.append(service["Spec"]["Name"])
        return sorted(names)

    def _remove(self, stored: Dict[str, Any]) -> None:
        if not self._task.check:
            self._engine.delete(f"/{self._kind}s/{segment(stored['ID'])}")

    def _result(self, changed: bool, identity: Optional[str], name: str) -> Dict[str, Any]:
        return {"changed": changed, f"{self._kind}_id": identity, f"{self._kind}_name": name}


def _version_number(stored: Dict[str, Any]) -> int:
    """Return the number of a rolling version, or 0."""
    text = stored["Spec"]["Name"].rsplit("_v", 1)[-1]
    return int(text) if text.isdigit() else 0
