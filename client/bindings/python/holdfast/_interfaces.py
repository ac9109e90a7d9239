"""The error, and the interfaces that a program implements."""

from __future__ import annotations

from collections.abc import Awaitable
from typing import TYPE_CHECKING, Protocol, TypeAlias

from . import _native


class HoldfastError(Exception):
    """An error. Its subclass tells how to react."""

    if TYPE_CHECKING:
        Refused: TypeAlias = "_Refused"
        Usage: TypeAlias = "_Usage"
        Unavailable: TypeAlias = "_Unavailable"
        Integrity: TypeAlias = "_Integrity"

    def __init__(self, reason: str = "", code: str = "", doubt: str | None = None) -> None:
        super().__init__(reason)
        self.code = code
        """Stable, such as `no_such_record`. Empty in the errors of `Wallet`."""
        self.doubt = doubt
        """For `resolve`, if a transaction may have been committed."""


class _Refused(HoldfastError):
    """A retry is refused again."""


class _Usage(HoldfastError):
    """The call must change first."""


class _Unavailable(HoldfastError):
    """Try again later. No data is lost."""


class _Integrity(HoldfastError):
    """The data is not what the wallet's devices signed."""


for _class in HoldfastError.__subclasses__():
    _name = _class.__name__.removeprefix("_")
    _class.__name__, _class.__qualname__, _class.__module__ = _name, f"HoldfastError.{_name}", "holdfast"
    setattr(HoldfastError, _name, _class)


class CodeDisplay(Protocol):
    """Shows or stores a recovery code, a handle or a password. It must not use the wallet that calls it."""

    def show(self, code: str) -> None:
        """The cluster accepts the secret only after this has returned."""
        raise NotImplementedError


class Confirmation(Protocol):
    """Asks the user whether the other device shows the same fingerprint and digits."""

    def confirm(self, device_name: str, fingerprint: str, digits: str | None) -> bool:
        raise NotImplementedError


class DeviceKeys(Protocol):
    """Two P-256 keys in a KMS, an HSM or a keystore. The methods may block, or be `async`."""

    def sign(self, message: bytes) -> bytes | Awaitable[bytes]:
        """Signs with ECDSA and SHA-256. Returns DER, or r and s in 64 bytes."""
        raise NotImplementedError

    def agree(self, peer: bytes) -> bytes | Awaitable[bytes]:
        """ECDH of the encryption key with an uncompressed point. Returns the x coordinate."""
        raise NotImplementedError


class Attester(Protocol):
    """Supplies the attestations of the wallet provider, and signs with attested keys. The methods may block, or be `async`."""

    def attest_wallet(self, authorization_server: str) -> str | None | Awaitable[str | None]:
        """Returns a JWT `oauth-client-attestation+jwt` with `sub` and `cnf.jwk`, or `None`. Use one key for each server."""
        raise NotImplementedError

    def attest_keys(self, request: _native.KeyRequest) -> str | Awaitable[str]:
        """Creates new P-256 keys, and returns a JWT `key-attestation+jwt` with them in `attested_keys`."""
        raise NotImplementedError

    def sign(self, key: bytes, message: bytes) -> bytes | Awaitable[bytes]:
        """Signs with ES256 and an attested key, given as an uncompressed point. Returns DER, or r and s in 64 bytes."""
        raise NotImplementedError


class Store(Protocol):
    """The encrypted local copy of one wallet. Several threads may call it. Only `flush` may be `async`."""

    def get(self, table: str, key: bytes) -> bytes | None:
        raise NotImplementedError

    def scan(self, table: str, prefix: bytes) -> list[_native.Row]:
        """The rows whose keys begin with `prefix`, in any order."""
        raise NotImplementedError

    def write(self, changes: list[_native.RowChange], is_durable: bool) -> None:
        """Applies all changes in their order, or none. A change without a value removes its row."""
        raise NotImplementedError

    def flush(self) -> Awaitable[None] | None:
        """Returns when the durable writes, and all before them, survive a crash."""
        raise NotImplementedError


class UserStore(Protocol):
    """The service's table of users, with one row of bytes for each. The methods may block, or be `async`."""

    def read(self, user: str, /) -> bytes | None | Awaitable[bytes | None]:
        """The latest row of a user."""
        raise NotImplementedError

    def swap(self, user: str, old: bytes | None, new: bytes, /) -> bool | Awaitable[bool]:
        """Stores `new` durably if the row is still `old`, or with `None` if there is no row. Returns whether it did."""
        raise NotImplementedError
