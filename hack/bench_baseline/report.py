"""The tables of one run."""

import re
from collections import defaultdict

from bench_paths.report import aligned

from .cases import BASELINE, CASES, ROUTED
from .guest import CONNECTIONS, Result

# More than this means that upcalls grow with the connections.
MOST_UPCALLS = CONNECTIONS // 10


def _instructions(results: dict[str, Result]) -> list[list[str]]:
    rows = [["Instructions per", *results, f"{ROUTED} / {BASELINE}"]]
    for case in CASES:
        counts = {name: of["instructions"].get(str(case), 0) for name, of in results.items()}
        ratio = counts[ROUTED] / counts[BASELINE]
        text = f"{ratio:.2f}"
        if case.goal:
            text += f", goal {case.goal}: {'met' if ratio <= case.goal else 'MISSED'}"
        rows.append([str(case), *(f"{n:,.0f}" if n else "" for n in counts.values()), text])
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
    tables = [_instructions(results), _datapath(results)]
    for name, result in results.items():
        for case, shares in result["profiles"].items():
            tables.append(_profile(f"{name}, {case}", result["instructions"][case], shares))
    title = f"Linux {results[ROUTED]['kernel']}, {versions}"
    return "\n\n".join([title, *("\n".join(aligned(table)) for table in tables)])
