//! The examples at the end of each command's `--help`.
//! Not here: descriptions of commands and flags, which are the doc comments of the argument types.

pub(crate) const MAIN: &str = "\
Examples:
  # Check networks, BGP sessions and routes
  noverlay status

  # Find out why one pod cannot reach another
  noverlay why shop/web shop/database

  # Preview a change before you apply it
  noverlay plan -f advertisement.yaml

Exit status:
  0  Success
  1  The command found a problem or a difference
  2  The command could not run, for example because the cluster is unreachable";

pub(crate) const BUNDLE: &str = "\
Examples:
  # Save the state of the cluster
  noverlay bundle -o cluster.tar.gz

  # Inspect it later, without access to the cluster
  noverlay status --from cluster.tar.gz";

pub(crate) const VERSION: &str = "\
Examples:
  noverlay version
  noverlay version --client -o json";

pub(crate) const FRR: &str = "\
Examples:
  noverlay frr render --node worker-1 -f peers.yaml
  noverlay frr diff --node worker-1";

pub(crate) const RENDER: &str = "\
Examples:
  # Print the frr.conf of a node
  noverlay frr render --node worker-1 -f peers.yaml

  # Include FRRConfigurations that select nodes by label
  noverlay frr render --node worker-1 --labels rack=a -f peers.yaml";

pub(crate) const DIFF: &str = "\
Examples:
  # Compare a node's running configuration with the cluster's FRRConfigurations
  noverlay frr diff --node worker-1

  # Compare files, without a cluster
  noverlay frr diff --node worker-1 -f peers.yaml --against frr.conf";

pub(crate) const PLAN: &str = "\
Examples:
  # Preview a new RouteAdvertisements
  noverlay plan -f advertisement.yaml --diff

  # Preview a deletion, using saved objects instead of a cluster
  noverlay plan --config noverlay.conf --world cluster.yaml --delete RouteAdvertisements/default";

pub(crate) const CONVERT: &str = "\
Examples:
  noverlay convert -f old.yaml > new.yaml
  kubectl get bgpconfigurations,bgppeers,ippools,nodes -o yaml | noverlay convert -f -";

pub(crate) const UNINSTALL: &str = "\
Examples:
  # Roll back one node
  noverlay uninstall-node worker-1

  # Roll back all nodes and wait up to 10 minutes
  noverlay uninstall-node --all --timeout 600";

pub(crate) const COMPLETION: &str = "\
Examples:
  source <(noverlay completion bash)";

pub(crate) const MAN: &str = "\
Examples:
  noverlay man /usr/local/share/man/man1";
