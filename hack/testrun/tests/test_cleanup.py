"""Which namespaces count as leftovers."""

import os
import unittest

from testrun.cleanup import is_orphan

# Above the kernel's highest process ID.
DEAD = 2**22 + 1


class Orphans(unittest.TestCase):
    def test_only_a_fixture_of_a_dead_process_is_an_orphan(self):
        self.assertTrue(is_orphan(f"nvl-frr-{DEAD}-0"))
        self.assertTrue(is_orphan(f"nvl-far-{DEAD}-0"))
        self.assertFalse(is_orphan(f"nvl-frr-{os.getpid()}-0"))
        self.assertFalse(is_orphan(f"nvl-lab-{DEAD}-0"))
