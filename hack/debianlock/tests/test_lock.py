import re
import unittest
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

from debianlock import Error, fetch, lock, resolve

HACK = Path(__file__).resolve().parents[2]
DATE = datetime(2026, 12, 31, 8, 8, 1, tzinfo=UTC)


def package(name, version):
    return lock.Package(name, version, name, version, f"pool/main/{name}.deb", "0" * 64)


def locked(**architectures):
    return lock.Lock(DATE, architectures)


class Format(unittest.TestCase):
    def test_a_lock_is_read_as_it_was_written(self):
        one = locked(amd64=[package("libstdc++6", "1:16~rc1+b1"), package("python3.14", "3")])
        self.assertEqual(lock.parse(lock.render(one)), one)

    def test_an_invalid_lock_is_refused_with_the_reason(self):
        text = lock.render(locked(amd64=[package("frr", "10.7")]))
        for old, new, reason in [
            ("pool/main/", "pool/../../", "package frr: path is 'pool/../../frr.deb'"),
            ("0" * 64, "", "package frr: sha256 is ''"),
            ('"frr" =', '"--frr" =', "name is '--frr'"),
            ('version = "10.7", source ', "source ", "version"),
            ("snapshot =", "date =", "snapshot"),
            ("[amd64]", "<<<<<<< HEAD", "line 5"),
        ]:
            with self.subTest(new), self.assertRaisesRegex(Error, re.escape(reason)):
                lock.parse(text.replace(old, new))

    def test_an_unknown_architecture_is_refused(self):
        with self.assertRaisesRegex(Error, "no packages for s390x; allowed: amd64"):
            locked(amd64=[]).packages("s390x")

    def test_the_source_defaults_to_the_package(self):
        record = f"Package: libx1\nVersion: 2+b1\nFilename: pool/x.deb\nSHA256: {'0' * 64}\n"
        for field, expected in [
            ("", ("libx1", "2+b1")),
            ("Source: xx\n", ("xx", "2+b1")),
            ("Source: xx (1:2)\n", ("xx", "1:2")),
        ]:
            found = resolve.read_record(record + field)
            self.assertEqual((found.source, found.source_version), expected)

    def test_the_committed_lock_has_what_hack_debian_asks_for(self):
        script, text = (HACK / "debian").read_text(), (HACK / "debian.lock").read_text()
        wanted, pins = (
            re.search(rf"^{name}=\(([^)]+)\)", script, re.MULTILINE)[1].split()
            for name in ("packages", "branches")
        )
        committed = lock.parse(text)
        lock.check(committed, wanted, dict(pin.split("=") for pin in pins))
        self.assertEqual(list(committed.architectures), ["amd64", "arm64"])
        self.assertEqual(lock.render(committed), text)


class Decisions(unittest.TestCase):
    def test_only_versions_of_the_branch_pass_on_every_architecture(self):
        def check(version):
            one = locked(amd64=[package("frr", "10.7.1-6")], arm64=[package("frr", version)])
            lock.check(one, [], {"frr": "10.7"})

        for version in ("10.7.0-1", "10.7-1", "1:10.7.2-1"):
            check(version)
        for version in ("10.8.0-1", "10.70.1-1", "10.7~rc1-1", "110.7.1-1"):
            with self.assertRaisesRegex(Error, f"frr is {version} on arm64; allowed: 10.7.x"):
                check(version)

    def test_a_lock_without_a_wanted_package_must_be_updated(self):
        with self.assertRaisesRegex(Error, "lacks git for amd64; run `hack/debian --update-lock`"):
            lock.check(locked(amd64=[package("frr", "1")]), ["frr", "git"], {})

    def test_changes_name_each_package_once(self):
        old = [package(name, "1") for name in ("gone", "newer", "replaced", "same")]
        new = [package("added", "1"), package("newer", "2"), replace(old[2], sha256="1" * 64)]
        self.assertEqual(
            lock.changes(
                locked(amd64=old, arm64=old), locked(amd64=new + old[3:], arm64=new[:1] + old)
            ),
            [
                "added: added 1 (amd64, arm64)",
                "gone: removed 1 (amd64)",
                "newer: 1 -> 2 (amd64)",
                "replaced: another file for 1 (amd64)",
            ],
        )

    def test_mirrors_are_tried_once_each_and_before_the_snapshots(self):
        self.assertEqual(
            fetch.places(["", "file:/a/", "file:/a", "file:/b"], "file:/s/", DATE),
            ["file:/a", "file:/b", "file:/s/20261231T080801Z", "file:/s/20270101T080801Z"],
        )
