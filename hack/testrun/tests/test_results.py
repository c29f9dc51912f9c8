"""How results are counted."""

import unittest

from testrun import results
from testrun.tiers import Known, Test

JUNIT = """<testsuites><testsuite>
<testcase classname="b" name="good"><system-out>ok</system-out></testcase>
<testcase classname="b" name="idle"><system-out>running 1 test
skipped: this kernel has VRFs</system-out></testcase>
<testcase classname="b" name="bad"><failure/><system-err>noise
thread 'bad' panicked at a.rs:1:
no route</system-err></testcase>
<testcase classname="b" name="aborted"><failure/><system-out>lib/conntrack.c:1095: \
assertion conn->conn_type == CT_CONN_TYPE_DEFAULT failed in conn_update_state</system-out>
</testcase>
</testsuite></testsuites>"""


def tally(*names, known=None, more=()):
    tally = results.Tally()
    tally.add([Test("b", name) for name in names], [*results.parse(JUNIT), *more], known or {})
    return tally


class Counting(unittest.TestCase):
    def test_a_skipped_test_is_not_counted_as_passed(self):
        report = tally("good", "idle").report()
        self.assertEqual(
            report, "skipped: b idle: this kernel has VRFs\n1 passed, 0 failed, 1 skipped"
        )
        self.assertFalse(tally("idle").is_success())

    def test_a_failure_is_repeated_with_its_panic(self):
        failed = tally("good", "bad")
        self.assertFalse(failed.is_success())
        self.assertIn("FAILED: b bad\n    thread 'bad' panicked at a.rs:1:\n", failed.report())

    def test_a_test_without_a_result_fails_even_if_it_is_known(self):
        self.assertEqual(
            tally("absent", known={"b *": Known("", "x")}).failed, ["b absent: did not run"]
        )

    def test_a_known_failure_is_named_and_does_not_fail_the_run(self):
        known = tally("good", "bad", known={"b bad": Known("no route", "FRR 10")})
        self.assertTrue(known.is_success())
        self.assertEqual(known.known, ["b bad: FRR 10"])

    def test_another_failure_of_a_known_test_fails_and_a_pass_is_reported(self):
        other = tally("good", "bad", known={"b *": Known("noise", "FRR 10")})
        self.assertEqual(len(other.failed), 1)
        self.assertIn("note: b good: passed although", other.report())

    def test_a_known_failure_without_a_panic_is_matched_in_the_whole_output(self):
        known = tally("aborted", known={"b aborted": Known("conntrack.c", "x")})
        self.assertEqual((known.failed, len(known.known)), ([], 1))

    def test_only_the_conntrack_assertion_qualifies_for_a_second_run(self):
        again = [result.test.name for result in results.parse(JUNIT) if result.hit_ovs_assertion()]
        self.assertEqual(again, ["aborted"])
        second = results.Result(Test("b", "aborted"), True, "")
        self.assertTrue(tally("aborted", more=[second]).is_success())
