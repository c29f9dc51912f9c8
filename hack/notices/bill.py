"""Adds licenses and sources to the SPDX document that xtask wrote. No I/O."""

import hashlib
import json
from dataclasses import dataclass
from typing import Any

from .licenses import Licenses, conjunction
from .sources import Source

IMAGE, DEBIAN, UNKNOWN = "SPDXRef-image", "SPDXRef-deb-", "NOASSERTION"


@dataclass(frozen=True)
class Package:
    sources: list[Source]
    licenses: Licenses


def complete(document: dict[str, Any], debian: dict[str, Package], others: list[Licenses]) -> str:
    """Changes the document, and returns the image's license.

    That has only the main license of each Debian package, because a source package's other files
    are mostly build scripts and programs that the image lacks. `others` cover unlisted programs.
    """
    main = [expression for licenses in others for expression in licenses.main]
    for entry in document["packages"]:
        if entry["SPDXID"].startswith(DEBIAN):
            package = debian[entry["name"]]
            names = ", ".join(f"{source.name} {source.version}" for source in package.sources)
            entry["licenseDeclared"] = conjunction(package.licenses.every)
            entry["licenseComments"] = f"From /usr/share/doc/{entry['name']}/copyright."
            entry["downloadLocation"] = package.sources[0].address
            entry["sourceInfo"] = f"Built from these Debian source packages: {names}."
            main += package.licenses.main
        elif entry["SPDXID"] != IMAGE and entry["licenseDeclared"] != UNKNOWN:
            main.append(entry["licenseDeclared"])
    image = next(entry for entry in document["packages"] if entry["SPDXID"] == IMAGE)
    image["licenseDeclared"] = expression = conjunction(main)
    every = [*others, *(package.licenses for package in debian.values())]
    texts = {reference: text for one in every for reference, text in one.texts.items()}
    document["hasExtractedLicensingInfos"] = [
        {"licenseId": key, "name": key.removeprefix("LicenseRef-"), "extractedText": texts[key]}
        for key in sorted(texts)
    ]
    # Documents that differ must have different namespaces.
    digest = hashlib.sha256(json.dumps(document, sort_keys=True).encode()).hexdigest()
    document["documentNamespace"] = f"{document['documentNamespace'].rpartition('/')[0]}/{digest}"
    return expression
