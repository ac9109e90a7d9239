"""Containers without an engine, for a test that runs in network, mount and process namespaces of its own.

Each container has its own address and root directory, and runs `holdfast` as the user of the image. All of them end
with the test's first process.
"""

import itertools
import os
import shlex
import subprocess
import time
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[2]
WORK = Path.cwd()
GATEWAY = "10.88.0.1"
USER = 65532


def run(*command, **options):
    done = subprocess.run(command, text=True, capture_output=True, **options)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout


def until(what, condition):
    deadline = time.monotonic() + 120
    while not (found := condition()):
        assert time.monotonic() < deadline, f"not in time: {what}"
        time.sleep(0.1)
    return found


def enter():
    assert os.getppid() == 1, "tests/tests/operations/deploy.rs starts this script in new namespaces"
    (WORK / "deploy").symlink_to(REPOSITORY / "deploy")
    (WORK / "hosts").touch(0o644)
    publish({})
    run("sh", "-ec", f"""mount -t tmpfs run /run; mount --bind hosts /etc/hosts; ip link set lo up
        ip link add pods type bridge; ip address add {GATEWAY}/16 dev pods; ip link set pods up""")


def publish(addresses):
    """Replaces the names that the test and all containers can resolve. One write, so that no name is ever missing."""
    lines = "127.0.0.1 localhost\n" + "".join(f"{address} {name}\n" for name, address in addresses.items())
    with open(WORK / "hosts", "r+b", buffering=0) as file:
        file.write(lines.encode().ljust(4000, b"\n"))


def directory(path):
    """A volume that the user of the image owns."""
    path.mkdir(parents=True, exist_ok=True)
    os.chown(path, USER, USER)
    return path


def run_page(page, hooks):
    """Runs the commands of a page in one shell, and `hooks[title]` after the section with that title."""
    text = (REPOSITORY / "docs/operating" / page).read_text()
    shell = subprocess.Popen(["sh", "-eu"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    for section in text.split("\n## "):
        title = section.split("\n")[0]
        commands = "".join(block.split("```")[0] for block in section.split("```sh\n")[1:])
        print(f"{{ :\n{commands}}} < /dev/null >&2\necho done", file=shell.stdin, flush=True)
        assert shell.stdout.readline() == "done\n", f"{page}: {title}"
        hooks.pop(title, lambda: None)()
    assert not hooks, f"{page} lacks sections"


class Container:
    numbers = itertools.count(2)

    def __init__(self, name, arguments, environment, mounts):
        number = next(self.numbers)
        self.address, self.link = f"10.88.0.{number}", f"pod{number}"
        root = WORK / "roots" / self.link
        program = run("sh", "-c", "command -v holdfast").strip()
        system = {path: path for path in ["/lib", "/lib64", "/usr/lib", "/proc", "/dev", "/etc/hosts"] if Path(path).exists()}
        script = f"ip link set lo up; ip address add {self.address}/16 dev eth0; ip link set eth0 up\n"
        for target, source in {**system, "/usr/bin/holdfast": program, **mounts}.items():
            point = root / target.lstrip("/")
            point.parent.mkdir(parents=True, exist_ok=True)
            point.mkdir() if Path(source).is_dir() else point.touch()
            script += f"mount --rbind {source} {point}\n"
        variables = [f"{key}={value}" for key, value in environment.items()]
        chroot = run("sh", "-c", "command -v chroot").strip()
        script += shlex.join(["exec", "env", "-i", *variables, chroot, f"--userspec={USER}:{USER}", str(root), "/usr/bin/holdfast", *arguments])
        run("sh", "-ec", f"""ip netns add {self.link}; ip link add {self.link} type veth peer eth0 netns {self.link}
            ip link set {self.link} master pods up""")
        log = open(WORK / f"{name}.log", "a")
        self.process = subprocess.Popen(["ip", "netns", "exec", self.link, "sh", "-ec", script], stdout=log, stderr=log)

    def lose(self):
        """Like a machine without power: its connections are not closed."""
        run("ip", "link", "set", self.link, "down")
        self.process.kill()
