"""Run functions in threads, without delaying Ctrl-C."""

from concurrent.futures import ThreadPoolExecutor
from types import TracebackType


class ThreadPool(ThreadPoolExecutor):
    """A pool whose ``with`` block does not wait for its threads after Ctrl-C.

    A thread may wait for a silent node until a timeout. Use this class only for work that can stop
    at any point, because the command line exits while the threads still run.
    """

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        is_interrupted = isinstance(error, KeyboardInterrupt)
        self.shutdown(wait=not is_interrupted, cancel_futures=is_interrupted)
