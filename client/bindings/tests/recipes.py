"""Runs the Python of the recipes in the directory RECIPES, and compares its output with the page."""

import os
import re
import shutil
import socket
import subprocess
import sys
import urllib.request
from pathlib import Path

import holdfast
from scene import PATIENCE_S, Test, main

Path("trial").mkdir()
shutil.copy("secret.json", "trial")


def block(page, language):
    text = Path(os.environ["RECIPES"], page).read_text()
    return re.search(f"```{language}\n(.*?)\n```", text, re.DOTALL).group(1)


def run(page):
    return subprocess.run([sys.executable, "-c", block(page, "python")], stdout=subprocess.PIPE, text=True, check=True).stdout


class Recipes(Test):
    def test_the_counter_misses_no_visitor(self):
        self.assertEqual(run("counter.md").strip(), block("counter.md", "text"))

    def test_django_serves_a_note_from_every_worker(self):
        holdfast.open_key_value("secret.json").put("django/secret-key", b"key")
        Path("shop.py").write_text(block("django.md", "python"))
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with socket.create_server(("127.0.0.1", 0)) as listener:
            url = f"http://127.0.0.1:{listener.getsockname()[1]}/notes/shopping"
            options = ["--no-control-socket", "--bind", f"fd://{listener.fileno()}", "--workers", "2", "--preload"]
            server = subprocess.Popen([sys.executable, "-m", "gunicorn", *options, "shop:app"], pass_fds=[listener.fileno()])
            self.addCleanup(server.wait, PATIENCE_S)
            self.addCleanup(server.terminate)

            answers = [opener.open(url, data, timeout=PATIENCE_S).read().decode() for data in [b"milk", None, None, None]]

        self.assertEqual(answers, [block("django.md", "text")] * 4)

    def test_the_history_of_a_service_under_chaos_passes(self):
        verdict = run("chaos.md")

        self.assertEqual(re.sub(r"\d+", "N", verdict.strip()), re.sub(r"\d+", "N", block("chaos.md", "text")))
        self.assertIn('"nemesis"', Path("history.jsonl").read_text())
        self.assertTrue(Path("report.html").exists())


main()
