//! The limits on input files. docs/reference/input.md lists them.
//! Invariant: a dump of 5,000 Nodes is within every limit, and so is any object that an API server can store.

/// One mebibyte.
pub const MIB: usize = 1 << 20;

/// Bytes in a file of objects. It allows 64 KiB for each of 5,000 Nodes.
pub const OBJECT_FILE: usize = 320 * MIB;
/// Bytes in a configuration file. A ConfigMap cannot hold more.
pub const CONFIGURATION_FILE: usize = MIB;
/// Bytes in a saved FRR configuration.
pub const FRR_FILE: usize = 32 * MIB;

/// Documents and list items in one file.
pub const OBJECTS: usize = 250_000;
/// Keys and values in one object. Each item of a list counts separately.
pub const OBJECT_VALUES: usize = 500_000;
/// Bytes of keys and strings in one object.
pub const OBJECT_BYTES: usize = 16 * MIB;
/// Levels of nested maps and lists.
pub const DEPTH: usize = 100;
/// Bytes, counted as JSON, that the anchors and aliases of one YAML file may copy.
pub const ALIAS_BYTES: usize = 16 * MIB;
