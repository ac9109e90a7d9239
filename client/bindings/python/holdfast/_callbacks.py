"""Runs the program's callbacks for the library.

A callback that a blocking call needs runs in the thread of that call. Background work has no such thread, and an event
loop must not block, so their callbacks run on threads of the library.
"""

from __future__ import annotations

import asyncio
import contextvars
import inspect
import logging
import os
import threading
from _queue import SimpleQueue
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any

from . import _native, _process
from ._calls import Blocking, Call, Function, Job, blocking_caller

locked: list[tuple[int, object]] = []
"""Threads that run a callback, each with the wallet that stays locked until it returns."""

_ENDED = "the call has ended"


class Reply:
    """The result of a callback that Rust awaits. Only the first result counts."""

    def __init__(self, succeed: Callable[[Any], None], fail: Callable[[str], None]) -> None:
        self._unused = [(succeed, fail)]
        self.cancel: Callable[[], object] = partial(self.fail, _ENDED)
        """Called when Rust no longer waits."""

    @property
    def is_sent(self) -> bool:
        return not self._unused

    def succeed(self, result: object) -> None:
        with suppress(IndexError):
            self._unused.pop()[0](result)

    def fail(self, reason: str) -> None:
        with suppress(IndexError):
            self._unused.pop()[1](reason)

    @contextmanager
    def catching(self, errors: list[Exception] | None = None) -> Iterator[None]:
        """Sends an exception as a failure. Ctrl-C and cancellations also pass on."""
        try:
            yield
        except BaseException as error:
            if isinstance(error, Exception) and errors is not None:
                errors.append(error)
            self.fail(repr(error))
            if not isinstance(error, Exception):
                raise


Start = Callable[[Reply], None]
"""For a callback that Rust awaits, the classes below return the function that starts it."""

_replies: dict[int, Reply] = {}
"""The replies that Rust awaits, by their `id`."""
_cancel_reply = _native._UNIFFI_FOREIGN_FUTURE_DROPPED_CALLBACK(lambda handle: _replies.pop(handle).cancel())


def _start_callback(
    method: Callable[[], Start], on_drop: Any, succeed: Function, fail: Function, error: Any, lower_error: Function
) -> None:
    status = _native._UniffiRustCallStatus.CALL_ERROR
    reply = Reply(succeed, lambda reason: fail(status, lower_error(error.Failed(reason))))
    _replies[id(reply)] = reply
    on_drop[0] = _native._UniffiForeignFutureDroppedCallbackStruct(id(reply), _cancel_reply)
    with reply.catching():
        method()(reply)


# UniFFI would run the callback on an event loop.
_native._uniffi_trait_interface_call_async_with_error = _start_callback


@contextmanager
def _as_callback() -> Iterator[None]:
    """UniFFI prints other exceptions, and takes a `KeyboardInterrupt` for success."""
    try:
        yield
    except BaseException as error:  # noqa: BLE001
        raise _native.CallbackError.Failed(repr(error)) from None


def _plain(function: Function, *arguments: Any) -> Any:
    result = function(*arguments)
    if inspect.iscoroutine(result):
        result.close()
        raise TypeError(f"{function.__qualname__} cannot be async here")
    return result


class _CallEnded(Exception):
    pass


def _in_thread_of(call: Call | None, function: Callable[[], Any]) -> Any:
    """Runs a callback for which this thread waits: in the thread of a blocking call, or else here."""
    if not isinstance(call, Blocking) or call.thread == threading.get_native_id():
        return function()
    outcomes: SimpleQueue[tuple[Any, Exception | None]] = SimpleQueue()

    def run() -> None:
        try:
            outcomes.put((function(), None))
        except Exception as error:  # noqa: BLE001
            outcomes.put((None, error))

    call.post(Job(run, abandon=lambda: outcomes.put((None, _CallEnded(_ENDED)))))
    result, error = outcomes.get()
    try:
        if error:
            raise error
        return result
    finally:
        # A cycle through the traceback would keep the wallet open.
        del error


def _serve(function: Function, *arguments: Any) -> Any:
    """Runs a callback that also serves background work, and so outlasts a call."""
    with _as_callback():
        try:
            return _in_thread_of(blocking_caller(), partial(_plain, function, *arguments))
        except _CallEnded:
            return _plain(function, *arguments)


class Prompt:
    """A `CodeDisplay` or a `Confirmation`. If it raises, its call raises the same."""

    def __init__(self, call: Call, user: Any, locked_wallet: object = None) -> None:
        self._call, self._user, self._locked_wallet = call, user, locked_wallet

    def show(self, code: str) -> None:
        with _as_callback():
            _in_thread_of(self._call, partial(self._ask, "show", code))

    def confirm(self, *arguments: Any) -> bool:
        with _as_callback():
            return bool(_in_thread_of(self._call, partial(self._ask, "confirm", *arguments)))

    def _ask(self, name: str, *arguments: Any) -> Any:
        locked.append(entry := (threading.get_ident(), self._locked_wallet))
        try:
            return _plain(getattr(self._user, name), *arguments)
        except Exception as error:  # noqa: BLE001
            self._call.errors.append(error)
        finally:
            locked.remove(entry)
        raise RuntimeError(f"`{name}` has failed")


class Body:
    """The function of a transaction. Keeps the result of its last attempt. If it raises, its call raises the same."""

    def __init__(self, call: Call, function: Function, wrap: Function) -> None:
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError("the function of a transaction cannot be a generator: return a list instead")
        self._call, self._function, self._wrap = call, function, wrap
        self.result: Any = None

    def run(self, transaction: Any) -> Start:
        def start(reply: Reply) -> None:
            attempt = partial(self._attempt, self._wrap(transaction), reply)
            self._call.post(Job(attempt, abandon=partial(reply.fail, _ENDED)))

        return start

    async def _attempt(self, transaction: object, reply: Reply) -> None:
        with reply.catching(self._call.errors):
            if isinstance(self._call, Blocking):
                self.result = _plain(self._function, transaction)
            else:
                result = self._function(transaction)
                self.result = await result if inspect.isawaitable(result) else result
            reply.succeed(None)


def _expect(kind: type, value: Any) -> Any:
    """UniFFI never completes a callback whose result it cannot convert."""
    if not isinstance(value, kind):
        raise TypeError(f"expected {kind.__name__}, got {type(value).__name__}")
    return value.encode().decode() if isinstance(value, str) else value


class Service:
    """A store, `DeviceKeys` or an `Attester`. Its `async` methods run on the loop that gave it to `aio`, or the library's."""

    def __init__(self, service: Any, is_aio: bool) -> None:
        self._service = service
        self._loops: dict[int, asyncio.AbstractEventLoop] = {}
        # A blocking call would stop the loop that has to answer it.
        if is_aio:
            with suppress(RuntimeError):
                self._loops[os.getpid()] = asyncio.get_running_loop()

    def _start(self, name: str, convert: Function, arguments: tuple[Any, ...], reply: Reply) -> None:
        def run() -> None:
            if reply.is_sent:
                return
            with reply.catching():
                result = getattr(self._service, name)(*arguments)
                if inspect.isawaitable(result):
                    self._await(result, convert, reply)
                else:
                    reply.succeed(convert(result))

        def run_in_background() -> None:
            # The reply has the failure, and this thread has no caller for a `SystemExit`.
            with suppress(BaseException):
                run()

        in_background = partial(_process.spawn, run_in_background)
        if call := blocking_caller():
            call.post(Job(run, abandon=in_background))
        else:
            in_background()

    def _await(self, result: Awaitable[Any], convert: Function, reply: Reply) -> None:
        # The debug mode of asyncio logs the results of tasks, so this one does not return what may be a secret.
        async def finish() -> None:
            with reply.catching():
                reply.succeed(convert(await result))

        def create_task() -> None:
            task = loop.create_task(finish())
            reply.cancel = lambda: loop.is_closed() or loop.call_soon_threadsafe(task.cancel)

        given = self._loops.get(os.getpid())
        loop = given if given and not given.is_closed() else _process.event_loop()
        # In the caller's context, Django's `sync_to_async` would wait for the caller's thread, which waits for this task.
        loop.call_soon_threadsafe(create_task, context=contextvars.Context())

    def sign(self, *arguments: bytes) -> Start:
        return partial(self._start, "sign", partial(_expect, bytes), arguments)

    def agree(self, *arguments: bytes) -> Start:
        return partial(self._start, "agree", partial(_expect, bytes), arguments)

    def attest_wallet(self, *arguments: str) -> Start:
        return partial(self._start, "attest_wallet", lambda jwt: None if jwt is None else _expect(str, jwt), arguments)

    def attest_keys(self, *arguments: object) -> Start:
        return partial(self._start, "attest_keys", partial(_expect, str), arguments)

    def read(self, *arguments: str) -> Start:
        return partial(self._start, "read", lambda row: None if row is None else bytes(memoryview(row)), arguments)

    def swap(self, *arguments: object) -> Start:
        return partial(self._start, "swap", partial(_expect, bool), arguments)

    def flush(self) -> Start:
        return partial(self._start, "flush", lambda _: None, ())

    def get(self, table: str, key: bytes) -> Any:
        return _serve(self._service.get, table, key)

    def scan(self, table: str, prefix: bytes) -> Any:
        return _serve(lambda: list(_plain(self._service.scan, table, prefix)))

    def write(self, changes: Any, is_durable: bool) -> None:
        _serve(lambda: _plain(self._service.write, changes, is_durable))


class _WarningLog:
    def warn(self, message: str) -> None:
        _serve(logging.getLogger("holdfast").warning, "%s", message)


_native.forward_warnings(_WarningLog())
