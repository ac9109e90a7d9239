"""The thread that drives the library's futures, and the rules for `fork` and for the end of the process.

A child of `fork` lacks the library's threads, and may have locks that they held. So it can use the library only if its
parent has not started them. Otherwise every call raises, and inherited objects are never freed.
"""

from __future__ import annotations

import asyncio
import atexit
import os
import threading
import weakref
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from typing import Any

from . import _native
from ._interfaces import HoldfastError

watches: weakref.WeakSet[Any] = weakref.WeakSet()
"""Open watches, whose tasks may call into Python."""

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
    """A thread of the library that calls into a finalized interpreter aborts the process."""

    async def stop() -> None:
        tasks = asyncio.all_tasks() - {asyncio.current_task()}
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, *(watch.close() for watch in list(watches)), return_exceptions=True)

    if _loop and not is_forked():
        submit(stop()).result(timeout=5)


def _unless_forked(free: Callable[[Any], None]) -> Callable[[Any], None]:
    # The globals of this module may be gone when the last objects are freed.
    owner, get_pid = globals().get, os.getpid
    return lambda native: free(native) if owner("_owner") in (None, get_pid()) else None


for _class in vars(_native).values():
    if hasattr(_class, "_uniffi_make_instance"):
        _class.__del__ = _unless_forked(_class.__del__)
