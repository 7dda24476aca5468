"""Run functions in threads, without delaying Ctrl-C."""

from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextvars import copy_context
from types import TracebackType


class ThreadPool(ThreadPoolExecutor):
    """A pool whose ``with`` block does not wait for its threads after Ctrl-C.

    A thread may wait for a silent node until a timeout. Use this class only for work that can stop
    at any point, because the command line exits while the threads still run.
    """

    def submit[**Parameters, Result](
        self,
        function: Callable[Parameters, Result],
        /,
        *arguments: Parameters.args,
        **options: Parameters.kwargs,
    ) -> Future[Result]:
        """Run a function with this thread's context variables, such as the current ``Caller``."""
        context = copy_context()
        return super().submit(lambda: context.run(function, *arguments, **options))

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        is_interrupted = isinstance(error, KeyboardInterrupt)
        self.shutdown(wait=not is_interrupted, cancel_futures=is_interrupted)
