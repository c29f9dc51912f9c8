"""The program behind `hack/bench fleet`: real agents in a cluster of simulated nodes."""
