"""The shards name their steps, so a new step must not be left out."""

import tomllib
import unittest
from pathlib import Path

from lanes.events import EVENTS

TIERS = Path(__file__).parents[2] / "tiers.toml"
SHARDS = ("lane-cni-routed", "lane-cni-routed-events", "lane-cni-routed-encryption")
# These steps need a lab, an earlier release or a cluster that no step has used.
ELSEWHERE = {"upgrade", "downgrade", "first-use", "idle", "deny-rounds", "inbound"}


class Shards(unittest.TestCase):
    def test_the_machines_run_every_step_that_they_support(self):
        shards = tomllib.loads(TIERS.read_text())["shard"]
        commands = [command for name in SHARDS for command in shards[name]["commands"]]
        steps = {step for command in commands for step in command.partition("--only")[2].split()}
        self.assertEqual(steps, set(EVENTS) - ELSEWHERE)
