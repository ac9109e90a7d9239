"""Base classes of the generated classes. They add the protocols of Python, and open an object again after a `fork`.

An object whose creation can be repeated keeps that `Invocation`. A child of `fork` repeats it at the first use, and
then the changes of endpoints and deadlines.
"""

from __future__ import annotations

import dataclasses
import inspect
import os
import threading
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Generic, NamedTuple, NoReturn, TypeVar, cast

from . import _native, _process
from ._callbacks import Body, locked
from ._calls import Async, Blocking, Call, direct
from ._interfaces import HoldfastError

if TYPE_CHECKING:
    from typing_extensions import Self  # noqa: UP035 (Python 3.10 lacks it)

T = TypeVar("T")
U = TypeVar("U", bound="Object")

_SETTERS = {"reconnect", "set_deadlines", "set_settings", "try_settings"}
_VIEWS = {"key_value", "wallet"}
"""Methods that return another handle of the same wallet."""
_SECRET_FILE_BYTES_MAX = 1 << 20


class Invocation(NamedTuple):
    """A call of a method. The receiver is an `Object`, or a class or the module of UniFFI."""

    receiver: Any
    name: str
    arguments: tuple[Any, ...] = ()

    def __repr__(self) -> str:
        """Hides the arguments, which may be secrets."""
        return f"<invocation of {self.name}>"


class Object:
    """Owns an object of the library."""

    _natives: dict[int, Any]
    """The library's object, for each process id."""
    _creation: Invocation | None
    _settings: dict[str, tuple[Any, ...]]

    def __init__(self) -> None:
        raise ValueError(f"{type(self).__name__} has no default constructor")

    def _adopt(self, native: Any, creation: Invocation | None = None) -> Self:
        self._natives, self._creation, self._settings = {os.getpid(): native}, creation, {}
        return self

    @classmethod
    def _of(cls, native: Any, creation: Invocation | None = None) -> Self:
        return cls.__new__(cls)._adopt(native, creation)

    def _owner(self) -> Object:
        """The object that has opened the wallet of a view, or else this one."""
        creation = self._creation
        return cast(Object, creation.receiver)._owner() if creation and creation.name in _VIEWS else self

    def __reduce__(self) -> NoReturn:
        raise TypeError(f"cannot pickle {type(self).__name__}: it lives in this process; pass a saved state instead")


async def _resolve(call: Call, value: Any) -> Any:
    """Returns the library's object for an `Object`, and any other value as it is."""
    if not isinstance(value, Object):
        return value
    if not value._natives:
        raise HoldfastError.Usage("the wallet is closed: open it again", "usage")
    if (threading.get_ident(), value) in locked:
        raise HoldfastError.Usage("`show` cannot use the wallet that calls it: do that after the call", "usage")
    pid = os.getpid()
    if pid not in value._natives:
        # If two threads open it at once, both use the first result.
        value._natives.setdefault(pid, await _create_again(call, value))
    return value._natives[pid]


async def _create_again(call: Call, value: Object) -> Any:
    if value._creation is None:
        raise _process.forked()
    native = await _perform(call, value._creation)
    for name, arguments in value._settings.copy().items():
        receiver = direct(native.wallet) if isinstance(native, _native.KeyValue) else native
        await _perform(call, Invocation(receiver, name, arguments))
    return native


async def _perform(call: Call, invocation: Invocation, may_wait: bool = False) -> Any:
    receiver = await _resolve(call, invocation.receiver)
    arguments = [await _resolve(call, argument) for argument in invocation.arguments]
    function = getattr(receiver, invocation.name)

    if inspect.iscoroutinefunction(function):
        result = await call.poll(function, *arguments)
    elif may_wait and isinstance(call, Blocking):
        result = await call.run_in_thread(function, *arguments)
    else:
        result = direct(function, *arguments)

    if invocation.name in _SETTERS and isinstance(invocation.receiver, Object):
        settings = invocation.receiver._owner()._settings
        settings.pop(invocation.name, None)
        settings[invocation.name] = invocation.arguments
    return result


def _complete(steps: Coroutine[Any, Any, T]) -> T:
    try:
        steps.send(None)
    except StopIteration as end:
        return cast(T, end.value)
    raise AssertionError("a blocking call never suspends")


def run(call: Blocking, invocation: Invocation) -> Any:
    """Makes a blocking call.

    An offline method may wait for a busy directory or a store. The main thread must not do that in Rust, because it gets
    the signals and runs the greenlets.
    """
    may_wait = isinstance(invocation.receiver, Object) and call.thread == os.getpid()
    with call:
        return _complete(_perform(call, invocation, may_wait))


def run_released(call: Blocking, invocation: Invocation) -> Any:
    """Makes a call of `Wallet`, whose methods wait in Rust."""
    interruption = direct(_native.Interruption)

    def attached(function: Callable[..., Any], *arguments: Any) -> Any:
        interruption.attach()
        return function(*arguments)

    with call:
        try:
            receiver = _complete(_resolve(call, invocation.receiver))
            return _complete(call.run_in_thread(attached, getattr(receiver, invocation.name), *invocation.arguments))
        finally:
            if interruption._pid == os.getpid():
                interruption.interrupt()


def run_offline(invocation: Invocation) -> Any:
    """Makes a call of `aio` that is not asynchronous. It blocks only to open its object after a `fork`."""
    with Blocking() as call:
        return _complete(_perform(call, invocation))


async def run_async(call: Async, invocation: Invocation) -> Any:
    with call:
        return await _perform(call, invocation)


def opening_of(path: str | os.PathLike[str], deadlines: object) -> Invocation:
    """Opens a secret file by its content, because a child may lack the right to read the file."""
    with suppress(OSError), open(os.fspath(path), "rb") as file:
        return Invocation(_native, "load_key_value", (file.read(_SECRET_FILE_BYTES_MAX + 1), deadlines))
    # The library explains the failure.
    return Invocation(_native, "open_key_value", (os.fspath(path), deadlines))


def check_edited_copy(edited: object, read: object) -> None:
    """`put_edited` stores the difference between its arguments, so it would drop an edit in place without an error."""
    if edited is read:
        message = "put_edited got the same object twice, and stored nothing: edit a `copy.deepcopy` of the record"
        raise HoldfastError.Usage(message, "invalid_argument")


def transact(wallet: Object, name: str, transaction: type[U], body: Callable[[U], T]) -> T:
    call = Blocking()
    attempt = Body(call, body, transaction._of)
    run(call, Invocation(wallet, name, (attempt,)))
    return cast(T, attempt.result)


async def transact_async(wallet: Object, name: str, transaction: type[U], body: Callable[[U], Any]) -> Any:
    call = Async()
    attempt = Body(call, body, transaction._of)
    await run_async(call, Invocation(wallet, name, (attempt,)))
    return attempt.result


class Closing(Object):
    def _closing(self) -> Invocation | None:
        """The call that closes the object, unless this process has not opened it."""
        return Invocation(self, "close") if os.getpid() in self._natives else None


class BlockingClosing(Closing):
    def close(self) -> None:
        """Ends the use of this object. A store of `Users` or of a wallet stays usable, because it owns nothing."""
        if invocation := self._closing():
            run(Blocking(), invocation)
        self._creation = None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class ReleasedWallet(BlockingClosing):
    def close(self) -> None:
        """Releases the wallet and its directory. Later calls fail."""
        self._natives = {}


class AsyncClosing(Closing):
    async def close(self) -> None:
        """Ends the use of this object. A store of `Users` or of a wallet stays usable, because it owns nothing."""
        if invocation := self._closing():
            await run_async(Async(), invocation)
        self._creation = None

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


class Events(Object, Generic[T]):
    def _deliver(self, event: T | None) -> T | None:
        # A child would begin again at the present state, and miss the deletions since this event.
        self._creation = None
        return event


class BlockingEvents(BlockingClosing, Events[T]):
    def next(self) -> T | None:
        """Waits for the next event. Returns `None` once the watch or its wallet is closed."""
        return self._deliver(run(Blocking(), Invocation(self, "next")))

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> T:
        if event := self.next():
            return event
        raise StopIteration


class AsyncEvents(AsyncClosing, Events[T]):
    async def next(self) -> T | None:
        """Waits for the next event. Returns `None` once the watch or its wallet is closed."""
        return self._deliver(await run_async(Async(), Invocation(self, "next")))

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> T:
        if event := await self.next():
            return event
        raise StopAsyncIteration


def _are_equal(record: object, other: object) -> Any:
    return vars(record) == vars(other) if type(other) is type(record) else NotImplemented


# UniFFI's records fail to compare with other types, and their `repr` is empty. Their `str` hides secrets.
for _class in vars(_native).values():
    if isinstance(_class, type) and dataclasses.is_dataclass(_class):
        for _name, _method in [("__eq__", _are_equal), ("__repr__", _class.__str__)]:
            setattr(_class, _name, _method)
