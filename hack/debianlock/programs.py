"""Runs apt's and dpkg's programs."""

import os
import subprocess
from pathlib import Path

from . import Error


def run(*words: str | Path, **environment: str) -> str:
    """Returns the program's output. If it fails, the error has what it printed."""
    variables = {**os.environ, "LC_ALL": "C.UTF-8", **environment}
    try:
        done = subprocess.run(words, env=variables, capture_output=True, text=True, check=False)
    except OSError as error:
        raise Error(f"cannot run {words[0]}: {error}") from error
    if done.returncode:
        raise Error(f"{words[0]} failed:\n{done.stdout}{done.stderr}".rstrip())
    return done.stdout


def apt_address(address: str) -> str:
    """With file:, apt links to a file instead of copying it."""
    address = address.rstrip("/")
    return f"copy:{address.removeprefix('file:')}" if address.startswith("file:") else address
