"""The thread that drives the library's futures, and the rules for `fork` and for the end of the process.

A child of `fork` lacks the library's threads, and may have locks that they held. So it can use the library only if its
parent has not started them. Otherwise every call raises, and inherited objects are never freed.
"""

from __future__ import annotations

import asyncio
import atexit
import os
import threading
import time
import weakref
from collections.abc import Callable, Coroutine, Iterator
from concurrent.futures import Future, wait
from contextlib import contextmanager
from typing import Any

from . import _native
from ._interfaces import HoldfastError

watches: weakref.WeakSet[Any] = weakref.WeakSet()
"""Open watches, whose tasks may call into Python."""

is_stopped = False

_STOP_LIMIT_S = 5
_visitors: list[None] = []
"""One entry for each call and destructor that is in the library. Destructors cannot take a lock."""

_owner: int | None = None
_loop: asyncio.AbstractEventLoop | None = None
_starting = threading.Lock()


def is_forked() -> bool:
    return _owner not in (None, os.getpid())


def check() -> None:
    if is_forked():
        raise HoldfastError.Usage(
            "this process was forked after its parent had used a wallet: "
            "open wallets only after the fork, or use the start method `spawn` or `forkserver`",
            "forked",
        )
    if is_stopped:
        if threading.current_thread() is not threading.main_thread():
            # Ends a daemon thread without a traceback. Writing one during finalization can abort the process.
            raise SystemExit
        raise HoldfastError.Usage("the process is exiting: register exit handlers after importing holdfast", "exiting")


@contextmanager
def visit() -> Iterator[None]:
    """Surrounds a call on this thread, so that the exit waits for it."""
    _visitors.append(None)
    try:
        check()
        yield
    except Exception:
        # The exit may have broken off the call.
        check()
        raise
    finally:
        _visitors.pop()


def claim() -> None:
    """Call this before anything that starts threads."""
    global _owner
    check()
    _owner = os.getpid()


def submit(work: Coroutine[Any, Any, Any]) -> Future[Any]:
    """Runs a coroutine on the library's event loop. UniFFI allows only one loop for its callbacks."""
    global _loop
    with _starting:
        if _loop is None:
            loop = asyncio.new_event_loop()
            # UniFFI cancels callbacks from other threads, which the debug mode refuses.
            loop.set_debug(False)
            _native.uniffi_set_event_loop(loop)
            threading.Thread(target=loop.run_forever, name="holdfast", daemon=True).start()
            _loop = loop
    return asyncio.run_coroutine_threadsafe(work, _loop)


@atexit.register
def _stop() -> None:
    """A thread that calls from the library into a finalized interpreter aborts the process."""
    global is_stopped
    is_stopped = True
    if is_forked():
        return
    deadline = time.monotonic() + _STOP_LIMIT_S

    async def stop() -> None:
        await asyncio.gather(*(watch.close() for watch in list(watches)), return_exceptions=True)
        tasks = asyncio.all_tasks() - {asyncio.current_task()}
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    if _loop:
        wait([submit(stop())], timeout=_STOP_LIMIT_S / 2)
    _native.stop_runtime(max(0, int((deadline - time.monotonic()) * 1000)))
    while _visitors and time.monotonic() < deadline:
        time.sleep(0.001)


def _guarded(free: Callable[[Any], None]) -> Callable[[Any], None]:
    # The globals of this module may be gone when the last objects are freed.
    state, visitors, get_pid, get_thread = globals().get, _visitors, os.getpid, threading.get_ident
    main = threading.main_thread().ident

    def guarded(native: Any) -> None:
        visitors.append(None)
        try:
            if state("_owner") in (None, get_pid()) and (state("is_stopped") is False or get_thread() == main):
                free(native)
        finally:
            visitors.pop()

    return guarded


for _class in vars(_native).values():
    if hasattr(_class, "_uniffi_make_instance"):
        _class.__del__ = _guarded(_class.__del__)
