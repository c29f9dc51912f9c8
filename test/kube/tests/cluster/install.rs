//! The commands of docs/install.md, as they stand there, on a real API server that has what each situation says must be there.
//! A cluster-manager runs with each configuration that they install. Not here: agents and `noverlay status` (test/lab, `installed`).
#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test stops at the first surprise"
)]

use std::collections::BTreeSet;
use std::os::unix::fs::symlink;

use kube_tests::{ApiServer, tools, top, until};
use serde_json::{Value, json};

use crate::harness::Manager;
use crate::page::{AGENT_REPORT, blocks, run};

mod openshift;

const SYSTEM: &str = "noverlay-system";

/// Objects that the deletion of our namespace would not take along, or that would keep daemons running.
fn inventory(api: &ApiServer) -> BTreeSet<String> {
    let kinds = "namespaces,crds,clusterroles,clusterrolebindings,roles,rolebindings,serviceaccounts,deployments,daemonsets,\
                 poddisruptionbudgets,validatingadmissionpolicies,validatingadmissionpolicybindings";
    let all = api.items(kinds);
    // No controller finishes the deletion of a namespace here.
    let staying = all.iter().filter(|o| o["status"]["phase"] != "Terminating");
    staying
        .map(|o| {
            format!(
                "{} {} {}",
                o["kind"], o["metadata"]["namespace"], o["metadata"]["name"]
            )
        })
        .collect()
}

/// Starts a manager where the page's images are installed.
fn manager(api: &ApiServer) -> Manager {
    for object in &api.items("deployments,daemonsets") {
        let name = object["metadata"]["name"].as_str().unwrap();
        assert_eq!(
            container(object)["image"],
            format!("registry.example/noverlay/{name}:v1")
        );
    }
    configured_manager(api)
}

/// Starts a manager with the installed ConfigMap, which must raise no warning.
fn configured_manager(api: &ApiServer) -> Manager {
    let workloads = api.items("deployments");
    let map = workloads[0]["spec"]["template"]["spec"]["volumes"][0]["configMap"]["name"]
        .as_str()
        .unwrap();
    let text = api.output(&[
        "get",
        "configmap",
        map,
        "-n",
        SYSTEM,
        "-o",
        r"jsonpath={.data.noverlay\.conf}",
    ]);
    let (file, kubeconfig) = (api.path("noverlay.conf"), api.kubeconfig("cluster-manager"));
    let here = format!(
        "[metrics]\nbind-address = 127.0.0.1:0\n[kubernetes]\nkubeconfig = {}\n",
        kubeconfig.display()
    );
    std::fs::write(&file, text + &here).unwrap();
    let settings = settings::load(&file, settings::Daemon::ClusterManager).unwrap();
    assert!(settings.warnings.is_empty(), "{:?}", settings.warnings);
    // The same identity takes the Lease over at once.
    Manager::follow("a", &file)
}

fn container(workload: &Value) -> &Value {
    &workload["spec"]["template"]["spec"]["containers"][0]
}

/// Runs the blocks of a section. `advertisements`: how many there are after each but the last, which removes all; `None`: nothing is
/// installed yet. `then`: what has to hold before the last.
fn follow(api: &ApiServer, section: &str, advertisements: &[Option<usize>], then: impl FnOnce()) {
    let folder = tempfile::tempdir().unwrap();
    symlink(top().join("manifests"), folder.path().join("manifests")).unwrap();
    api.node("n1", "192.0.2.1");
    api.kubectl(&["annotate", "node", "n1", AGENT_REPORT]);
    let before = inventory(api);
    let mut steps = installation(section, "sh");
    let removal = steps.pop().unwrap();
    assert_eq!(steps.len(), advertisements.len());
    let mut running = None;
    for (step, wanted) in steps.iter().zip(advertisements) {
        // As by a reader who repeats a step.
        for _ in 0..2 {
            assert_eq!(run(api, folder.path(), step), Ok(()), "{step}");
        }
        let Some(wanted) = *wanted else { continue };
        drop(running.take());
        running = Some(manager(api));
        until(
            &format!("{wanted} RouteAdvertisements after {step}"),
            30,
            || {
                api.try_kubectl(&["get", "lease", "noverlay-cluster-manager", "-n", SYSTEM])?;
                let names = api.try_kubectl(&["get", "routeadvertisements", "-o", "name"])?;
                (names.lines().count() == wanted).then_some(()).ok_or(names)
            },
        );
    }
    then();
    drop(running);
    let removal = removal.replace("kubectl delete", "kubectl delete --wait=false");
    assert_eq!(run(api, folder.path(), &removal), Ok(()));
    api.await_deleted_crds();
    until("the cluster is as it was", 20, || {
        let now = inventory(api);
        let other: Vec<&String> = now.symmetric_difference(&before).collect();
        other.is_empty().then_some(()).ok_or(format!("{other:?}"))
    });
}

/// Kinds that OVN-Kubernetes, frr-k8s and the operator bring.
fn foreign(api: &ApiServer) {
    for file in std::fs::read_dir(top().join("manifests/crds")).unwrap() {
        let name = file.unwrap().file_name().into_string().unwrap();
        if name.contains("_") {
            api.install(&name);
        }
    }
    for namespace in [
        "frr-k8s-system",
        "openshift-dns",
        "openshift-frr-k8s",
        "openshift-ovn-kubernetes",
        "ovn-kubernetes",
    ] {
        api.kubectl(&["create", "namespace", namespace]);
    }
}

#[test]
fn the_page_on_installation_does_what_it_says_of_ovn_kubernetes() {
    let Some(tools) = tools() else { return };
    let api = ApiServer::start_empty(tools);
    foreign(&api);
    // The section's first commands bring the kind where it is missing.
    api.delete_crd("routeadvertisements.k8s.ovn.org");
    let section = "Install with OVN-Kubernetes";
    run(&api, &top(), &installation(section, "sh")[0]).unwrap();
    follow(
        &api,
        section,
        &[None, None, Some(0), Some(1), Some(0)],
        || (),
    );
}

#[test]
fn the_pages_patch_makes_the_bgpd_of_frr_k8s_listen() {
    let Some(tools) = tools() else { return };
    let api = ApiServer::start_empty(tools);
    let daemons = |port: &str| {
        format!(
            "bgpd=yes\nzebra_options=\"  -A 127.0.0.1\"\nbgpd_options=\"   -A 127.0.0.1{port} --limit-fds 100000\"\nripd_options=\" -p 0 -A ::1\"\n"
        )
    };
    let labels = json!({"app.kubernetes.io/name": "frr-k8s"});
    let metadata =
        |name: &str| json!({"name": name, "namespace": "frr-k8s-system", "labels": labels});
    let objects = json!({"apiVersion": "v1", "kind": "List", "items": [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "frr-k8s-system"}},
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata("frr-k8s-frr-startup"),
            "data": {"daemons": daemons(" -p 0"), "vtysh.conf": "!\n"}},
        {"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": metadata("frr-k8s-daemon"),
            "spec": {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels},
            "spec": {"containers": [{"name": "frr", "image": "none"}]}}}},
    ]});
    api.apply(&objects.to_string());
    let [patch, restart]: [String; 2] = blocks("install.md", "Prerequisites", "sh")
        .try_into()
        .unwrap();
    for step in [&patch, &patch, &restart] {
        assert_eq!(run(&api, &top(), step), Ok(()), "{step}");
    }
    let maps = api.items("configmaps");
    let is_startup = |map: &&Value| map["metadata"]["name"] == "frr-k8s-frr-startup";
    let wanted = json!({"daemons": daemons(""), "vtysh.conf": "!\n"});
    assert_eq!(maps.iter().find(is_startup).unwrap()["data"], wanted);
    let pod = &api.items("daemonsets")[0]["spec"]["template"]["metadata"];
    assert!(pod["annotations"]["kubectl.kubernetes.io/restartedAt"].is_string());
}

#[test]
fn the_page_on_installation_does_what_it_says_of_an_own_ovn() {
    let Some(tools) = tools() else { return };
    let api = ApiServer::start_empty(tools);
    let node = || api.items("nodes")[0]["metadata"]["annotations"].clone();
    follow(
        &api,
        "Install without OVN-Kubernetes",
        &[None, Some(1)],
        || {
            until("the node has a subnet", 20, || {
                let has = node()["k8s.ovn.org/node-subnets"].is_string();
                has.then_some(()).ok_or(node().to_string())
            });
        },
    );
    assert!(!node().to_string().contains("k8s.ovn.org/"), "{}", node());
}

#[test]
fn the_pages_patch_names_the_api_server_to_all_daemons() {
    let Some(tools) = tools() else { return };
    let folder = tempfile::tempdir().unwrap();
    symlink(top().join("manifests"), folder.path().join("manifests")).unwrap();
    let patch = &installation("Install without OVN-Kubernetes", "yaml")[0];
    let text = format!("resources: [manifests/overlays/standalone]\n{patch}\n");
    let cluster = folder.path().join("cluster");
    std::fs::create_dir(&cluster).unwrap();
    std::fs::write(
        cluster.join("kustomization.yaml"),
        text.replace("[m", "[../m"),
    )
    .unwrap();
    let mut kustomize = std::process::Command::new(tools.join("kubectl"));
    let said = kustomize.arg("kustomize").arg(cluster).output().unwrap();
    let text = String::from_utf8_lossy(&said.stdout);
    assert_eq!(
        text.matches("KUBERNETES_SERVICE_HOST").count(),
        3,
        "{said:?}"
    );
}

#[test]
fn a_manager_runs_with_the_overlay_for_kind() {
    let Some(tools) = tools() else { return };
    let api = ApiServer::start_empty(tools);
    foreign(&api);
    run(
        &api,
        &top(),
        "kubectl apply --server-side -k manifests/overlays/kind",
    )
    .unwrap();
    let _running = configured_manager(&api);
    until("it leads", 30, || {
        api.try_kubectl(&["get", "lease", "noverlay-cluster-manager", "-n", SYSTEM])
    });
}

/// The code blocks of the installation page with this title.
fn installation(title: &str, language: &str) -> Vec<String> {
    let page = match title {
        "Install on a new cluster" => "install-new-cluster.md",
        "Install with OVN-Kubernetes" => "install-ovn-kubernetes.md",
        "Install on OpenShift" => "install-openshift.md",
        _ => "install-standalone.md",
    };
    blocks(page, title, language)
}
