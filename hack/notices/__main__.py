"""Adds license texts and source addresses to an image and its SPDX file, and prints its labels."""

import argparse
import json
import sys
import tomllib
from pathlib import Path

from . import bill, licenses, sources

OWN_LICENSE = Path(__file__).resolve().parents[2] / "LICENSE"
DOCUMENTS = "usr/share/doc"
# Debian's copyright files refer to the texts in this directory instead of quoting them.
COMMON = "usr/share/common-licenses"
SOURCES = f"{DOCUMENTS}/noverlay/SOURCES"
LOCK = "etc/noverlay-debian.lock"


def annotate(image: Path, bill_file: Path, system: Path) -> dict[str, str]:
    """`image` was copied from the root file system `system`. Returns the labels."""
    debian = {}
    for status in licenses.paragraphs(_text(image / "var/lib/dpkg/status")):
        name, its_sources = status["package"], sources.of_package(status)
        text = _text(image / DOCUMENTS / name / "copyright")
        debian[name] = bill.Package(its_sources, licenses.read(its_sources[0].name, text))
    plugins = image / DOCUMENTS / "cni-plugins/copyright"
    others = [licenses.read("cni-plugins", _text(plugins))] if plugins.exists() else []
    document = json.loads(_text(bill_file))
    labels = {
        "org.opencontainers.image.licenses": bill.complete(document, debian, others),
        "io.noverlay.sources": f"/{SOURCES}",
    }
    if (system / LOCK).exists():
        date = tomllib.loads(_text(system / LOCK))["snapshot"]
        labels["io.noverlay.debian.snapshot"] = f"{sources.ARCHIVE}/archive/debian/{date}/"
    _write(bill_file, json.dumps(document, indent=2, sort_keys=True).encode() + b"\n")
    listing = sources.listing(source for one in debian.values() for source in one.sources)
    _write(image / SOURCES, listing.encode())
    _write(image / DOCUMENTS / "noverlay/copyright", OWN_LICENSE.read_bytes())
    for file in (system / COMMON).iterdir():
        _write(image / COMMON / file.name, file.read_bytes())
    return labels


def _text(file: Path) -> str:
    return file.read_text(encoding="utf-8", errors="replace")


def _write(file: Path, content: bytes) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(content)
    # The layers keep the mode, which must not depend on the umask.
    file.chmod(0o644)


def main() -> None:
    parser = argparse.ArgumentParser(prog="notices", description=__doc__)
    parser.add_argument("image", type=Path, help="the image's root file system")
    parser.add_argument("bill", type=Path, help="its SPDX file")
    arguments = parser.parse_args()
    try:
        print(json.dumps(annotate(arguments.image, arguments.bill, Path("/"))))
    except OSError as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
