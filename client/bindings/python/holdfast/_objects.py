"""Base classes of the generated classes. They add the protocols of Python: `with`, iteration and pickling."""

from __future__ import annotations

import threading
from collections.abc import Callable
from concurrent.futures import CancelledError, Future
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Generic, NoReturn, TypeVar, cast

from . import _process
from ._calls import Async, Blocking, Body, locked, start, until_done
from ._interfaces import HoldfastError

if TYPE_CHECKING:
    from typing_extensions import Self  # noqa: UP035 (Python 3.10 lacks it)

T = TypeVar("T")
U = TypeVar("U", bound="Object")


class Object:
    """Owns an object of the library."""

    _handle: Any

    def __init__(self) -> None:
        raise ValueError(f"{type(self).__name__} has no default constructor")

    @classmethod
    def _of(cls, handle: Any) -> Self:
        this = cls.__new__(cls)
        this._handle = handle
        return this

    def __reduce__(self) -> NoReturn:
        raise TypeError(f"cannot pickle {type(self).__name__}: it lives in this process; pass a saved state instead")


def handle(value: Object) -> Any:
    if not isinstance(value, Object):
        raise TypeError(f"expected an object of holdfast, got {type(value).__name__}")
    if value._handle is None:
        raise HoldfastError.Usage("the wallet is closed: open it again", "usage")
    if (threading.get_ident(), value) in locked:
        raise HoldfastError.Usage("`show` cannot use the wallet that calls it: do that after the call", "usage")
    return value._handle


class BlockingClosing(Object):
    def close(self) -> None:
        """Releases the wallet and its directory. Later calls fail."""
        self._handle = None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class AsyncClosing(Object):
    async def close(self) -> None:
        raise NotImplementedError

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


def transact(method: Callable[..., Any], transaction: type[U], body: Callable[[U], T]) -> T:
    call = Blocking()
    attempt = Body(call, body, transaction._of)
    call.run(method, attempt)
    return cast(T, attempt.result)


async def transact_async(method: Callable[..., Any], transaction: type[U], body: Callable[[U], Any]) -> Any:
    call = Async()
    attempt = Body(call, body, transaction._of)
    await call.run(method, attempt)
    return attempt.result


class Events(Object, Generic[T]):
    """A wait that is interrupted goes on in the background, so that the next one gets its event.

    All waiters share that wait. One of them takes its event, and the others wait again.
    """

    _next: Future[Any] | None = None
    _turn = threading.Lock()

    def _begin(self) -> Future[Any]:
        _process.check()
        with self._turn:
            _process.watches.add(self._handle)
            self._next = self._next or start(self._handle.next)
            return self._next

    def _take(self, done: Future[Any]) -> bool:
        _process.check()
        with self._turn:
            if is_first := self._next is done:
                self._next = None
            return is_first

    def __del__(self) -> None:
        if self._next and not _process.is_forked():
            self._next.cancel()


class BlockingEvents(Events[T], BlockingClosing):
    def next(self) -> T | None:
        """Waits for the next event. Returns `None` once the watch or its wallet is closed."""
        while True:
            work = self._begin()
            with suppress(CancelledError):
                work.exception()
            if self._take(work):
                return cast("T | None", work.result())

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> T:
        if event := self.next():
            return event
        raise StopIteration


class AsyncEvents(Events[T], AsyncClosing):
    async def next(self) -> T | None:
        """Waits for the next event. Returns `None` once the watch or its wallet is closed."""
        while True:
            await until_done(work := self._begin())
            if self._take(work):
                return cast("T | None", work.result())

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> T:
        if event := await self.next():
            return event
        raise StopAsyncIteration
