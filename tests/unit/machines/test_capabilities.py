"""Convert masks of Linux capabilities."""

from pathlib import Path

import pytest

from provision.machines import capabilities


def test_bits_are_in_the_kernels_order() -> None:
    assert capabilities.names(1 << 0) == ["CHOWN"]
    assert capabilities.names(1 << 21) == ["SYS_ADMIN"]
    assert capabilities.names(1 << 37) == ["AUDIT_READ"]


def test_capabilities_that_old_engines_refuse_are_omitted() -> None:
    assert capabilities.names(0b111 << 38) == []
    assert "PERFMON" not in capabilities.names(-1)


def test_nodes_cannot_set_the_hosts_clock() -> None:
    assert set(capabilities.NAMES) - set(capabilities.names(-1)) == {"SYS_TIME"}


def test_missing_capabilities_are_named() -> None:
    assert capabilities.missing(0x1FFFEFFFFFF) == ["SYS_RESOURCE"]
    assert capabilities.missing(0x1FFFFFFFFFF) == []


def test_the_bounding_mask_is_read_from_a_status_file() -> None:
    assert capabilities.bounding_mask("Name:\tx\nCapBnd:\t000001fffeffffff\n") == 0x1FFFEFFFFFF
    with pytest.raises(ValueError, match="CapBnd"):
        capabilities.bounding_mask("Name:\tx\n")


def test_the_mask_of_this_process_is_used_if_the_daemon_is_not_visible(tmp_path: Path) -> None:
    stale_pid_file = tmp_path / "docker.pid"
    stale_pid_file.write_text("999999999\n")
    own_mask = capabilities.bounding_mask(Path("/proc/self/status").read_text())
    assert capabilities.engine_bounding_mask([tmp_path / "none", stale_pid_file]) == own_mask
