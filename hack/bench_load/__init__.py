"""`hack/bench load`: one busy node in a large cluster."""
