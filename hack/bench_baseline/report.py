"""The tables of one run."""

import re
from collections import defaultdict

from bench_paths.report import aligned

from .cases import (
    BASELINE,
    CASES,
    ENCRYPTED,
    ENCRYPTION_CASES,
    FLOWTABLE,
    IPV6,
    PER_PACKET,
    ROUTED,
    SHARED,
    UNCACHED,
    WIREGUARD,
    Case,
    Unit,
)
from .guest import CONNECTIONS, Result

# More than this means that upcalls grow with the connections.
MOST_UPCALLS = CONNECTIONS // 10


def _misses(case: Case, counts: dict[str, float]) -> list[str]:
    """The goals that a case does not meet."""
    limits = [(IPV6, 1.1, ROUTED)]
    if case.goal:
        limits.append((ROUTED, case.goal, BASELINE))
    if case.goal == PER_PACKET:
        limits += [(SHARED, PER_PACKET, BASELINE), (ROUTED, 1, FLOWTABLE), (SHARED, 1, FLOWTABLE)]
    if case.unit == Unit.RENEWAL:
        limits.append((ROUTED, 1.15, UNCACHED))
    missed = (limit for limit in limits if counts[limit[0]] > limit[1] * counts[limit[2]])
    return [f"{name} <= {factor} x {other}" for name, factor, other in missed]


def _instructions(results: dict[str, Result]) -> list[list[str]]:
    rows = [["Instructions per", *results, f"{ROUTED} / {BASELINE}", "Goals"]]
    for case in CASES:
        counts = {name: of["instructions"].get(str(case), 0) for name, of in results.items()}
        ratio, misses = counts[ROUTED] / counts[BASELINE], _misses(case, counts)
        verdict = f"MISSED: {', '.join(misses)}" if misses else "met"
        cells = (f"{n:,.0f}" if n else "" for n in counts.values())
        rows.append([str(case), *cells, f"{ratio:.2f}", verdict])
    return rows


def _encryption(results: dict[str, Result]) -> list[list[str]]:
    rows = [["Instructions per", *results, f"{ENCRYPTED} / {WIREGUARD}", "Goal"]]
    for case in ENCRYPTION_CASES:
        counts = {name: of["instructions"][str(case)] for name, of in results.items()}
        ratio = counts[ENCRYPTED] / counts[WIREGUARD]
        verdict = f"{case.goal}: {'MISSED' if case.goal and ratio > case.goal else 'met'}"
        rows.append([str(case), *(f"{n:,.0f}" for n in counts.values()), f"{ratio:.2f}", verdict])
    return rows


def _datapath(results: dict[str, Result]) -> list[list[str]]:
    rows = [[f"{CONNECTIONS} new connections", "Installation", "Upcalls", "Megaflows"]]
    for name, result in results.items():
        for traffic, (upcalls, flows) in result["datapath"].items():
            verdict = "met" if upcalls <= MOST_UPCALLS else "MISSED"
            rows.append([traffic, name, f"{upcalls}, goal {MOST_UPCALLS}: {verdict}", str(flows)])
    return rows


def _profile(title: str, total: float, shares: dict[str, float]) -> list[list[str]]:
    modules: dict[str, float] = defaultdict(float)
    for function, share in shares.items():
        module = re.search(r"\[(.*)\]", function)
        modules[f"all of {module[1] if module else 'the rest'}"] += share
    parts = sorted(modules.items(), key=lambda part: -part[1]) + list(shares.items())[:20]
    return [[title, "Instructions"], *([name, f"{share * total:,.0f}"] for name, share in parts)]


def text(results: dict[str, Result], versions: str) -> str:
    parts = [_encryption] if ENCRYPTED in results else [_instructions, _datapath]
    tables = [part(results) for part in parts]
    for name, result in results.items():
        for case, shares in result["profiles"].items():
            tables.append(_profile(f"{name}, {case}", result["instructions"][case], shares))
    title = f"Linux {results[ROUTED]['kernel']}, {versions}"
    return "\n\n".join([title, *("\n".join(aligned(table)) for table in tables)])
