"""The benchmark `hack/bench dataplane --adopt`."""
