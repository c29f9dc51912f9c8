"""Gets the lock's files. Only the checksum is trusted, so any place may supply them."""

import hashlib
import tempfile
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta
from pathlib import Path
from urllib.parse import quote

from . import Error
from .lock import TIMESTAMP, Package
from .programs import apt_address, run

DOWNLOADS_AT_ONCE = 4
# The snapshot archive answers with its last import before the given time. It imports an index some
# hours after the index's date, so the newest packages appear only under a later time.
IMPORT_DELAYS = (timedelta(0), timedelta(days=1))


def places(mirrors: list[str], snapshot_archive: str, snapshot: datetime) -> list[str]:
    """The addresses that may have the pool, in the order to try them."""
    dated = [
        f"{snapshot_archive.rstrip('/')}/{snapshot + delay:{TIMESTAMP}}" for delay in IMPORT_DELAYS
    ]
    return list(dict.fromkeys(address.rstrip("/") for address in mirrors + dated if address))


def fetch_all(packages: list[Package], cache: Path, addresses: list[str]) -> dict[Package, Path]:
    """Returns a verified file in the cache for each package. Stops at the first that is missing."""
    cache.mkdir(parents=True, exist_ok=True)
    with ThreadPoolExecutor(DOWNLOADS_AT_ONCE) as pool:
        files = pool.map(lambda package: _fetch(package, cache, addresses), packages)
        return dict(zip(packages, files, strict=True))


def _fetch(package: Package, cache: Path, addresses: list[str]) -> Path:
    file = cache / f"{package.name}_{package.sha256}.deb"
    if not (problem := _problem(file, package)):
        return file
    tried = [f"{file}: {problem}"]
    for address in addresses:
        url = f"{apt_address(address)}/{quote(package.path)}"
        with tempfile.TemporaryDirectory(dir=cache) as directory:
            new = Path(directory, file.name)
            if not (problem := _download(url, new) or _problem(new, package)):
                return new.replace(file)
        tried.append(f"{url}: {problem}")
    raise Error(
        f"cannot get {package} with SHA-256 {package.sha256}. Tried:\n  "
        + "\n  ".join(tried)
        + "\nSet NOVERLAY_UNSTABLE_MIRROR to a mirror that has it, or copy it to the first place."
    )


def _download(url: str, file: Path) -> str | None:
    """Returns why it failed. apt knows the host's proxies, and retries after network errors."""
    try:
        run("/usr/lib/apt/apt-helper", "download-file", url, file)
    except Error as error:
        _, found, rest = str(error).partition("E: Failed to fetch ")
        return rest.splitlines()[0].partition(" ")[2].strip() if found else str(error)
    return None


def _problem(file: Path, package: Package) -> str | None:
    if not file.is_file():
        return "no such file"
    with file.open("rb") as content:
        found = hashlib.file_digest(content, "sha256").hexdigest()
    return None if found == package.sha256 else f"wrong SHA-256 {found}"
