"""The program behind hack/test: selects a tier's tests and runs them with cargo-nextest."""
