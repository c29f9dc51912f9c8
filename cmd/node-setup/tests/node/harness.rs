//! A node with a plain NIC, connected to a router that also stands in for the API server.
//! Invariant: every process of a test is in a process group that is killed when the test ends.

use std::fs::File;
use std::net::{TcpListener, TcpStream};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus};
use std::time::{Duration, Instant};

use netns_tests::{absent, in_namespace, ip, ip_batch};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::{Pid, gettid};
use tempfile::TempDir;

/// Reached by the default route, so a connection needs the routes as well as the address.
pub(crate) const SERVER: &str = "198.51.100.1:6443";
const PATIENCE: Duration = Duration::from_secs(60);

const ROUTER: &str = "link set lo up
address add 198.51.100.1/32 dev lo
address add 192.0.2.254/24 dev router
link set router up";

const NIC: &str = "link set lo up
link set eth0 mtu 1450 up
address add 192.0.2.1/24 broadcast + dev eth0 metric 100
address add 192.0.2.7/24 dev eth0
route add default via 192.0.2.254 proto dhcp src 192.0.2.1 metric 100 mtu 1400
route add 10.9.0.0/16 via 10.8.0.1 dev eth0 onlink table 77";

const NIC_IPV6: &str = "address add fd00::1/64 dev eth0 nodad
route add fd01::/64 via fd00::fe metric 50";

pub(crate) fn sh(script: &str) -> String {
    let result = Command::new("sh").args(["-ec", script]).output().unwrap();
    assert!(result.status.success(), "{script}: {result:?}");
    String::from_utf8(result.stdout).unwrap()
}

#[expect(clippy::disallowed_methods, reason = "it waits for real processes")]
pub(crate) fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < PATIENCE, "timed out: {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

pub(crate) struct Node {
    directory: TempDir,
    /// The router's network namespace.
    router: File,
}

pub(crate) fn on_node(test: fn(&Node)) {
    if absent(&["ip", "nft", "ethtool", "ovs-vswitchd", "ovsdb-server"]) {
        return;
    }
    in_namespace(move || async move {
        let node = gettid();
        let router = std::thread::spawn(move || {
            unshare(CloneFlags::CLONE_NEWNET).unwrap();
            ip(&format!(
                "link add router type veth peer name eth0 netns {node}"
            ));
            ip_batch(ROUTER);
            sh("ethtool -K router tx off");
            (
                TcpListener::bind(SERVER).unwrap(),
                File::open("/proc/thread-self/ns/net").unwrap(),
            )
        });
        let (listener, router) = router.join().unwrap();
        std::thread::spawn(move || listener.incoming().for_each(drop));
        let node = Node {
            directory: tempfile::tempdir().unwrap(),
            router,
        };
        node.configure_nic();
        let kubeconfig = format!(
            "{{current-context: c, contexts: [{{name: c, context: {{cluster: c}}}}], \
             clusters: [{{name: c, cluster: {{server: 'https://{SERVER}'}}}}]}}"
        );
        std::fs::write(node.path("kubeconfig"), kubeconfig).unwrap();
        test(&node);
    });
}

impl Node {
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn on_router(&self, script: &str) {
        std::thread::scope(|scope| {
            scope.spawn(|| {
                setns(&self.router, CloneFlags::CLONE_NEWNET).unwrap();
                sh(script)
            });
        });
    }

    /// What the host's network manager does at boot.
    pub(crate) fn configure_nic(&self) {
        ip_batch(NIC);
        if std::path::Path::new("/proc/sys/net/ipv6").exists() {
            sh("echo 0 > /proc/sys/net/ipv6/conf/eth0/disable_ipv6");
            ip_batch(NIC_IPV6);
        }
    }

    /// The addresses and routes of a device, without its name.
    pub(crate) fn addressing(&self, device: &str) -> String {
        sh(&format!(
            "{{ ip -o address show dev {device} scope global | awk '{{print $4}}'
               ip route show table all dev {device} | grep -vE '^(local|broadcast|multicast|anycast|fe80)'; }} | sort"
        ))
    }

    pub(crate) fn reaches_server(&self) -> bool {
        TcpStream::connect_timeout(&SERVER.parse().unwrap(), Duration::from_secs(10)).is_ok()
    }

    pub(crate) fn ovs(&self, line: &str) -> String {
        sh(&format!(
            "export OVS_RUNDIR={}; {line}",
            self.path("run").display()
        ))
    }

    pub(crate) fn start(&self, name: &str, arguments: &str) -> Pod {
        self.start_with(name, arguments, |_| {})
    }

    pub(crate) fn start_with(
        &self,
        name: &str,
        arguments: &str,
        change: impl FnOnce(&mut Command),
    ) -> Pod {
        let directory = self.path(name);
        std::fs::create_dir(&directory).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_node-setup"));
        command
            .args("openvswitch --node n1 --node-ips 192.0.2.1 --datapath userspace".split(' '))
            .args(["--node-ips", "192.0.2.7"])
            .args(arguments.split_whitespace())
            .stderr(File::create(directory.join("log")).unwrap())
            .process_group(0);
        for (flag, name) in [
            ("--kubeconfig", "kubeconfig"),
            ("--database", "conf.db"),
            ("--run-dir", "run"),
            ("--pod-dir", name),
        ] {
            command.arg(flag).arg(self.path(name));
        }
        change(&mut command);
        Pod {
            child: command.spawn().unwrap(),
            directory,
        }
    }
}

/// One run of `node-setup openvswitch`. Dropping it kills it with its daemons.
pub(crate) struct Pod {
    child: Child,
    directory: PathBuf,
}

impl Pod {
    fn pid(&self) -> Pid {
        Pid::from_raw(self.child.id().try_into().unwrap())
    }

    pub(crate) fn log(&self) -> String {
        std::fs::read_to_string(self.directory.join("log")).unwrap()
    }

    /// Returns false if the process exits before it has this role.
    pub(crate) fn becomes(&mut self, role: &str) -> bool {
        let file = self.directory.join("role");
        let has_role = || std::fs::read_to_string(&file).is_ok_and(|found| found == role);
        wait_until(role, || {
            has_role() || self.child.try_wait().unwrap().is_some()
        });
        has_role()
    }

    pub(crate) fn exit(&mut self) -> ExitStatus {
        wait_until("exit", || self.child.try_wait().unwrap().is_some());
        self.child.wait().unwrap()
    }

    /// Kills the supervisor, but not its daemons.
    pub(crate) fn kill_supervisor(&mut self) {
        self.child.kill().unwrap();
        self.exit();
    }

    pub(crate) fn terminate(&mut self) -> ExitStatus {
        kill(self.pid(), Signal::SIGTERM).unwrap();
        self.exit()
    }
}

impl Drop for Pod {
    fn drop(&mut self) {
        let _ = killpg(self.pid(), Signal::SIGKILL);
        let _ = self.child.wait();
        // A container runtime, too, waits for every process before it starts the container again.
        let running = format!(
            "ps -e -o pgid=,stat= | awk '$1 == {} && $2 !~ /^Z/'",
            self.pid()
        );
        wait_until("the daemons exit", || sh(&running).is_empty());
        if std::thread::panicking() {
            eprintln!("{}:\n{}", self.directory.display(), self.log());
        }
    }
}
