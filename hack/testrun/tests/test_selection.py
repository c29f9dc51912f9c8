"""Which tests and shards run."""

import unittest
from pathlib import Path
from unittest import mock

from testrun import __main__ as cli
from testrun import ledger, tiers
from testrun.tiers import Test, UsageError

CONFIG = """
[gate.unit]
about = "unit"
tests = ["model *"]
[short]
about = "short"
[shard.slow]
about = "slow"
tests = ["model slow::*"]
[shard.again]
about = "again"
repeats = ["model fast"]
[shard.other]
about = "other"
"""
FAST, SLOW, ORPHAN = Test("model", "fast"), Test("model", "slow::one"), Test("lab::e2e", "new")


class Assignment(unittest.TestCase):
    def test_a_shard_takes_its_tests_out_of_the_gate_but_a_repeat_does_not(self):
        members, problems = tiers.assign(tiers.parse(CONFIG), [FAST, SLOW])
        self.assertEqual(
            members, {"unit": [FAST], "short": [], "slow": [SLOW], "again": [FAST], "other": []}
        )
        self.assertEqual(problems, [])

    def test_a_repeat_of_the_gate_leaves_out_the_tests_of_shards(self):
        members, _ = tiers.assign(tiers.parse(CONFIG + 'repeats_gate = ["model *"]'), [FAST, SLOW])
        self.assertEqual(members["other"], [FAST])

    def test_a_test_without_a_tier_and_an_unused_pattern_are_problems(self):
        _, (orphan, unused) = tiers.assign(tiers.parse(CONFIG), [FAST, ORPHAN])
        self.assertIn("'lab::e2e new' belongs to no tier", orphan)
        self.assertIn("'model slow::*' selects no test", unused)

    def test_the_filter_names_tests_only_if_a_binary_is_split(self):
        self.assertEqual(
            tiers.filterset([FAST, ORPHAN], [FAST, SLOW, ORPHAN]),
            "(binary_id(=lab::e2e)) | (binary_id(=model) & (test(=fast)))",
        )

    def test_errors_name_the_mistake(self):
        with self.assertRaisesRegex(UsageError, "'slw'; allowed: slow, again, other"):
            tiers.parse(CONFIG).shard("slw")
        with self.assertRaisesRegex(UsageError, "tiers.toml.*'test'"):
            tiers.parse(CONFIG + "test = []")
        with self.assertRaisesRegex(UsageError, "both named 'unit'"):
            tiers.parse(CONFIG + "[shard.unit]")
        with self.assertRaisesRegex(UsageError, "shards.tsv:2.*'<<<<<<< HEAD'"):
            ledger.parse("slow abc 1\n<<<<<<< HEAD\n")


class Options(unittest.TestCase):
    def selected(self, line):
        with mock.patch("sys.argv", ["test", *line.split()]):
            parts = cli.selection(cli.parse_arguments(), tiers.parse(CONFIG + 'aliases = ["old"]'))
        return " ".join(group.name for part in parts for group in part)

    def test_each_option_selects_its_groups(self):
        for line, names in {
            "": "unit",
            "--short": "short",
            "--long": "slow again other",
            "--long old --record": "other",
            "--all": "unit short slow again other",
        }.items():
            self.assertEqual(self.selected(line), names, line)

    def test_only_shards_can_be_recorded(self):
        with mock.patch("sys.stderr"), self.assertRaises(SystemExit):
            self.selected("--short --record")

    def test_this_repository_keeps_a_shard_for_each_debian_release(self):
        config = tiers.parse((Path(__file__).parents[2] / "tiers.toml").read_text())
        named = {shard.name: shard.debian for shard in config.shards if shard.debian}
        self.assertEqual(named, {"debian12": "12", "debian13": "13"})
