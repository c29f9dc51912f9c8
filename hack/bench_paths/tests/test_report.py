"""The arithmetic of rounds, ratios and goals."""

import json
import unittest
from unittest import mock

from bench_paths.guest import slope
from bench_paths.paths import ADOPT_PATHS
from bench_paths.report import Goal, Metric, Report
from bench_paths.userspace import schedule

GENEVE, HOST, DIRECT, NATIVE = ADOPT_PATHS


def report(samples):
    metric = Metric("TCP", "Mbit/s", [Goal(NATIVE, "at least", 0.9)], samples)
    return Report("userspace", "setup", [metric], dict.fromkeys(samples, 10), [])


class Arithmetic(unittest.TestCase):
    def test_each_path_takes_each_position_in_a_round(self):
        self.assertEqual(
            schedule([GENEVE, HOST, DIRECT], 3),
            [GENEVE, HOST, DIRECT, HOST, DIRECT, GENEVE, DIRECT, GENEVE, HOST],
        )

    def test_slope_excludes_fixed_costs(self):
        with mock.patch("time.monotonic_ns", side_effect=[0, 500 + 70, 1000 + 70 + 420]):
            self.assertEqual(slope(lambda count: None, 10, 60), 7)

    def test_goals_at_their_bounds(self):
        for relation, wanted in (
            ("at least", [False, True, True]),
            ("at most", [True, True, False]),
            ("below", [True, False, False]),
        ):
            goal = Goal(NATIVE, relation, 1.0)
            self.assertEqual([goal.is_met(ratio) for ratio in (0.99, 1.0, 1.01)], wanted)

    def test_goal_applies_to_the_median_of_the_rounds_ratios(self):
        # The ratio of the medians would be 1.
        result = report({DIRECT: [80, 200, 400], NATIVE: [100, 500, 200]})
        self.assertIn("200 (80 to 400)", result.text())
        self.assertIn("0.80 (0.40 to 2.00), goal at least 0.9: MISSED", result.text())
        lines = map(json.loads, result.json_lines().splitlines())
        self.assertEqual([line["value"] for line in lines if "goal" in line], [0.8])

    def test_goal_is_omitted_without_its_reference(self):
        text = report({DIRECT: [90], GENEVE: [100]}).text()
        self.assertIn("0.90 (0.90 to 0.90)", text)
        self.assertNotIn("goal", text)
