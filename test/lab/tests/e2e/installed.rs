//! The commands of docs/install.md against a lab's API server and daemons.
//! In: the page's blocks. Out: daemons that work with the ConfigMap, roles and admission policies that the commands made.
//! The test stands in for the kubelet: it restarts the daemons with that ConfigMap, and the agents with tokens bound to their nodes.
//! Not here: `kubectl rollout` (there are no pods); a first installation, OpenShift and removal (test/kube).
#![expect(
    clippy::indexing_slicing,
    reason = "what is not in a document is null, and then compared"
)]

use std::os::unix::fs::symlink;
use std::time::Duration;

use crate::cluster::{kubectl, must};
use crate::harness::{Standing, able, built, command, wait};
use crate::test_node::{pods_ping, readyz, tool_in};

const SYSTEM: &str = "noverlay-system";
const LIMIT: Duration = Duration::from_secs(180);

/// An administrator who follows a section of the page.
struct Reader<'a> {
    lab: &'a Standing,
    section: &'static str,
    folder: tempfile::TempDir,
    /// Place and name of each daemon, and the part of its configuration that describes the lab.
    daemons: Vec<(String, &'static str, String)>,
}

impl<'a> Reader<'a> {
    fn of(lab: &'a Standing, title: &str) -> Self {
        let pages = [
            include_str!("../../../../docs/install-ovn-kubernetes.md"),
            include_str!("../../../../docs/install-standalone.md"),
        ];
        let section = pages
            .iter()
            .find_map(|page| page.strip_prefix(&format!("# {title}")))
            .unwrap();
        let folder = tempfile::tempdir().unwrap();
        let manifests = std::fs::canonicalize("../../manifests").unwrap();
        symlink(manifests, folder.path().join("manifests")).unwrap();
        symlink(
            built().join("noverlay"),
            folder.path().join("kubectl-noverlay"),
        )
        .unwrap();
        let mut all = vec![
            ("underlay".to_owned(), "cm-a"),
            ("underlay".to_owned(), "cm-b"),
        ];
        for node in (0..lab.nodes()).map(|number| lab.node(number)) {
            for agent in ["node-agent", "frr-agent"] {
                bind_token(lab, &node, agent);
                all.push((node.clone(), agent));
            }
        }
        let daemons = all.into_iter().map(|(place, daemon)| {
            let text = std::fs::read_to_string(lab.config(&place, daemon)).unwrap();
            (place, daemon, of_the_site(&text))
        });
        Self {
            lab,
            section,
            folder,
            daemons: daemons.collect(),
        }
    }

    /// The first block of commands that has these words.
    fn block(&self, words: &str) -> String {
        let mut blocks = self.section.split("```").skip(1).step_by(2);
        let lines = blocks
            .find(|block| block.contains(words))
            .expect(words)
            .lines()
            .skip(1);
        lines
            .filter(|line| !line.contains(" rollout "))
            .collect::<Vec<_>>()
            .join("\n")
    }

    fn run(&self, script: &str) -> Option<i32> {
        let (folder, tools) = (self.folder.path(), self.lab.record("/places/tools"));
        let path = format!(
            "{}:{}:{tools}:{}",
            folder.display(),
            built().display(),
            std::env::var("PATH").unwrap()
        );
        let mut shell = tool_in("underlay", &["bash", "-euo", "pipefail", "-c", script]);
        shell
            .current_dir(folder)
            .env("HOME", folder)
            .env("PATH", path);
        shell.env(
            "KUBECONFIG",
            self.lab.dir("underlay").join("admin.kubeconfig"),
        );
        shell.status().unwrap().code()
    }

    /// Runs a block that applies manifests, restarts the daemons, and waits until they are ready.
    fn install(&self, words: &str) {
        for (place, daemon, _) in &self.daemons {
            self.lab.daemon("end", place, daemon);
        }
        // Reports of earlier daemons must not pass for those of the new ones.
        must(&[
            "delete",
            "noderoutes,frrnodestates,bgpsessionstates",
            "--all",
            "-A",
        ]);
        assert_eq!(self.run(&self.block(words)), Some(0), "{words}");
        let verify = self.block("noverlay status");
        assert_eq!(self.run(&verify), Some(1), "no daemon runs");
        let get =
            |kind: &str, name: &str| kubectl(&["get", kind, name, "-n", SYSTEM, "-o", "json"]);
        let pod = &get("deployment", "cluster-manager")["spec"]["template"]["spec"];
        let map = get(
            "configmap",
            pod["volumes"][0]["configMap"]["name"].as_str().unwrap(),
        );
        let text = map["data"]["noverlay.conf"].as_str().unwrap();
        for (place, daemon, site) in &self.daemons {
            // A key that is given twice is a list.
            let is_new =
                |line: &&str| line.starts_with('[') || text.lines().all(|has| has != *line);
            let site = site.lines().filter(is_new).collect::<Vec<_>>().join("\n");
            std::fs::write(self.lab.config(place, daemon), format!("{text}\n{site}\n")).unwrap();
            self.lab.daemon("start", place, daemon);
        }
        for (place, daemon, site) in &self.daemons {
            let port = site
                .lines()
                .find_map(|line| line.strip_prefix("bind-address = 127.0.0.1:"));
            let port = port.unwrap().parse().unwrap();
            assert!(
                wait(LIMIT, || readyz(place, port).0 == 200),
                "{daemon} of {place}"
            );
        }
    }

    fn succeeds(&self, script: &str) {
        let good = wait(LIMIT, || {
            std::thread::sleep(Duration::from_secs(2));
            self.run(script) == Some(0)
        });
        assert!(good, "{script}");
    }

    fn pods_talk_in_tunnels(&self) {
        self.succeeds("said=$(kubectl get nodes -o yaml); [[ $said != *underlay-ready*'\"networks\":{\"default'* ]]");
        self.succeeds("said=$(noverlay status) || [ $? = 1 ]; [[ $said == *'nothing is advertised'* && $said != *StillSteered* ]]");
        pods_ping(self.lab, LIMIT);
    }

    fn pods_talk_without_tunnels(&self) {
        self.succeeds(&self.block("noverlay status"));
        assert!(wait(LIMIT, || self.lab.prove(&["--only", "1,2"]).good));
    }
}

/// A lab's configuration without what the page decides: subnets, interface and addresses remain.
fn of_the_site(text: &str) -> String {
    let decided = [
        "[no-overlay]",
        "[bgp-managed]",
        "transport",
        "topology",
        "networks",
    ];
    let is_open = |text: &&str| !decided.iter().any(|start| text.starts_with(start));
    let lines = text.split("\n\n").filter(is_open).flat_map(str::lines);
    lines.filter(is_open).collect::<Vec<_>>().join("\n")
}

/// Gives an agent a token that names its node, as a pod's does: the admission policy asks for it.
fn bind_token(lab: &Standing, node: &str, agent: &str) {
    let shared = lab.dir("underlay").join(format!("{agent}.account"));
    let own = lab.dir(node).join(format!("{agent}.account"));
    std::fs::create_dir(&own).unwrap();
    for file in ["namespace", "ca.crt"] {
        std::fs::copy(shared.join(file), own.join(file)).unwrap();
    }
    let mut create = command(&["kubectl", "create", "token", agent, "-n", SYSTEM]);
    let said = create
        .args(["--bound-object-kind=Node", "--bound-object-name", node])
        .output()
        .unwrap();
    assert!(said.status.success(), "{said:?}");
    std::fs::write(own.join("token"), said.stdout.trim_ascii()).unwrap();
    let file = lab.container(node, agent);
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(
        file,
        text.replace(shared.to_str().unwrap(), own.to_str().unwrap()),
    )
    .unwrap();
}

#[test]
fn the_install_page_gives_a_working_cluster_with_an_own_ovn() {
    if !able() {
        return;
    }
    let lab = Standing::up(&[]);
    let reader = Reader::of(&lab, "Install without OVN-Kubernetes");
    reader.succeeds(&reader.block("mkdir"));
    reader.install("kubectl apply");
    reader.pods_talk_without_tunnels();
    reader.succeeds("kubectl noverlay status");
}

#[test]
fn the_install_page_leads_an_adopted_network_past_the_tunnels() {
    if !able() {
        return;
    }
    let lab = Standing::up(&["--adopt"]);
    let reader = Reader::of(&lab, "Install with OVN-Kubernetes");
    reader.succeeds(&reader.block("get crd"));
    reader.succeeds(&reader.block("mkdir"));
    reader.install("kubectl apply");
    reader.pods_talk_in_tunnels();
    reader.install("as-number");
    reader.pods_talk_without_tunnels();
    reader.install("/transport = geneve/");
    reader.pods_talk_in_tunnels();
}
