"""The library's threads, and the rules for `fork` and for the end of the process.

A child of `fork` lacks the library's threads, and may have locks that they held. So it starts threads of its own, and
neither uses nor frees an object of the library that its parent has made.

gevent replaces the threads, locks and queues of Python by ones that serve a single thread. So this package takes its
threads from Rust, and its locks and queues from the modules `_thread` and `_queue`.
"""

from __future__ import annotations

import asyncio
import atexit
import itertools
import os
import threading
import time
from _queue import SimpleQueue
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from typing import Any

from . import _native
from ._interfaces import HoldfastError

is_stopped = False

_START_LIMIT_S = 60
_STOP_LIMIT_S = 5
_visitors: list[int] = []
"""The process id for each call and destructor that is in the library. Destructors cannot take a lock."""

_loops: dict[int, asyncio.Future[None]] = {}
"""For each process id, the future that ends the library's event loop."""


def forked() -> HoldfastError:
    reason = "this object belongs to the process that has forked this one: open it again after the fork"
    return HoldfastError.Usage(reason, "forked")


def check_running() -> None:
    if not is_stopped:
        return
    if threading.current_thread() is not threading.main_thread():
        # Ends a daemon thread without a traceback. Writing one during finalization can abort the process.
        raise SystemExit
    raise HoldfastError.Usage("the process is exiting: register exit handlers after importing holdfast", "exiting")


@contextmanager
def visit() -> Iterator[None]:
    """Surrounds a call into the library on this thread, so that the exit waits for it."""
    _visitors.append(pid := os.getpid())
    try:
        check_running()
        yield
    except Exception:
        # The exit may have broken off the call.
        check_running()
        raise
    finally:
        _visitors.remove(pid)


class _ThreadJob:
    def __init__(self, job: Callable[[], object]) -> None:
        self.run = job


def spawn(job: Callable[[], object]) -> None:
    """Runs a job on a thread of the library. The job must not raise."""
    _native.spawn_job(_ThreadJob(job))


def event_loop() -> asyncio.AbstractEventLoop:
    """The library's loop. Only `async` callbacks need it, so it starts with the first one."""
    pid = os.getpid()
    if pid not in _loops:
        started: SimpleQueue[None] = SimpleQueue()

        async def serve() -> None:
            end = asyncio.get_running_loop().create_future()
            is_first = _loops.setdefault(pid, end) is end
            started.put(None)
            if is_first:
                await end

        spawn(lambda: asyncio.run(serve(), debug=False))
        started.get(timeout=_START_LIMIT_S)
    return _loops[pid].get_loop()


@atexit.register
def _stop() -> None:
    """A thread that calls from the library into a finalized interpreter aborts the process."""
    global is_stopped
    is_stopped = True
    deadline = time.monotonic() + _STOP_LIMIT_S
    if end := _loops.get(os.getpid()):
        end.get_loop().call_soon_threadsafe(end.set_result, None)
    _native.stop_runtime(_STOP_LIMIT_S * 1000)
    while os.getpid() in _visitors and time.monotonic() < deadline:
        time.sleep(0.001)


def _guarded(free: Callable[[Any], None]) -> Callable[[Any], None]:
    # The globals of this module may be gone when the last objects are freed.
    state, visitors, get_pid, get_thread = globals().get, _visitors, os.getpid, threading.get_native_id

    def guarded(native: Any) -> None:
        visitors.append(pid := get_pid())
        try:
            # The main thread has the id of its process.
            if native._pid == pid and (state("is_stopped") is False or get_thread() == pid):
                free(native)
        finally:
            visitors.remove(pid)

    return guarded


def _new_native(cls: type[Any], *_: object) -> Any:
    native = object.__new__(cls)
    native._pid = os.getpid()
    return native


def _insert_handle(handles: Any, value: object) -> int:
    handle = next(_handles)
    handles._map[handle] = value
    return handle


for _class in vars(_native).values():
    if hasattr(_class, "_uniffi_make_instance"):
        _class.__new__ = staticmethod(_new_native)
        _class.__del__ = _guarded(_class.__del__)

# UniFFI guards its tables of callbacks by locks, which gevent may have replaced, and which a child may inherit locked.
# With one counter, each change of a table is atomic without them. UniFFI expects odd handles.
_handles = itertools.count(1, 2)
_native._UniffiHandleMap._insert = _insert_handle
_native._UniffiHandleMap._lock = property(lambda _: nullcontext())
