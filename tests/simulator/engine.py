"""The API of a simulated machine's Docker Engine."""

from provision.cluster.swarm.state import parse_identity
from tests.simulator.images import digest_of, image_id
from tests.simulator.machines import CERTIFICATE, LOG
from tests.simulator.swarm import KINDS, Swarm, refusal


def answer(machine, method, parts, query, body):
    """Answer a request to the Engine. Raises EngineError."""
    is_manager = (
        machine.swarm
        and machine.node_id in machine.swarm.rows["nodes"]
        and machine.entry["Role"] == "manager"
    )
    match parts:
        case ["version"]:
            return {"Arch": "amd64"}
        case ["info"]:
            swarm = {
                "LocalNodeState": "active" if machine.swarm else "inactive",
                "NodeID": machine.node_id,
            }
            swarm |= (
                {
                    "ControlAvailable": True,
                    "Error": ""
                    if machine.swarm.has_leader
                    else "The swarm does not have a leader.",
                    "Cluster": {"ID": machine.swarm.id, "Spec": machine.swarm.spec},
                }
                if is_manager
                else {}
            )
            return {
                "Name": machine.name,
                "Swarm": swarm,
                "DriverStatus": [["driver-type", machine.store]],
                "ServerVersion": "26.1.5",
                "DockerRootDir": f"{machine.root}/var/lib/docker",
            }
        case ["swarm"]:
            return {"Spec": machine.swarm.spec}
        case ["swarm", "init"] if is_manager and not machine.swarm.has_leader:
            machine.swarm.has_leader = True
            for container in machine.containers.values():
                if container.labels:
                    container.stop()
        case ["swarm", "init"]:
            machine.swarm = Swarm(machine.lab.machines, machine.read(LOG))
            machine.node_id = parse_identity(machine.read(CERTIFICATE).encode()).node
            machine.swarm.rows["nodes"][machine.node_id]["Description"]["Hostname"] = machine.name
        case [kind, *_] if kind in KINDS and is_manager:
            return machine.swarm.answer(method, parts, query, body)
        case _:
            return _answer_locally(machine, method, parts, query, body)
    return {}


def _answer_locally(machine, method, parts, query, body):
    match parts:
        case ["volumes"]:
            return {
                "Volumes": [
                    _volume(machine, path.name)
                    for path in sorted(machine.root.glob("var/lib/docker/volumes/*"))
                ]
            }
        case ["volumes", "create"]:
            machine.create_volume(body["Name"], body.get("Labels"), body.get("DriverOpts"))
            return _volume(machine, body["Name"])
        case ["volumes", name] if machine.has_volume(name) and method == "DELETE":
            if any(m["Source"] == name for c in machine.containers.values() for m in c.mounts):
                raise refusal(409, f"remove {name}: volume is in use")
            machine.remove_volume(name)
        case ["volumes", name] if machine.has_volume(name):
            return _volume(machine, name)
        case ["containers", "json"]:
            return [
                c.describe(i)
                for i, c in machine.containers.items()
                if c.is_running or query.get("all")
            ]
        case ["containers", name, "json"] if container := machine.containers.get(name):
            return container.describe(name) | {
                "State": {"Running": container.is_running, "StartedAt": "2020-01-01T00:00:00Z"},
                "Image": image_id(container.build),
            }
        case ["containers", name, "start" | "restart"]:
            machine.containers[name].is_running = True
            machine.containers[name].stops += 1
            machine.containers[name].mount()
        case ["containers", name] if method == "DELETE":
            del machine.containers[name]
        case _:
            return _answer_about_images(machine, method, parts, query)
    return {}


def _answer_about_images(machine, method, parts, query):
    match parts:
        case ["distribution", name, "json"] if content := machine.lab.published(name):
            return {"Descriptor": {"digest": digest_of(content)}}
        case ["images", "create"]:
            machine.pull(f"{query['fromImage']}:{query['tag']}".replace(":sha256", "@sha256"))
        case ["images", "json"]:
            return [machine.image(tag) for tag in machine.images]
        case ["images", name, "json"] if image := machine.image(name):
            return image
        case ["images", name, "tag"]:
            machine.images[f"{query['repo']}:{query['tag']}"] = machine.image(name)["RootFS"][
                "Layers"
            ][0]
        case ["images", name] if method == "DELETE":
            del machine.images[name]
        case _:
            raise refusal(404, "not found")
    return {}


def _volume(machine, name):
    return {
        "Name": name,
        "Driver": "local",
        "Mountpoint": str(machine.mountpoint(name)),
        "Labels": machine.volume_labels.get(name),
        "Options": machine.volume_options.get(name),
    }
