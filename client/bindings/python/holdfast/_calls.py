"""Runs the calls of the library, and the callbacks that they make.

The work of a call runs on other threads. Its caller waits in Python, so that Ctrl-C or a cancellation ends the wait at
once and then stops the work. Meanwhile the caller runs the call's callbacks, with its own thread and context.
"""

from __future__ import annotations

import asyncio
import inspect
import threading
from collections.abc import Callable, Iterator
from concurrent import futures
from contextlib import contextmanager, suppress
from queue import SimpleQueue
from typing import Any

from . import _native, _process
from ._interfaces import HoldfastError

Function = Callable[..., Any]
Job = tuple["futures.Future[Any]", Function, tuple[Any, ...]]

locked: list[tuple[int, object]] = []
"""Threads that run a callback, each with the wallet that stays locked until it returns."""

# UniFFI takes `len` for the number of bytes, which is wrong for a `memoryview` of wider items.
_write_bytes = _native._UniffiFfiConverterBytes.write
_native._UniffiFfiConverterBytes.write = lambda value, buffer: _write_bytes(bytes(value), buffer)


@contextmanager
def _own_errors() -> Iterator[None]:
    try:
        yield
    except _native.SdkError as error:
        own = getattr(HoldfastError, type(error).__name__)
        raise own(error.reason, error.code, getattr(error, "doubt", None)) from None
    except _native.HoldfastError as error:
        raise getattr(HoldfastError, type(error).__name__)(str(error)) from None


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


def _expect(kind: type, value: Any) -> Any:
    if not isinstance(value, kind):
        raise TypeError(f"expected {kind.__name__}, got {type(value).__name__}")
    return value


def direct(function: Function, *arguments: Any) -> Any:
    """Makes a call that does not wait, on this thread."""
    with _process.visit(), _own_errors():
        return function(*arguments)


async def _awaited(function: Function, arguments: tuple[Any, ...]) -> Any:
    if _process.is_stopped:
        raise asyncio.CancelledError
    with _own_errors():
        return await function(*arguments)


def start(function: Function, *arguments: Any) -> futures.Future[Any]:
    """Begins an asynchronous call. Cancelling the future stops its work."""
    _process.claim()
    return _process.submit(_awaited(function, arguments))


class Call:
    """One call, with the callbacks that belong to it. If one of them raises, the call raises the same."""

    def __init__(self) -> None:
        self.errors: list[Exception] = []
        self.post: Callable[[Job | None], object]

    def answer(self, function: Function, *arguments: Any) -> Any:
        """Runs a callback for a thread of the library."""
        raise NotImplementedError

    def ask(self, function: Function, *arguments: Any) -> futures.Future[Any]:
        """Lets the caller run a callback."""
        answer: futures.Future[Any] = futures.Future()
        self.post((answer, function, arguments))
        return answer

    @contextmanager
    def _answering(self, answer: futures.Future[Any]) -> Iterator[None]:
        try:
            yield
        except Exception as error:  # noqa: BLE001
            self.errors.append(error)
            answer.set_exception(RuntimeError(repr(error)))

    def _result(self, work: futures.Future[Any]) -> Any:
        try:
            _process.check()
            if self.errors:
                raise self.errors.pop()
            return work.result()
        finally:
            # A cycle through the traceback would keep the wallet open.
            del work


class Blocking(Call):
    def __init__(self) -> None:
        super().__init__()
        self._jobs: SimpleQueue[Job | None] = SimpleQueue()
        self._gone: futures.Future[None] = futures.Future()
        self.post = self._jobs.put

    def answer(self, function: Function, *arguments: Any) -> Any:
        answer = self.ask(function, *arguments)
        futures.wait([answer, self._gone], return_when=futures.FIRST_COMPLETED)
        return answer.result(timeout=0)

    def wait(self, work: futures.Future[Any]) -> Any:
        try:
            work.add_done_callback(lambda _: self.post(None))
            while job := self._jobs.get():
                answer, function, arguments = job
                if answer.set_running_or_notify_cancel():
                    with self._answering(answer):
                        answer.set_result(_plain(function, *arguments))
            return self._result(work)
        finally:
            self._gone.set_result(None)
            work.cancel()
            del work

    def run(self, function: Function, *arguments: Any) -> Any:
        """Waits for an asynchronous call."""
        return self.wait(start(function, *arguments))

    def read(self, function: Function, *arguments: Any) -> Any:
        """Makes an offline call. It may wait for a busy directory or a store, and only the main thread gets signals."""
        if threading.current_thread() is threading.main_thread():
            _process.check()
            return self.wait(_in_thread(direct, function, *arguments))
        return direct(function, *arguments)

    def interruptibly(self, function: Function, *arguments: Any) -> Any:
        """Waits for a call of `Wallet`."""
        _process.claim()
        interruption = _native.Interruption()

        def call() -> Any:
            interruption.attach()
            return direct(function, *arguments)

        try:
            return self.wait(_in_thread(call))
        finally:
            interruption.interrupt()


def _in_thread(function: Function, *arguments: Any) -> futures.Future[Any]:
    """A pool could be exhausted by calls that wait, and would delay the end of the process."""
    work: futures.Future[Any] = futures.Future()

    def run(work: futures.Future[Any]) -> None:
        try:
            work.set_result(function(*arguments))
        except BaseException as error:  # noqa: BLE001
            work.set_exception(error)
            del work

    work.set_running_or_notify_cancel()
    threading.Thread(target=run, args=[work], name="holdfast", daemon=True).start()
    return work


class Async(Call):
    def __init__(self) -> None:
        super().__init__()
        loop, jobs = asyncio.get_running_loop(), asyncio.Queue[Job | None]()
        self._jobs = jobs
        self.post = lambda job: loop.is_closed() or loop.call_soon_threadsafe(jobs.put_nowait, job)

    def answer(self, function: Function, *arguments: Any) -> Any:
        # The wallet is locked meanwhile, so the event loop may be waiting for it.
        answer: futures.Future[Any] = futures.Future()
        with self._answering(answer):
            answer.set_result(_plain(function, *arguments))
        return answer.result()

    async def wait(self, work: futures.Future[Any]) -> Any:
        try:
            work.add_done_callback(lambda _: self.post(None))
            while job := await self._jobs.get():
                answer, function, arguments = job
                if answer.set_running_or_notify_cancel():
                    with self._answering(answer):
                        result = function(*arguments)
                        answer.set_result(await result if inspect.isawaitable(result) else result)
            return self._result(work)
        finally:
            work.cancel()
            del work

    async def run(self, function: Function, *arguments: Any) -> Any:
        return await self.wait(start(function, *arguments))


async def until_done(work: futures.Future[Any]) -> None:
    """Cancelling this wait leaves the work alone."""
    call = Async()
    work.add_done_callback(lambda _: call.post(None))
    await call._jobs.get()


class Prompt:
    """A `CodeDisplay` or a `Confirmation`."""

    def __init__(self, call: Call, user: Any, locked_wallet: object = None) -> None:
        self._call, self._user, self._locked_wallet = call, user, locked_wallet

    def show(self, code: str) -> None:
        with _as_callback():
            self._call.answer(self._show, code)

    def _show(self, code: str) -> None:
        locked.append(entry := (threading.get_ident(), self._locked_wallet))
        try:
            _plain(self._user.show, code)
        finally:
            locked.remove(entry)

    def confirm(self, *arguments: Any) -> bool:
        with _as_callback():
            return bool(self._call.answer(self._user.confirm, *arguments))


class Body:
    """The function of a transaction. Keeps the result of its last attempt."""

    def __init__(self, call: Call, function: Function, wrap: Function) -> None:
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError("the function of a transaction cannot be a generator: return a list instead")
        self._call, self._function, self._wrap = call, function, wrap
        self.result: Any = None

    async def run(self, transaction: Any) -> None:
        with _as_callback():
            self.result = await asyncio.wrap_future(self._call.ask(self._function, self._wrap(transaction)))


class Service:
    """A store, `DeviceKeys` or an `Attester`. Its `async` methods run on the loop that gave it to `aio`, or the library's."""

    def __init__(self, service: Any, is_aio: bool) -> None:
        self._service = service
        self._loop: asyncio.AbstractEventLoop | None = None
        # A blocking call would stop the loop that has to answer it.
        if is_aio:
            with suppress(RuntimeError):
                self._loop = asyncio.get_running_loop()

    async def _call(self, name: str, kind: type, *arguments: Any) -> Any:
        result: Any = None

        async def finish() -> None:
            # The debug mode of asyncio logs the results of tasks, and this one may be a secret.
            nonlocal result
            result = await result

        with _as_callback():
            method = getattr(self._service, name)
            if inspect.iscoroutinefunction(method):
                result = method(*arguments)
            else:
                result = await asyncio.wrap_future(_in_thread(method, *arguments))
            if inspect.isawaitable(result):
                loop = self._loop or asyncio.get_running_loop()
                await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(finish(), loop))
            # UniFFI never completes a call whose result has another type.
            return _expect(kind, result)

    async def sign(self, *arguments: bytes) -> Any:
        return await self._call("sign", bytes, *arguments)

    async def attest_wallet(self, authorization_server: str) -> Any:
        attestation = await self._call("attest_wallet", object, authorization_server)
        with _as_callback():
            return None if attestation is None else _expect(str, attestation)

    async def attest_keys(self, request: Any) -> Any:
        return await self._call("attest_keys", str, request)

    async def agree(self, peer: bytes) -> Any:
        return await self._call("agree", bytes, peer)

    async def read(self, user: str) -> Any:
        row = await self._call("read", object, user)
        with _as_callback():
            return None if row is None else bytes(memoryview(row))

    async def swap(self, *arguments: Any) -> Any:
        return await self._call("swap", bool, *arguments)

    async def flush(self) -> None:
        await self._call("flush", object)

    def get(self, table: str, key: bytes) -> Any:
        with _as_callback():
            return _plain(self._service.get, table, key)

    def scan(self, table: str, prefix: bytes) -> Any:
        with _as_callback():
            return list(_plain(self._service.scan, table, prefix))

    def write(self, changes: Any, is_durable: bool) -> None:
        with _as_callback():
            _plain(self._service.write, changes, is_durable)
