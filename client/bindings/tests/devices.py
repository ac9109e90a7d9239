"""Pairing, merging, revocation and a recovery passphrase through the Python package."""

import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from queue import Queue
from unittest import TestCase

from holdfast import CodeDisplay, Confirmation, HoldfastError, Setup, Wallet, propose_passphrase

code, screen = input(), Queue()


def setup(name):
    return Setup(endpoints=sys.argv[1].split(","), ca_pem=Path(sys.argv[2]).read_text(), device_name=name, directory=name)


class Display(CodeDisplay):
    def show(self, code):
        screen.put(code)


class User(Confirmation):
    def confirm(self, device_name, fingerprint, digits):
        return device_name == "tablet"


Wallet.recover(setup("phone"), code, revokes_others=False).set_field("licence", "colour", "red")
phone = Wallet.load("phone")
joining = ThreadPoolExecutor().submit(Wallet.join, setup("tablet"), Display(), User())
tablet_id, tablet = phone.approve(screen.get(timeout=60), User()), joining.result()
tablet.set_field("licence", "label", "car")
tablet.delete("greeting")
assert phone.push() == tablet.push() == []
assert tablet.agrees_with(phone.comparison_code())
assert phone.revoke(tablet_id) == ["greeting", "licence"]  # It may have kept the deleted one.
TestCase().assertRaises(HoldfastError.Refused, tablet.pull)

words = propose_passphrase()
phone.set_passphrase(code, words, Display())
assert Wallet.recover(setup("new"), words, False, handle=screen.get()).get("licence") == b"B"

export, password = phone.export_wallet(False, Display()), screen.get()
other = Wallet.create(setup("other"), Display())
other.import_wallet(export, password)
assert other.get("licence") == b"B"
