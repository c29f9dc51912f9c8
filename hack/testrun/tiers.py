"""Reads hack/tiers.toml and decides which tier each test belongs to. No I/O."""

import tomllib
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from typing import Any, NamedTuple

# Lanes are the shards with this prefix.
LANE = "lane-"
SHORT = "short"
# The gate has the versions that need the least setup. An empty value leaves the choice to a script.
GATE_VERSIONS = {"NOVERLAY_DEBIAN": "13", "NOVERLAY_KUBERNETES": ""}
SHARD_VERSIONS = {"NOVERLAY_DEBIAN": "shipped", "NOVERLAY_KUBERNETES": ""}


class UsageError(Exception):
    """A mistake in the arguments or in a file of the test runner."""


class Test(NamedTuple):
    """A test as cargo-nextest names it."""

    binary: str
    name: str

    def __str__(self) -> str:
        return f"{self.binary} {self.name}"

    def matches(self, patterns: Iterable[str]) -> bool:
        return any(fnmatchcase(str(self), pattern) for pattern in patterns)


class Known(NamedTuple):
    """A known failure: text that its panic message contains, and its cause."""

    message: str
    cause: str


@dataclass(frozen=True)
class Group:
    """A stage of the gate, the short lane or a shard. hack/tiers.toml documents the keys."""

    name: str
    about: str
    tests: Sequence[str] = ()
    aliases: Sequence[str] = ()
    repeats: Sequence[str] = ()
    repeats_gate: Sequence[str] = ()
    commands: Sequence[str] = ()
    prepare: Sequence[str] = ()
    wrapper: str = "hack/debian"
    retry_ovs_abort: bool = False
    slots: int = 1
    one_core: bool = False
    debian: str = ""
    kubernetes: str = ""
    known: Mapping[str, Known] = field(default_factory=dict)

    def has_tests(self) -> bool:
        return bool(self.tests or self.repeats or self.repeats_gate)

    def versions(self, environment: Mapping[str, str]) -> dict[str, str]:
        """A shard's variables: its own keys, or else the user's values, or else the defaults."""
        own = {"NOVERLAY_DEBIAN": self.debian, "NOVERLAY_KUBERNETES": self.kubernetes}
        return {key: own[key] or environment.get(key) or SHARD_VERSIONS[key] for key in own}


@dataclass(frozen=True)
class Tiers:
    """The first stage of the gate is all that --quick runs."""

    gate: Sequence[Group]
    short: Group
    shards: Sequence[Group]

    def shard(self, name: str) -> Group:
        for shard in self.shards:
            if name in (shard.name, *shard.aliases):
                return shard
        allowed = ", ".join(shard.name for shard in self.shards)
        raise UsageError(f"unknown shard {name!r}; allowed: {allowed}")

    def lanes(self, names: Sequence[str]) -> list[Group]:
        """The named lanes, or all of them."""
        known = {s.name.removeprefix(LANE): s for s in self.shards if s.name.startswith(LANE)}
        if unknown := [name for name in names if name not in known]:
            raise UsageError(f"unknown lane {unknown[0]!r}; allowed: {', '.join(known)}")
        return [known[name] for name in names or known]


def parse(text: str) -> Tiers:
    def group(name: str, keys: dict[str, Any]) -> Group:
        known = {test: Known(**entry) for test, entry in keys.pop("known", {}).items()}
        return Group(name=name, known=known, **keys)

    def groups(tables: Mapping[str, Any]) -> list[Group]:
        return [group(name, keys) for name, keys in tables.items()]

    try:
        data = tomllib.loads(text)
        if twice := data["gate"].keys() & data["shard"].keys():
            raise UsageError(f"hack/tiers.toml: a stage and a shard are both named {min(twice)!r}")
        if SHORT in data["gate"] | data["shard"]:
            raise UsageError(f"hack/tiers.toml: no stage or shard may be named {SHORT!r}")
        return Tiers(groups(data["gate"]), group(SHORT, data[SHORT]), groups(data["shard"]))
    except (tomllib.TOMLDecodeError, KeyError, TypeError) as error:
        raise UsageError(f"hack/tiers.toml: {error}") from error


def assign(tiers: Tiers, tests: Sequence[Test]) -> tuple[dict[str, list[Test]], list[str]]:
    """Returns the tests of each group, and the problems: tests without a tier, unused patterns.

    A test belongs to the first shard that matches it, or else to the first stage of the gate.
    """
    groups = [*tiers.shards, tiers.short, *tiers.gate]
    members: dict[str, list[Test]] = {group.name: [] for group in groups}
    problems = []
    for test in tests:
        owner = next((group for group in groups if test.matches(group.tests)), None)
        if owner is None:
            problems.append(f"test '{test}' belongs to no tier; add it to hack/tiers.toml")
        else:
            members[owner.name].append(test)
    in_gate = [test for stage in tiers.gate for test in members[stage.name]]
    for group in groups:
        own = members[group.name]
        own += [test for test in tests if test.matches(group.repeats) and test not in own]
        own += [test for test in in_gate if test.matches(group.repeats_gate) and test not in own]
        for pattern in [*group.tests, *group.repeats, *group.repeats_gate, *group.known]:
            if not any(test.matches([pattern]) for test in own):
                problems.append(f"hack/tiers.toml: {group.name}: '{pattern}' selects no test")
    return members, problems


def filterset(chosen: Sequence[Test], tests: Sequence[Test]) -> str:
    """The cargo-nextest expression that selects exactly the chosen ones among all tests."""
    terms = []
    for binary in sorted({test.binary for test in chosen}):
        names = [test.name for test in chosen if test.binary == binary]
        term = f"binary_id(={binary})"
        if len(names) < sum(test.binary == binary for test in tests):
            term += " & (" + " | ".join(f"test(={name})" for name in names) + ")"
        terms.append(f"({term})")
    return " | ".join(terms)
