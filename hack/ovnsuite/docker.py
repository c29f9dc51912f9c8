"""The `docker` commands that the suite calls. Usage: python3 -m ovnsuite.docker LAB ARGUMENT..."""

import argparse
import json
import os
import subprocess
import sys
from pathlib import Path

from .containers import Containers, run


def start(containers: Containers, words: list[str]) -> None:
    parser = argparse.ArgumentParser(prog="docker run")
    parser.add_argument("-itd", "--privileged", action="store_true")
    for option in "--name", "--network", "--hostname", "--ip", "--entrypoint", "--sysctl", "image":
        parser.add_argument(option)
    parser.add_argument("command", nargs=argparse.REMAINDER)
    options = parser.parse_args(words)
    containers.create(options.name)
    containers.connect(options.name, options.network, options.ip)
    if options.sysctl:
        containers.configure(options.name, f"sysctl {options.sysctl}")
    entrypoint = options.entrypoint or ("/agnhost" if "agnhost" in options.image else "env")
    containers.spawn(options.name, [*containers.enter(options.name), entrypoint, *options.command])


def change(containers: Containers, words: list[str]) -> None:
    match words:
        case ["run", *options]:
            start(containers, options)
        case ["rm", "-f", name] if name not in containers.nodes():
            containers.remove(name)
        case ["network", "create", "--internal", "--driver", "bridge", name, "--subnet", cidr, *_]:
            containers.create_network(name, cidr)
        case ["network", "rm", name]:
            containers.remove_network(name)
        case ["network", "connect", network, name]:
            containers.connect(name, network)
        case ["network", "disconnect", network, name]:
            containers.disconnect(name, network)
        case _:
            sys.exit(f"docker: the lab does not support {words}")


def main(containers: Containers, words: list[str]) -> None:
    match words:
        case ["exec", name, "systemctl", "start", "kubelet.service"]:
            # No supported command stops it.
            run(*containers.enter(name), "pgrep", "-x", "kubelet")
        case ["exec", name, "curl", *options] if name in containers.nodes():
            # Only the test image has it.
            chroot = ["chroot", str(containers.root), "env", "LD_LIBRARY_PATH=/usr/lib", "curl"]
            os.execvp("nsenter", [*containers.enter(name), *chroot, *options])
        case ["exec", "-i", name, *command] | ["exec", name, *command]:
            os.execvp("nsenter", [*containers.enter(name), *command])
        case ["ps", "-a", "-f", selector, *_]:
            if selector.removeprefix("name=^").removesuffix("$") in containers.state["containers"]:
                print("running")
        case ["inspect", name]:
            print(json.dumps([{"NetworkSettings": {"Networks": containers[name]["links"]}}]))
        case ["logs", name]:
            print(containers.log(name).read_text(errors="replace"), end="")
        case ["cp", source, target]:
            name, path = target.split(":")
            command = [*containers.enter(name), "tee", path]
            subprocess.check_output(command, input=Path(source).read_bytes())
        case ["pull", image]:
            for node in containers.nodes():
                tag(containers, node, image)
        case ["network", "ls", *_]:
            print(*containers.state["networks"], sep="\n")
        case ["network", "inspect", name]:
            own = containers.state["networks"][name]
            ipam = {"Config": [{"Subnet": own["subnet"], "Gateway": own["gateway"]}]}
            members = {member: {"Name": member} for member in containers.members(name)}
            print(json.dumps([{"Name": name, "IPAM": ipam, "Containers": members}]))
        case _:
            with containers.changing():
                change(containers, words)


def tag(containers: Containers, node: str, image: str) -> None:
    """Gives the test image the version that the suite asks for."""
    ctr = [*containers.enter(node), "ctr", "--namespace=k8s.io", "images"]
    repository = image.partition(":")[0]
    with containers.changing():
        known = [name for name in run(*ctr, "ls", "-q").split() if f"/{repository}:" in name]
        if known and not any(name.endswith(image) for name in known):
            run(*ctr, "tag", known[0], known[0].partition(repository)[0] + image)


if __name__ == "__main__":
    try:
        main(Containers(Path(sys.argv[1])), sys.argv[2:])
    except KeyError as name:
        sys.exit(f"docker: no container or network {name}")
    except (OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"docker: {error}")
