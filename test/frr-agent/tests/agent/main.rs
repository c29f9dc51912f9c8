//! The frr-agent on a real FRR, a real API server and peers in network namespaces. One program: each more costs its linking.
mod bootstrap;
mod fabric;
mod failures;
mod forwarding;
mod frozen;
mod heartbeat;
mod last_good;
mod load;
mod objects;
mod passwords;
mod refused;
mod reloads;
mod reports;
mod restore;
mod silent;
mod tool;
mod waiting;
