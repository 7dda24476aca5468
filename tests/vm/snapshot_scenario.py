"""The snapshot commands on two VMs without Docker and Consul, for each hypervisor."""

from collections.abc import Callable

UP = ("up", "--nodes", "2", "--managers", "1", "--cpus", "1", "--memory", "768", "--no-install")


def save_and_restore(provision: Callable[..., str], cluster: str) -> None:
    """Change one machine and remove the other. A restore has to bring both back."""
    first, second = f"{cluster}-node-1", f"{cluster}-node-2"
    for name in (first, second):
        provision("ssh", name, "echo old > /etc/case")
    provision("snapshot", "save", "both")
    provision("ssh", first, "echo new > /etc/case; sync")
    provision("machine", "rm", "--force", second)

    print(provision("snapshot", "restore", "both", "--yes", "--timeout", "900"), flush=True)
    for name in (first, second):
        assert provision("ssh", name, "cat /etc/case; hostname").split() == ["old", name]
    assert "both" in provision("snapshot", "ls")
    assert "removed snapshot both" in provision("down", "--yes")
