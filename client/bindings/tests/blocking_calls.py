"""The features of the client, through blocking calls."""

import array
import copy
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import holdfast
from holdfast import (
    Cluster,
    CreateOptions,
    Deadlines,
    EventKind,
    JoinOptions,
    KeptDevices,
    Protection,
    RecoverOptions,
    Setup,
    Storage,
    Wallet,
)
from scene import (
    KEY,
    PATIENCE_S,
    SETTINGS,
    BrokenDisplay,
    DictStore,
    Display,
    Link,
    Test,
    create,
    main,
    record,
)

cluster = Cluster(SETTINGS)


def recover(code):
    options = RecoverOptions(device_name="second", keep=KeptDevices(all=True))
    return cluster.recovery(code).run(Storage.memory(), KEY, options)


class Records(Test):
    def test_a_state_saved_before_the_creation_opens_the_same_device(self):
        new = cluster.new_wallet(Storage.memory(), KEY, CreateOptions(device_name="first"))
        state, wallet = new.save(), new.create()
        wallet.batch([record("a", b"secret"), record("b")], ["b"])
        self.assertEqual(wallet.push().written, 1)

        replica = cluster.load(state, KEY)
        replica.require(wallet.save())
        self.assertEqual((replica.device(), replica.get("a").body), (wallet.device(), b"secret"))
        self.assertEqual(holdfast.state_info(state).wallet, new.id())
        self.assertNotIn("secret", str(replica.get("a")))
        with self.fails("Usage", "used_up"):
            new.create()

    def test_an_edit_in_place_is_refused_because_it_would_store_nothing(self):
        wallet, _ = create()
        wallet.put(record("note", b"old"))
        read = wallet.get("note")
        edited = copy.deepcopy(read)
        edited.body = b"new"

        with self.fails("Usage", "invalid_argument"):
            wallet.put_edited(edited, edited)
        wallet.put_edited(edited, read)

        self.assertEqual(wallet.get("note").body, b"new")

    def test_paths_and_memory_views_are_accepted(self):
        numbers = array.array("I", [1, 2, 3])
        with tempfile.TemporaryDirectory() as parent, create(cluster, Storage.directory(Path(parent, "a")))[0] as wallet:
            wallet.put(record("a", memoryview(numbers)))
            self.assertEqual(wallet.get("a").body, numbers.tobytes())
            self.assertEqual(cluster.load(memoryview(wallet.save()), KEY).id(), wallet.id())

    def test_conflicts_are_reported_and_settled(self):
        first, code = create(cluster)
        second = recover(code)
        first.put(record("a", b"1"))
        first.push()
        second.put(record("a", b"2"))
        self.assertEqual(second.push().merged.set_aside, ["a"])
        self.assertEqual([conflict.record.body for conflict in second.info("a").conflicts], [b"2"])
        second.settle("a", 1)
        self.assertIsNone(second.push_or_explain().code)
        self.assertGreater(first.compare(second.comparison_code()).behind, 0)
        self.assertEqual((first.pull().changed, first.content("a")), (["a"], b"2"))

    def test_errors_have_a_class_and_a_code_and_wrong_types_raise(self):
        wallet, _ = create(cluster)
        with self.fails("Refused", "no_such_record"):
            wallet.get("missing")
        with self.fails("Usage", "invalid_argument"):
            wallet.revoke("no id")
        self.assertRaises(TypeError, wallet.put, record("a", "text"))
        self.assertRaises(TypeError, cluster.open, "a path", KEY)

    def test_with_closes_the_wallet_and_its_directory_opens_with_a_new_protection(self):
        with tempfile.TemporaryDirectory() as scratch:
            with create(cluster, Storage.directory(f"{scratch}/w"))[0] as wallet:
                wallet.put(record("a", b"1"))
                wallet.set_protection(Protection.file_mode())
                with holdfast.open_profile(f"{scratch}/w") as second:
                    self.assertEqual(second.get("a").body, b"1")
            with self.fails("Usage", "usage"):
                wallet.get("a")
            with Wallet.load(f"{scratch}/w") as released:
                self.assertEqual(released.get("a"), b"1")
            self.assertRaises(holdfast.HoldfastError.Usage, released.get, "a")
            with holdfast.open_profile(f"{scratch}/w") as wallet:
                self.assertEqual(wallet.push().written, 1)

    def test_a_watch_names_changes_and_ends_with_its_wallet(self):
        wallet, _ = create(cluster)
        wallet.transact(lambda transaction: transaction.put(record("old")))
        replica = cluster.load(wallet.save(), KEY)
        with replica.watch() as watch:
            self.assertEqual(next(watch).kind, EventKind.ONLINE)
            wallet.transact(lambda transaction: (transaction.put(record("new")), transaction.delete("old")))
            event = next(watch)
            self.assertEqual((event.changed, event.deleted), (["new"], ["old"]))
            replica.close()
            self.assertEqual(list(watch), [])

    def test_an_export_is_imported(self):
        (wallet, _), (copy, _) = create(cluster), create(cluster)
        self.assertEqual(wallet.add_file("note.txt", b"hello", replaces=False)[0].name, "note.txt")
        export = wallet.export_wallet()
        self.assertNotIn(export.password, str(export))
        self.assertEqual(copy.import_wallet(export.file, export.password).restored, ["note.txt"])


class Transactions(Test):
    def test_the_function_runs_on_the_callers_thread_and_again_after_a_conflict(self):
        wallet, _ = create(cluster)
        replica, threads = cluster.load(wallet.save(), KEY), []

        def append(transaction):
            threads.append(threading.current_thread())
            if len(threads) == 1:
                replica.transact(lambda other: other.put(record("a", b"1")))
            present = transaction.get("a")
            transaction.put(record("a", (present.body if present else b"") + b"2"))
            return len(threads)

        self.assertEqual(wallet.transact(append), 2)
        self.assertEqual((wallet.get("a").body, set(threads)), (b"12", {threading.current_thread()}))

    def test_an_exception_commits_nothing(self):
        wallet, _ = create(cluster)
        self.assertRaises(ZeroDivisionError, wallet.transact, lambda transaction: (transaction.put(record("a")), 1 / 0))
        self.assertEqual((wallet.push().commits, wallet.list()), (0, []))

    def test_a_deadline_leaves_a_doubt_that_resolves(self):
        link = Link()
        wallet, _ = create(Cluster(link.settings))
        replica = cluster.load(wallet.save(), KEY)
        wallet.set_deadlines(Deadlines(overall_ms=1500))
        with self.fails("Unavailable", "unknown_outcome") as caught:
            wallet.transact(lambda transaction: (transaction.put(record("a")), link.mute()))
        self.assertTrue(replica.resolve(caught.exception.doubt))


class Members(Test):
    def test_pairing_adds_a_device_and_the_revoker_code_removes_it(self):
        new = cluster.new_wallet(Storage.memory(), KEY, CreateOptions(device_name="first", has_revoker_code=True))
        code, wallet = new.revoker_code(), new.create()
        joining = cluster.join(Storage.memory(), KEY, JoinOptions(device_name="tablet", by_digits=True))
        with ThreadPoolExecutor() as pool:
            joined = pool.submit(lambda: (joining.connect(), joining.finish()))
            request = wallet.pairing_request(joining.invitation())
            device = wallet.pair(request)
            digits, tablet = joined.result(PATIENCE_S)
        self.assertEqual((request.name(), request.digits(), device), ("tablet", digits, tablet.device()))

        cluster.revoker(code).revoke(device)
        with self.fails("Refused", "member_inactive"):
            tablet.pull()

    def test_a_recovery_is_planned_and_keeps_the_named_devices(self):
        first, code = create(cluster)
        second = recover(code)
        self.assertRaises(TypeError, KeptDevices)
        keep = KeptDevices(all=False, ids=[second.device()])
        options = RecoverOptions(device_name="third", keep=keep, wallet=first.id())
        self.assertEqual(cluster.recovery(code).plan(Storage.memory(), KEY, options).revoked, [first.device()])
        cluster.recovery(code).run(Storage.memory(), KEY, options)
        active = [each.name for each in second.present_devices() if each.is_active and each.name]
        self.assertEqual(active, ["second", "third"])

    def test_history_proofs_receipts_and_erasure(self):
        wallet, code = create(cluster)
        wallet.request_receipts()
        wallet.put(record("a"))
        wallet.push()
        self.assertEqual(len(wallet.take_receipts()), 1)
        self.assertTrue(wallet.prove(wallet.history()[-1].id))
        self.assertEqual(wallet.session().proof("GET", "https://node/v1").count("."), 2)
        wallet.erase(code)
        self.assertTrue(cluster.erasure_certificate(wallet.id()))


class Callbacks(Test):
    def test_a_code_that_was_not_shown_replaces_nothing(self):
        wallet, code = create(cluster)
        keep, display = KeptDevices(all=True), Display()
        self.assertRaises(OSError, wallet.renew_code, cluster.recovery(code), keep, BrokenDisplay())
        self.assertEqual(wallet.push().commits, 0)
        wallet.renew_code(cluster.recovery(code), keep, display)
        self.assertEqual(recover(display.code).id(), wallet.id())

    def test_a_display_cannot_use_its_wallet_and_a_transaction_cannot_yield(self):
        class Reader:
            def show(self, code):
                wallet.save()

        wallet, code = create(cluster)
        with self.fails("Usage", "usage"):
            wallet.renew_code(cluster.recovery(code), KeptDevices(all=True), Reader())
        with self.fails("Usage", "usage"):
            wallet.set_passphrase(code, holdfast.propose_passphrase(), Reader())
        self.assertRaises(TypeError, wallet.transact, lambda transaction: (yield transaction.put(record("a"))))
        self.assertEqual(wallet.list(), [])

    def test_a_display_of_the_released_wallet_may_raise_or_use_another_wallet(self):
        setup = Setup(endpoints=SETTINGS.endpoints, ca_pem=SETTINGS.ca_pem, device_name="old")
        self.assertRaises(OSError, Wallet.create, setup, BrokenDisplay())
        vault = Wallet.create(setup, Display())

        class Keeper:
            def show(self, code):
                vault.put("code", code.encode())
                vault.push()

        Wallet.create(setup, Keeper())
        self.assertEqual(recover(vault.get("code").decode()).devices()[0].name, "old")

    def test_an_own_store_is_checked_reopened_and_may_fail(self):
        class Inventive(DictStore):
            def scan(self, table, prefix):
                return [holdfast.Row(key=b"a", value=b"")]

        holdfast.check_store(DictStore())
        with self.fails("Usage", "store_nonconforming"):
            holdfast.check_store(Inventive())

        store = DictStore()
        with create(cluster, Storage.custom(store))[0] as wallet:
            wallet.put(record("a", b"1"))
        wallet = cluster.open(Storage.custom(store), KEY)
        self.assertEqual(wallet.get("a").body, b"1")
        store.write = lambda changes, is_durable: 1 / 0
        with self.fails("Unavailable", "storage_failed"):
            wallet.put(record("b"))


main()
