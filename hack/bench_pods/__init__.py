"""`hack/bench pods`: one driver that measures noverlay's pod network and OVN-Kubernetes'."""
