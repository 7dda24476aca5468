"""Forward a machine's ports until it stops, as a stand-in for VBoxHeadless.

    vboxheadless.py CONTAINER ADDRESS RULE...

This is a separate program because VBoxManage runs hundreds of times and must not import asyncio.
"""

from __future__ import annotations

import asyncio
import contextlib
import subprocess
import sys
from collections.abc import Callable, Sequence
from typing import Any


async def forward_ports(container: str, address: str, rules: Sequence[str]) -> None:
    """Forward ports of this host to a guest until its container stops.

    Parameters:
        container: the guest's container.
        address: the guest's IP address on Docker's default bridge.
        rules: port forwarding rules in the format of `VBoxManage modifyvm --natpf1`.
    """

    async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError):
            while block := await reader.read(65536):
                writer.write(block)
                await writer.drain()
        writer.close()

    def forward(port: int) -> Callable[..., Any]:
        async def handle_connection(
            reader: asyncio.StreamReader, writer: asyncio.StreamWriter
        ) -> None:
            try:
                guest_reader, guest_writer = await asyncio.open_connection(address, port)
            except OSError:
                writer.close()
                return
            await asyncio.gather(copy(reader, guest_writer), copy(guest_reader, writer))

        return handle_connection

    for rule in rules:
        _name, _protocol, host, host_port, _guest, guest_port = rule.split(",")
        await asyncio.start_server(forward(int(guest_port)), host or "127.0.0.1", int(host_port))
    process = await asyncio.create_subprocess_exec(
        "docker", "wait", container, stdout=subprocess.DEVNULL
    )
    await process.wait()


if __name__ == "__main__":
    asyncio.run(forward_ports(sys.argv[1], sys.argv[2], sys.argv[3:]))
