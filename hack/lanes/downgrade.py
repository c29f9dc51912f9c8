"""An upgrade from a release and the return to it, with every feature that the release has."""

from machinelab import host

from . import cases, dns_names
from .checks import Checker
from .oracle import PASS, Prediction
from .probe import LARGE


def _egress_ip_connections(check: Checker) -> list[Prediction]:
    """One for each address family, from the egress node and from the other node."""
    wanted = PASS, "EgressIP", "TCP", LARGE
    items = [
        item
        for item in check.candidates
        if (item.verdict, item.reason, item.case.protocol, item.case.size) == wanted
    ]
    host.require(items, "no connection uses an EgressIP")

    def keys(item: Prediction) -> list[tuple[object, ...]]:
        return [(check.world.ends[item.case.client].node, item.case.family)]

    return cases.cover(items, keys, check.random)


def downgrade(check: Checker) -> None:
    site = check.site
    host.require(site.release, "the step downgrade needs --from-release")
    release, steered = site.release, _egress_ip_connections(check)
    with (
        dns_names.in_use(check) as names_apply,
        check.streaming("an upgrade and a downgrade", is_external=True, also=steered),
    ):
        site.upgrade()
        check.status("Healthy")
        check.streams_are_cached()
        names_apply("the upgrade")
        check.packets("the upgrade", check.sample())
        site.downgrade(release)
        check.status("Healthy")
        names_apply("the downgrade")
    check.packets("the downgrade", check.sample())
