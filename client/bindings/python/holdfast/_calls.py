"""Waits for the calls of the library.

The work of a call runs on the library's threads. Its caller waits in Python, so that Ctrl-C or a cancellation ends the
wait at once and then stops the work. Meanwhile the caller runs the *jobs* that the work posts to it: its callbacks.

`Blocking` waits on a socket, which gevent understands, and `Async` on the event loop. They share their steps as
coroutines. Those of `Blocking` never suspend, so they need no event loop.
"""

from __future__ import annotations

import asyncio
import ctypes
import enum
import itertools
import os
import socket
import threading
from _thread import RLock
from collections import deque
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

from . import _native, _process
from ._interfaces import HoldfastError

if TYPE_CHECKING:
    from typing_extensions import Self  # noqa: UP035 (Python 3.10 lacks it)

Function = Callable[..., Any]

_LAST_SIGNAL_LIMIT_S = 1
_calls: dict[int, Call] = {}
"""The calls in progress, by their number."""
_numbers = itertools.count()


class Signal(enum.IntEnum):
    """Why a call wakes up. UniFFI answers each poll of a future with one of the first two."""

    READY = 0
    POLL_AGAIN = 1
    JOB = 2


class Job(NamedTuple):
    run: Callable[[], Awaitable[None] | None]
    abandon: Callable[[], object]
    """Called if the call ends before `run` has returned."""


class _Future(NamedTuple):
    """A future of Rust, and the functions of UniFFI for it."""

    handle: int
    poll: Function
    complete: Function
    free: Function
    lift: Function
    errors: object


async def _describe_future(*parts: Any) -> _Future:
    return _Future(*parts)


# UniFFI would wait on an event loop. With this, its `async` methods return their future at once.
_native._uniffi_rust_call_async = _describe_future

# UniFFI takes `len` for the number of bytes, which is wrong for a `memoryview` of wider items.
_write_bytes = _native._UniffiFfiConverterBytes.write
_native._UniffiFfiConverterBytes.write = lambda value, buffer: _write_bytes(bytes(value), buffer)


@contextmanager
def _in_library() -> Iterator[None]:
    """Surrounds a step on this thread, and converts its errors."""
    try:
        with _process.visit():
            yield
    except _native.SdkError as error:
        own = getattr(HoldfastError, type(error).__name__)
        raise own(error.reason, error.code, getattr(error, "doubt", None)) from None
    except _native.HoldfastError as error:
        raise getattr(HoldfastError, type(error).__name__)(str(error)) from None


def direct(function: Function, *arguments: Any) -> Any:
    """Makes a call that is not asynchronous, on this thread."""
    with _in_library():
        return function(*arguments)


def blocking_caller() -> Blocking | None:
    """The blocking call that waits for the work of this thread."""
    call = _calls.get(_native.current_caller())
    return call if isinstance(call, Blocking) else None


class Call:
    """One call. It is in progress within its `with` block, which raises the exceptions in `errors`."""

    def __init__(self) -> None:
        self.errors: list[Exception] = []
        self._number = next(_numbers) % 0xFFFF_FFFF + 1
        self._pid = os.getpid()
        self._jobs: deque[Job] = deque()
        self._lock = RLock()
        self._has_ended = False
        self._is_polled = False
        """Whether UniFFI still owes the signal for a poll."""

    def __enter__(self) -> Self:
        _calls[self._number] = self
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        del _calls[self._number]
        if self._pid != os.getpid():
            return
        with self._lock:
            self._has_ended = True
        while self._jobs:
            self._jobs.popleft().abandon()
        self._release()
        if self.errors and (kind is None or issubclass(kind, HoldfastError)):
            self._raise_error_of_callback()

    def _raise_error_of_callback(self) -> None:
        """The exception keeps its own context, in place of the library's error that it has caused."""
        error = self.errors.pop()
        context = error.__context__
        try:
            raise error
        finally:
            error.__context__ = context
            # A cycle through the traceback would keep the wallet open.
            del error

    def post(self, job: Job) -> None:
        """Lets the caller run a job. Any thread may do that."""
        with self._lock:
            if not self._has_ended:
                self._jobs.append(job)
                self._signal(Signal.JOB)
                return
        job.abandon()

    async def poll(self, function: Function, *arguments: Any) -> Any:
        """Makes an asynchronous call."""
        with _in_library():
            future: _Future = await function(*arguments)
        try:
            signal = Signal.POLL_AGAIN
            while signal is Signal.POLL_AGAIN:
                with _in_library():
                    self._is_polled = True
                    self._poll(future)
                signal = await self._serve()
                self._is_polled = False
            with _in_library():
                result = _native._uniffi_rust_call_with_error(future.errors, future.complete, future.handle)
                return future.lift(result)
        finally:
            if self._pid == os.getpid() and not _process.is_stopped:
                direct(future.free, future.handle)

    async def _serve(self) -> Signal:
        """Runs jobs until another signal arrives."""
        while (signal := await self._receive()) is Signal.JOB:
            _process.check_running()
            if rest := self._jobs[0].run():
                await rest
            self._jobs.popleft()
        return signal

    def _poll(self, future: _Future) -> None:
        raise NotImplementedError

    def _signal(self, signal: Signal) -> None:
        raise NotImplementedError

    async def _receive(self) -> Signal:
        raise NotImplementedError

    def _release(self) -> None:
        """Frees the means of waiting."""


class _Byte(ctypes.c_int8):
    """ctypes passes a subclass on as it is, so that it can serve as a buffer."""


# The continuation of a blocking call writes its signal to a socket. It runs no code of Python, in which the exception of
# a Ctrl-C would be raised and lost.
_write_signal = ctypes.CFUNCTYPE(None, ctypes.c_uint64, _Byte)(os.write)
_continue_blocking = ctypes.cast(_write_signal, _native._UNIFFI_RUST_FUTURE_CONTINUATION_CALLBACK)


class Blocking(Call):
    def __init__(self) -> None:
        super().__init__()
        self.thread = threading.get_native_id()
        self._sockets: tuple[socket.socket, socket.socket] | None = None

    async def run_in_thread(self, function: Function, *arguments: Any) -> Any:
        """Makes a call that is not asynchronous, and that may block."""
        work: list[Function] = [partial(direct, function, *arguments)]
        results: list[Any] = []
        errors: list[BaseException] = []

        # The thread keeps no reference to the wallet, because the caller may drop its last one to release a directory.
        def job() -> None:
            try:
                results.append(work.pop()())
            except BaseException as error:  # noqa: BLE001
                errors.append(error)
            with self._lock:
                if not self._has_ended:
                    self._signal(Signal.READY)

        with _in_library(), self._as_caller():
            _process.spawn(job)
        await self._serve()
        _process.check_running()
        if errors:
            raise errors.pop()
        return results.pop()

    @contextmanager
    def _as_caller(self) -> Iterator[int]:
        """Surrounds the start of work. Yields the descriptor for its signals."""
        if self._sockets is None:
            self._sockets = socket.socketpair()
            self._sockets[0].settimeout(None)
        outer = _native.replace_caller(self._number)
        try:
            yield self._sockets[1].fileno()
        finally:
            _native.replace_caller(outer)

    def _poll(self, future: _Future) -> None:
        with self._as_caller() as descriptor:
            future.poll(future.handle, _continue_blocking, descriptor)

    def _signal(self, signal: Signal) -> None:
        assert self._sockets
        os.write(self._sockets[1].fileno(), bytes([signal]))

    async def _receive(self) -> Signal:
        assert self._sockets
        # A fork copies greenlets that wait. Such a copy must leave the signal to the parent.
        self._sockets[0].recv(1, socket.MSG_PEEK)
        if self._pid != os.getpid():
            raise _process.forked()
        return Signal(self._sockets[0].recv(1)[0])

    def _release(self) -> None:
        if self._sockets is None:
            return
        # The signal for the last poll of an interrupted call may be on its way. It must not reach another file that gets
        # the same descriptor, so the socket stays open unless that signal arrives.
        is_safe = not self._is_polled or self._has_last_signal()
        for end in self._sockets:
            (end.close if is_safe else end.detach)()

    def _has_last_signal(self) -> bool:
        assert self._sockets
        self._sockets[0].settimeout(0 if _process.is_stopped else _LAST_SIGNAL_LIMIT_S)
        with suppress(OSError):
            while self._sockets[0].recv(1)[0] == Signal.JOB:
                pass
            return True
        return False


def _signal_async(number: int, signal: int) -> None:
    if call := _calls.get(number):
        call._signal(Signal(signal))


_continue_async = _native._UNIFFI_RUST_FUTURE_CONTINUATION_CALLBACK(_signal_async)


class Async(Call):
    """It has no socket, because a program may have more calls in progress than descriptors."""

    def __init__(self) -> None:
        super().__init__()
        self._loop = asyncio.get_running_loop()
        self._signals: deque[Signal] = deque()
        self._is_woken = asyncio.Event()

    def _poll(self, future: _Future) -> None:
        future.poll(future.handle, _continue_async, self._number)

    def _signal(self, signal: Signal) -> None:
        self._signals.append(signal)
        # The loop may be closed.
        with suppress(RuntimeError):
            self._loop.call_soon_threadsafe(self._is_woken.set)

    async def _receive(self) -> Signal:
        # A future that is ready signals during its poll. So no cancellation can come between the poll and its result.
        while not self._signals:
            await self._is_woken.wait()
            self._is_woken.clear()
        return self._signals.popleft()
