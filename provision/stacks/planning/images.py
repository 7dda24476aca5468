"""Choose the exact image of each service, so that only a deployment changes what runs.

Swarm pulls a plain tag again at every start of a task. An image from a registry therefore gets its
digest, and a pushed or built one a tag of its own, which no registry has. That tag is the build's
*version*, such as ``web:1-3f2a9c1b7d4e`` for the plain name ``web:1``.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass

from provision.agent.docker.registries import full_name, is_id
from provision.agent.docker.stack_specs import IMAGE_LABEL
from provision.cluster.images.availability import Fault, Resolved
from provision.cluster.images.names import PLAIN_LABEL, is_version_of, plain_name, version_name
from provision.cluster.placement.rules import allowed, candidates
from provision.docker_types import ServiceSpec, container, image_of, service_labels, set_label
from provision.errors import TaskFailed
from provision.notices import Notice
from provision.stacks.planning.deliveries import Build, deliver
from provision.stacks.planning.plan import StackPlan
from provision.stacks.planning.stored_images import StoredImages
from provision.stacks.request import StackRequest
from provision.stacks.snapshot import AskImage, AskRegistry, Image
from provision.stacks.specs import short_name
from provision.stacks.steps import Step
from provision.stacks.steps.images import ForgetPush


def _is_exact(image: str) -> bool:
    """Return whether a name has a digest or is an ID, so that it always means the same image."""
    return "@" in image or is_id(image)


def _is_same_name(first: str, second: str) -> bool:
    """Return whether two names have the same repository and tag, whatever their digests."""
    first_name = full_name(first.partition("@")[0])
    second_name = full_name(second.partition("@")[0])
    return short_name(first_name) == short_name(second_name)


def _unknown_origin_reason(fault: Fault) -> str:
    return (
        "the containerd image store does not tell pulled images from loaded ones, and "
        f"{fault.value}; `provision image push` marks an image as your own build"
    )


def written_name(spec: ServiceSpec) -> str:
    """Return a service's image as its file names it."""
    labels = service_labels(spec)
    return str(labels.get(IMAGE_LABEL) or image_of(spec))


def pinned_name(spec: ServiceSpec) -> str:
    """Return the tag in a service's file if the service runs one exact image of it, or ""."""
    image = image_of(spec)
    written = written_name(spec)
    if _is_exact(written):
        return ""
    has_digest = "@" in image and _is_same_name(image, written)
    if has_digest or is_version_of(image, written):
        return full_name(written)
    return ""


@dataclass(frozen=True, slots=True)
class _ImageInUse:
    """The image of one container, with the ID under which the container refers to it."""

    node: str
    image_id: str
    image: Image


class Images:
    """The images of one plan. Its methods change the Specs that they get."""

    def __init__(self, plan: StackPlan, request: StackRequest) -> None:
        self._plan = plan
        self._snapshot = plan.snapshot
        self._request = request
        self._policy = request.options.resolve_image
        self._stored = StoredImages(plan)
        self._unpinned: dict[str, set[str]] = {}
        """The images that cannot be pinned, by the reason."""
        self._builds: dict[str, Build] = {}
        """The chosen builds, by their versions."""

    def choose(self, specs: Iterable[ServiceSpec]) -> None:
        """Apply new builds and --resolve-image. All other services keep the image that they run."""
        specs = [spec for spec in specs if not _is_exact(image_of(spec))]
        new_versions = {}
        for spec in specs:
            name = full_name(image_of(spec))
            image = self._image_for(spec)
            container(spec)["Image"] = image
            if image in self._builds and not self._already_runs_image(spec):
                new_versions[name] = image
        for spec in specs:
            # A service without a container cannot show that its build is outdated, so it follows
            # the other services with that name.
            image = image_of(spec)
            container(spec)["Image"] = new_versions.get(full_name(image), image)
            if self._already_runs_image(spec):
                old = self._snapshot.running[spec["Name"]]
                if PLAIN_LABEL in service_labels(old):
                    set_label(spec, PLAIN_LABEL, "true")

    def _already_runs_image(self, spec: ServiceSpec) -> bool:
        old = self._snapshot.running.get(spec["Name"])
        return old is not None and image_of(old) == image_of(spec)

    def _image_for(self, spec: ServiceSpec) -> str:
        """Return the image that a service gets for the plain name in its file."""
        image = image_of(spec)
        name = full_name(image)
        if name in self._request.built:
            return self._add_build(Build(name, self._request.built[name]))
        if self._policy == "always":
            return self._with_required_digest(image)

        old = self._snapshot.running.get(spec["Name"])
        running_image = image_of(old) if old else ""
        runs_version = is_version_of(running_image, name)
        runs_same_name = bool(running_image) and _is_same_name(running_image, image)
        if runs_version or runs_same_name:
            return self._image_for_unchanged_name(spec, name, running_image)
        if self._policy == "changed":
            return self._with_required_digest(image)
        return image

    def _image_for_unchanged_name(self, spec: ServiceSpec, name: str, running_image: str) -> str:
        """Return the image that a service runs, unless another build was pushed under its name."""
        if not self._has_name_moved(spec["Name"], name, running_image):
            return running_image
        if "@" in running_image and not self._is_new_push(name):
            return running_image  # An older push must not undo an upgrade from the registry.
        version = self._local_build(spec, name)
        if version:
            return version
        if not self._stored.is_local(name):
            self._plan.warn_of_image(
                f"service {spec['Name']} runs an earlier build of {name}, which comes from a "
                "registry; add `--resolve-image always` to deploy the registry's current build"
            )
        return running_image

    def _has_name_moved(self, service: str, name: str, running_image: str) -> bool:
        """Return whether some node has another image under a name than the one a service runs."""
        if is_version_of(running_image, name):
            versions = [version_name(name, content) for content in self._stored.contents(name)]
            return any(version != running_image for version in versions)
        named_images = self._stored.by_node(name)
        for task in self._snapshot.containers_of(service):
            if task.node not in named_images:
                continue
            task_image = self._stored.by_node(task.image_id).get(task.node)
            if task_image is None:  # The containerd store forgets an image when its name moves.
                return True
            if task_image.content != named_images[task.node].content:
                return True
        return False

    def _is_new_push(self, name: str) -> bool:
        """Return whether some node has a pushed build under a name that no release has run."""
        released: set[str] = set()
        for release in self._snapshot.releases.by_id.values():
            released.update(release.images)
        pushed = [image for image in self._stored.by_node(name).values() if not image.digest]
        return any(version_name(name, image.content) not in released for image in pushed)

    def _with_required_digest(self, image: str) -> str:
        """Return a name with its digest in the registry. Raises TaskFailed without an answer."""
        answer = self._stored.ask_registry(full_name(image))
        if answer.error:
            raise TaskFailed(
                f"cannot resolve image {image} to a digest: {answer.error}",
                hint=answer.advice or "leave out --resolve-image if no registry has it",
            )
        return f"{image}@{answer.digest}"

    def _local_build(self, spec: ServiceSpec, name: str) -> str:
        """Return the version of the build that was pushed under a name, or ""."""
        if not self._stored.is_local(name):
            return ""
        contents = self._stored.contents(name)
        if len(contents) != 1 or not self._stored.is_trusted(spec, name):
            is_running = spec["Name"] in self._snapshot.running
            effect = "keeps its build" if is_running else "has no fixed build"
            self._plan.warn_of_image(
                f"service {spec['Name']} {effect}, because the nodes do not all have the same "
                f"{name}; run `provision image push {name}`, and deploy again"
            )
            return ""
        fault = self._stored.why_origin_is_unknown(name)
        if fault:
            self._plan.warn_of_image(
                f"{name} counts as your own build from now on, because {fault.value}; if it "
                "comes from there, deploy with `--resolve-image always` once that is solved"
            )
        return self._add_build(Build(name, contents.pop()))

    def _add_build(self, build: Build) -> str:
        """Remember a build for ``deliveries``, and return its version."""
        version = version_name(plain_name(build.name, build.content), build.content)
        self._builds[version] = build
        return version

    def pin(self, specs: Iterable[ServiceSpec]) -> None:
        """Give services whose tasks are replaced anyway the exact names of today's images."""
        for spec in specs:
            self._pin(spec)
        for reason, names in self._unpinned.items():
            self._plan.warn_of_image(
                f"cannot pin {', '.join(sorted(names))}, so a restart can change the version: "
                + reason
            )

    def _pin(self, spec: ServiceSpec) -> None:
        """Pin a service's image as --resolve-image says, unless it has a version already."""
        written = written_name(spec)
        if _is_exact(written) or not _is_same_name(image_of(spec), written):
            return
        if self._policy == "never":
            container(spec)["Image"] = written
        elif self._policy == "auto":  # With the other policies, only ``choose`` pins images.
            if "@" in image_of(spec):
                self._pin_to_digest(spec)
            else:
                self._pin_plain_name(spec)

    def _pin_plain_name(self, spec: ServiceSpec) -> None:
        """Give a service the build that the nodes have, or else the registry's digest."""
        written = written_name(spec)
        name = full_name(written)
        fault = self._stored.why_origin_is_unknown(name)
        if fault and self._stored.is_everywhere(spec, name):
            self._unpinned.setdefault(_unknown_origin_reason(fault), set()).add(written)
            return
        version = self._local_build(spec, name)
        if version:
            container(spec)["Image"] = version
            set_label(spec, PLAIN_LABEL, "true")
            return
        if self._stored.is_local(name) and self._stored.is_trusted(spec, name):
            return  # The nodes' builds differ, but still have priority over the registry's.
        self._pin_to_digest(spec)

    def _pin_to_digest(self, spec: ServiceSpec) -> None:
        """Give a service the registry's digest, or else its present one, or else the nodes'."""
        written = written_name(spec)
        name = full_name(written)
        present_digest = image_of(spec).partition("@")[2]
        answer = self._stored.ask_registry(name)
        digest = answer.digest or present_digest or self._stored.pulled_digest(spec, name)
        if not digest:
            reason = answer.advice or f"the registry cannot be asked ({answer.error})"
            self._unpinned.setdefault(reason, set()).add(written)
            return
        container(spec)["Image"] = f"{written}@{digest}"
        if present_digest and present_digest != digest:
            self._plan.say(
                Notice.note(f"service {spec['Name']} gets the image that {written} now names")
            )

    def previous(self, spec: ServiceSpec) -> str:
        """Return the exact name of what a service runs under a plain name, or ""."""
        name = full_name(image_of(spec))
        if _is_exact(name) or not _is_same_name(name, written_name(spec)):
            return ""
        in_use = self._images_in_use(spec["Name"])
        if not in_use:
            return ""
        # If its containers differ, the previous image is one that the name no longer means.
        named_contents = self._stored.contents(name)
        replaced = [used for used in in_use if used.image.content not in named_contents]
        previous = replaced[0] if replaced else in_use[0]
        if self._stored.why_not_pulled(name, previous.node, previous.image):
            return self._add_build(Build(name, previous.image.content, previous.image_id))
        return f"{image_of(spec)}@{previous.image.digest}"

    def _images_in_use(self, service: str) -> list[_ImageInUse]:
        """Return the image of each of a service's containers whose node still lists it."""
        in_use = []
        for task in self._snapshot.containers_of(service):
            image = self._stored.by_node(task.image_id).get(task.node)
            if image:
                in_use.append(_ImageInUse(task.node, task.image_id, image))
        return in_use

    def details(self, spec: ServiceSpec, *, pulls: bool) -> Image | None:
        """Return what a service's image declares, or None if that is unknown.

        Parameters:
            pulls: a node may pull the image if none has it.
        """
        name = self.present_name(spec)
        stored = list(self._stored.by_node(full_name(name)).values())
        if stored:
            return stored[0]
        if any(isinstance(question, AskRegistry) for question in self._plan.questions):
            return None  # The registry's answer may still change the image's name.
        registry_answer = self._snapshot.answers.get(AskRegistry(full_name(name)), Resolved())
        can_pull = pulls and not registry_answer.error
        node = self._node_to_pull_on(spec) if can_pull else ""
        details: Image | None = self._plan.ask(AskImage(name, node))
        return details

    def _node_to_pull_on(self, spec: ServiceSpec) -> str:
        """Return the node that answers and is most likely to run a service, or ""."""
        snapshot = self._snapshot
        last_node = snapshot.last_node(spec["Name"])
        for node in (last_node, *candidates(snapshot.layout, snapshot.tasks, [spec])):
            if node in snapshot.engines:
                return node
        return ""

    def add_command(self, spec: ServiceSpec, *, pulls: bool) -> None:
        """Give a service with ``entrypoint: []`` its image's command, which Swarm would drop.

        This is only for services whose file sets no ``command``.
        """
        has_empty_entrypoint = container(spec).get("Command") == [""]
        if not has_empty_entrypoint:
            return
        image = self.details(spec, pulls=pulls)
        if image:
            command = image.command
        else:  # While the image is unknown, the service keeps the command that it has.
            present_spec = self._snapshot.running.get(spec["Name"], spec)
            command = container(present_spec).get("Args") or ()
        container(spec)["Args"] = list(command)

    def present_name(self, spec: ServiceSpec) -> str:
        """Return the name that a service's image has before any step has run."""
        build = self._builds.get(image_of(spec))
        if build:
            for alias in build.aliases:
                if self._stored.contents(alias) == {build.content}:
                    return alias
        return image_of(spec)

    def deliveries(self, specs: Iterable[ServiceSpec]) -> Iterator[Step]:
        """Yield the steps that bring builds to the nodes that may run them."""
        specs = list(specs)
        needed_on: dict[str, set[str]] = {}
        for spec in specs:
            image = image_of(spec)
            if image in self._builds or is_version_of(image, written_name(spec)):
                needed_on.setdefault(image, set()).update(allowed(self._snapshot.layout, spec))
        yield from deliver(self._plan, needed_on, self._builds, self._request.built)
        for name in self._settled_names(specs):
            yield ForgetPush(name)

    def _settled_names(self, specs: Collection[ServiceSpec]) -> list[str]:
        """Return the names that get another image, and for which no other service is waiting."""
        new_images = {}
        for spec in specs:
            is_running = spec["Name"] in self._snapshot.running
            if is_running and not self._already_runs_image(spec) and pinned_name(spec):
                new_images[pinned_name(spec)] = image_of(spec)

        planned = {spec["Name"] for spec in specs}
        for row in self._snapshot.objects.services:
            other = row["Spec"]
            if other["Name"] in planned:
                continue
            name = pinned_name(other)
            if name in new_images and new_images[name] != image_of(other):
                del new_images[name]  # A forced update of this service still needs the push.
        return sorted(new_images)
