"""Populated clusters whose packets are compared with an oracle. See docs/lanes.md."""
