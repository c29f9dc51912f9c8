"""Adds to a lab what the suite expects to find in its cluster."""

import json
import os
import shlex
import subprocess
import sys
import tarfile
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from lanes.policies import ADMIN, BASELINE
from lanes.population import crd, document
from machinelab import host

from .containers import PRIMARY, ROUTER, Containers, Object, run

HACK = Path(__file__).resolve().parent.parent
BGP_SUBNET, BGP_GATEWAY, BGP_PEER = "172.26.0.0/16", "172.26.0.2", "172.18.0.9"
BGPD = """router bgp {asn}
 bgp router-id {peer}
 no bgp network import-check
 neighbor nodes peer-group
 neighbor nodes remote-as {asn}
 bgp listen range 172.18.0.0/24 peer-group nodes
 address-family ipv4 unicast
  network {subnet}
"""
FRR = """mount -t tmpfs frr /var/tmp; mount -t tmpfs frr /var/lib
for daemon in zebra bgpd; do /usr/lib/frr/$daemon -d -P 0 -f "$0/$daemon.conf" \
-i /var/tmp/$daemon.pid -z /var/tmp/zserv --vty_socket /var/tmp; done"""


class Surroundings:
    def __init__(self, lab: Path, program: list[str]) -> None:
        self.lab, self.program, self.containers = lab, program, Containers(lab)
        self.record = json.loads((lab / "lab.json").read_text())
        self.directory = self.containers.directory
        self.kubeconfig = self.directory / "kubeconfig"

    def kubectl(self, *words: str, stdin: str = "") -> str:
        return subprocess.check_output([*self.program, "kubectl", *words], input=stdin, text=True)

    def apply(self, *objects: Object) -> None:
        self.kubectl("apply", "-f", "-", stdin="\n".join(map(json.dumps, objects)))

    def prepare(self, images: Path, kubectl: Path) -> None:
        """Does nothing in a lab that was prepared before."""
        if self.containers.file.exists():
            return
        for name in "bin", "root/proc", "root/dev", "root/sys":
            (self.directory / name).mkdir(parents=True)
        with tarfile.open(images) as archive:
            archive.extract("layer.tar", self.directory)
        run("tar", "-xf", self.directory / "layer.tar", "-C", self.containers.root)
        (self.directory / "layer.tar").unlink()
        self._write_programs(kubectl)
        self.kubeconfig.write_text(self.kubectl("config", "view", "--flatten"))
        context = self.kubectl("config", "current-context").strip()
        run(
            kubectl,
            "--kubeconfig",
            self.kubeconfig,
            "config",
            "rename-context",
            context,
            "kind-lab",
        )
        settings = (self.lab / "underlay/cm-a/config/noverlay.conf").read_text().replace('"', "")
        self.apply(
            *map(crd, (ADMIN, BASELINE)),
            document("ConfigMap", "ovn-kubernetes/ovnkube-config", data={"ovnkube.conf": settings}),
        )
        run(*self.program, "exec", "outside", "sysctl", "net.ipv4.ip_forward=1")
        with self.containers.changing():
            for node in self.record["nodes"]:
                self._add_node(node["name"], node["index"])

    def _write_programs(self, kubectl: Path) -> None:
        docker = ["env", f"PYTHONPATH={HACK}", sys.executable, "-BSm", "ovnsuite.docker"]
        programs = {
            "docker": [*docker, str(self.lab)],
            "kubectl": [str(kubectl)],
            # `docker pull` has already put the image on the nodes.
            "kind": ["true"],
            # No selected test may change the host.
            "sudo": ["false"],
        }
        for name, words in programs.items():
            file = self.directory / "bin" / name
            file.write_text(f'#!/bin/sh\nexec {shlex.join(words)} "$@"\n')
            file.chmod(0o755)

    def _add_node(self, name: str, index: int) -> None:
        self.containers.add_node(name, index)
        device = self.containers[name]["links"][PRIMARY]["Device"]
        script = f"""ip link property add dev {device} altname breth0
            ip route replace default via {ROUTER}
            rm -f /etc/openvswitch/conf.db  # Debian's link, which leads nowhere on a node
            mkdir -p /var/log/openvswitch
            ln -s {self.lab}/{name}/ovn-controller.log /var/log/openvswitch/"""
        run(*self.containers.enter(name), "sh", "-ec", script)

    def environment(self) -> list[str]:
        return [
            f"PATH={self.directory}/bin:{os.environ['PATH']}",
            f"KUBECONFIG={self.kubeconfig}",
            f"OVN_GATEWAY_MODE={self.record['outward']['gateway_mode']}",
            "CONTAINER_RUNTIME=docker",
            "NETSHOOT_IMAGE=lab/jessie-dnsutils:1.7",
        ]

    def _start_router(self) -> None:
        """The container `frr` peers with the nodes, and leads to the container `bgpserver`."""
        containers, asn = self.containers, self.record["values"]["as_number"]
        with containers.changing():
            containers.create_network("bgpnet", BGP_SUBNET)
            for name in "frr", "bgpserver":
                containers.create(name)
            containers.connect("frr", PRIMARY, BGP_PEER)
            containers.connect("frr", "bgpnet", BGP_GATEWAY)
            containers.connect("bgpserver", "bgpnet")
        containers.configure("frr", "sysctl net.ipv4.ip_forward=1")
        containers.configure("bgpserver", f"ip route add default via {BGP_GATEWAY}")
        containers.spawn("bgpserver", [*containers.enter("bgpserver"), "/agnhost", "netexec"])
        (self.directory / "zebra.conf").touch()
        text = BGPD.format(asn=asn, peer=BGP_PEER, subnet=BGP_SUBNET)
        (self.directory / "bgpd.conf").write_text(text)
        frr = ["unshare", "--mount", "sh", "-ec", FRR, str(self.directory)]
        containers.spawn("frr", [str(HACK / "debian"), *containers.namespaces("frr"), *frr])
        self._advertise(asn)

    def _advertise(self, asn: int) -> None:
        neighbor = {"address": BGP_PEER, "asn": asn, "toReceive": {"allowed": {"mode": "all"}}}
        bgp = {"routers": [{"asn": asn, "neighbors": [neighbor]}]}
        peering = document("FRRConfiguration", "frr-k8s-system/receive-all", spec={"bgp": bgp})
        spec = {
            "advertisements": ["PodNetwork"],
            "networkSelectors": [{"networkSelectionType": "DefaultNetwork"}],
            "nodeSelector": {},
            "frrConfigurationSelector": {},
        }
        self.kubectl("delete", "routeadvertisements", "--all")
        self.apply(
            peering | {"apiVersion": "frrk8s.metallb.io/v1beta1"},
            document("RouteAdvertisements", "default", spec=spec)
            | {"apiVersion": "k8s.ovn.org/v1"},
        )

    def _assign_addresses(self, watch: subprocess.Popen[str]) -> None:
        """Acts as a load balancer's controller. The tests route the addresses themselves."""
        for number, line in enumerate(watch.stdout or ()):
            match line.split():
                case [namespace, name, "LoadBalancer"]:
                    ingress = [{"ip": f"192.0.2.{number % 250 + 1}"}]
                    patch = json.dumps({"status": {"loadBalancer": {"ingress": ingress}}})
                    words = f"kubectl patch service {name} -n {namespace} --subresource=status -p"
                    # The Service may be gone already.
                    command = [*self.program, *words.split(), patch]
                    subprocess.run(command, capture_output=True, check=False)

    @contextmanager
    def running(self) -> Iterator[None]:
        fields = (
            "{.metadata.namespace} {.metadata.name} {.spec.type} {.status.loadBalancer.ingress}"
        )
        words = ["kubectl", "get", "services", "-A", "--watch", f'-ojsonpath={fields}{{"\\n"}}']
        watch = subprocess.Popen([*self.program, *words], stdout=subprocess.PIPE, text=True)
        threading.Thread(target=self._assign_addresses, args=[watch], daemon=True).start()
        try:
            if self.record["outward"]["routing"] == "unmanaged":
                self._start_router()
            yield
            # Tests recreate routing objects, and end without waiting for the routes. The caller
            # reports a lab that stays unhealthy.
            with suppress(host.Failure):
                host.until("the routes", lambda: host.run(*self.program, "status"), 30)
        finally:
            watch.kill()
            watch.wait()
            with self.containers.changing():
                for name in self.containers.state["containers"].keys() - self.containers.nodes():
                    self.containers.remove(name)
