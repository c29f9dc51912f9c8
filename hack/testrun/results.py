"""Reads cargo-nextest's JUnit report and sums up a run. No I/O."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from xml.etree import ElementTree

from .tiers import Known, Test

# Open vSwitch 3.1 can abort in the connection tracker of its userspace datapath.
OVS_ASSERTION = re.compile(
    r"lib/conntrack\.c:\d+: assertion conn->conn_type == CT_CONN_TYPE_DEFAULT failed"
)
_SKIPPED = re.compile(r"^(?:test \S+ \.\.\. )?skipped: (.*)", re.MULTILINE)


@dataclass(frozen=True)
class Result:
    test: Test
    passed: bool
    output: str

    def hit_ovs_assertion(self) -> bool:
        return not self.passed and OVS_ASSERTION.search(self.output) is not None

    def failure_text(self) -> str:
        """The output from the first panic on, or all of it after a timeout."""
        return self.output.partition("panicked at")[2] or self.output

    def cause(self) -> str:
        """The first panic with the lines after it, or else the end of the output."""
        lines = self.output.splitlines()
        panics = (number for number, line in enumerate(lines) if "panicked at" in line)
        start = next(panics, max(len(lines) - 12, 0))
        return "".join(f"\n    {line[:300]}" for line in lines[start : start + 12])


def parse(junit: str) -> list[Result]:
    results = []
    for case in ElementTree.fromstring(junit).iter("testcase"):
        test = Test(case.attrib["classname"], case.attrib["name"])
        passed = all(case.find(tag) is None for tag in ("failure", "error", "skipped"))
        output = "\n".join(case.findtext(tag, "") for tag in ("system-out", "system-err"))
        results.append(Result(test, passed, output))
    return results


@dataclass
class Tally:
    passed: int = 0
    failed: list[str] = field(default_factory=list)
    skipped: list[str] = field(default_factory=list)
    known: list[str] = field(default_factory=list)
    retried: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)

    def add(
        self, expected: Iterable[Test], results: Sequence[Result], known: Mapping[str, Known]
    ) -> None:
        """Counts each expected test by its last result. A test without a result has failed."""
        last = {result.test: result for result in results}
        for test in expected:
            result = last.get(test)
            entry = next((entry for name, entry in known.items() if test.matches([name])), None)
            if result and result.passed and entry:
                self.notes.append(f"{test}: passed although hack/tiers.toml lists it as known")
            if result is None:
                self.failed.append(f"{test}: did not run")
            elif result.passed and (skipped := _SKIPPED.search(result.output)):
                self.skipped.append(f"{test}: {skipped[1]}")
            elif result.passed:
                self.passed += 1
            elif entry and entry.message in result.failure_text():
                self.known.append(f"{test}: {entry.cause}")
            else:
                self.failed.append(f"{test}{result.cause()}")

    def merge(self, other: "Tally") -> None:
        for name, value in vars(other).items():
            setattr(self, name, getattr(self, name) + value)

    def is_success(self) -> bool:
        return not self.failed and self.passed > 0

    def report(self) -> str:
        """The details, then one line: `N passed, N failed`, and the other counts unless 0."""
        extras = {"skipped": self.skipped, "known to fail": self.known, "tried again": self.retried}
        details = {"note": self.notes, **extras, "FAILED": self.failed}
        lines = [f"{label}: {item}" for label, items in details.items() for item in items]
        counts = [f"{self.passed} passed", f"{len(self.failed)} failed"]
        counts += [f"{len(items)} {label}" for label, items in extras.items() if items]
        return "\n".join([*lines, ", ".join(counts)])
