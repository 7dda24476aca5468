"""Run TCP proxies that delay all data, because not every kernel has netem.

    delay.py MILLISECONDS ADDRESS:PORT...

The program prints the local port of each proxy on a line, and runs until its standard input closes.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import sys
import threading


async def pump(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, delay: float) -> None:
    """Copy data in one direction until end of file, and delay each block by ``delay`` seconds.

    The other direction stays open: Consul half-closes its connection before it reads the response.
    """
    loop = asyncio.get_running_loop()
    queue: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue()

    async def read() -> None:
        try:
            while data := await reader.read(1 << 16):
                queue.put_nowait((loop.time() + delay, data))
        finally:
            queue.put_nowait((loop.time() + delay, b""))

    async def deliver() -> None:
        while True:
            due, data = await queue.get()
            await asyncio.sleep(max(0.0, due - loop.time()))
            if not data:
                writer.write_eof()
                break
            writer.write(data)
            await writer.drain()

    await asyncio.gather(read(), deliver())


async def serve(delay: float, targets: list[tuple[str, int]]) -> None:
    for address, port in targets:

        async def forward(
            reader: asyncio.StreamReader,
            writer: asyncio.StreamWriter,
            address: str = address,
            port: int = port,
        ) -> None:
            with contextlib.ExitStack() as streams:
                streams.enter_context(contextlib.suppress(ConnectionError))
                streams.callback(writer.close)
                far_reader, far_writer = await asyncio.open_connection(address, port)
                streams.callback(far_writer.close)
                await asyncio.gather(
                    pump(reader, far_writer, delay), pump(far_reader, writer, delay)
                )

        server = await asyncio.start_server(forward, "127.0.0.1", 0)
        print(server.sockets[0].getsockname()[1], flush=True)
    await asyncio.Event().wait()


def exit_when_stdin_closes() -> None:
    sys.stdin.read()
    os._exit(0)


if __name__ == "__main__":
    threading.Thread(target=exit_when_stdin_closes, daemon=True).start()
    targets = [word.rsplit(":", 1) for word in sys.argv[2:]]
    asyncio.run(serve(float(sys.argv[1]) / 1000, [(host, int(port)) for host, port in targets]))
