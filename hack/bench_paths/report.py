"""Tables of medians and ranges, and the ratios between paths with their goals."""

import json
import statistics
from dataclasses import dataclass, field
from typing import Literal

from .paths import PodPath
from .traffic import FRAGMENTED_DATAGRAMS


@dataclass(frozen=True)
class Goal:
    """A bound for the direct path's value divided by that of another path."""

    reference: PodPath
    relation: Literal["at least", "at most", "below"]
    bound: float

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
    goal: Goal
    # One value per round.
    samples: dict[PodPath, list[float]] = field(default_factory=dict)

    def add(self, path: PodPath, value: float) -> None:
        self.samples.setdefault(path, []).append(value)

    def ratios(self, reference: PodPath) -> list[float]:
        """Direct path to reference, round by round, so that slow drifts in load cancel out."""
        pairs = zip(self.samples[PodPath.DIRECT], self.samples[reference], strict=True)
        return [direct / other for direct, other in pairs]

    def comparison(self, reference: PodPath) -> str:
        ratios = self.ratios(reference)
        text = summary(ratios, 2)
        if reference != self.goal.reference:
            return text
        verdict = "met" if self.goal.is_met(statistics.median(ratios)) else "MISSED"
        return f"{text}, goal {self.goal}: {verdict}"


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
        ratios = [["Direct path relative to", *(metric.name for metric in self.metrics)]]
        for path in self.paths():
            if path != PodPath.DIRECT:
                ratios.append([path, *(metric.comparison(path) for metric in self.metrics)])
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
                if path == metric.goal.reference:
                    name = f"{metric.name}, direct path relative to this"
                    ratio = statistics.median(metric.ratios(path))
                    goal = {"value": ratio, "goal": str(metric.goal)}
                    lines.append({**case, "metric": name, "unit": "ratio", **goal})
            share = self.fragments[path] / FRAGMENTED_DATAGRAMS
            lines.append({**case, "metric": "Fragmented UDP", "unit": "ratio", "value": share})
        return "".join(f"{json.dumps(line)}\n" for line in lines)
