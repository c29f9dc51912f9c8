//! `noverlay status` and the condition `RoutesReady` in a large simulated cluster, on a real API server.
//! In: numbers of nodes and networks. Out: time, memory, delays and write rates, with their goals.
//! Invariant: the CLI and the cluster-manager are the real programs, with their shipped permissions.
//! Not here: the objects that agents and kubelets would write (`simulated`).

mod simulated;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use super::cluster::{CUDNS, Cluster, RAS, is_true};
use super::daemon::Daemon;
use super::record::{Write, now};
use super::{Size, Topology, count};
use crate::report::{Report, percentile};
use simulated::Agents;

/// The size of the cluster.
#[derive(Debug, clap::Args)]
pub(crate) struct StatusArguments {
    /// Writes one JSON object a line into this file: bench, case, metric, unit, value, goal.
    #[arg(long)]
    json: Option<PathBuf>,
    /// Number of simulated nodes.
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(5..=2000))]
    nodes: u32,
    /// Number of networks, including the default network.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(2..=12))]
    networks: u32,
}

const RUNS: usize = 5;
const CHURN_SECONDS: f64 = 10.0;
/// The cluster-manager has this many seconds to reach any state.
const PATIENCE: f64 = 120.0;
/// Runs a command, then prints its wall time, CPU time, peak RSS in KiB and exit status.
const TIMED: &str = "\
import resource, subprocess, sys, time
start = time.monotonic()
status = subprocess.run(sys.argv[1:]).returncode
used = resource.getrusage(resource.RUSAGE_CHILDREN)
print(time.monotonic() - start, used.ru_utime + used.ru_stime, used.ru_maxrss, status)";

struct Bench {
    report: Report,
    case: String,
    size: Size,
    cluster: Cluster,
    daemon: Daemon,
    agents: Agents,
}

pub(crate) fn status(arguments: &StatusArguments) -> anyhow::Result<()> {
    let Some(tools) = kube_tests::tools() else {
        anyhow::bail!("no kube-apiserver: run hack/tools");
    };
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    let runtime = runtime.worker_threads(2).enable_all().build()?;
    runtime.block_on(async {
        let mut bench = Bench::start(arguments, tools).await;
        bench.command("status", &["status"]);
        bench.command("status -o json", &["status", "-o", "json"]);
        bench.delays().await;
        bench.churn().await;
        bench.quiet().await;
        bench.node_joins().await;
        let peak = bench.daemon.process().peak();
        bench.put("cluster-manager: peak memory", ("MiB", peak), None);
    });
    Ok(())
}

impl Bench {
    async fn start(arguments: &StatusArguments, tools: PathBuf) -> Self {
        let size = Size {
            nodes: arguments.nodes,
            cudns: arguments.networks - 1,
            topology: Topology::Reflectors,
        };
        let began = now();
        let mut cluster = Cluster::start(tools, size).await;
        let daemon = Daemon::start(&cluster, size.topology);
        cluster.until_quiet(size).await;
        let mut bench = Self {
            report: Report::new("status", arguments.json.as_deref()),
            case: format!("{} nodes x {} networks", size.nodes, arguments.networks),
            agents: Agents::start(&cluster).await,
            size,
            cluster,
            daemon,
        };
        bench.until_ready().await;
        bench.put("setup", ("s", now() - began), None);
        bench
    }

    fn put(&mut self, metric: &str, value: (&str, f64), goal: Option<&str>) {
        self.report.put_with_goal(&self.case, metric, value, goal);
    }

    /// Waits until every condition is True and the cluster-manager is quiet.
    async fn until_ready(&mut self) {
        let began = now();
        for path in [CUDNS, RAS] {
            let is_unready = |object: &&Value| !is_true(object, &["RoutesReady"]);
            while let Some(object) = self.cluster.list(path).await.iter().find(is_unready) {
                assert!(now() - began < PATIENCE, "not ready: {}", object["status"]);
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        }
        self.cluster.until_quiet(self.size).await;
    }

    fn command(&mut self, name: &str, arguments: &[&str]) {
        let program = std::env::current_exe().expect("this program");
        let mut runs: [Vec<f64>; 4] = Default::default();
        for _ in 0..RUNS {
            let output = Command::new("python3")
                .args(["-c", TIMED])
                .arg(program.with_file_name("noverlay"))
                .args(arguments)
                .env("KUBECONFIG", self.cluster.api.kubeconfig("noverlay-view"))
                .output()
                .expect("python3");
            let text = String::from_utf8_lossy(&output.stdout);
            let measured = text.lines().last().unwrap_or_default();
            assert!(
                measured.ends_with(" 0"),
                "noverlay {name} does not find the cluster healthy: {}\n{text:.3000}",
                String::from_utf8_lossy(&output.stderr)
            );
            for (values, word) in runs.iter_mut().zip(measured.split(' ')) {
                values.push(word.parse().expect("a number"));
            }
        }
        let [mut wall, mut cpu, mut kib, _] = runs;
        for (metric, value, goal) in [
            ("median", ("s", percentile(&mut wall, 50)), Some("under 2")),
            ("slowest", ("s", percentile(&mut wall, 100)), None),
            ("CPU time", ("s", percentile(&mut cpu, 50)), None),
            (
                "peak memory",
                ("MiB", percentile(&mut kib, 100) / 1024.0),
                Some("under 150"),
            ),
        ] {
            self.put(&format!("{name}: {metric}"), value, goal);
        }
    }

    /// The time at which the last network's own condition has changed. The default network's is on its RouteAdvertisements.
    async fn until_written(&mut self, is_ready: bool) -> f64 {
        let began = now();
        let mut written: BTreeMap<String, f64> = BTreeMap::new();
        while count(written.len()) <= f64::from(self.size.cudns) {
            assert!(now() - began < PATIENCE, "only these changed: {written:?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
            for write in self.cluster.new_writes() {
                let condition = &write.body["status"]["conditions"][0];
                let message = condition["message"].as_str().unwrap_or_default();
                let is_own = is_routes_ready(&write) && !message.contains("user-defined");
                if is_own && (condition["status"] == "True") == is_ready {
                    written.entry(write.uri).or_insert(write.answered);
                }
            }
        }
        written.into_values().fold(0.0, f64::max)
    }

    /// Each change but the first follows a write at once, so it waits for the whole rate limit.
    async fn delays(&mut self) {
        let mut delays = Vec::new();
        for is_complete in [false, true].repeat(RUNS) {
            let began = now();
            self.agents.report(&self.cluster, 4, is_complete).await;
            delays.push(self.until_written(is_complete).await - began);
        }
        let goal = Some("under 2");
        self.put("RoutesReady: delay when idle", ("s", delays[0]), goal);
        let longest = percentile(&mut delays, 100);
        self.put("RoutesReady: longest delay", ("s", longest), goal);
        self.until_ready().await;
    }

    /// One node after another loses a route in every network, and gets it back.
    async fn churn(&mut self) {
        let began = now();
        let mut changes = 0;
        while now() - began < CHURN_SECONDS {
            let node = (changes / 2) % usize::try_from(self.size.nodes).expect("a size");
            self.agents.report(&self.cluster, node, false).await;
            tokio::time::sleep(Duration::from_millis(40)).await;
            self.agents.report(&self.cluster, node, true).await;
            changes += 2;
        }
        let (writes, seconds) = (self.cluster.new_writes(), now() - began);
        let (ours, others): (Vec<Write>, Vec<Write>) =
            writes.into_iter().partition(is_routes_ready);
        let mut last: BTreeMap<&str, f64> = BTreeMap::new();
        let gaps = ours.iter().filter_map(|write| {
            let before = last.insert(&write.uri, write.answered)?;
            Some(write.answered - before)
        });
        let shortest = gaps.fold(seconds, f64::min);
        let rate = count(ours.len()) / f64::from(self.size.cudns + 1) / seconds;
        self.put("churn: reports", ("/s", count(changes) / seconds), None);
        self.put("churn: writes per network", ("/s", rate), Some("at most 1"));
        let goal = Some("at least 1");
        self.put("churn: shortest gap on one object", ("s", shortest), goal);
        self.put("churn: other writes", ("", count(others.len())), Some("0"));
        self.until_ready().await;
    }

    /// Lasts until every heartbeat has been renewed.
    async fn quiet(&mut self) {
        let period = self.agents.interval.max(Duration::from_secs(10));
        let before = self.daemon.process().cpu();
        tokio::time::sleep(period).await;
        let cpu = (self.daemon.process().cpu() - before).div_duration_f64(period);
        let writes = count(self.cluster.new_writes().len());
        self.put("quiet: period", ("s", period.as_secs_f64()), None);
        self.put("quiet: writes other than Leases", ("", writes), Some("0"));
        self.put("quiet: cluster-manager CPU", ("%", cpu * 100.0), None);
    }

    /// A new node makes all reports outdated.
    async fn node_joins(&mut self) {
        let began = now();
        self.cluster.add_node(self.size.nodes).await;
        let delay = self.until_written(false).await - began;
        let metric = "RoutesReady: delay after a join";
        self.put(metric, ("s", delay), Some("under 2"));
    }
}

fn is_routes_ready(write: &Write) -> bool {
    write.uri.contains("fieldManager=noverlay-routes-ready")
}
