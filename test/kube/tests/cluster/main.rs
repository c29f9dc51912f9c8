//! The cluster-manager and the CRDs on a real API server. One program: each more costs its linking.
#![allow(deprecated, reason = "tests may call the released functions")]
mod admission;
mod configuration;
mod conflicts;
mod crds;
mod declared;
mod documents;
mod faults;
mod features;
mod fleet;
mod guides;
mod harness;
mod install;
mod manager;
mod manifests;
mod networks;
mod page;
mod routes_ready;
mod rules;
mod schema;
mod secured;
mod sessions;
mod topology;
