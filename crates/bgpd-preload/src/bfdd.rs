//! A library for `LD_PRELOAD` that keeps bfdd from canceling a graceful restart.
//!
//! When bgpd exits, bfdd signals Down for its sessions, even for those that are also configured as its own peers. Many routers then
//! withdraw the node's routes. With the library, the peer's BFD session stays Up for 120 s, and the next session continues it.
//!
//! The variable `NOVERLAY_BFD_STATE` names a file through which a new bfdd continues them too.

/// The library in the build directory.
pub const PATH: &str = concat!(env!("OUT_DIR"), "/bfd-silent-delete.so");
/// Its content.
pub const BYTES: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/bfd-silent-delete.so"));

/// Whether the installed bfdd deletes its sessions in the way that the library expects, and has the functions that it calls.
#[must_use]
pub fn is_supported() -> bool {
    matches(&crate::version::banner_of("bfdd"))
}

fn matches(banner: &str) -> bool {
    let version = banner.split_whitespace().nth(2).unwrap_or_default();
    let mut numbers = version
        .split(['.', '-'])
        .map(|number| number.parse::<u32>().ok());
    let release = numbers.next().flatten().zip(numbers.next().flatten());
    release.is_some_and(|release| ((8, 4)..=(10, 7)).contains(&release))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    /// The socket is its own peer. `recv` shows the wire, and `recvmsg` what bfdd gets.
    const PRELUDE: &str = r#"
import ctypes, socket, struct
ADMIN_DOWN, DOWN, INIT, UP = range(4)
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
s.bind("")
s.connect(s.getsockname())
def packet(diagnostic, state, sender, receiver, interval_ms=300):
    return struct.pack("!BBBBIIIII", 32 | diagnostic, state << 6, 3, 24, sender, receiver, *[interval_ms * 1000] * 2, 0)
def wait(seconds):
    ctypes.c_int.in_dll(ctypes.CDLL(None), "seconds").value += seconds
def sent(*fields):
    assert s.sendto(packet(*fields), s.getsockname()) == 24
    s.send(b"")
    return b"".join(iter(lambda: s.recv(99), b""))
def received(*fields):
    s.send(packet(*fields))
    return s.recvmsg(99)[0]
"#;

    fn run(script: &str) {
        let mut python = Command::new("python3");
        python.args(["-c", &format!("{PRELUDE}{script}")]);
        let libraries = format!("{}/test-bfdd.so {}", env!("OUT_DIR"), super::PATH);
        let output = python.env("LD_PRELOAD", libraries).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }

    #[test]
    fn only_the_tested_releases_get_the_library() {
        let matches = |version| super::matches(&format!("bfdd version {version}\nmore"));
        assert!(["8.4.4", "10.3", "10.7.1"].into_iter().all(matches));
        assert!(
            !["8.1", "10.8-dev", "10.70", "11.0", ""]
                .into_iter()
                .any(matches)
        );
    }

    #[test]
    fn a_state_file_that_cannot_be_used_is_logged() {
        let directory = env!("OUT_DIR");
        let output = Command::new("true")
            .env("LD_PRELOAD", super::PATH)
            .env("NOVERLAY_BFD_STATE", directory)
            .output()
            .unwrap();
        assert!(
            String::from_utf8_lossy(&output.stderr).contains(&format!("cannot use {directory}")),
            "{output:?}"
        );
    }

    #[test]
    fn real_failures_and_other_packets_are_unchanged() {
        run("
for fields in (3, DOWN, 9, 0), (1, DOWN, 9, 5), (3, INIT, 9, 5), (3, UP, 9, 5), (7, ADMIN_DOWN, 9, 7):
    assert sent(*fields) == received(*fields) == packet(*fields)
");
    }

    #[test]
    fn a_disabled_peer_gets_down_packets_until_it_returns() {
        run("
received(7, ADMIN_DOWN, 7, 0)
assert sent(3, DOWN, 5, 7) == packet(3, DOWN, 5, 7)
received(0, UP, 7, 5)
assert sent(3, DOWN, 5, 7)[1] >> 6 == UP
");
    }

    #[test]
    fn sessions_to_one_address_in_two_vrfs_pause_separately() {
        run(r"
import os, tempfile
def bind(name):
    (ctypes.c_char * 16).in_dll(ctypes.CDLL(None), 'device').value = name.encode()
with tempfile.TemporaryDirectory() as directory:
    os.chdir(directory)
    for path in 'red', 'eth1/master':
        os.makedirs(path)
        with open(path + '/uevent', 'w') as file:
            file.write('DEVTYPE=vrf\nIFINDEX=7\n')
    bind('eth1')
    assert sent(3, DOWN, 9, 7)
    bind('eth0')
    assert sent(0, UP, 5, 8) and sent(1, DOWN, 5, 0)
    bind('red')
    assert not sent(0, DOWN, 10, 0)
");
    }

    #[test]
    fn the_next_session_continues_a_deleted_one() {
        run("
flags, multiplier, interval = struct.unpack('!xBB9xI8x', sent(3, DOWN, 9, 7))
assert (flags >> 6, multiplier * interval) == (UP, 120_000_000)
assert not sent(0, DOWN, 10, 0)
assert received(0, UP, 7, 9) == packet(0, DOWN, 7, 0)
assert received(0, UP, 8, 5) == packet(0, UP, 8, 5)
assert sent(0, INIT, 10, 7) == packet(0, INIT, 10, 7)
assert sent(1, DOWN, 10, 0) == packet(1, DOWN, 10, 0)
");
    }

    #[test]
    fn a_second_restart_before_the_peers_next_packet_keeps_the_pause() {
        run("
assert sent(3, DOWN, 9, 7)
assert not sent(0, DOWN, 10, 0)
assert not sent(3, DOWN, 10, 0)
wait(20)
assert not sent(0, DOWN, 11, 0)
assert received(0, UP, 7, 9) == packet(0, DOWN, 7, 0)
");
    }

    #[test]
    fn a_silent_peer_gets_the_down_packets_and_can_still_resume() {
        run("
assert sent(3, DOWN, 9, 7)
assert not sent(0, DOWN, 10, 0)
wait(3)
assert sent(0, DOWN, 10, 0) == packet(0, DOWN, 10, 0)
assert received(0, UP, 7, 9) == packet(0, DOWN, 7, 0)
");
    }

    #[test]
    fn a_session_from_before_a_reboot_is_continued() {
        run("
assert sent(0, DOWN, 10, 0) == packet(0, DOWN, 10, 0)
assert received(0, UP, 7, 9) == packet(0, DOWN, 7, 0)
assert received(0, UP, 7, 10) == packet(0, UP, 7, 10)
");
    }

    #[test]
    fn a_slow_peer_has_time_for_its_next_packet() {
        run("
received(0, UP, 7, 5, 5000)
received(0, UP, 8, 5 + 4096)
assert sent(3, DOWN, 5, 7)
wait(20)
assert not sent(0, DOWN, 10, 0)
wait(5)
assert not sent(0, DOWN, 10, 0)
wait(2)
assert sent(0, DOWN, 10, 0)
");
    }

    #[test]
    fn a_peer_that_became_faster_has_less_time() {
        run("
received(0, UP, 7, 5, 5000)
received(0, UP, 7, 5)
assert sent(3, DOWN, 5, 7)
assert not sent(0, DOWN, 10, 0)
wait(3)
assert sent(0, DOWN, 10, 0)
");
    }
}
