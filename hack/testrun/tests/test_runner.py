"""The counted retry after the conntrack abort of Open vSwitch 3.1."""

import contextlib
import io
import unittest
from pathlib import Path
from unittest import mock

from testrun import tiers
from testrun.results import Result
from testrun.runner import Runner

ABORT = "lib/conntrack.c:1095: assertion conn->conn_type == CT_CONN_TYPE_DEFAULT failed"


def run_failing_once(output, **keys):
    test = tiers.Test("lab::e2e", "smoke")
    runner = Runner(Path(), Path(), Path(), {}, 0)
    attempts = [[Result(test, False, output)], [Result(test, True, "")]]
    with (
        mock.patch.object(runner, "_tests", side_effect=attempts),
        contextlib.redirect_stdout(io.StringIO()),
    ):
        return runner.group(tiers.Group("g", "", **keys), [test]), len(runner.tally.retried)


class Retry(unittest.TestCase):
    def test_a_shard_that_allows_it_repeats_a_test_after_the_abort_and_counts_it(self):
        self.assertEqual(run_failing_once(ABORT, retry_ovs_abort=True), (True, 1))

    def test_other_failures_and_other_groups_get_no_retry(self):
        self.assertEqual(run_failing_once("timed out", retry_ovs_abort=True), (False, 0))
        self.assertEqual(run_failing_once(ABORT), (False, 0))
