"""Compares packets, `noverlay status` and `noverlay why` with the oracle."""

import json
import secrets
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from random import Random

from machinelab import host

from . import cases, known
from .oracle import DROP, NO_VRF_ROUTE, OPEN, PASS, REFUSE, Prediction, predict
from .population import NODES, Population
from .probe import LARGE, SMALL, Request
from .site import Site
from .world import EVPN

TIMEOUT = 12
# How long to wait for a packet that must not arrive.
SILENCE = 2
HITS = "noverlay_connection_cache_hits_total"


def is_leak(item: Prediction, arrived_from: set[str]) -> bool:
    return bool(arrived_from - item.sources) and (item.verdict != PASS or bool(item.sources))


def agrees(item: Prediction, answer: str, arrived_from: set[str]) -> bool:
    server, has_replied, _ = answer.partition(" ")
    if is_leak(item, arrived_from):
        return False
    if item.verdict == PASS:
        return server == item.server and answer.endswith(item.dscp)
    return answer == "ECONNREFUSED" if item.verdict == REFUSE else not has_replied


def _require_none(what: str, problems: Sequence[str]) -> None:
    host.require(not problems, "\n  ".join([f"{len(problems)} {what}:", *sorted(problems)]))


class Checker:
    def __init__(self, site: Site, population: Population, patience: int) -> None:
        self.site, self.population, self.patience = site, population, patience
        self.random = Random(population.seed)
        self.world = site.world()
        self.streams = 0
        self.faults = known.faults(site)
        self.excluded: dict[str, list[Prediction]] = defaultdict(list)
        self.candidates: list[Prediction] = []
        for item in cases.specified(self.world, population.slots):
            cause = next((c for c, applies in self.faults.items() if applies(self.world, item)), "")
            (self.excluded[cause] if cause else self.candidates).append(item)

    def current(self, items: Sequence[Prediction]) -> list[Prediction]:
        """Predicts the same cases from the objects as they are now."""
        self.world = self.site.world()
        unattached = [pod.name for pod in self.world.pods if "primary" not in pod.addresses]
        _require_none("pods have no address", unattached)
        return [
            item
            for item in (predict(self.world, old.case) for old in items)
            if item.verdict != OPEN and not any(f(self.world, item) for f in self.faults.values())
        ]

    def sample(self) -> list[Prediction]:
        return cases.cover(self.candidates, cases.sample_keys, self.random)

    def _requests(self, items: Sequence[Prediction], run: str) -> dict[str, list[Request]]:
        requests: dict[str, list[Request]] = defaultdict(list)
        for number, item in enumerate(items):
            timeout, case = SILENCE if item.verdict == DROP else TIMEOUT, item.case
            request = f"{run}{number}", item.address, item.port, case.protocol, case.size, timeout
            requests[case.client].append(request)
        return requests

    def _arrivals(self, items: Sequence[Prediction], run: str) -> list[set[str]]:
        """For each case, the source addresses that its server saw."""
        names = {name for item in items for name in (item.server, item.case.client) if name}
        found: list[set[str]] = [set() for _ in items]
        for name, lines in self.site.call(
            self.world, "arrivals", dict.fromkeys(names, run)
        ).items():
            for token, source in lines:
                number = int(token.removeprefix(run))
                if name == items[number].server or source == "connected":
                    found[number].add(source)
        return found

    def mismatches(self, items: Sequence[Prediction]) -> list[tuple[Prediction, str]]:
        """Makes each connection once."""
        run = secrets.token_hex(4)
        answers = self.site.call(self.world, "ask", self._requests(items, run))
        return [
            (item, f"{item}; got {answer}{''.join(f', arrived from {s}' for s in sources)}")
            for item, sources in zip(items, self._arrivals(items, run), strict=True)
            if not agrees(item, answer := answers[item.case.client].pop(0), sources)
        ]

    def packets(self, after: str, items: Sequence[Prediction]) -> None:
        """Waits until each case has been right once. Then all must be right in one run."""
        pending = list(items)

        def attempt() -> None:
            wrong = self.mismatches(self.current(pending))
            pending[:] = [item for item, _ in wrong]
            _require_none(f"of {len(items)} connections are wrong", [text for _, text in wrong])

        host.until(f"the packets after {after}", attempt, self.patience)
        # Path MTU discovery costs a large datagram whenever the kernel's entry has expired.
        pending[:] = [item for item in items if not known.is_fragmented(self.world, item)]
        attempt()
        host.say(f"ok: {len(items)} connections after {after}")

    def status(self, states: str, *texts: str) -> None:
        def attempt() -> None:
            verdict = self.site.noverlay("status")["verdict"]
            shown = json.dumps(verdict)
            host.require(verdict["state"] in states and all(t in shown for t in texts), shown)

        host.until(f"status to report {states} {' '.join(texts)}", attempt, self.patience)

    def why(self, count: int) -> None:
        """`why` does not evaluate OVN-Kubernetes' features, so adopt mode asks only for routes."""
        if self.site.is_adopted:
            answer = self.site.noverlay("why node/n1 node/n2")
            host.require(answer["state"] != "Broken", answer["message"])
            return

        def keys(item: Prediction) -> list[tuple[str, str]]:
            return [(item.reason, item.case.entry[:4]), (item.verdict, item.server.split(".")[0])]

        def problem(item: Prediction) -> str:
            ends = f"{item.case.client.replace('.', '/')} {item.address}"
            answer = self.site.noverlay(
                f"why {ends} --port {item.port} --protocol {item.case.protocol}"
            )
            is_wrong = (answer["state"] == "Broken") == (item.verdict == PASS)
            # Nodes do not report their external routes.
            is_wrong &= (item.reason, answer["state"]) != (NO_VRF_ROUTE, "Unknown")
            return f"{item}; why reports {answer['state']}: {answer['message']}" if is_wrong else ""

        from_pods = [item for item in self.candidates if "." in item.case.client]
        items = self.current(cases.cover(from_pods, keys, self.random)[:count])
        wrong = [text for text in host.each(problem, items, workers=2) if text]
        _require_none(f"of {len(items)} answers of why are wrong", wrong)

    def converges(self, after: str, states: str = "Healthy", *texts: str) -> None:
        self.status(states, *texts)
        self.packets(after, self.sample())
        self.status(states, *texts)
        self.why(6)

    def table(self, send: Callable[[Sequence[Prediction]], None] | None = None) -> None:
        """Every kind of case, which must cover each supported pair of features."""
        items = cases.cover(self.candidates, partial(cases.table_keys, self.world), self.random)
        features = cases.BASIC | (cases.FROM_OBJECTS if self.site.has_features else set())
        features |= cases.ON_KERNEL if self.site.is_kernel else set()
        features -= cases.BUILD_MODE if self.site.is_adopted else set()
        features |= {EVPN} if self.population.has_evpn else set()
        covered = {pair for item in items for pair in cases.pairs(item)}
        for first in sorted({first for first, _ in covered}):
            print(f"  {first} with {', '.join(sorted(b for a, b in covered if a == first))}")
        missing = cases.missing_pairs(items, features) - known.unsupported_pairs(self.site)
        _require_none("supported pairs have no case", [" with ".join(pair) for pair in missing])
        host.say(f"{len(items)} of {len(self.candidates)} cases cover {len(covered)} pairs")
        (send or partial(self.packets, "the installation"))(items)
        for cause, own in self.excluded.items():
            self.still_occurs(cause, own)
        self.status("Healthy")

    def still_occurs(self, cause: str, items: Sequence[Prediction]) -> None:
        wrong = self.mismatches(self.random.sample(items, min(len(items), 30)))
        host.require(wrong, f"a known fault no longer occurs; remove it from known.py: {cause}")
        host.say(f"expected failure, {len(items)} cases: {cause}")

    def _right(self, items: list[Prediction]) -> list[Prediction]:
        """A first packet can be lost on a cold path, which looks like a denial in one round."""
        while wrong := self.mismatches(items):
            host.say("\n  ".join([f"{len(wrong)} were wrong before:", *(t for _, t in wrong)]))
            faulty = {item.case for item, _ in wrong}
            items = [item for item in items if item.case not in faulty]
        return items

    @contextmanager
    def guarded(
        self, event: str, only_if_right: bool = False, unless: known.Fault | None = None
    ) -> Iterator[None]:
        """Throughout the block, no denied packet may arrive, and none without its EgressIP."""

        def keys(item: Prediction) -> list[tuple[object, ...]]:
            case = item.case
            return [(item.reason, case.client), (item.reason, case.entry, case.family)]

        small = [item for item in self.candidates if item.case.size == SMALL]
        small = [item for item in small if not (unless and unless(self.world, item))]
        items = self.current(cases.cover(small, keys, self.random))
        items = [item for item in items if item.verdict == DROP or item.reason == "EgressIP"]
        if only_if_right:
            # The release's policies omit management addresses. TCP to them may fail for lack of a
            # reply, until the server's node is upgraded.
            items = [x for x in items if not x.case.entry.startswith("management")]
            # The release lets a pod reach itself through any frontend that its switch translates.
            items = self._right([x for x in items if x.server != x.case.client])
        requests = self._requests(items, run := secrets.token_hex(4))
        self.site.call(self.world, "watch", requests)
        try:
            yield
        finally:
            self.site.call(self.world, "watch", dict.fromkeys(requests, ()))
        seen = zip(items, self._arrivals(items, run), strict=True)
        leaks = [
            f"{item}; arrived from {sources}" for item, sources in seen if is_leak(item, sources)
        ]
        _require_none(f"connections leaked during {event}", leaks)
        host.say(f"ok: none of {len(items)} guarded connections leaked during {event}")

    def streams_are_cached(self) -> None:
        """Waits until the connection cache of each node has forwarded the streams' packets."""
        site = self.site
        if not site.is_kernel or site.is_adopted or site.release:
            return

        def has_grown(node: str, first: int) -> None:
            hits = site.metric(node, HITS) - first
            if hits < self.streams:
                state = site.noverlay(f"status {node}")["nodes"][0].get("connectionCache")
                raise host.Failure(f"{node} has {hits} hits of {self.streams} streams: {state}")

        for node in NODES:
            # The event may have ended the node-agent, which its kubelet starts again later.
            first = host.until("the node-agent", partial(site.metric, node, HITS), self.patience)
            is_done = partial(has_grown, node, first)
            host.until("the connection cache", is_done, self.patience)

    @contextmanager
    def streaming(
        self, event: str, is_external: bool = False, also: Sequence[Prediction] = ()
    ) -> Iterator[None]:
        """Connections between the nodes' pods survive the block, and optionally external ones."""
        ends = self.world.ends

        def is_wanted(item: Prediction) -> bool:
            client, server = ends[item.case.client], ends[item.server]
            if "" in (client.node, server.node):
                # The streams of all namespaces would overload the machines.
                return is_external and "open" in (client.namespace, server.namespace)
            return (
                item.case.entry in ("primary", "ClusterIP")
                and client.namespace == server.namespace != ""
                and client.node != server.node
            )

        items = [
            item
            for item in self.candidates
            if (item.verdict, item.case.protocol, item.case.size) == (PASS, "TCP", LARGE)
            and "affinity" not in item.features
            and is_wanted(item)
        ]

        def keys(item: Prediction) -> list[tuple[object, ...]]:
            return [(ends[item.server].namespace, item.case.entry, item.case.family)]

        items = self.current([*cases.cover(items, keys, self.random), *also])
        self.site.call(self.world, "open_streams", requests := self._requests(items, ""))
        self.streams = len(items)
        try:
            self.streams_are_cached()
            yield
            self.streams_are_cached()
        finally:
            # Leftover streams would overload the machines during the later steps.
            answers = self.site.call(self.world, "close_streams", dict.fromkeys(requests))
        results = [(item, answers[item.case.client].pop(0)) for item in items]
        broken = [f"{item}; got {text}" for item, text in results if not agrees(item, text, set())]
        _require_none(f"streams broke during {event}", broken)
        host.say(f"ok: {len(items)} streams survived {event}")
