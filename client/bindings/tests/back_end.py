"""The calls of a back end: key-value, bound states, changing endpoints, and recoveries that distrust the cluster."""

import asyncio
import contextvars
import json
import threading
import time
from pathlib import Path

import holdfast
from holdfast import Cluster, EventKind, KeptDevices, RecoverOptions, Storage, aio
from scene import (
    KEY,
    OPTIONS,
    SETTINGS,
    DictStore,
    Link,
    Table,
    Test,
    create,
    main,
    record,
)
from sql_table import SqlTable

cluster = Cluster(SETTINGS)
SECOND = RecoverOptions(device_name="second", keep=KeptDevices(all=True))


class Service(Test):
    def test_a_secret_file_gives_transactions_and_watches(self):
        store, other = holdfast.open_key_value("secret.json"), holdfast.load_key_value(Path("secret.json").read_bytes())
        version = store.wallet().update(lambda tx: tx.key_value().put_if("p/a", b"1"))

        with other.watch("p/") as watch:
            self.assertEqual((next(watch).entry.version, next(watch).kind), (version, holdfast.KeyValueEventKind.ONLINE))
            store.delete("p/a")
            event = next(watch)
            self.assertEqual((event.kind, event.name), (holdfast.KeyValueEventKind.DELETED, "p/a"))

    def test_a_reader_gets_lists_and_watches_but_does_not_write(self):
        owner = create(cluster)[0]
        owner.key_value().put("a", b"1")
        reader = cluster.load(owner.add_reader("reports"), holdfast.Protection.file_mode()).key_value()

        self.assertEqual((reader.get("a").value, [entry.name for entry in reader.entries("")]), (b"1", ["a"]))
        with reader.watch("") as watch:
            self.assertEqual(next(watch).name, "a")
        with self.assertRaisesRegex(holdfast.HoldfastError, "is a reader"):
            reader.put("a", b"2")

    def test_instances_share_the_wallet_of_a_user(self):
        table, options = Table(), holdfast.UsersOptions(key=bytes(32))
        users = cluster.users(table, options)
        users.open("ada").put("a", b"1")

        async def read():
            return await (await aio.Cluster(SETTINGS).users(table, options).open("ada")).get("a")

        self.assertEqual(asyncio.run(read()).value, b"1")
        table["eve"] = table["ada"]
        with self.fails("Usage", "foreign_state"):
            users.open("eve")

    def test_a_table_runs_in_the_callers_thread(self):
        table = SqlTable()
        store = cluster.users(table, holdfast.UsersOptions(key=bytes(32))).open("ada")
        created = table.read("ada")

        store.put("a", b"1")

        self.assertGreater(table.read("ada"), created)

    def test_a_store_runs_in_the_callers_thread_also_in_a_shared_commit(self):
        class Local(DictStore):
            def write(self, changes, is_durable):
                threads.add(threading.get_ident())
                super().write(changes, is_durable)

        threads = set()
        wallet, _ = create(cluster, Storage.custom(Local()))

        wallet.key_value().put("a", bytes(300_000))

        self.assertEqual(threads, {threading.get_ident()})

    def test_an_async_table_outlives_its_first_loop_and_the_context_of_its_caller(self):
        request = contextvars.ContextVar("request", default=None)

        class AsyncTable(Table):
            async def read(self, user):
                assert request.get() is None
                return super().read(user)

        async def connect():
            return aio.Cluster(SETTINGS).users(table, options)

        async def write(users):
            await (await users.open("ada")).put("a", b"1")

        table, options = AsyncTable(), holdfast.UsersOptions(key=bytes(32))
        asyncio.run(write(asyncio.run(connect())))
        request.set("of the caller")

        self.assertEqual(cluster.users(table, options).open("ada").get("a").value, b"1")

    def test_a_head_that_cannot_be_stored_is_logged(self):
        table = Table()
        store = cluster.users(table, holdfast.UsersOptions(key=bytes(32))).open("ada")
        table.swap = lambda *_: 1 / 0

        with self.assertLogs("holdfast", "WARNING") as logs:
            store.put("a", b"1")

        self.assertIn("saved state not stored", logs.output[0])

    def test_only_the_store_of_a_secret_file_closes_its_wallet(self):
        users = cluster.users(Table(), holdfast.UsersOptions(key=bytes(32)))
        other_request = users.open("ada")
        with users.open("ada"), holdfast.open_key_value(Path("secret.json")) as store:
            pass

        other_request.put("a", b"1")
        with self.fails("Usage", "usage"):
            store.get("a")

    def test_opening_has_a_deadline_and_a_missing_file_is_no_outage(self):
        link, secret = Link(), json.loads(Path("secret.json").read_text())
        link.mute()
        Path("silent.json").write_text(json.dumps(secret | {"endpoints": link.settings.endpoints}))
        began = time.monotonic()

        with self.fails("Unavailable", "unavailable"):
            holdfast.open_key_value("silent.json", holdfast.Deadlines(overall_ms=200))

        # The default is 30 s.
        self.assertLess(time.monotonic() - began, 20)
        for path in ["missing.json", json.dumps(secret)]:
            with self.fails("Usage", "usage") as caught:
                holdfast.open_key_value(path)
            self.assertNotIn(secret["state"], str(caught.exception))

    def test_the_problems_of_a_state_are_told_apart(self):
        state, wrong = create(cluster)[0].save_for(b"ada"), holdfast.Protection.key(bytes(32))
        cases = [(state, KEY, b"ada"), (state, wrong, b"ada"), (state[1:], KEY, b"ada"), (state, KEY, b"eve")]

        problems = [holdfast.state_problem(*case) for case in cases]

        self.assertEqual(problems, [None, "wrong_key", "damaged_state", "foreign_state"])


class KeyValue(Test):
    def setUp(self):
        self.wallet, _ = create(cluster)
        self.store, self.replica = self.wallet.key_value(), cluster.load(self.wallet.save(), KEY).key_value()

    def test_another_replica_reads_each_write_at_once(self):
        version = self.store.put("a", b"secret")

        entry = self.replica.get("a")
        self.assertEqual((entry.name, entry.value, entry.version), ("a", b"secret", version))
        self.assertNotIn("secret", str(entry) + str(self.replica.list("")))
        self.assertEqual([self.replica.delete("a"), self.store.get("a"), self.store.delete("a")], [True, None, False])

    def test_a_deleted_value_is_restored_and_purged(self):
        self.store.put("a", b"good")
        self.store.delete("a")

        [kept] = self.wallet.replaced()
        self.assertEqual((kept.is_deleted, self.wallet.undo(kept.number)), (True, "a"))
        self.wallet.push()

        self.assertEqual((self.replica.get("a").value, self.wallet.purge(None)), (b"good", 1))

    def test_a_swap_needs_the_present_version(self):
        first = self.store.put_if("a", b"1", None)
        second = self.replica.put_if("a", b"2", first)

        for stale in [None, first]:
            with self.fails("Refused", "version_mismatch"):
                self.store.put_if("a", b"3", stale)
        with self.fails("Refused", "version_mismatch"):
            self.store.delete_if("a", first)
        with self.fails("Usage", "invalid_argument"):
            self.store.delete_if("a", "no version")
        self.store.delete_if("a", second)
        self.assertIsNone(self.replica.get("a"))

    def test_an_empty_value_differs_from_a_missing_one_and_its_version_survives_json(self):
        version = json.loads(json.dumps(self.store.put("empty", b"")))

        self.assertEqual((self.replica.get("empty").value, self.replica.get("missing")), (b"", None))
        for name, expected in [("empty", None), ("missing", version)]:
            with self.fails("Refused", "version_mismatch"):
                self.replica.put_if(name, b"1", expected)
        self.assertNotEqual(self.replica.put_if("empty", b"1", version), version)

    def test_a_listing_has_pages(self):
        for name in ["b/3", "a", "b/1", "c", "b/2"]:
            self.store.put(name, b"")

        first = self.replica.list("b/", limit=2)
        last = self.replica.list("b/", after=first.next)

        self.assertEqual([[entry.name for entry in page.entries] for page in (first, last)], [["b/1", "b/2"], ["b/3"]])
        self.assertIsNone(last.next)

    def test_the_entries_of_a_prefix_need_no_pages(self):
        names = [f"b/{number:04}" for number in range(1001)]
        self.wallet.batch([record(name) for name in ["a", *names, "c"]], [])
        self.wallet.push()

        self.assertEqual([entry.name for entry in self.store.entries("b/")], names)

    def test_entries_compare_with_any_value_and_print_without_their_content(self):
        self.store.put("a", b"secret")
        entry = self.store.get("a")

        self.assertEqual([entry == other for other in (self.replica.get("a"), None, "a")], [True, False, False])
        self.assertEqual(repr([entry]), "[KeyValueEntry of 6 bytes]")

    def test_an_update_sees_the_entries_and_returns_the_result_of_its_function(self):
        self.replica.put("a", b"1")

        result = self.wallet.update(lambda transaction: (transaction.info("a").version, transaction.delete("a")))

        self.assertEqual((result, self.replica.get("a")), ((1, True), None))

    def test_asyncio_has_the_same_calls(self):
        async def write():
            store = (await aio.Cluster(SETTINGS).load(self.wallet.save(), KEY)).key_value()
            await asyncio.gather(store.put("a", b"1"), store.put("b", b"2"))

        asyncio.run(write())

        self.assertEqual([entry.value for entry in self.store.list("").entries], [b"1", b"2"])


class Transactions(Test):
    def test_a_put_keeps_conflicts_until_they_are_settled(self):
        wallet, code = create(cluster)
        wallet.key_value().put("a", b"1")
        phone = cluster.recovery(code).run(Storage.memory(), KEY, SECOND)
        wallet.key_value().put("a", b"2")
        phone.put(record("a", b"from the phone"))
        self.assertEqual(phone.push().merged.set_aside, ["a"])

        wallet.update(lambda transaction: transaction.put(record("a", b"3")))
        self.assertEqual(len(wallet.info("a").conflicts), 1)

        wallet.update(lambda transaction: transaction.settle("a", 1))
        self.assertEqual((wallet.get("a").body, wallet.info("a").conflicts), (b"from the phone", []))


class States(Test):
    def test_a_bound_state_opens_only_in_its_context(self):
        new = cluster.new_wallet(Storage.memory(), KEY, OPTIONS)
        early, wallet = new.save_for(b"ada"), new.create()

        for state in [early, wallet.save_for(b"ada"), holdfast.state_forget_head(early, KEY)]:
            self.assertEqual(cluster.load_for(state, KEY, b"ada").id(), wallet.id())
            self.assertRaises(holdfast.HoldfastError.Usage, cluster.load_for, state, KEY, b"eve")
            self.assertRaises(holdfast.HoldfastError.Usage, cluster.load, state, KEY)
        with self.fails("Usage", "invalid_argument"):
            holdfast.state_without_head(early)

    def test_an_unbound_state_migrates(self):
        wallet, _ = create(cluster)
        unbound = wallet.save()

        bound = holdfast.state_bind(unbound, KEY, b"ada")

        self.assertEqual([holdfast.state_is_bound(state) for state in (unbound, bound)], [False, True])
        self.assertRaises(holdfast.HoldfastError.Usage, cluster.load_for, unbound, KEY, b"ada")
        self.assertEqual(cluster.load_for(bound, KEY, b"ada").id(), wallet.id())


class Endpoints(Test):
    def test_a_running_watch_follows_new_settings(self):
        link, (writer, _) = Link(), create(cluster)
        moving = Cluster(link.settings)
        with moving.load(writer.save(), KEY) as wallet, wallet.watch() as watch:
            events = iter(watch)
            self.assertEqual(next(events).kind, EventKind.ONLINE)
            link.mute()

            moving.set_settings(SETTINGS)
            writer.key_value().put("a", b"1")

            self.assertEqual(wallet.settings().endpoints, SETTINGS.endpoints)
            self.assertEqual(next(event.changed for event in events if event.changed), ["a"])


class Recoveries(Test):
    def test_a_comparison_code_is_the_oldest_acceptable_version(self):
        (wallet, code), (other, _) = create(cluster), create(cluster)
        recovery, forked = cluster.recovery(code), other.comparison_code()
        other.key_value().put("a", b"")

        self.assertRaises(holdfast.HoldfastError.Usage, recovery.at_least, "1-0000")
        for oldest, error in [(forked, "fork"), (other.comparison_code(), "rollback")]:
            with self.fails("Integrity", error):
                recovery.at_least(oldest).run(Storage.memory(), KEY, SECOND)
        self.assertEqual(recovery.at_least(wallet.comparison_code()).run(Storage.memory(), KEY, SECOND).id(), wallet.id())

    def test_an_unreadable_record_names_its_signer_and_can_be_deleted(self):
        code, signer = Path("unreadable").read_text().splitlines()
        wallet = cluster.recovery(code).run(Storage.memory(), KEY, SECOND)

        [found] = wallet.examine_unreadable()
        self.assertEqual((found.signer.id, found.last_value), (signer, None))

        wallet.delete_unreadable(found.record)
        self.assertEqual((wallet.push().removed, wallet.unreadable()), (1, []))
        wallet.revoke(signer)
        self.assertEqual(wallet.revoked_by(signer), wallet.device())


main()
