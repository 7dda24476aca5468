"""Simulate ``provision.agent.cluster.raft_member``."""


def join(lab, machine, certificates, address):
    machine.swarm.rows["nodes"][machine.node_id]["ManagerStatus"]["Addr"] = address
    return "grpc-status: 0"
