"""Which tests and shards run."""

import fnmatch
import unittest
from pathlib import Path

from testrun import checkout, ledger, tiers
from testrun.ledger import History
from testrun.tiers import Test, UsageError

CONFIG = """
[gate.unit]
about = "unit"
tests = ["model *"]
[shard.slow]
about = "slow"
tests = ["model slow::*"]
paths = ["crates/model/*"]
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
        self.assertEqual(members, {"unit": [FAST], "slow": [SLOW], "again": [FAST], "other": []})
        self.assertEqual(problems, [])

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


class Rotation(unittest.TestCase):
    def due(self, **histories):
        return [shard.name for shard in ledger.due(tiers.parse(CONFIG).shards, histories)]

    def test_changed_paths_come_first_and_then_the_stalest_other_shard(self):
        changed = ["crates/model/src/lib.rs"]
        due = self.due(slow=History(9, changed), again=History(1, changed), other=History(5, []))
        self.assertEqual(due, ["slow", "other"])

    def test_a_shard_is_due_if_its_own_tests_changed(self):
        shards = [tiers.Group("first", ""), tiers.Group("own", "", ["lab::e2e routing::*"])]
        history = History(1, ["test/lab/tests/e2e/routing.rs"])
        self.assertEqual(ledger.due(shards, {"first": history, "own": history})[0].name, "own")

    def test_every_shard_that_never_passed_is_due_and_leaves_the_stalest_slot_free(self):
        due = self.due(slow=History(1, []), again=History(None, []), other=History(None, []))
        self.assertEqual(due, ["again", "other", "slow"])

    def test_a_pass_expires_after_100_commits(self):
        due = self.due(slow=History(100, []), again=History(100, []), other=History(101, []))
        self.assertEqual(due, ["other", "slow"])

    def test_a_former_name_selects_the_shard(self):
        self.assertEqual(tiers.parse(CONFIG + 'aliases = ["old"]').shard("old").name, "other")

    def test_every_path_pattern_of_this_repository_matches_a_file(self):
        top = Path(__file__).resolve().parents[3]
        files = checkout.files(top)
        shards = tiers.parse((top / "hack/tiers.toml").read_text()).shards
        patterns = {pattern for shard in shards for pattern in shard.paths}
        self.assertEqual([p for p in patterns if not fnmatch.filter(files, p)], [])
