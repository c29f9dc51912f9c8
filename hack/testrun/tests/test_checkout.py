"""The copy of the checkout and the ledger, with a real Git repository."""

import os
import tempfile
import unittest
from pathlib import Path

from testrun import checkout, ledger, mirror
from testrun.ledger import Entry


class Repository(unittest.TestCase):
    def setUp(self):
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.top, self.copy = directory / "top", directory / "copy"
        (self.top / "hack").mkdir(parents=True)
        checkout.git(self.top, "init")
        self.first = self.commit({"a": "1", "hack/b": "1"})

    def commit(self, files):
        for name, text in files.items():
            (self.top / name).write_text(text)
        checkout.git(self.top, "add", "--all")
        settings = ["user.name=test", "user.email=test@example.com", "commit.gpgsign=false"]
        options = [word for setting in settings for word in ("-c", setting)]
        self.assertIsNotNone(checkout.git(self.top, *options, "commit", "--message", "test"))
        return checkout.clean_commit(self.top)

    def synchronize(self):
        with mirror.synchronized(self.top, self.copy):
            pass

    def test_only_changed_content_gets_a_new_time(self):
        self.synchronize()
        for name in ("a", "hack/b"):
            os.utime(self.copy / name, (100, 100))
        (self.top / "a").write_text("2")
        os.utime(self.top / "a", (50, 50))
        self.synchronize()
        self.assertEqual((self.copy / "a").read_text(), "2")
        self.assertGreater((self.copy / "a").stat().st_mtime, 100)
        self.assertEqual((self.copy / "hack/b").stat().st_mtime, 100)

    def test_a_deleted_file_leaves_the_copy_with_its_directory(self):
        self.synchronize()
        (self.top / "hack/b").unlink()
        self.synchronize()
        self.assertEqual(sorted(os.listdir(self.copy)), [".git", "a"])

    def test_only_the_ledger_may_differ_from_a_recorded_commit(self):
        ledger.record(self.top, "one", Entry(self.first, 7))
        ledger.record(self.top, "two", Entry(self.first, 8))
        ledger.record(self.top, "one", Entry(self.first, 9))
        expected = {"one": Entry(self.first, 9), "two": Entry(self.first, 8)}
        self.assertEqual(ledger.read(self.top), expected)
        self.assertEqual(checkout.clean_commit(self.top), self.first)
        (self.top / "new").write_text("")
        self.assertIsNone(checkout.clean_commit(self.top))

    def test_the_age_of_a_pass_is_unknown_if_the_clone_lacks_its_commit(self):
        second = self.commit({"a": "2"})
        ages = [checkout.commits_since(self.top, c) for c in (self.first, second, "0" * 10)]
        self.assertEqual(ages, [1, 0, None])
