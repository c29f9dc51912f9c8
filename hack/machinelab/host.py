"""Directories, commands and processes on the host."""

import contextlib
import fcntl
import hashlib
import os
import shlex
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from functools import cache
from pathlib import Path
from typing import TypeVar

CHECKOUT = Path(__file__).resolve().parents[2]
_HOME = os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache"
CACHE = Path(os.environ.get("NOVERLAY_CACHE") or Path(_HOME, "noverlay")).resolve()
NAME = os.environ.get("NOVERLAY_MACHINES") or "default"
# Disks and logs. Sockets and process IDs are in RUN, which a reboot of the host clears.
STATE = CACHE / "machines" / f"lab-{NAME}"
RUN = Path("/run") / f"noverlay-machines-{NAME}"
NAMESPACE = f"nvm-{NAME}"
IN_LAN = ("nsenter", f"--net=/run/netns/{NAMESPACE}")
_KUBERNETES = os.environ.get("NOVERLAY_KUBERNETES") or "newest"
MACHINE_TOOLS = ("env", f"NOVERLAY_KUBERNETES={_KUBERNETES}", str(CHECKOUT / "hack/tools"))

PROGRAM = "machines"
_STARTED = time.monotonic()
T = TypeVar("T")
R = TypeVar("R")


class Failure(Exception):
    """An error that needs no traceback."""


def say(text: str) -> None:
    print(f"{PROGRAM}: [{time.monotonic() - _STARTED:4.0f} s] {text}", flush=True)


def require(condition: object, message: str) -> None:
    if not condition:
        raise Failure(message)


def run(*words: str | Path, stdin: str | bytes = b"", timeout: float | None = None) -> str:
    """Returns the standard output of a command that must succeed."""
    data = stdin.encode() if isinstance(stdin, str) else stdin
    line = shlex.join(map(str, words))
    try:
        result = subprocess.run(
            words, input=data, capture_output=True, timeout=timeout, check=False
        )
    except subprocess.TimeoutExpired:
        raise Failure(f"{line}: no result after {timeout} s") from None
    output = (result.stdout + result.stderr).decode(errors="replace")
    require(result.returncode == 0, f"{line}: exit status {result.returncode}\n{output[-4000:]}")
    return result.stdout.decode(errors="replace")


def until(what: str, attempt: Callable[[], T], seconds: float = 420) -> T:
    """Waits for a state: repeats `attempt` while it raises Failure."""
    deadline = time.monotonic() + seconds
    reported = time.monotonic()
    while True:
        try:
            return attempt()
        except Failure as error:
            require(time.monotonic() < deadline, f"waited {seconds} s for {what}: {error}")
            if time.monotonic() - reported > 60:
                reported = time.monotonic()
                say(f"waiting for {what}: {' '.join(str(error).split())[:1500]}")
        time.sleep(3)


def each(function: Callable[[T], R], items: Iterable[T], workers: int | None = None) -> list[R]:
    with ThreadPoolExecutor(workers) as pool:
        return list(pool.map(function, items))


@cache
def tools(option: str) -> Path:
    return Path(run(CHECKOUT / "hack/tools", option).strip())


@cache
def machine_tools(option: str) -> Path:
    """The same for the machines' Kubernetes version. A lab has another default."""
    return Path(run(*MACHINE_TOOLS, option).strip())


def write(path: Path, text: str, mode: int = 0o644) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    # The file may be a hard link into a cached tree.
    path.unlink(missing_ok=True)
    path.write_text(text)
    path.chmod(mode)


def cached(name: str, inputs: object, build: Callable[[Path], None]) -> Path:
    """A directory that `build` fills once for these inputs."""
    path = CACHE / "machines" / f"{name}-{hashlib.sha256(repr(inputs).encode()).hexdigest()[:8]}"
    path.parent.mkdir(parents=True, exist_ok=True)
    with (path.parent / f"{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not path.exists():
            say(f"creating {path}")
            partial = path.parent / f"{name}.partial"
            shutil.rmtree(partial, ignore_errors=True)
            partial.mkdir()
            build(partial)
            partial.rename(path)
    return path


def start(name: str, *words: str | Path) -> None:
    """Starts a daemon in the lab's network namespace, in a process group of its own."""
    with (STATE / f"{name}.log").open("a") as log:
        child = subprocess.Popen(
            [*IN_LAN, *words],
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
        )
    (RUN / f"{name}.pid").write_text(str(child.pid))


def processes() -> list[int]:
    """All processes in the lab's network namespace."""
    return [int(pid) for pid in run("ip", "netns", "pids", NAMESPACE).split()]


def is_running(name: str) -> bool:
    file = RUN / f"{name}.pid"
    return file.exists() and int(file.read_text()) in processes()


def kill(name: str) -> None:
    if is_running(name):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(int((RUN / f"{name}.pid").read_text()), signal.SIGKILL)
