//! The images that `hack/image` makes: the same each time, nothing in them that is not needed, and all that is.
//!
//! In: the daemons as they are built for these tests. Out: two folders with the same checksums; an archive that is what the folder
//! says; a lab whose daemons have nothing but their image. Not here: how large they are with optimized programs, which `hack/image` checks.
#![expect(
    clippy::indexing_slicing,
    reason = "what is not in a document is null, and then compared"
)]

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::harness::{Standing, able, built, command, run};

const UP: [&str; 4] = ["up", "--no-prove", "--bfd-interval", "2000"];

/// Runs a program and gives what it prints.
fn output(command: &mut Command) -> String {
    let output = command.output().expect("it can be started");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}: {said}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Runs `hack/image` or `hack/release`, and looks at its checksums.
fn make(script: &str, folder: &Path) {
    let script = std::path::absolute(format!("../../hack/{script}")).unwrap();
    let mut make = Command::new(script);
    make.arg(folder)
        .env("NOVERLAY_BIN_DIR", built())
        // frr-agent must match the lab's FRR.
        .env(
            "NOVERLAY_DEBIAN",
            std::env::var("NOVERLAY_DEBIAN").unwrap_or("13".into()),
        )
        .env("NOVERLAY_CNI_PLUGINS", "")
        .env("NOVERLAY_PROFILE", "dev")
        .env("NOVERLAY_REGISTRY", "registry.example/noverlay");
    println!("{}", output(&mut make));
    let check = ["-c", "cd \"$0\" && sha256sum --quiet -c SHA256SUMS"];
    output(Command::new("sh").args(check).arg(folder));
}

/// What a release's archives are unpacked to: the one with programs and manifests, the one with images.
fn unpacked(folder: &Path) -> [PathBuf; 2] {
    let to = folder.join("unpacked");
    std::fs::create_dir(&to).unwrap();
    let all = [
        "-c",
        "cd \"$0\" && for archive in *.tar.gz *-images.tar; do tar -xf $archive -C unpacked; done",
    ];
    output(Command::new("sh").args(all).arg(folder));
    let mut found: Vec<PathBuf> = std::fs::read_dir(&to)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    found.sort_by_key(|path| path.to_string_lossy().ends_with("-images"));
    found.try_into().unwrap()
}

/// A release has the images, and manifests that name them by what they are; its command runs.
fn a_release_is_whole(folder: &Path, index: &Value) {
    make("release", folder);
    let [archive, images] = unpacked(folder);
    let sources = ["-c", "grep /package/ovn/ \"$0\"/noverlay-*-sources.txt"];
    output(Command::new("sh").args(sources).arg(folder));
    assert_eq!(&read(&images, "index.json"), index, "two builds differ");
    let tools = std::path::absolute("../../hack/tools").unwrap();
    let tools = output(Command::new(tools).arg("--print-dir"));
    let kubectl = Path::new(tools.trim()).join("kubectl");
    let kustomized = |more: &str| {
        let cluster = archive.join("cluster");
        std::fs::create_dir_all(&cluster).unwrap();
        let text = format!("resources: [../manifests/overlays/cni]\n{more}\n");
        std::fs::write(cluster.join("kustomization.yaml"), text).unwrap();
        output(Command::new(&kubectl).arg("kustomize").arg(&cluster))
    };
    let text = kustomized("components: [../manifests/components/images]");
    let local = kustomized("components: [../manifests/components/local-images]");
    assert_eq!(
        local.matches(" image: localhost/noverlay/").count(),
        text.matches(" image: ").count()
    );
    let both = "components: [../manifests/components/local-images, ../manifests/components/images]";
    assert_eq!(kustomized(both), text);
    // And where somebody has his own, as docs/install.md says, these are taken.
    let own = kustomized(
        "images: [{name: noverlay/node-agent, newName: own.example/node-agent, newTag: v1}]",
    );
    assert!(own.contains("image: own.example/node-agent:v1\n"), "{own}");
    for manifest in index["manifests"].as_array().unwrap() {
        let name = manifest["annotations"]["org.opencontainers.image.ref.name"].as_str();
        let digest = manifest["digest"].as_str().unwrap();
        let image = format!(
            "image: registry.example/noverlay/{}@{digest}\n",
            name.unwrap()
        );
        assert!(text.contains(&image), "{image}");
    }
    let said = output(Command::new(archive.join("bin/noverlay")).arg("--version"));
    assert!(said.starts_with("noverlay "), "{said}");
    for file in [
        "share/man/man1/noverlay-status.1",
        "share/completion/noverlay.bash",
        "LICENSE",
        "docs/install.md",
    ] {
        assert!(archive.join(file).exists(), "{file}");
    }
}

fn read(folder: &Path, path: &str) -> Value {
    let text = std::fs::read_to_string(folder.join(path)).unwrap();
    serde_json::from_str(&text).unwrap()
}

fn blob(descriptor: &Value) -> String {
    let digest = descriptor["digest"].as_str().unwrap();
    format!("oci/blobs/{}", digest.replace(':', "/"))
}

/// The layers of an image are, file for file, the folder that the lab runs.
fn archive_is_folder(folder: &Path, manifest: &Value) {
    let name = manifest["annotations"]["org.opencontainers.image.ref.name"].as_str();
    let name = name.unwrap();
    let described = read(folder, &blob(manifest));
    let unpacked = folder.join("unpacked").join(name);
    std::fs::create_dir_all(&unpacked).unwrap();
    let config = read(folder, &blob(&described["config"]));
    for (index, layer) in described["layers"].as_array().unwrap().iter().enumerate() {
        let script = [
            "-c",
            "tar -xzf \"$0\" -C \"$1\" && gunzip -c \"$0\" | sha256sum",
        ];
        let sum = output(
            Command::new("sh")
                .args(script)
                .args([&folder.join(blob(layer)), &unpacked]),
        );
        assert_eq!(
            config["rootfs"]["diff_ids"][index],
            format!("sha256:{}", &sum[..64])
        );
    }
    let first = read(
        folder,
        &blob(&read(folder, "oci/index.json")["manifests"][0]),
    );
    assert_eq!(described["layers"][0], first["layers"][0], "the base layer");
    let root = folder.join("root").join(name);
    output(
        Command::new("diff")
            .args(["-r", "--no-dereference"])
            .args([&unpacked, &root]),
    );
    let is_daemon = ["cluster-manager", "node-agent", "frr-agent"].contains(&name);
    let entry_point = if is_daemon { name } else { "node-setup" };
    assert_eq!(config["config"]["Entrypoint"][0], entry_point);
    dockerfile_says_the_same(name, &config["config"]);
    let bill = read(folder, &format!("{name}.spdx.json"));
    let packages = bill["packages"].as_array().unwrap();
    let has = |of: &str| packages.iter().any(|package| package["name"] == of);
    assert!(has("libc6") && has("clap"), "{name}");
    assert_eq!(has("tokio") && has("kube"), is_daemon, "{name}");
    // There is a crate of ours of that name, too.
    let of_debian = |of: &str| {
        let id = format!("SPDXRef-deb-{of}-");
        let mut ids = packages.iter().filter_map(|p| p["SPDXID"].as_str());
        ids.any(|found| found.starts_with(&id))
    };
    assert_eq!(
        of_debian("nftables"),
        ["node-agent", "node-setup", "openvswitch"].contains(&name)
    );
    assert_eq!(of_debian("frr"), name.starts_with("frr"));
    states_licenses_and_sources(name, &config["config"]["Labels"], &unpacked);
}

/// Every image has the GNU C library, and two have FRR, which is under the GPL.
fn states_licenses_and_sources(name: &str, labels: &Value, root: &Path) {
    let label = |key: &str| labels[key].as_str().unwrap();
    let licenses = label("org.opencontainers.image.licenses");
    let has = |license: &str| licenses.split(" AND ").any(|term| term == license);
    assert!(has("Apache-2.0"), "{licenses}");
    assert!(
        has("LGPL-2.1-or-later") || has("LicenseRef-glibc"),
        "{licenses}"
    );
    let is_frr = name.starts_with("frr");
    assert!(!is_frr || has("GPL-2.0-or-later"), "{licenses}");
    assert!(root.join("usr/share/common-licenses/GPL-2").exists());
    let sources = root.join(label("io.noverlay.sources").trim_start_matches('/'));
    let sources = std::fs::read_to_string(sources).unwrap();
    assert!(sources.contains("/package/glibc/"), "{sources}");
    assert_eq!(sources.contains("/package/frr/"), is_frr, "{sources}");
}

/// The Dockerfile's stage of an image has its root file system and its configuration, and nothing else.
fn dockerfile_says_the_same(name: &str, config: &Value) {
    let mut wanted = vec![format!("FROM scratch AS {name}"), format!("COPY {name}/ /")];
    let variables = config["Env"].as_array().unwrap().iter();
    wanted.extend(variables.map(|variable| format!("ENV {}", variable.as_str().unwrap())));
    wanted.push(format!(
        "WORKDIR {}",
        config["WorkingDir"].as_str().unwrap()
    ));
    wanted.push(format!("ENTRYPOINT {}", config["Entrypoint"]));
    assert_eq!(
        config.as_object().unwrap().len(),
        4,
        "more than these and labels: {config}"
    );
    let mut stages = include_str!("../../../../Dockerfile").split("\n\n");
    assert!(
        stages.any(|stage| stage.trim() == wanted.join("\n")),
        "{wanted:#?}"
    );
}

fn root_of(lab: &Standing, node: &str, daemon: &str) -> PathBuf {
    let record = lab.daemon_record(node, daemon);
    let pid = record.get("pid").and_then(Value::as_i64).unwrap();
    Path::new("/proc").join(pid.to_string()).join("root")
}

#[test]
fn the_daemons_run_in_their_images_which_are_made_the_same_twice() {
    if !able() {
        return;
    }
    let folders = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let [folder, release] = folders.each_ref().map(|folder| folder.path());
    make("image", folder);
    let index = read(folder, "oci/index.json");
    let manifests = index["manifests"].as_array().unwrap();
    assert_eq!(manifests.len(), 7);
    a_release_is_whole(release, &index);
    for manifest in manifests {
        archive_is_folder(folder, manifest);
    }
    let lab = Standing;
    run(command(&UP).env("NOVERLAY_IMAGES", folder), |_| {}).assert_all_hold();
    let node = lab.node(0);
    let all = [
        ("underlay", "cm-a"),
        (&*node, "node-agent"),
        (&*node, "frr-agent"),
    ];
    for (place, daemon) in all {
        let root = root_of(&lab, place, daemon);
        for program in [
            "bin/sh",
            "bin/bash",
            "bin/dash",
            "usr/bin/apt",
            "usr/bin/dpkg",
        ] {
            assert!(!root.join(program).exists(), "{daemon} has {program}");
        }
        assert!(root.join("usr/share/doc/libc6/copyright").exists());
        let refused = std::fs::write(root.join("usr/bin/new"), "").is_err();
        assert!(refused, "{daemon} may write where its programs are");
    }
    let root = root_of(&lab, &node, "frr-agent");
    // Since FRR 10.4, the reload tool fails if it cannot create this file.
    std::fs::write(root.join("var/log/frr/frr-reload.log"), "").unwrap();
    let pam = std::fs::read_to_string(root.join("etc/pam.d/frr")).unwrap();
    assert!(pam.contains("\naccount "), "vtysh warns without it: {pam}");
    // nft, vtysh and FRR's reload tool are used on the way.
    lab.prove(&["--only", "1,2,3,4,5"]).assert_all_hold();
}

#[test]
fn a_lab_runs_in_images_unless_it_is_told_otherwise_and_is_kept_by_a_second_up() {
    if !able() {
        return;
    }
    let lab = Standing;
    let up = || run(command(&UP).env_remove("NOVERLAY_IMAGES"), |_| {});
    up().assert_all_hold();
    assert!(up().has_step("kept"));
    let root = root_of(&lab, &lab.node(0), "node-agent");
    assert!(root.join("usr/sbin/nft").exists() && !root.join("bin/sh").exists());
}
