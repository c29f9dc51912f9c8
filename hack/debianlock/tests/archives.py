"""Signed Debian archives of tiny packages, served on loopback."""

import hashlib
import subprocess
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer


def run(*words, **options):
    return subprocess.run(words, check=True, capture_output=True, **options).stdout


class Key:
    def __init__(self, directory):
        directory.mkdir(mode=0o700)
        self.directory, self.keyring = directory, directory.with_suffix(".gpg")
        self.gpg("--passphrase=", "--quick-generate-key", directory.name, "ed25519", "sign")
        self.keyring.write_bytes(self.gpg("--export"))

    def gpg(self, *words, **options):
        return run("gpg", "--batch", "--homedir", self.directory, *words, **options)

    def close(self):
        run("gpgconf", "--homedir", self.directory, "--kill", "gpg-agent")


def _build(archive, name, version, architecture, more):
    """Returns the package's paragraph in the index."""
    control = (
        f"Package: {name}\nVersion: {version}\nArchitecture: {architecture}\n{more}"
        "Maintainer: Test <test@example.com>\nDescription: test\n"
    )
    tree = archive / "trees" / architecture / name
    (tree / "DEBIAN").mkdir(parents=True)
    (tree / "DEBIAN").chmod(0o755)
    (tree / "DEBIAN/control").write_text(control)
    (tree / name).write_text(version)
    path = f"pool/main/{name}_{version.split(':')[-1]}_{architecture}.deb"
    run("dpkg-deb", "--root-owner-group", "-Znone", "--build", tree, archive / path)
    content = (archive / path).read_bytes()
    digest = hashlib.sha256(content).hexdigest()
    return f"{control}Filename: {path}\nSize: {len(content)}\nSHA256: {digest}\n\n"


def publish(archive, key, date, frr="10.7.1-1", library="1:1.0~rc1+b1"):
    packages = [
        ("apt", "3", ""),
        ("base", "1", "Essential: yes\n"),
        ("frr", frr, "Depends: libx++1\nRecommends: unused\n"),
        ("libx++1", library, "Source: xx (1.0)\n"),
        ("unused", "1", ""),
    ]
    (archive / "pool/main").mkdir(parents=True)
    release = (
        f"Suite: unstable\nCodename: sid\nDate: {date} 08:00:00 UTC\n"
        f"Valid-Until: {date} 09:00:00 UTC\nArchitectures: amd64 arm64\nComponents: main\nSHA256:\n"
    )
    for architecture in ("amd64", "arm64"):
        records = (_build(archive, name, of, architecture, more) for name, of, more in packages)
        index, path = "".join(records).encode(), f"main/binary-{architecture}/Packages"
        (archive / "dists/sid" / path).parent.mkdir(parents=True)
        (archive / "dists/sid" / path).write_bytes(index)
        release += f" {hashlib.sha256(index).hexdigest()} {len(index)} {path}\n"
    (archive / "dists/sid/InRelease").write_bytes(key.gpg("--clearsign", input=release.encode()))


class Server(ThreadingHTTPServer):
    """Serves a directory, and records the paths that were asked for."""

    def __init__(self, directory):
        super().__init__(("127.0.0.1", 0), partial(_Handler, directory=directory))
        self.address, self.requests = f"http://127.0.0.1:{self.server_port}", []
        threading.Thread(target=self.serve_forever, args=[0.01]).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


class _Handler(SimpleHTTPRequestHandler):
    def do_GET(self):
        self.server.requests.append(self.path)
        super().do_GET()

    def log_message(self, *_):
        pass
