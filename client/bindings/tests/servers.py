"""Django and Flask under gunicorn, with each kind of worker, with and without `--preload`."""

import contextlib
import itertools
import socket
import subprocess
import sys
import tempfile
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import holdfast
from scene import PATIENCE_S, Test, main
from sql_table import SqlTable

store = holdfast.open_key_value("secret.json")
store.put("session-key", b"s1")
SqlTable("users.db")


class Servers(Test):
    @contextlib.contextmanager
    def serve(self, application, *options):
        """Yields a function that gets a page. The server must end cleanly, and must log no error."""
        options += ("--no-control-socket", "--pythonpath", "servers,.")
        if application == "django_app" and {"gevent", "--preload"} <= set(options):
            options += ("--config", "servers/patch_first.py")
        with socket.create_server(("127.0.0.1", 0)) as listener, tempfile.TemporaryFile("w+") as log:
            command = [sys.executable, "-m", "gunicorn", "--bind", f"fd://{listener.fileno()}"]
            server = subprocess.Popen([*command, *options, f"{application}:app"], pass_fds=[listener.fileno()], stderr=log)
            address = f"http://127.0.0.1:{listener.getsockname()[1]}"
            opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

            def get(path):
                with opener.open(address + path, timeout=PATIENCE_S) as response:
                    return response.read()

            try:
                yield get
            finally:
                server.terminate()
                code = server.wait(PATIENCE_S)
                log.seek(0)
                self.assertNotIn("Traceback", log.read())
            self.assertEqual(code, 0)

    def test_all_workers_serve_secrets_and_users(self):
        applications, workers, preloads = ["django_app", "flask_app"], ["sync", "gthread", "gevent"], [[], ["--preload"]]
        for number, (application, worker, preload) in enumerate(itertools.product(applications, workers, preloads)):
            options = ["--workers", "2", "--worker-class", worker, *preload] + ["--threads", "2"] * (worker == "gthread")
            with self.subTest(application, options=options), self.serve(application, *options) as get:
                with ThreadPoolExecutor(4) as pool:
                    pages = list(pool.map(get, [f"/users/{number}-{user}" for user in "abcdabcd"]))
                self.assertEqual(pages, [b"s1"] * 8)

    def test_a_call_that_waits_does_not_stop_the_other_greenlets_of_its_worker(self):
        for name, preload in [("django_app", []), ("flask_app", ["--preload"])]:
            with self.serve(name, "--worker-class", "gevent", *preload) as get, ThreadPoolExecutor() as pool:
                waiting = pool.submit(get, f"/await/{name}")
                with store.watch(f"waiting/{name}") as watch:
                    next(event for event in watch if event.entry)

                self.assertEqual(get(f"/users/{name}"), b"s1")

                store.put(name, b"done")
                self.assertEqual(waiting.result(), b"done")


main()
