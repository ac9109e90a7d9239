"""The package in its process: signals, threads, `fork`, pickling, the exit, and the metadata of the wheel."""

import asyncio
import copy
import importlib.metadata
import multiprocessing
import os
import pickle
import shutil
import signal
import subprocess
import sys
import threading
import time

import holdfast
import holdfast.aio
from holdfast import Cluster, HoldfastError, Setup, Wallet
from scene import (
    KEY,
    PATIENCE_S,
    SETTINGS,
    Display,
    Link,
    Table,
    Test,
    create,
    main,
    record,
)


def released_wallet(settings):
    return Wallet.create(Setup(endpoints=settings.endpoints, ca_pem=settings.ca_pem, device_name="old"), Display())


class Process(Test):
    def interrupt(self, link, call, read):
        """Sends Ctrl-C while `call` waits for a silent node, after an offline `read` on another thread."""
        # A background job of a shell starts with this signal ignored.
        signal.signal(signal.SIGINT, signal.default_int_handler)
        seen = []

        def press():
            link.has_dropped.wait(PATIENCE_S)
            seen.extend([read(), time.monotonic()])
            os.kill(os.getpid(), signal.SIGINT)

        link.mute()
        threading.Thread(target=press).start()
        self.assertRaises(KeyboardInterrupt, call)
        # The deadline of the call is 30 s.
        self.assertLess(time.monotonic() - seen[1], 5)
        self.assertEqual(seen[0], b"1")
        link.restore()

    def test_ctrl_c_ends_a_push_and_get_does_not_wait_for_it(self):
        link = Link()
        wallet, _ = create(Cluster(link.settings))
        wallet.put(record("a", b"1"))
        self.interrupt(link, wallet.push, lambda: wallet.get("a").body)
        wallet.push()
        self.assertEqual(wallet.summary().changes, 0)

    def test_the_same_for_the_released_wallet(self):
        link = Link()
        wallet = released_wallet(link.settings)
        wallet.put("a", b"1")
        self.interrupt(link, wallet.push, lambda: wallet.get("a"))
        self.assertEqual(wallet.push(), [])

    def in_child(self, work):
        process = multiprocessing.get_context("fork").Process(target=work, daemon=True)
        process.start()
        process.join(PATIENCE_S)
        self.assertEqual(process.exitcode, 0)

    def test_stores_work_in_children_and_grandchildren_without_their_file(self):
        shutil.copy("secret.json", "copy.json")
        store = holdfast.open_key_value("copy.json")
        wallet = store.wallet()
        os.remove("copy.json")
        store.put("forks", b"")

        def append():
            wallet.update(lambda tx: tx.key_value().put("forks", tx.key_value().get("forks").value + b"x"))

        def child():
            append()
            if os.fork() == 0:
                append()
                os._exit(0)
            self.assertEqual((os.wait()[1], store.get("forks").value), (0, b"xx"))

        self.in_child(child)
        self.assertEqual(store.get("forks").value, b"xx")

    def test_a_child_has_the_users_and_the_changed_endpoints_of_its_parent(self):
        link, table = Link(), Table()
        cluster = Cluster(link.settings)
        store = cluster.users(table, holdfast.UsersOptions(key=bytes(32))).open("ada")
        cluster.set_settings(SETTINGS)
        link.mute()

        self.in_child(lambda: store.put("a", b"from the child"))

        self.assertEqual(store.get("a").value, b"from the child")

    def test_a_store_of_asyncio_works_in_a_child(self):
        store = asyncio.run(holdfast.aio.open_key_value("secret.json"))

        self.in_child(lambda: asyncio.run(store.put("aio", b"1")))

        self.assertEqual(asyncio.run(store.get("aio")).value, b"1")

    def test_a_child_can_use_a_watch_only_if_its_parent_has_read_no_event(self):
        store = holdfast.open_key_value("secret.json")
        store.put("watched/a", b"1")
        unread, read = store.watch("watched/"), store.watch("watched/")
        next(read)

        def child():
            self.assertEqual(next(unread).name, "watched/a")
            with self.fails("Usage", "forked"):
                next(read)

        self.in_child(child)
        self.assertEqual(next(read).kind, holdfast.KeyValueEventKind.ONLINE)

    def test_a_child_can_make_new_wallets_but_not_use_those_that_its_parent_has_made_or_closed(self):
        (wallet, _), released, closed = create(), released_wallet(SETTINGS), holdfast.open_key_value("secret.json")
        closed.close()

        def child():
            for call in [wallet.push, wallet.list, released.push, lambda: closed.get("a")]:
                with self.fails("Usage", "forked"):
                    call()
            create()[0].push()
            released_wallet(SETTINGS).push()

        self.in_child(child)
        self.assertTrue(wallet.pull().is_unchanged)

    def test_a_signal_handler_closes_the_watch_that_it_has_interrupted(self):
        watch = create()[0].watch()
        next(watch)
        signal.signal(signal.SIGALRM, lambda *_: watch.close())

        signal.setitimer(signal.ITIMER_REAL, 0.2)

        self.assertEqual([event for event in watch if event.kind != holdfast.EventKind.ONLINE], [])

    def test_interrupted_calls_leave_no_descriptors(self):
        def time_out(*_):
            raise TimeoutError

        signal.signal(signal.SIGALRM, time_out)
        with create()[0].watch() as watch:
            next(watch)

            def interrupt_a_wait():
                signal.setitimer(signal.ITIMER_REAL, 0.05)
                self.assertRaises(TimeoutError, next, watch)

            interrupt_a_wait()
            before = len(os.listdir("/proc/self/fd"))
            for _ in range(20):
                interrupt_a_wait()
            self.assertLess(len(os.listdir("/proc/self/fd")), before + 20)

    def test_blocking_calls_make_no_event_loop_and_no_thread_of_python(self):
        script = """
import asyncio, threading
asyncio.events.new_event_loop = threading.Thread.start = None
wallet = create(storage=Storage.custom(DictStore()))[0]
wallet.update(lambda transaction: transaction.put(record("a", b"1")))
print(wallet.get("a").body)
"""
        self.assertEqual(self.run_script(script), "b'1'\n")

    def run_script(self, script, first=""):
        command = [sys.executable, "-c", f"{first}\nimport os\nfrom scene import *\n{script}", *sys.argv[1:3]]
        done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S, check=False)
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        return done.stdout

    def test_children_of_a_parent_without_wallets_use_its_cluster(self):
        script = "cluster = Cluster(SETTINGS)\nif os.fork(): os.wait()\nprint(create(cluster)[0].id())"
        self.assertEqual(len(set(self.run_script(script).split())), 2)

    def test_a_process_and_its_child_exit_cleanly_with_an_open_watch_and_store(self):
        script = "watch = create(storage=Storage.custom(DictStore()))[0].watch()\nnext(watch)\n"
        self.assertEqual(self.run_script(script + "if os.fork(): print(os.wait()[1])"), "0\n")

    def test_the_exit_waits_for_callbacks_and_ends_daemon_threads(self):
        script = """
import itertools
class Busy(DictStore):
    def write(self, changes, is_durable):
        super().write(changes, is_durable)
        if next(writes) == 8:
            is_busy.set()
def forever(call):
    threading.Thread(target=lambda: [call() for _ in itertools.count()], daemon=True).start()
writes, is_busy = itertools.count(), threading.Event()
wallet = create(storage=Storage.custom(Busy()))[0]
forever(wallet.watch().next)
forever(wallet.list)
forever(lambda: wallet.transact(lambda transaction: transaction.put(record("a", os.urandom(4)))))
is_busy.wait()
"""
        for _ in range(3):
            self.run_script(script)

    def test_a_call_after_the_exit_has_begun_is_refused(self):
        script = """
def late():
    with Test().fails("Usage", "exiting"):
        wallet.push()
    print("refused")
wallet = create()[0]
"""
        self.assertEqual(self.run_script(script, "import atexit; atexit.register(lambda: late())"), "refused\n")

    def test_objects_cannot_be_pickled_and_errors_can(self):
        wallet, _ = create()
        for value in [wallet, wallet.watch(), released_wallet(SETTINGS), Cluster(SETTINGS), KEY]:
            self.assertRaises(TypeError, pickle.dumps, value)
            self.assertRaises(TypeError, copy.copy, value)
        error = pickle.loads(pickle.dumps(HoldfastError.Refused("why", "code")))
        self.assertEqual((type(error), str(error), error.code), (HoldfastError.Refused, "why", "code"))

    def test_the_wheel_is_manylinux_and_has_types_and_licence(self):
        wheel = importlib.metadata.distribution("holdfast-client")
        self.assertIn("Tag: py3-none-manylinux_2_", wheel.read_text("WHEEL"))
        self.assertIn("Apache License", wheel.read_text("licenses/LICENSE"))
        self.assertIn("holdfast/py.typed", map(str, wheel.files))


main()
