"""Programs that run side by side."""

import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from testrun.results import Tally

# The second program interrupts the runner once both run. The third must never start.
SCRIPT = """
import os, signal, sys
from testrun.processes import each, run
signal.signal(signal.SIGTERM, signal.default_int_handler)
def job(name):
    script = f'''trap "touch {name}.ended; exit" TERM; touch {name}
        if [ {name} = b ]; then until [ -e a ]; do sleep 0.1; done; kill $PPID; fi
        while sleep 0.1; do :; done'''
    run(["sh", "-c", script], sys.argv[1], os.environ)
each(job, "abc", 2)
"""


class SideBySide(unittest.TestCase):
    def test_an_interrupt_ends_all_programs_and_starts_no_more(self):
        with tempfile.TemporaryDirectory() as directory:
            command = [sys.executable, "-B", "-c", SCRIPT, directory]
            hack = Path(__file__).parents[2]
            subprocess.run(command, cwd=hack, capture_output=True, timeout=60, check=False)
            names = sorted(path.name for path in Path(directory).iterdir())
        self.assertEqual(names, ["a", "a.ended", "b", "b.ended"])

    def test_a_failure_in_another_thread_fails_the_run(self):
        tally = Tally(passed=1)
        tally.merge(Tally(passed=2, failed=["x"]))
        self.assertEqual(tally.report(), "FAILED: x\n3 passed, 1 failed")
