"""Translates Debian's copyright files into SPDX expressions. No I/O.

A license without a certain SPDX identifier becomes a LicenseRef with Debian's text, never a guess.
"""

import re
from collections.abc import Callable, Iterable
from dataclasses import dataclass

Paragraph = dict[str, str]

SAME_IN_SPDX = (
    "0BSD Apache-2.0 Beerware BSD-2-Clause BSD-3-Clause BSD-4-Clause BSL-1.0 CC-BY-SA-4.0 CC0-1.0 "
    "curl FSFAP FSFUL FSFULLR ISC MIT MIT-0 MPL-1.1 MPL-2.0 MS-PL Sleepycat Unicode-DFS-2016 "
    "Unlicense X11 Zlib"
)
IDENTIFIERS = {name.lower(): name for name in SAME_IN_SPDX.split()} | {"expat": "MIT"}
GNU = r"(GPL-[123]|LGPL-[23]|AGPL-3)(?:\.0)?|(LGPL-2\.1|GFDL-1\.[123])"


@dataclass(frozen=True)
class Licenses:
    # Expressions that all apply: those of the source package as a whole, and those of every file.
    main: list[str]
    every: list[str]
    # The text of each LicenseRef in them.
    texts: dict[str, str]


def paragraphs(text: str) -> list[Paragraph]:
    """Reads Debian's control file syntax. The keys are in lower case."""
    found: list[Paragraph] = [{}]
    key = ""
    for line in text.splitlines():
        if not line.strip():
            found.append({})
        elif line[0] in " \t" and key in found[-1]:
            found[-1][key] += "\n" + ("" if line.strip() == "." else line[1:])
        elif field := re.fullmatch(r"([A-Za-z][\w-]*):(.*)", line):
            key = field[1].lower()
            found[-1][key] = field[2].strip()
    return [paragraph for paragraph in found if paragraph]


def read(source: str, text: str) -> Licenses:
    """Reads the copyright file of a source package."""
    found = paragraphs(text)
    licensed = [one for one in found if "files" in one and _name(one)]
    if not licensed or "format" not in found[0]:
        reference = _reference(source)
        return Licenses([reference], [reference], {reference: text})
    texts: dict[str, str] = {}

    def identifier(name: str) -> str:
        if known := _identifier(name):
            return known
        reference = _reference(f"{source}-{name}")
        quoted = (one["license"] for one in found if _name(one) == name and "\n" in one["license"])
        texts[reference] = next(quoted, f"{name}, as in the copyright file of Debian's {source}")
        return reference

    every = [_expression(_name(one), identifier) for one in licensed]
    main = [of for of, one in zip(every, licensed, strict=True) if "*" in one["files"].split()]
    return Licenses(main or every, every, texts)


def conjunction(expressions: Iterable[str]) -> str:
    """One expression for all of them, without repetitions."""
    terms = set()
    for expression in (" ".join(text.split()) for text in expressions):
        if " OR " not in expression:
            terms.update(re.sub("[()]", "", expression).split(" AND "))
        elif "(" not in expression:
            terms.add(f"({' OR '.join(sorted(expression.split(' OR ')))})")
        else:
            terms.add(f"({expression})")
    return " AND ".join(sorted(terms, key=lambda term: (term[0] == "(", term)))


def _name(paragraph: Paragraph) -> str:
    return " ".join(paragraph.get("license", "").partition("\n")[0].split())


def _expression(text: str, identifier: Callable[[str], str]) -> str:
    """In both syntaxes, `and` binds more tightly than `or`. Debian's comma closes a group."""
    if group := re.fullmatch(r"(.+), ?(and|or) (.+)", text, re.IGNORECASE):
        left, right = (_expression(group[side], identifier) for side in (1, 3))
        return f"({left}) {group[2].upper()} ({right})"
    words = re.split(r" (and|or) ", text, flags=re.IGNORECASE)
    return " ".join(word.upper() if at % 2 else identifier(word) for at, word in enumerate(words))


def _identifier(name: str) -> str | None:
    if gnu := re.fullmatch(rf"(?:{GNU})(\+|-or-later)?(?:-only)?", name):
        return (gnu[2] or f"{gnu[1]}.0") + ("-or-later" if gnu[3] else "-only")
    return IDENTIFIERS.get(name.lower())


def _reference(name: str) -> str:
    return "LicenseRef-" + re.sub(r"[^A-Za-z0-9.]+", "-", name.replace("+", "-plus"))
