"""`hack/bench dataplane baseline`: both installations beside routed veth pairs and kube-proxy."""
