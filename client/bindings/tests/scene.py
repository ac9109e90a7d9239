"""Helpers of the Python tests. Their arguments are the endpoints of a cluster and the file of its authority."""

import contextlib
import socket
import sys
import threading
import unittest
from pathlib import Path

import holdfast
from holdfast import Cluster, CreateOptions, Protection, Record, Row, Settings, Storage

SETTINGS = Settings(endpoints=sys.argv[1].split(","), ca_pem=Path(sys.argv[2]).read_text())
KEY = Protection.key(bytes(range(32)))
OPTIONS = CreateOptions(device_name="first")
PATIENCE_S = 60


def main():
    unittest.main(argv=[sys.argv[0], *sys.argv[3:]])


def record(name, body=b""):
    return Record(name=name, body=body)


def create(cluster=None, storage=None):
    """Returns a new wallet and its recovery code."""
    new = (cluster or Cluster(SETTINGS)).new_wallet(storage or Storage.memory(), KEY, OPTIONS)
    code = new.recovery_code()
    return new.create(), code


class Test(unittest.TestCase):
    @contextlib.contextmanager
    def fails(self, kind, code):
        with self.assertRaises(getattr(holdfast.HoldfastError, kind)) as caught:
            yield caught
        self.assertEqual(caught.exception.code, code, caught.exception)


class Display:
    def show(self, code):
        self.code = code


class BrokenDisplay:
    def show(self, code):
        raise OSError("the database is down")


class Table(dict):
    """A table of users, with one plain and one `async` method."""

    def read(self, user):
        return self.get(user)

    async def swap(self, user, old, new):
        if is_same := self.get(user) == old:
            self[user] = new
        return is_same


class DictStore:
    def __init__(self):
        self.rows, self.flushes = {}, 0

    def get(self, table, key):
        return self.rows.get((table, key))

    def scan(self, table, prefix):
        rows = self.rows.copy().items()
        return [Row(key=key, value=value) for (name, key), value in rows if name == table and key.startswith(prefix)]

    def write(self, changes, is_durable):
        for change in changes:
            if change.value is None:
                self.rows.pop((change.table, change.key), None)
            else:
                self.rows[change.table, change.key] = change.value

    def flush(self):
        self.flushes += 1


class Link:
    """A TCP proxy to the first node. While `is_muted`, it drops the node's replies and sets `has_dropped`."""

    def __init__(self):
        self.is_muted, self.has_dropped, self.sockets = False, threading.Event(), []
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.settings = Settings(endpoints=[f"https://127.0.0.1:{self.listener.getsockname()[1]}"], ca_pem=SETTINGS.ca_pem)
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        while True:
            client, _ = self.listener.accept()
            node = socket.create_connection(("127.0.0.1", int(SETTINGS.endpoints[0].rpartition(":")[2])))
            self.sockets += [client, node]
            for ends in [(client, node, False), (node, client, True)]:
                ends[0].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                threading.Thread(target=self._copy, args=ends, daemon=True).start()

    def _copy(self, source, target, is_reply):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                if is_reply and self.is_muted:
                    self.has_dropped.set()
                else:
                    target.sendall(data)

    def mute(self):
        self.has_dropped.clear()
        self.is_muted = True

    def restore(self):
        """Ends the connections, because they have lost data."""
        self.is_muted = False
        for end in self.sockets.copy():
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
