"""Recognizing a path from captured frames and counters."""

import socket
import unittest

from bench_paths.hosts import packet_count
from bench_paths.paths import (
    ADOPT_PATHS,
    CAPTURED_EXCHANGES,
    Evidence,
    Form,
    PodPath,
    classify,
    contradiction,
)

POD, NODE = "10.128.0.5", "172.30.0.1"
NODE_MAC, ROUTER_MAC = bytes.fromhex("0a58ac1e0001"), bytes.fromhex("0a5900000001")


def frame(mac, source, port=4000, payload=bytes(64), protocol=socket.IPPROTO_UDP):
    ip = b"\x45" + bytes(8) + bytes([protocol, 0, 0]) + socket.inet_aton(source) + bytes(4)
    return bytes(6) + mac + b"\x08\x00" + ip + bytes(2) + port.to_bytes(2) + bytes(4) + payload


def geneve(inner):
    header_with_one_option = b"\x02" + bytes(15)
    return frame(NODE_MAC, NODE, 6081, header_with_one_option + inner)


class Frames(unittest.TestCase):
    def test_frames_from_the_pod_are_classified(self):
        for sent, form in (
            (frame(NODE_MAC, POD), Form.NODE_MAC),
            (frame(ROUTER_MAC, POD), Form.OTHER_MAC),
            (geneve(frame(ROUTER_MAC, POD)), Form.GENEVE),
        ):
            self.assertEqual(classify(sent, POD, NODE_MAC), form)

    def test_other_frames_are_ignored(self):
        for sent in (
            frame(NODE_MAC, NODE, 3784),
            frame(NODE_MAC, POD, protocol=socket.IPPROTO_ICMP),
            geneve(frame(ROUTER_MAC, "10.128.1.5")),
            geneve(b""),
            b"",
        ):
            self.assertIsNone(classify(sent, POD, NODE_MAC))


class Verification(unittest.TestCase):
    def matching(self, forms, management_packets):
        evidence = Evidence(forms, management_packets, 1000)
        return [path for path in ADOPT_PATHS if contradiction(path, evidence) is None]

    def test_evidence_matches_exactly_one_path(self):
        for form, management_packets, path in (
            (Form.GENEVE, 3, PodPath.GENEVE),
            (Form.NODE_MAC, 1003, PodPath.HOST),
            (Form.OTHER_MAC, 3, PodPath.DIRECT),
            (Form.NODE_MAC, 3, PodPath.NATIVE),
        ):
            self.assertEqual(self.matching([form] * CAPTURED_EXCHANGES, management_packets), [path])

    def test_mixed_or_missing_evidence_matches_no_path(self):
        direct = [Form.OTHER_MAC] * CAPTURED_EXCHANGES
        self.assertEqual(self.matching([], 0), [])
        self.assertEqual(self.matching([*direct[1:], Form.GENEVE], 0), [])
        self.assertEqual(self.matching(direct, 500), [])
        self.assertEqual(self.matching([Form.NODE_MAC] * CAPTURED_EXCHANGES, 500), [])

    def test_packet_count_adds_both_directions(self):
        table = " face |bytes packets\n  eth0:9000 7 0 0 0 0 0 0 8000 5 0 0 0 0 0 0\n"
        self.assertEqual(packet_count(table, "eth0"), 12)
