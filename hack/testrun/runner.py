"""Runs Cargo, cargo-nextest and the commands of a group in the copy of the checkout."""

import json
import shlex
import subprocess
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from . import results, tiers
from .processes import run
from .results import Result, Tally
from .tiers import Group, Test

# One feature set for every build, so that nothing is built twice.
WORKSPACE = "--locked --workspace --features noverlay/cluster-tests,lab/shared-build"
PROGRAMS = (
    "-p lab -p cluster-manager -p node-agent -p frr-agent -p noverlay -p noverlay-cni -p xtask"
)


@dataclass
class Runner:
    source: Path
    scratch: Path
    reports: Path
    environment: dict[str, str]
    started: float
    tally: Tally = field(default_factory=Tally)
    tests: list[Test] = field(default_factory=list)

    def fork(self, versions: Mapping[str, str]) -> "Runner":
        """A runner with its own results, whose programs use these versions."""
        environment = self.environment | dict(versions)
        return replace(self, environment=environment, tally=Tally())

    def install_tools(self) -> bool:
        """Installs this runner's versions, and tells the tests where they are."""
        if not self.command("hack/tools"):
            return False
        self.environment["NOVERLAY_TOOLS_DIR"] = subprocess.check_output(
            ["hack/tools", "--print-dir"], cwd=self.source, env=self.environment, text=True
        ).strip()
        return True

    def step(self, text: str) -> None:
        print(f"==> test: [{time.monotonic() - self.started:4.0f} s] {text}", flush=True)

    def command(self, line: str, output: Path | None = None) -> bool:
        """Runs a shell command. Its failure counts as a failed test."""
        self.step(line)
        redirect = f" >{shlex.quote(str(output))}" if output else ""
        arguments = ["bash", "-o", "pipefail", "-c", line + redirect]
        status = self._run(arguments)
        if status != 0:
            self.tally.failed.append(f"{line}: exit status {status}")
        return status == 0

    def build_tests(self) -> bool:
        """Builds all test programs and lists their tests."""
        listing = self.scratch / "tests.json"
        binaries = f"cargo nextest list {WORKSPACE} --cargo-quiet --list-type binaries-only -T json"
        if not (
            self.command("cargo metadata --locked --no-deps --format-version 1", self._cargo)
            and self.command(binaries, self._binaries)
        ):
            return False
        with listing.open("w") as file:
            arguments = self._nextest("list", "-T", "json")
            subprocess.run(
                arguments, cwd=self.source, env=self.environment, stdout=file, check=True
            )
        suites = json.loads(listing.read_text())["rust-suites"]
        self.tests = [Test(id, name) for id, suite in suites.items() for name in suite["testcases"]]
        return True

    def build_programs(self) -> bool:
        # Building the tests also builds node-setup.
        packages = PROGRAMS if self.tests else f"{PROGRAMS} -p node-setup"
        return self.command(f"cargo build --quiet --locked {packages} --features lab/shared-build")

    def prepare(self, group: Group) -> bool:
        return all(self.command(line) for line in group.prepare)

    def group(self, group: Group, tests: Sequence[Test]) -> bool:
        """Runs a stage of the gate or a shard; True if nothing in it failed."""
        failures = len(self.tally.failed)
        self.step(f"{group.name}: {group.about}")
        if tests:
            outcome = self._tests(group, tests, group.name)
            again = [result.test for result in outcome if result.hit_ovs_assertion()]
            if again and group.retry_ovs_abort:
                self.tally.retried += [f"{test}: ovs-vswitchd aborted" for test in again]
                outcome += self._tests(group, again, f"{group.name}-again")
            self.tally.add(tests, outcome, group.known)
        for line in group.commands:
            self.tally.passed += self.command(line)
        return len(self.tally.failed) == failures

    def _tests(self, group: Group, tests: Sequence[Test], report_name: str) -> list[Result]:
        report = self.reports / f"{report_name}.xml"
        report.unlink(missing_ok=True)
        # Only a configuration file can name the report, and runs must not share one.
        config = self.scratch / f"{report_name}.toml"
        shared = (self.source / ".config/nextest.toml").read_text()
        config.write_text(shared.replace('"junit.xml"', json.dumps(str(report))))
        arguments = self._nextest(
            "run",
            *("--config-file", str(config), "--user-config-file", "none"),
            *("--test-threads", str(group.slots), "--retries", "0"),
            *("--filterset", tiers.filterset(tests, self.tests)),
        )
        self._run([*shlex.split(group.wrapper), *arguments])
        return results.parse(report.read_text()) if report.exists() else []

    def _nextest(self, verb: str, *arguments: str) -> list[str]:
        metadata = [
            "--cargo-metadata",
            str(self._cargo),
            "--binaries-metadata",
            str(self._binaries),
        ]
        return ["cargo-nextest", "nextest", verb, *metadata, *arguments]

    def _run(self, arguments: Sequence[str]) -> int:
        return run(arguments, self.source, self.environment)

    @property
    def _cargo(self) -> Path:
        return self.scratch / "cargo.json"

    @property
    def _binaries(self) -> Path:
        return self.scratch / "binaries.json"
