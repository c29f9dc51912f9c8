"""Turning the output of `ip` and Open vSwitch back into commands."""

import unittest

from bench_paths import snapshot


class Commands(unittest.TestCase):
    def test_routes_to_gateways_come_first_and_kernel_routes_are_left_out(self):
        routes = (
            "10.128.1.0/24 nhid 14 via 172.30.0.2 dev br-ex proto bgp metric 20 \n"
            "172.30.0.0/24 dev br-ex proto kernel scope link src 172.30.0.1 \n"
            "169.254.0.1 dev br-ex src 172.30.0.1 \n"
        )
        self.assertEqual(
            snapshot.route_commands(routes),
            [
                "route add 169.254.0.1 dev br-ex src 172.30.0.1",
                "route add 10.128.1.0/24 via 172.30.0.2 dev br-ex proto bgp metric 20",
            ],
        )

    def test_rules_keep_their_preference(self):
        rules = "0:\tfrom all lookup local proto kernel\n2900:\tfrom all lookup main proto 78\n"
        self.assertEqual(
            snapshot.rule_commands(rules), ["rule add pref 2900 from all lookup main proto 78"]
        )

    def test_tlv_map(self):
        dump = (
            " max option space=256 max fields=64\n"
            "  class  type  length  match field\n"
            " ------  ----  ------  --------------\n"
            "  0x102  0x80       4  tun_metadata0\n"
        )
        self.assertEqual(snapshot.tlv_map(dump), "{class=0x102,type=0x80,len=4}->tun_metadata0")
