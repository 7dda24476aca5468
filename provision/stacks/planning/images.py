"""Choose the exact image of each service, so that only a deployment changes what runs.

Swarm pulls a plain tag again at every start of a task. An image from a registry therefore gets its
digest, and a pushed or built one a tag of its own, which no registry has.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping

from provision.agent.docker.registries import full_name, is_id
from provision.agent.docker.stack_specs import IMAGE_LABEL
from provision.cluster.images.availability import Fault, Resolved
from provision.cluster.images.names import PLAIN_LABEL, is_version_of, plain_name, version_name
from provision.cluster.placement.rules import allowed, candidates
from provision.errors import TaskFailed
from provision.stacks.planning.plan import Plan
from provision.stacks.request import Request
from provision.stacks.snapshot import AskImage, AskRegistry, Image
from provision.stacks.specs import Row, Spec, container, image_of, repository, short_name
from provision.stacks.steps import Step
from provision.stacks.steps.images import ForgetPush, NameImage, SendImage


def _is_same_name(first: str, second: str) -> bool:
    return len({short_name(full_name(name.partition("@")[0])) for name in (first, second)}) == 1


def _why_unknown(doubt: Fault) -> str:
    return (
        "the containerd image store does not tell pulled images from loaded ones, and "
        f"{doubt.value}; `provision image push` marks an image as your own build"
    )


def written_name(spec: Row) -> str:
    """Return a service's image as its file names it."""
    return str((spec.get("Labels") or {}).get(IMAGE_LABEL) or image_of(spec))


def pinned_name(spec: Row) -> str:
    """Return the tag in a service's file if the service runs one exact image of it, or ""."""
    image, written = image_of(spec), written_name(spec)
    if "@" in written or is_id(written):
        return ""
    has_digest = "@" in image and _is_same_name(image, written)
    return full_name(written) if has_digest or is_version_of(image, written) else ""


class Images:
    """The images of one plan. Its methods change the Specs that they get."""

    def __init__(self, plan: Plan, request: Request) -> None:
        self._plan, self._snapshot, self._request = plan, plan.snapshot, request
        self._policy = request.options.resolve_image
        self._unpinned: dict[str, set[str]] = {}
        self._builds: dict[str, tuple[str, list[str]]] = {}
        """The content of each chosen build, and its other names on the nodes."""

    def choose(self, specs: Iterable[Spec]) -> None:
        """Apply new builds and --resolve-image. All other services keep the image that they run."""
        specs = [spec for spec in specs if "@" not in image_of(spec) and not is_id(image_of(spec))]
        rebuilt = {}
        for spec in specs:
            name = full_name(image_of(spec))
            container(spec)["Image"] = self._chosen(spec)
            if image_of(spec) in self._builds and not self._runs(spec):
                rebuilt[name] = image_of(spec)
        for spec in specs:  # A service without a container cannot show that its build is outdated.
            container(spec)["Image"] = rebuilt.get(full_name(image_of(spec)), image_of(spec))
            if self._runs(spec) and PLAIN_LABEL in self._snapshot.running[spec["Name"]]["Labels"]:
                spec["Labels"][PLAIN_LABEL] = "true"

    def _runs(self, spec: Row) -> bool:
        old = self._snapshot.running.get(spec["Name"])
        return old is not None and image_of(old) == image_of(spec)

    def _chosen(self, spec: Row) -> str:
        image, name = image_of(spec), full_name(image_of(spec))
        old = self._snapshot.running.get(spec["Name"])
        current = image_of(old) if old else ""
        has_version = is_version_of(current, name)
        is_unchanged = has_version or bool(current and _is_same_name(current, image))
        if name in self._request.built:
            return self._build(name, self._request.built[name])
        if self._policy == "always" or (self._policy == "changed" and not is_unchanged):
            return self._required_digest(spec)
        if not is_unchanged:
            return image
        stored = self._stored(name)
        running = self._running(spec["Name"])
        if has_version:
            is_outdated = any(version_name(name, i.content) != current for i in stored.values())
        else:
            is_outdated = any(i.content != stored.get(node, i).content for node, _, i in running)
            # The containerd store forgets an image when its only name moves.
            is_outdated |= any(
                c.node in stored and c.node not in self._snapshot.images.get(c.image_id, {})
                for c in self._snapshot.containers_of(spec["Name"])
            )
        if "@" in current:  # An older push must not undo an upgrade.
            is_outdated &= self._is_new_push(name)
        if not is_outdated:
            return current
        if version := self._local_build(spec, name):
            return version
        if not self._is_local(name):
            self._plan.warn_of_image(
                f"service {spec['Name']} runs an earlier build of {name}, which comes from a "
                "registry; add `--resolve-image always` to deploy the registry's current build"
            )
        return current

    def _is_new_push(self, name: str) -> bool:
        known = {i for release in self._snapshot.releases.by_id.values() for i in release.images}
        pushed = (image for image in self._stored(name).values() if not image.digest)
        return any(version_name(name, image.content) not in known for image in pushed)

    def pin(self, specs: Iterable[Spec]) -> None:
        """Give services whose tasks are replaced anyway the exact names of today's images."""
        for spec in specs:
            self._pin(spec)
        for reason, names in self._unpinned.items():
            self._plan.warn_of_image(
                f"cannot pin {', '.join(sorted(names))}, so a restart can change the version: "
                + reason
            )

    def _pin(self, spec: Spec) -> None:
        image, current = written_name(spec), image_of(spec)
        name = full_name(image)
        if "@" in image or is_id(image) or not _is_same_name(current, image):
            return
        if self._policy == "never":
            container(spec)["Image"] = image
        if self._policy != "auto":
            return
        if "@" not in current and (doubt := self._doubt(name)) and self._is_everywhere(spec, name):
            self._unpinned.setdefault(_why_unknown(doubt), set()).add(image)
            return
        if "@" not in current and (version := self._local_build(spec, name)):
            container(spec)["Image"] = version
            spec["Labels"][PLAIN_LABEL] = "true"
            return
        if "@" not in current and self._is_local(name) and self._is_trusted(spec, name):
            return
        answer = self._resolved(name)
        pulled = {i.digest for i in self._stored(name).values() if self._is_trusted(spec, name)}
        digest = (
            answer.digest
            or current.partition("@")[2]
            or "".join(pulled if len(pulled) == 1 else ())
        )
        if not digest:
            reason = answer.advice or f"the registry cannot be asked ({answer.error})"
            self._unpinned.setdefault(reason, set()).add(image)
            return
        container(spec)["Image"] = f"{image}@{digest}"
        if current.partition("@")[2] not in ("", digest):
            self._plan.say(f"note: service {spec['Name']} gets the image that {image} now names")

    def _required_digest(self, spec: Row) -> str:
        image = image_of(spec)
        answer = self._resolved(full_name(image))
        if answer.error:
            raise TaskFailed(
                f"cannot resolve image {image} to a digest: {answer.error}",
                hint=answer.advice or "leave out --resolve-image if no registry has it",
            )
        return f"{image}@{answer.digest}"

    def _resolved(self, name: str) -> Resolved:
        return self._plan.ask(AskRegistry(name)) or Resolved()

    def _stored(self, name: str) -> Mapping[str, Image]:
        return self._snapshot.images.get(name, {})

    def _running(self, service: str) -> list[tuple[str, str, Image]]:
        """Return the node, the ID and the image of each of a service's containers."""
        return [
            (c.node, c.image_id, image)
            for c in self._snapshot.containers_of(service)
            if (image := self._stored(c.image_id).get(c.node))
        ]

    def _objection(self, name: str, node: str, image: Image) -> Fault | None:
        """Return why a node's image does not count as pulled, or None if it does."""
        if not image.digest:
            return Fault.MISSING
        if node not in self._snapshot.containerd:
            return None
        # The containerd store gives a digest to every image, so only the registry can confirm it.
        fault = self._resolved(f"{repository(name)}@{image.digest}").fault
        # A limit ends by itself, while a build's tag would outlast it.
        return None if fault is Fault.RATE_LIMIT else fault

    def _objections(self, name: str) -> list[Fault]:
        faults = (self._objection(name, *pair) for pair in self._stored(name).items())
        return [fault for fault in faults if fault]

    def _is_local(self, name: str) -> bool:
        return bool(self._objections(name))

    def _doubt(self, name: str) -> Fault | None:
        """Return the registry's fault if nothing else makes an image count as local."""
        objections = self._objections(name)
        return objections[0] if objections and Fault.MISSING not in objections else None

    def _is_everywhere(self, spec: Row, name: str) -> bool:
        needed = set(allowed(self._snapshot.layout, spec)) & set(self._snapshot.engines)
        return needed <= self._stored(name).keys()

    def _is_trusted(self, spec: Row, name: str) -> bool:
        """Return whether the nodes' image counts. A worker must not choose what others run."""
        is_on_manager = any(node in self._stored(name) for node in self._snapshot.managers)
        return is_on_manager or self._is_everywhere(spec, name)

    def _local_build(self, spec: Row, name: str) -> str:
        """Return the tag for the build that was pushed under a name, or ""."""
        if not self._is_local(name):
            return ""
        contents = {image.content for image in self._stored(name).values()}
        if len(contents) == 1 and self._is_trusted(spec, name):
            if doubt := self._doubt(name):
                self._plan.warn_of_image(
                    f"{name} counts as your own build from now on, because {doubt.value}; if it "
                    "comes from there, deploy with `--resolve-image always` once that is solved"
                )
            return self._build(name, *contents)
        effect = (
            "keeps its build" if spec["Name"] in self._snapshot.running else "has no fixed build"
        )
        self._plan.warn_of_image(
            f"service {spec['Name']} {effect}, because the nodes do not all have the same {name}; "
            f"run `provision image push {name}`, and deploy again"
        )
        return ""

    def _build(self, name: str, content: str, *aliases: str) -> str:
        version = version_name(plain_name(name, content), content)
        self._builds[version] = content, [name, *aliases]
        return version

    def previous(self, spec: Row) -> str:
        """Return the exact name of what a service runs under a plain name, or ""."""
        name = full_name(image_of(spec))
        if "@" in name or is_id(name) or not _is_same_name(name, written_name(spec)):
            return ""
        today = {image.content for image in self._stored(name).values()}
        running = sorted(self._running(spec["Name"]), key=lambda row: row[2].content in today)
        for node, identity, image in running[:1]:
            if not self._objection(name, node, image):
                return f"{image_of(spec)}@{image.digest}"
            return self._build(name, image.content, identity)
        return ""

    def details(self, spec: Row, *, pulls: bool) -> Image | None:
        """Return what a service's image declares, or None if that is unknown."""
        snapshot, name = self._snapshot, self.present_name(spec)
        if stored := self._stored(full_name(name)):
            return next(iter(stored.values()))
        if any(isinstance(question, AskRegistry) for question in self._plan.questions):
            return None
        pulls &= not snapshot.answers.get(AskRegistry(full_name(name)), Resolved()).error
        nodes = [
            snapshot.last_node(spec["Name"]),
            *candidates(snapshot.layout, snapshot.tasks, [spec]),
        ]
        node = next((node for node in nodes if node in snapshot.engines and pulls), "")
        details: Image | None = self._plan.ask(AskImage(name, node))
        return details

    def add_command(self, spec: Spec, *, pulls: bool) -> None:
        """Give a service with ``entrypoint: []`` its image's command, which Swarm would drop."""
        if container(spec).get("Command") == [""]:
            image, old = self.details(spec, pulls=pulls), self._snapshot.running.get(spec["Name"])
            command = image.command if image else container(old or spec).get("Args", ())
            container(spec)["Args"] = list(command)

    def present_name(self, spec: Row) -> str:
        """Return the name that a service's image has before any step has run."""
        content, aliases = self._builds.get(image_of(spec), ("", []))
        names = (a for a in aliases if {i.content for i in self._stored(a).values()} == {content})
        return next(names, image_of(spec))

    def deliveries(self, specs: Iterable[Row]) -> Iterator[Step]:
        """Yield the steps that bring builds to the nodes that may run them."""
        snapshot, wanted = self._snapshot, dict[str, set[str]]()
        specs = list(specs)
        for spec in specs:
            if image_of(spec) in self._builds or is_version_of(image_of(spec), written_name(spec)):
                wanted.setdefault(image_of(spec), set()).update(allowed(snapshot.layout, spec))
        built = {version_name(*pair): pair[0] for pair in self._request.built.items()}
        for version, needed in (
            wanted | {v: {*snapshot.engines, *snapshot.silent} for v in built}
        ).items():
            stored = self._stored(version)
            content, aliases = self._builds.get(version) or self._known_build(version)
            holders = [
                n
                for a in (version, *aliases)
                for n, i in self._stored(a).items()
                if i.content == content
            ]
            origin = next((node for node in snapshot.managers if node in holders), "")
            # A manager may still have a replaced build, under no name.
            reached = {*holders, *(needed if origin or version in built or aliases[1:] else ())}
            if lacking := [n for n in snapshot.engines if n in reached and n not in stored]:
                yield SendImage(version, content, lacking, aliases, origin)
                if silent := [node for node in snapshot.silent if node in needed]:
                    self._plan.warn_of_image(
                        f"cannot send {version} to {', '.join(silent)}, which is down or does not "
                        "answer; repeat this command when it is back"
                    )
            if version in built:
                yield NameImage(version, built[version])
        yield from map(ForgetPush, self._settled_names(specs))

    def _settled_names(self, specs: Collection[Row]) -> list[str]:
        """Return the names that get another image, and for which no other service is waiting."""
        planned = {spec["Name"] for spec in specs}
        updated = [s for s in specs if s["Name"] in self._snapshot.running and not self._runs(s)]
        exact = {pinned_name(spec): image_of(spec) for spec in updated if pinned_name(spec)}
        for other in (row["Spec"] for row in self._snapshot.objects.services):
            if other["Name"] not in planned and exact.get(pinned_name(other)) != image_of(other):
                exact.pop(pinned_name(other), None)
        return sorted(exact)

    def _known_build(self, version: str) -> tuple[str, list[str]]:
        """Return the content of an earlier deployment's build, and its plain name."""
        name = version.rpartition("-")[0]
        images = (*self._stored(version).values(), *self._stored(name).values())
        return next((i.content for i in images if version_name(name, i.content) == version), ""), [
            name
        ]
