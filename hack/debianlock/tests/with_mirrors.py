"""The commands with the real apt, against mirrors on loopback. Needs gpg and mmdebstrap."""

import contextlib
import io
import os
import shutil
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from debianlock import Error, lock, root
from debianlock.__main__ import main

from . import archives

THEN, LATER = "Mon, 01 Jan 2024", "Mon, 01 Jul 2024"
SNAPSHOT, NEXT_DAY = "snapshots/20240101T080000Z", "snapshots/20240102T080000Z"
LOCKED_FILES = {"apt": "3", "base": "1", "frr": "10.7.1-1", "libx++1": "1:1.0~rc1+b1"}


class Mirrors(unittest.TestCase):
    """The lock is from the archive `then`. In `later`, frr and its library have been replaced."""

    def setUp(self):
        self.work = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.work.chmod(0o755)
        self.enterContext(mock.patch.dict(os.environ, no_proxy="127.0.0.1"))
        self.key = self.enterContext(contextlib.closing(archives.Key(self.work / "key")))
        self.server = self.enterContext(archives.Server(self.work))
        self.lock = self.work / "debian.lock"
        archives.publish(self.work / "then", self.key, THEN)
        archives.publish(self.work / "later", self.key, LATER, frr="10.7.2-1", library="1:1.1")
        self.update("then")
        self.server.requests.clear()

    def command(self, *words, status):
        common = ["--lock", self.lock, "--packages", "frr", "--branches", "frr=10.7"]
        said = io.StringIO()
        with contextlib.redirect_stdout(said), contextlib.redirect_stderr(said):
            self.assertEqual(main([*map(str, [*words, *common])]), status, said.getvalue())
        return said.getvalue()

    def update(self, mirror, status=0, options=("--may-be-expired",)):
        words = ["--mirror", f"{self.server.address}/{mirror}", "--keyring", self.key.keyring]
        words += ["--architectures", "amd64", "arm64", *options]
        return self.command("update", *words, status=status)


class Update(Mirrors):
    def refused(self, mirror, **options):
        before = self.lock.read_text()
        said = self.update(mirror, status=2, **options)
        self.assertEqual(self.lock.read_text(), before)
        return said

    def test_the_lock_has_essential_and_needed_packages_and_the_date_of_the_index(self):
        found = lock.parse(self.lock.read_text())
        self.assertEqual(str(found.snapshot), "2024-01-01 08:00:00+00:00")
        for architecture in ("amd64", "arm64"):
            *_, library = packages = found.packages(architecture)
            self.assertEqual({one.name: one.version for one in packages}, LOCKED_FILES)
            self.assertEqual((library.source, library.source_version), ("xx", "1.0"))
            self.assertEqual(library.path, f"pool/main/libx++1_1.0~rc1+b1_{architecture}.deb")

    def test_an_update_prints_what_changed(self):
        self.assertIn("is up to date", self.update("then"))
        self.assertIn("frr: 10.7.1-1 -> 10.7.2-1 (amd64, arm64)\n", self.update("later"))
        self.assertIn('snapshot = "20240701T080000Z"', self.lock.read_text())

    def test_another_branch_is_refused(self):
        archives.publish(self.work / "next", self.key, LATER, frr="10.8.0-1")
        self.assertIn("frr is 10.8.0-1 on amd64; allowed: 10.7.x", self.refused("next"))

    def test_an_older_index_is_refused(self):
        self.update("later")
        self.assertIn("older than the lock's", self.refused("then"))

    def test_an_expired_index_is_refused_unless_the_mirror_is_a_snapshot(self):
        self.assertIn("expired", self.refused("later", options=()))

    def test_an_index_with_an_unknown_signature_is_refused(self):
        with contextlib.closing(archives.Key(self.work / "other")) as other:
            archives.publish(self.work / "unknown", other, LATER)
        self.assertIn("is not signed", self.refused("unknown"))

    def test_an_index_that_differs_from_the_signed_one_is_refused(self):
        index = self.work / "later/dists/sid/main/binary-arm64/Packages"
        index.write_text(index.read_text().replace("10.7.2", "10.7.3"))
        self.assertIn("Hash Sum mismatch", self.refused("later"))


class Root(Mirrors):
    def create(self, *mirrors, status=0):
        """Tiny packages have no dpkg to install them with, so mmdebstrap only unpacks them."""

        def unpack(directory, locked, architecture, files):
            repository = Path(self.enterContext(tempfile.TemporaryDirectory()))
            source = root.write_repository(repository, locked, architecture, files)
            options = ["--mode=chrootless", "--variant=extract", "--include=apt,base,frr"]
            archives.run("mmdebstrap", *options, "sid", directory, source)

        shutil.rmtree(self.work / "root", ignore_errors=True)
        words = ["--directory", self.work / "root", "--cache", self.work / "cache"]
        words += ["--snapshot-archive", f"{self.server.address}/snapshots", "--mirrors"]
        words += [one if ":" in one else f"{self.server.address}/{one}" for one in mirrors]
        with mock.patch.object(root, "create", unpack):
            said = self.command("root", *words, status=status)
        if status == 0:
            found = {name: (self.work / "root" / name).read_text() for name in LOCKED_FILES}
            self.assertEqual(found, LOCKED_FILES)
        self.assertEqual([path for path in self.server.requests if "/pool/" not in path], [])
        return said

    def copy(self, name, is_corrupt=False):
        shutil.copytree(self.work / "then/pool", self.work / name / "pool")
        for file in (self.work / name).glob("pool/main/frr_*") if is_corrupt else []:
            file.write_bytes(file.read_bytes().replace(b"10.7.1", b"10.7.9"))

    def asked_for_frr(self):
        return [path[1:].split("/pool/")[0] for path in self.server.requests if "/frr_" in path]

    def test_the_snapshot_supplies_what_unstable_has_replaced(self):
        self.copy(SNAPSHOT)
        self.create("later")
        self.assertEqual(self.asked_for_frr(), ["later", SNAPSHOT])

    def test_a_snapshot_that_was_imported_after_the_date_of_its_index_is_found(self):
        self.copy(NEXT_DAY)
        self.create("later")
        self.assertEqual(self.asked_for_frr(), ["later", SNAPSHOT, NEXT_DAY])

    def test_a_corrupt_file_is_replaced_from_the_next_place(self):
        self.copy("corrupt", is_corrupt=True)
        self.create("corrupt", "then")
        self.assertEqual(self.asked_for_frr(), ["corrupt", "then"])

    def test_the_error_names_the_package_and_every_place(self):
        self.copy("corrupt", is_corrupt=True)
        said = self.create("corrupt", "later", status=2)
        self.assertRegex(
            said,
            r"cannot get frr 10.7.1-1 with SHA-256 \w{64}. Tried:\n"
            r".*/cache/frr_\w+.deb: no such file\n"
            r".*/corrupt/pool/main/frr_10.7.1-1_\w+.deb: wrong SHA-256 \w{64}\n"
            rf".*/later/pool/.*: 404 .*\n.*/{SNAPSHOT}/pool/.*: 404 .*\n.*/{NEXT_DAY}/.*: 404 ",
        )
        self.assertEqual(list(self.work.glob("cache/frr*")), [])
        self.assertFalse((self.work / "root").exists())

    def test_the_cache_needs_no_mirror_and_is_verified_too(self):
        self.create(f"file://{self.work}/then")
        self.create("later")
        self.assertEqual(self.server.requests, [])
        next(self.work.glob("cache/frr_*")).write_text("truncated")
        self.assertRegex(self.create("later", status=2), r"cache/frr_\w+.deb: wrong SHA-256")
        self.create("then")

    def test_a_root_with_other_packages_than_the_lock_is_refused(self):
        _, _, frr, library = lock.parse(self.lock.read_text()).packages("amd64")
        status = self.work / "root/var/lib/dpkg/status"
        status.parent.mkdir(parents=True)
        status.write_text(
            "Package: frr\nStatus: install ok installed\nVersion: 10.7.1-1\nArchitecture: all\n"
        )
        root.verify(self.work / "root", [frr])
        with self.assertRaisesRegex(Error, "missing: libx.*\n  unexpected: frr 10.7.1-1"):
            root.verify(self.work / "root", [library])
