import json
import os
import tempfile
import unittest
from pathlib import Path

from notices import licenses
from notices.__main__ import annotate

COPYRIGHT = """\
Format: https://www.debian.org/doc/packaging-manuals/copyright-format/1.0/

# A comment.
Files: *
License: GPL-2+

Files: lib/*
 other/*
License: Expat or home-made

License: home-made
 Use it.
 .
 Keep this notice.

License: GPL-3
 No file has this license.
"""
STATUS = """\
Package: frr
Version: 10.7-1+b1
Source: frr (10.7-1)
Built-Using: inner (= 1:2+ds), gcc-16 (= 16-1)

Package: libfree1
Version: 3
Description: text
 Source: not-a-field
"""


def expression(text):
    read = licenses.read("src", f"Format: 1.0\n\nFiles: *\nLicense: {text}\n")
    return licenses.conjunction(read.main)


class Expressions(unittest.TestCase):
    def test_debian_names_become_spdx_expressions(self):
        for debian, spdx in {
            "GPL-2": "GPL-2.0-only",
            "GPL-2.0+": "GPL-2.0-or-later",
            "GPL-3.0-or-later": "GPL-3.0-or-later",
            "LGPL-2+": "LGPL-2.0-or-later",
            "  LGPL-2.1 OR BSD-2-clause": "(BSD-2-Clause OR LGPL-2.1-only)",
            "zlib and Expat and MIT": "MIT AND Zlib",
            "ISC or MIT and X11": "(ISC OR MIT AND X11)",
            "ISC or MIT, and X11": "((ISC OR MIT) AND (X11))",
        }.items():
            self.assertEqual(expression(debian), spdx)

    def test_an_uncertain_name_is_not_guessed(self):
        for debian, spdx in {
            "GPL": "LicenseRef-src-GPL",
            "BSD-3-clause-Regents": "LicenseRef-src-BSD-3-clause-Regents",
            "GPL-3+ with Bison exception": "LicenseRef-src-GPL-3-plus-with-Bison-exception",
        }.items():
            self.assertEqual(expression(debian), spdx)

    def test_a_file_in_free_form_is_quoted_whole(self):
        for text in ("All rights reserved.\n", "Prose.\n\nFiles: *\nLicense: MIT\n", ""):
            read = licenses.read("src", text)
            self.assertEqual((read.main, read.texts), (["LicenseRef-src"], {read.main[0]: text}))


class Image(unittest.TestCase):
    def setUp(self):
        self.work = Path(self.enterContext(tempfile.TemporaryDirectory()))
        packages = [
            {"SPDXID": f"SPDXRef-{kind}", "name": name, "licenseDeclared": declared}
            for kind, name, declared in [
                ("image", "noverlay frr", "NOASSERTION"),
                ("deb-frr", "frr", "NOASSERTION"),
                ("deb-libfree1", "libfree1", "NOASSERTION"),
                ("crate-frr", "frr", "Apache-2.0"),
                ("crate-one", "one", "MIT OR Apache-2.0"),
                ("crate-two", "two", "Apache-2.0  OR  MIT"),
            ]
        ]
        for name, text in {
            "image/var/lib/dpkg/status": STATUS,
            "image/usr/share/doc/frr/copyright": COPYRIGHT,
            "image/usr/share/doc/libfree1/copyright": "Do as you like.",
            "system/usr/share/common-licenses/GPL-2": "The text.",
            "system/etc/noverlay-debian.lock": 'snapshot = "20261030T080801Z"',
            "bill": json.dumps({"documentNamespace": "spdx/frr/0", "packages": packages}),
        }.items():
            self.write(name, text)

    def write(self, name, text):
        (self.work / name).parent.mkdir(parents=True, exist_ok=True)
        (self.work / name).write_text(text)

    def annotate(self):
        return annotate(*(self.work / name for name in ("image", "bill", "system")))

    def test_the_labels_have_the_main_licenses_and_lead_to_the_sources(self):
        labels = self.annotate()
        self.assertEqual(
            labels["org.opencontainers.image.licenses"],
            "Apache-2.0 AND GPL-2.0-or-later AND LicenseRef-libfree1 AND (Apache-2.0 OR MIT)",
        )
        self.assertRegex(labels["io.noverlay.debian.snapshot"], "/debian/20261030T080801Z/$")
        listing = (self.work / f"image{labels['io.noverlay.sources']}").read_text()
        self.assertEqual(
            listing.replace("https://snapshot.debian.org/package", "").splitlines()[1:],
            [
                "frr 10.7-1 /frr/10.7-1/",
                "gcc-16 16-1 /gcc-16/16-1/",
                "inner 1:2+ds /inner/1%3A2%2Bds/",
                "libfree1 3 /libfree1/3/",
            ],
        )

    def test_the_bill_has_every_license_and_defines_its_references(self):
        labels = self.annotate()
        document = json.loads((self.work / "bill").read_text())
        image, frr, _, crate, *_ = document["packages"]
        self.assertEqual(image["licenseDeclared"], labels["org.opencontainers.image.licenses"])
        self.assertEqual(
            frr["licenseDeclared"], "GPL-2.0-or-later AND (LicenseRef-frr-home-made OR MIT)"
        )
        self.assertEqual(frr["downloadLocation"], "https://snapshot.debian.org/package/frr/10.7-1/")
        self.assertEqual(crate["licenseDeclared"], "Apache-2.0")
        defined = document["hasExtractedLicensingInfos"]
        self.assertEqual(
            {one["licenseId"]: one["extractedText"] for one in defined},
            {
                "LicenseRef-frr-home-made": "home-made\nUse it.\n\nKeep this notice.",
                "LicenseRef-libfree1": "Do as you like.",
            },
        )

    def test_the_image_gets_the_license_texts_whatever_the_umask(self):
        self.addCleanup(os.umask, os.umask(0o077))
        self.annotate()
        for name, text in [
            ("common-licenses/GPL-2", "The text."),
            ("doc/noverlay/copyright", "Apache"),
        ]:
            file = self.work / "image/usr/share" / name
            self.assertIn(text, file.read_text())
            self.assertEqual(file.stat().st_mode & 0o777, 0o644)

    def test_the_cni_plugins_count_too(self):
        self.write("image/usr/share/doc/cni-plugins/copyright", "Their licenses.")
        self.assertIn(
            "LicenseRef-cni-plugins", self.annotate()["org.opencontainers.image.licenses"]
        )

    def test_an_image_that_is_not_from_the_lock_names_no_snapshot(self):
        (self.work / "system/etc/noverlay-debian.lock").unlink()
        self.assertNotIn("io.noverlay.debian.snapshot", self.annotate())

    def test_a_package_without_a_copyright_file_is_an_error(self):
        (self.work / "image/usr/share/doc/frr/copyright").unlink()
        self.assertRaisesRegex(OSError, "frr/copyright", self.annotate)
