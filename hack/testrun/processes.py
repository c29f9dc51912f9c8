"""Runs programs, also from several threads, and ends them if this process is interrupted."""

import subprocess
import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import TypeVar

T = TypeVar("T")
R = TypeVar("R")
# Only the main thread receives signals.
_interrupted = threading.Event()


def run(arguments: Sequence[str], directory: Path, environment: Mapping[str, str]) -> int:
    """Runs a program. If this process is interrupted, the program gets time to clean up."""
    with subprocess.Popen(
        arguments, cwd=directory, env=environment, stdin=subprocess.DEVNULL
    ) as child:
        with suppress(KeyboardInterrupt):
            while not _interrupted.is_set():
                with suppress(subprocess.TimeoutExpired):
                    return child.wait(1)
        child.terminate()
        child.wait()
        raise KeyboardInterrupt


def each(job: Callable[[T], R], items: Iterable[T], at_once: int) -> list[R]:
    with ThreadPoolExecutor(at_once) as pool:
        try:
            return list(pool.map(job, items))
        except KeyboardInterrupt:
            _interrupted.set()
            raise
