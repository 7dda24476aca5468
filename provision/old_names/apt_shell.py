"""apt-get for shell scripts that run on nodes."""

from __future__ import annotations

from provision.agent.packages.aptget import LOCK_TIMEOUT

APT_GET = f"""
apt_get() (
    export LC_ALL=C DEBIAN_FRONTEND=noninteractive
    deadline=$(($(date +%s) + {LOCK_TIMEOUT}))
    until output=$(apt-get -qq "$@" 2>&1 </dev/null); do
        case $output in *'Could not get lock'*) ;; *) deadline=0 ;; esac
        [ "$(date +%s)" -lt $deadline ] || {{ printf '%s\\n' "$output" >&2; exit 100; }}
        sleep 1
    done
)
"""
"""Defines ``apt_get``, which waits for all of apt's locks, and prints only if it fails."""
