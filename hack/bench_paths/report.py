"""Tables of medians and ranges, and the ratios between paths with their goals."""

import json
import statistics
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Literal

from .paths import ADOPT_PATHS, PodPath
from .traffic import FRAGMENTED_DATAGRAMS


@dataclass(frozen=True)
class Goal:
    """A bound for one path's value divided by that of another path."""

    reference: PodPath
    relation: Literal["at least", "at most", "below"]
    bound: float
    path: PodPath = PodPath.DIRECT

    def is_met(self, ratio: float) -> bool:
        if self.relation == "at least":
            return ratio >= self.bound
        return ratio <= self.bound if self.relation == "at most" else ratio < self.bound

    def __str__(self) -> str:
        return f"{self.relation} {self.bound}"


@dataclass
class Metric:
    name: str
    unit: str
    goals: Sequence[Goal]
    # One value per round.
    samples: dict[PodPath, list[float]] = field(default_factory=dict)

    def add(self, path: PodPath, value: float) -> None:
        self.samples.setdefault(path, []).append(value)

    def ratios(self, path: PodPath, reference: PodPath) -> list[float]:
        """Round by round, so that slow drifts in load cancel out."""
        pairs = zip(self.samples[path], self.samples[reference], strict=True)
        return [own / other for own, other in pairs]

    def comparison(self, path: PodPath, reference: PodPath) -> str:
        ratios = self.ratios(path, reference)
        text = summary(ratios, 2)
        for goal in (g for g in self.goals if (g.path, g.reference) == (path, reference)):
            verdict = "met" if goal.is_met(statistics.median(ratios)) else "MISSED"
            text += f", goal {goal}: {verdict}"
        return text


def summary(values: list[float], digits: int) -> str:
    median, low, high = (f"{of(values):,.{digits}f}" for of in (statistics.median, min, max))
    return f"{median} ({low} to {high})"


def aligned(rows: list[list[str]]) -> list[str]:
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return ["  ".join(map(str.ljust, row, widths)).rstrip() for row in rows]


@dataclass
class Report:
    datapath: str
    setup: str
    metrics: list[Metric]
    # The number of fragmented datagrams that arrived, for each measured path.
    fragments: dict[PodPath, int]
    notes: list[str]

    def paths(self) -> list[PodPath]:
        return [path for path in PodPath if path in self.fragments]

    def text(self) -> str:
        rows = [["Path", *(f"{m.name}, {m.unit}" for m in self.metrics), "Fragmented UDP"]]
        for path in self.paths():
            arrived = f"{self.fragments[path]} of {FRAGMENTED_DATAGRAMS} arrived"
            rows.append([path, *(summary(m.samples[path], 0) for m in self.metrics), arrived])
        ratios = [["Path", "Relative to", *(metric.name for metric in self.metrics)]]
        pairs: list[tuple[PodPath, PodPath]]
        pairs = [(PodPath.DIRECT, path) for path in ADOPT_PATHS if path != PodPath.DIRECT]
        pairs += [(goal.path, goal.reference) for m in self.metrics for goal in m.goals]
        for pair in dict.fromkeys(pairs):
            if set(pair) <= set(self.paths()):
                ratios.append([*pair, *(metric.comparison(*pair) for metric in self.metrics)])
        title = f"{self.datapath} datapath, {self.setup}"
        return "\n".join([title, "", *aligned(rows), "", *aligned(ratios), "", *self.notes, ""])

    def json_lines(self) -> str:
        lines = []
        for path in self.paths():
            case = {"bench": "dataplane", "case": f"{self.datapath}, {path}"}
            for metric in self.metrics:
                samples = metric.samples[path]
                value = {"value": statistics.median(samples), "samples": samples}
                lines.append({**case, "metric": metric.name, "unit": metric.unit, **value})
                for goal in (goal for goal in metric.goals if goal.reference == path):
                    name = f"{metric.name}, {goal.path} relative to this"
                    ratio = statistics.median(metric.ratios(goal.path, path))
                    result = {"value": ratio, "goal": str(goal)}
                    lines.append({**case, "metric": name, "unit": "ratio", **result})
            share = self.fragments[path] / FRAGMENTED_DATAGRAMS
            lines.append({**case, "metric": "Fragmented UDP", "unit": "ratio", "value": share})
        return "".join(f"{json.dumps(line)}\n" for line in lines)
