"""The counted retry of a shard's commands."""

import contextlib
import io
import os
import tempfile
import unittest
from pathlib import Path

from testrun.results import OVS_ABORTED
from testrun.runner import Runner
from testrun.tiers import Group


def run_failing_once(status, may_retry):
    with tempfile.TemporaryDirectory() as name, contextlib.redirect_stdout(io.StringIO()):
        directory = Path(name)
        runner = Runner(directory, directory, directory, dict(os.environ), 0)
        command = f"[ -e ran ] || {{ touch ran; exit {status}; }}"
        passed = runner.group(Group("g", "", commands=[command]), [], may_retry=may_retry)
        return passed, len(runner.tally.retried)


class CommandRetry(unittest.TestCase):
    def test_a_shard_repeats_a_command_after_the_ovs_assertion_and_counts_it(self):
        self.assertEqual(run_failing_once(OVS_ABORTED, True), (True, 1))

    def test_other_failures_and_the_gate_get_no_retry(self):
        self.assertEqual(run_failing_once(1, True), (False, 0))
        self.assertEqual(run_failing_once(OVS_ABORTED, False), (False, 0))
