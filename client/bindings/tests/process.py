"""The package in its process: signals, threads, `fork`, pickling, the exit, and the metadata of the wheel."""

import copy
import importlib.metadata
import multiprocessing
import os
import pickle
import signal
import subprocess
import sys
import threading
import time

from holdfast import Cluster, HoldfastError, Setup, Wallet
from scene import KEY, PATIENCE_S, SETTINGS, Display, Link, Test, create, main, record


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

    def test_every_call_raises_in_a_child_of_a_parent_with_wallets(self):
        (wallet, _), released = create(), released_wallet(SETTINGS)

        def child():
            for call in [wallet.push, wallet.list, released.push, create, lambda: released_wallet(SETTINGS)]:
                with self.fails("Usage", "forked"):
                    call()

        process = multiprocessing.get_context("fork").Process(target=child, daemon=True)
        process.start()
        process.join(PATIENCE_S)
        self.assertEqual(process.exitcode, 0)
        self.assertTrue(wallet.pull().is_unchanged)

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
