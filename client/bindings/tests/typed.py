"""A user's program for `mypy --strict`, which also fails if an ignored error disappears. It is never run."""

import holdfast
from holdfast import HoldfastError, Record, aio


class Display(holdfast.CodeDisplay):
    def show(self, code: str) -> None:
        print(code)


def blocking(cluster: holdfast.Cluster, state: bytes) -> int:
    with cluster.load(state, holdfast.Protection.key(bytes(32))) as wallet:
        wallet.put(Record(name="a", body="text"))  # type: ignore[arg-type]
        wallet.push().missing()  # type: ignore[attr-defined]
        for event in wallet.watch():
            if event.kind is holdfast.EventKind.CHANGED:
                return len(wallet.get(event.changed[0]).body)
        try:
            return wallet.transact(lambda transaction: transaction.seq())
        except HoldfastError.Unavailable as error:
            return wallet.resolve(error.doubt) if error.doubt else len(error.code)


def swapping(store: holdfast.KeyValue) -> str:
    store.put("a", "text")  # type: ignore[arg-type]
    store.delete_if("a", store.get("a").version)  # type: ignore[union-attr]
    entry = store.list("tickets/", limit=1).entries[0]
    return store.put_if(entry.name, entry.value, entry.version)


def explaining(error: HoldfastError.Refused | HoldfastError.Usage) -> str:
    outage: HoldfastError.Unavailable = error  # type: ignore[assignment]
    with holdfast.open_key_value("secret.json", holdfast.Deadlines(overall_ms=2000)) as store:
        return outage.code + store.entries("errors/")[0].name


async def waiting(wallet: aio.SharedWallet) -> str:
    async def first_name(transaction: aio.Transaction) -> str:
        return transaction.list()[0].name

    wallet.push()  # type: ignore[unused-coroutine]
    async with wallet.watch() as watch:
        async for event in watch:
            return event.deleted[0]
    return await wallet.transact(first_name)


def presenting(wallet: holdfast.SharedWallet, attester: holdfast.Attester, link: str) -> str | None:
    holder = wallet.holder(attester=attester)
    holder.receive(link)  # type: ignore[arg-type]
    for update in holder.updates():
        update.deleted  # type: ignore[attr-defined]  # noqa: B018
        return update.changed_claims[0]
    return holder.present(holder.request(link))


def released(setup: holdfast.Setup) -> bytes | None:
    wallet = holdfast.Wallet.create(setup, Display(), device_passphrase="key")
    wallet.get("a", conflict="one")  # type: ignore[arg-type]
    return wallet.get(wallet.entries()[0].name)
