"""Makes a lab look like the kind cluster that OVN-Kubernetes' e2e suite expects."""
