//! A library for `LD_PRELOAD` that keeps bfdd from canceling a graceful restart.
//!
//! When bgpd exits, bfdd deletes its sessions and signals Down. A peer that processes this before the TCP close withdraws the
//! node's routes. With the library, the peer's BFD session times out instead, after the graceful restart has begun.

/// The library in the build directory.
pub const PATH: &str = concat!(env!("OUT_DIR"), "/bfd-silent-delete.so");
/// Its content.
pub const BYTES: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/bfd-silent-delete.so"));

#[cfg(test)]
mod tests {
    use std::process::Command;

    const SCRIPT: &str = r#"
import socket, struct
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
s.bind("")
for diagnostic, state, peer in (3, 1, 7), (3, 1, 0), (1, 1, 7), (3, 2, 7), (3, 3, 7):
    assert s.sendto(struct.pack("!BBBBII12x", 32 | diagnostic, state << 6, 3, 24, 9, peer), s.getsockname()) == 24
    s.sendto(b"", s.getsockname())
    print(len(list(iter(lambda: s.recv(99), b""))), end="")
"#;

    #[test]
    fn only_the_packet_of_a_deleted_session_is_dropped() {
        let mut python = Command::new("python3");
        python.args(["-c", SCRIPT]).env("LD_PRELOAD", super::PATH);
        let output = python.output().unwrap();
        assert_eq!(output.stdout, b"01111", "{output:?}");
    }
}
