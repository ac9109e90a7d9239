"""The module `holdfast.aio`: event loops, cancellation, and callbacks that wait."""

import asyncio
import contextvars
import unittest

import holdfast
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from holdfast.aio import Cluster, Deadlines, EventKind, KeptDevices, Protection, Storage
from scene import (
    KEY,
    OPTIONS,
    PATIENCE_S,
    SETTINGS,
    BrokenDisplay,
    DictStore,
    Link,
    Test,
    main,
    record,
)

cluster = Cluster(SETTINGS)


async def create(cluster=cluster, storage=None, protection=KEY):
    return await (await cluster.new_wallet(storage or Storage.memory(), protection, OPTIONS)).create()


class Keystore:
    """`sign` waits on the event loop, and `agree` blocks a thread."""

    def __init__(self):
        self.keys = [ec.generate_private_key(ec.SECP256R1()) for _ in range(2)]
        self.public = [key.public_key().public_bytes(Encoding.X962, PublicFormat.UncompressedPoint) for key in self.keys]
        self.loops = set()

    async def sign(self, message):
        self.loops.add(asyncio.get_running_loop())
        return self.keys[0].sign(message, ec.ECDSA(hashes.SHA256()))

    def agree(self, peer):
        return self.keys[1].exchange(ec.ECDH(), ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), peer))


class Asyncio(Test, unittest.IsolatedAsyncioTestCase):
    async def test_concurrent_transactions_of_two_replicas_lose_nothing(self):
        wallet = await create()
        replica, caller = await cluster.load(wallet.save(), KEY), contextvars.ContextVar("caller")
        caller.set(b"x")

        async def append(transaction):
            present = transaction.get("log")
            await asyncio.sleep(0)
            transaction.put(record("log", (present.body if present else b"") + caller.get()))

        await asyncio.gather(*(each.transact(append) for each in [wallet, replica] * 3))
        self.assertEqual(await wallet.transact(lambda transaction: transaction.get("log").body), b"x" * 6)

    async def test_a_watch_loses_no_event_to_a_cancelled_wait(self):
        async with await create() as wallet, wallet.watch() as watch:
            self.assertEqual((await anext(watch)).kind, EventKind.ONLINE)
            with self.assertRaises(asyncio.TimeoutError):
                await asyncio.wait_for(anext(watch), 0.01)
            await wallet.transact(lambda transaction: transaction.put(record("a")))
            async for event in watch:
                self.assertEqual(event.changed, ["a"])
                await watch.close()
        with self.fails("Usage", "usage"):
            await wallet.pull()

    async def test_two_waiters_of_a_watch_get_one_event_each(self):
        async with await create() as wallet, wallet.watch() as watch:
            waiters = [asyncio.create_task(watch.next()) for _ in range(2)]
            (first,), (second,) = await asyncio.wait(waiters, return_when=asyncio.FIRST_COMPLETED)
            await wallet.transact(lambda transaction: transaction.put(record("a")))
            self.assertEqual((first.result().kind, (await second).changed), (EventKind.ONLINE, ["a"]))

    async def test_blocking_calls_inside_a_loop_run_async_callbacks_elsewhere(self):
        keystore = Keystore()
        protection = holdfast.Protection.outside(keystore, *keystore.public)
        holdfast.Cluster(SETTINGS).new_wallet(holdfast.Storage.memory(), protection, OPTIONS).create()
        self.assertEqual([loop is asyncio.get_running_loop() for loop in keystore.loops], [False])

    async def test_cancellation_stops_a_push_and_get_never_waits_for_it(self):
        link = Link()
        wallet = await create(Cluster(link.settings, Deadlines(attempt_ms=600_000, overall_ms=600_000)))
        await wallet.put(record("a", b"1"))
        link.mute()
        push = asyncio.create_task(wallet.push())
        self.assertTrue(await asyncio.to_thread(link.has_dropped.wait, PATIENCE_S))
        await wallet.put(record("b"))
        self.assertEqual((wallet.get("a").body, push.done()), (b"1", False))
        push.cancel()
        # This waits for the calls in progress.
        await asyncio.wait_for(wallet.close(), PATIENCE_S)

    async def test_outside_keys_sign_on_the_callers_loop_and_may_fail(self):
        keystore = Keystore()
        protection = await Protection.outside(keystore, *keystore.public)
        wallet = await create(protection=protection)
        await wallet.transact(lambda transaction: transaction.put(record("a", b"1")))
        self.assertEqual((await cluster.load(wallet.save(), protection)).get("a").body, b"1")
        self.assertEqual(keystore.loops, {asyncio.get_running_loop()})

        await wallet.put(record("b"))
        for broken in [lambda message: 1 / 0, lambda message: "no bytes"]:
            keystore.sign = broken
            with self.fails("Unavailable", "keys_unavailable"):
                await wallet.push()

    async def test_a_change_waits_for_the_flush_of_an_own_store(self):
        class Database(DictStore):
            async def flush(self):
                await asyncio.sleep(0)
                self.durable = self.rows.copy()

        store, restarted = Database(), DictStore()
        await (await create(storage=Storage.custom(store))).put(record("a", b"1"))
        restarted.rows = store.durable
        self.assertEqual((await cluster.open(Storage.custom(restarted), KEY)).get("a").body, b"1")

    async def test_a_display_that_fails_or_is_async_stops_the_renewal(self):
        class Unawaited:
            async def show(self, code):
                pass

        class Reader:
            def show(self, code):
                wallet.list()

        new = await cluster.new_wallet(Storage.memory(), KEY, OPTIONS)
        authority, wallet = cluster.recovery(new.recovery_code()), await new.create()
        for display, error in [(BrokenDisplay(), OSError), (Unawaited(), TypeError), (Reader(), holdfast.HoldfastError.Usage)]:
            with self.assertRaises(error):
                await wallet.renew_code(authority, KeptDevices(all=True), display)
        self.assertEqual((await wallet.pull()).seq, 1)


main()
