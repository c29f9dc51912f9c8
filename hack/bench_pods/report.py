"""Collects the results, and prints them with the ratios between the two pod networks."""

import json
import math
import os
import sys
from dataclasses import dataclass, field
from pathlib import Path

NOVERLAY, PEER, FLOOR = "noverlay", "OVN-Kubernetes", "OVN alone"


@dataclass
class Row:
    unit: str
    goal: str = ""
    values: dict[str, float] = field(default_factory=dict)

    def ratio(self) -> float | None:
        ours, theirs = self.values.get(NOVERLAY), self.values.get(PEER)
        return theirs / ours if ours and theirs else None


def percentile(values: list[float], percent: int) -> float:
    """By the nearest rank."""
    return sorted(values)[math.ceil(len(values) * percent / 100) - 1]


class Report:
    def __init__(self) -> None:
        self.cases: dict[str, dict[str, Row]] = {}
        self.loads: list[float] = []

    def put(
        self, side: str, case: str, metric: str, unit: str, value: float, goal: str = ""
    ) -> None:
        self.cases.setdefault(case, {}).setdefault(metric, Row(unit, goal)).values[side] = value
        self.loads.append(os.getloadavg()[0])
        print(f"bench: {side}: {case}: {metric}: {value:.1f} {unit}", file=sys.stderr)

    def put_times(
        self, side: str, case: str, metric: str, seconds: list[float], goal: str = ""
    ) -> None:
        for percent in 50, 99:
            value = percentile(seconds, percent) * 1000
            self.put(side, case, f"{metric}, p{percent}", "ms", value, goal)

    def value(self, side: str, case: str, metric: str) -> float:
        return self.cases[case][metric].values[side]

    def print(self) -> None:
        if not self.cases:
            return
        print(f"{'':46}{NOVERLAY:>10}{PEER:>16}{'ratio':>8}{FLOOR:>12}  goal")
        for case, rows in self.cases.items():
            print(case)
            for metric, row in rows.items():
                ours, theirs, floor = (row.values.get(side) for side in (NOVERLAY, PEER, FLOOR))
                cells = zip((ours, theirs, row.ratio(), floor), (10, 16, 8, 12), strict=True)
                text = "".join(" " * w if v is None else f"{v:{w}.1f}" for v, w in cells)
                print(f"    {f'{metric} ({row.unit})':42}{text}  {row.goal}".rstrip())
        print(f"load {min(self.loads):.1f} to {max(self.loads):.1f}")

    def write_json(self, path: Path) -> None:
        with path.open("w") as file:
            for case, rows in self.cases.items():
                for metric, row in rows.items():
                    line = {
                        "bench": "pods",
                        "case": case,
                        "metric": metric,
                        "unit": row.unit,
                        "value": row.values.get(NOVERLAY),
                        "ovn_kubernetes": row.values.get(PEER),
                        "floor": row.values.get(FLOOR),
                        "goal": row.goal or None,
                    }
                    print(json.dumps({k: v for k, v in line.items() if v is not None}), file=file)
