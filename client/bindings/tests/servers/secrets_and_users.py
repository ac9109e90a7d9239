"""The work of both applications. It opens its store and reads a secret at import, as settings do."""

import json
from pathlib import Path

import holdfast

store = holdfast.open_key_value("secret.json")
SESSION_KEY = store.get("session-key").value.decode()

_secret = json.loads(Path("secret.json").read_text())
cluster = holdfast.Cluster(holdfast.Settings(endpoints=_secret["endpoints"], ca_pem=_secret["ca_pem"]))
OPTIONS = holdfast.UsersOptions(key=bytes(32))


def visit(users, user):
    """Stores the session key in the wallet of a user, and returns it from there."""
    wallet = users.open(user)
    wallet.put("key", store.get("session-key").value)
    return wallet.get("key").value


def await_value(name):
    with store.watch(name) as watch:
        for event in watch:
            if event.entry:
                return event.entry.value
            store.put(f"waiting/{name}", b"")
