//! A container as the manifests describe it, without an engine.
//!
//! In: a pod template as the API server holds it, and what the node puts in its place
//! (names, folders). Out: a [`Container`], and the process that becomes it: a root of
//! its own with an image as `hack/image` makes it, or with this machine's programs in its
//! place, only the mounts that the template names, its user, its capabilities. Invariant: a field that says something about
//! rights and that is not understood here is an error, so that the manifests cannot say
//! what no test has seen. Not here: the engine's seccomp filter and its devices.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};
use caps::CapSet;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use nix::sys::prctl::set_no_new_privs;
use nix::unistd::{Gid, Uid, pivot_root, setgroups, setresgid, setresuid};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// Where there is no image: our program.
const PROGRAMS: &str = "/noverlay/bin";
/// Where an image has its programs, and the folders that programs are looked for in: `Env` of its configuration.
const IN_IMAGE: (&str, &str) = ("/usr/bin", "/usr/sbin:/usr/bin");
/// Where a pod finds its account (facts of Kubernetes: the admission of ServiceAccounts).
const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// What of this machine is there, where there is no image: what a Debian image with FRR, Open vSwitch and python3 has.
const MACHINE: [&str; 14] = [
    "/usr",
    "/bin",
    "/sbin",
    "/lib",
    "/lib64",
    "/etc/passwd",
    "/etc/group",
    "/etc/nsswitch.conf",
    "/etc/ld.so.cache",
    "/etc/alternatives",
    // vtysh asks PAM, which has to know root.
    "/etc/pam.d",
    "/etc/security",
    "/etc/shadow",
    "/etc/login.defs",
];
/// What each container has of this machine.
const DEVICES: [&str; 3] = ["/dev/null", "/dev/zero", "/dev/urandom"];

/// A folder of the node that the container sees.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Mount {
    /// The folder; an empty one in memory, where there is none.
    pub(crate) from: Option<PathBuf>,
    /// Where the container has it.
    pub(crate) to: PathBuf,
    /// May it not be written?
    pub(crate) read_only: bool,
}

/// One container.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Container {
    /// Folder of its image; `None`: this machine's programs.
    #[serde(default)]
    pub(crate) image: Option<PathBuf>,
    /// Its program on this machine.
    pub(crate) program: PathBuf,
    /// Its program's arguments.
    pub(crate) arguments: Vec<String>,
    /// Its environment.
    pub(crate) env: BTreeMap<String, String>,
    /// User.
    pub(crate) uid: u64,
    /// Group.
    pub(crate) gid: u64,
    /// Further groups.
    pub(crate) groups: Vec<u64>,
    /// Capabilities, as the manifests spell them: `NET_ADMIN`.
    pub(crate) capabilities: Vec<String>,
    /// `allowPrivilegeEscalation: false`.
    pub(crate) no_new_privileges: bool,
    /// `readOnlyRootFilesystem`.
    pub(crate) read_only: bool,
    /// What it sees of the node.
    pub(crate) mounts: Vec<Mount>,
}

/// What a node puts in the place of what a template names.
#[derive(Debug)]
pub(crate) struct Surroundings {
    /// Folder of our programs.
    pub(crate) programs: PathBuf,
    /// Folder of images, by their names; `None`: this machine's programs are in their place.
    pub(crate) images: Option<PathBuf>,
    /// Values of `fieldRef`, by path.
    pub(crate) fields: BTreeMap<&'static str, String>,
    /// The folder of a ConfigMap's files.
    pub(crate) config: PathBuf,
    /// The folder with the account's token, certificate and namespace.
    pub(crate) account: PathBuf,
    /// The folders of the node that stand for `hostPath`s.
    pub(crate) host: BTreeMap<&'static str, PathBuf>,
    /// Address and port of the API server.
    pub(crate) server: (String, u16),
}

impl Container {
    /// Reads the only container of a pod template.
    pub(crate) fn of(template: &Value, around: &Surroundings) -> Result<Self> {
        let spec = object(template.pointer("/spec"), "spec")?;
        let [container] = list(spec.get("containers")) else {
            bail!("spec.containers: the lab supports exactly one");
        };
        let container = object(Some(container), "spec.containers[0]")?;
        if spec.get("hostNetwork") != Some(&Value::Bool(true)) {
            bail!("spec.hostNetwork: the lab supports only true");
        }
        for field in ["hostPID", "hostIPC", "shareProcessNamespace", "hostUsers"] {
            if spec.contains_key(field) {
                bail!("spec.{field} is not supported by the lab");
            }
        }
        let rights = rights(spec, container)?;
        let mut command = list(container.get("command")).iter().map(Value::as_str);
        let program = command.next().flatten().context("command is empty")?;
        let image = image(container, around)?;
        let programs = image.as_ref().map_or_else(
            || around.programs.clone(),
            |root| under(root, Path::new(IN_IMAGE.0)),
        );
        let path = match image {
            Some(_) => IN_IMAGE.1.to_owned(),
            None => format!("{PROGRAMS}:/usr/sbin:/usr/bin:/sbin:/bin"),
        };
        let mut env = environment(container, around)?;
        let arguments: Option<Vec<String>> = command.map(|w| Some(filled(w?, &env))).collect();
        let (host, port) = &around.server;
        env.extend([
            ("PATH".to_owned(), path),
            ("KUBERNETES_SERVICE_HOST".to_owned(), host.clone()),
            ("KUBERNETES_SERVICE_PORT".to_owned(), port.to_string()),
        ]);
        Ok(Self {
            program: programs.join(program),
            image,
            arguments: arguments.context("command: an argument is not a string")?,
            env,
            mounts: mounts(spec, container, around)?,
            ..rights
        })
    }

    /// Becomes the container's program.
    pub(crate) fn run(&self, root: &Path) -> Result<()> {
        self.enter(root)
            .context("setting up the container's root file system")?;
        let name = self.program.file_name().context("program")?;
        let programs = self.image.as_ref().map_or(PROGRAMS, |_| IN_IMAGE.0);
        self.drop_rights()
            .context("setting the container's privileges")?;
        let error = Command::new(Path::new(programs).join(name))
            .env_clear()
            .envs(&self.env)
            .current_dir("/")
            .args(&self.arguments)
            .exec();
        Err(error).with_context(|| format!("starting {}", self.program.display()))
    }

    /// Leaves what the template does not give; the program that is started then has the rest.
    fn drop_rights(&self) -> Result<()> {
        let kept: BTreeSet<String> = self
            .capabilities
            .iter()
            .map(|name| format!("CAP_{name}"))
            .collect();
        let known = caps::runtime::thread_all_supported();
        let names: BTreeSet<String> = known.iter().map(ToString::to_string).collect();
        if let Some(name) = kept.difference(&names).next() {
            bail!("{name}: the kernel has no such capability");
        }
        for capability in known {
            if !kept.contains(&capability.to_string()) {
                caps::drop(None, CapSet::Bounding, capability)?;
            }
        }
        caps::clear(None, CapSet::Inheritable)?;
        let number = |id: u64| u32::try_from(id).context("a user or group");
        let groups: Result<Vec<Gid>> = self
            .groups
            .iter()
            .map(|group| number(*group).map(Gid::from_raw))
            .collect();
        setgroups(&groups?)?;
        let (uid, gid) = (
            Uid::from_raw(number(self.uid)?),
            Gid::from_raw(number(self.gid)?),
        );
        setresgid(gid, gid, gid)?;
        setresuid(uid, uid, uid)?;
        if self.no_new_privileges {
            set_no_new_privs()?;
        }
        Ok(())
    }

    /// This machine's programs in the place of an image.
    fn put_machine(&self, root: &Path) -> Result<()> {
        std::fs::create_dir_all(root.join("etc"))?;
        for path in MACHINE.map(Path::new).into_iter().filter(|p| p.exists()) {
            put(path, &under(root, path))?;
        }
        let name = self.program.file_name().context("program")?;
        let to = under(root, Path::new(PROGRAMS)).join(name);
        bind(&self.program, &to, true)
    }

    /// Makes the root and enters it.
    fn enter(&self, root: &Path) -> Result<()> {
        let none: Option<&str> = None;
        unshare(CloneFlags::CLONE_NEWNS).context("a mount namespace")?;
        mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_PRIVATE, none)?;
        std::fs::create_dir_all(root)?;
        memory(root)?;
        match &self.image {
            Some(image) => put_image(image, root)?,
            None => self.put_machine(root)?,
        }
        for device in DEVICES.map(Path::new) {
            bind(device, &under(root, device), false)?;
        }
        // Engines make these in every container.
        for (name, to) in [
            ("fd", ""),
            ("stdin", "/0"),
            ("stdout", "/1"),
            ("stderr", "/2"),
        ] {
            symlink(format!("/proc/self/fd{to}"), root.join("dev").join(name))?;
        }
        bind(Path::new("/proc"), &root.join("proc"), false)?;
        // As engines do: a container without `privileged` cannot set the kernel's knobs.
        bind(Path::new("/proc/sys"), &root.join("proc/sys"), true)?;
        bind(Path::new("/sys"), &root.join("sys"), true)?;
        std::fs::create_dir_all(root.join("run"))?;
        if !root.join("var/run").is_symlink() {
            std::fs::create_dir_all(root.join("var"))?;
            symlink("../run", root.join("var/run"))?;
        }
        for Mount {
            from,
            to,
            read_only,
        } in &self.mounts
        {
            let to = under(root, to);
            match from {
                Some(from) => bind(from, &to, *read_only)?,
                None => {
                    std::fs::create_dir_all(&to)?;
                    memory(&to)?;
                }
            }
        }
        std::env::set_current_dir(root)?;
        // The old root on top of the new one, and away with it.
        pivot_root(".", ".").context("pivot_root")?;
        umount2(".", MntFlags::MNT_DETACH)?;
        if self.read_only {
            read_only(Path::new("/"))?;
        }
        Ok(())
    }
}

/// Folder of a container's image, by the last part of its name.
fn image(container: &Map<String, Value>, around: &Surroundings) -> Result<Option<PathBuf>> {
    let Some(images) = &around.images else {
        return Ok(None);
    };
    let name = container.get("image").and_then(Value::as_str);
    let name = name.context("image is missing")?;
    let last = name.rsplit('/').next().unwrap_or(name);
    let folder = images.join(last.split([':', '@']).next().unwrap_or(last));
    if !folder.is_dir() {
        bail!(
            "image {name}: directory {} does not exist",
            folder.display()
        );
    }
    Ok(Some(folder))
}

/// The image's files; what is in folders of its own there that others are put into is taken one by one.
fn put_image(image: &Path, root: &Path) -> Result<()> {
    let entries = |folder: &Path| -> Result<Vec<PathBuf>> {
        let all = std::fs::read_dir(folder)?.map(|entry| Ok(entry?.path()));
        all.collect()
    };
    let shared = ["etc", "var", "run", "dev", "proc", "sys", "tmp"].map(|name| image.join(name));
    let mut paths = entries(image)?;
    paths.retain(|path| !shared.contains(path));
    for folder in shared.iter().filter(|folder| folder.is_dir()) {
        std::fs::create_dir_all(root.join(folder.strip_prefix(image)?))?;
        paths.extend(entries(folder)?);
    }
    for path in paths {
        put(&path, &root.join(path.strip_prefix(image)?))?;
    }
    Ok(())
}

/// The same file, folder or link.
fn put(from: &Path, to: &Path) -> Result<()> {
    if from.is_symlink() {
        symlink(std::fs::read_link(from)?, to)?;
        return Ok(());
    }
    bind(from, to, true)
}

/// Who a container is and what it may; everything else is empty.
fn rights(spec: &Map<String, Value>, container: &Map<String, Value>) -> Result<Container> {
    let empty = Map::new();
    let context = |of: &Map<String, Value>| match of.get("securityContext") {
        Some(Value::Object(context)) => context.clone(),
        _ => empty.clone(),
    };
    let (pod, own) = (context(spec), context(container));
    let user = ["runAsUser", "runAsGroup", "runAsNonRoot", "seccompProfile"];
    let mut pods = user.to_vec();
    pods.push("supplementalGroups");
    let mut owns = user.to_vec();
    owns.extend([
        "allowPrivilegeEscalation",
        "readOnlyRootFilesystem",
        "capabilities",
    ]);
    for (what, context, known) in [("pod", &pod, pods), ("container", &own, owns)] {
        if let Some(field) = context.keys().find(|key| !known.contains(&key.as_str())) {
            bail!("securityContext.{field} of the {what} is not supported by the lab");
        }
    }
    let either = |field: &str| own.get(field).or_else(|| pod.get(field));
    let number = |field: &str| either(field).and_then(Value::as_u64).unwrap_or(0);
    let flag = |field: &str| either(field).and_then(Value::as_bool);
    let uid = number("runAsUser");
    if flag("runAsNonRoot") == Some(true) && uid == 0 {
        bail!("securityContext.runAsNonRoot, and no runAsUser: the image's user is 0");
    }
    let profile = either("seccompProfile").and_then(|p| p.get("type")?.as_str());
    if !matches!(profile, None | Some("RuntimeDefault" | "Unconfined")) {
        bail!(
            "securityContext.seccompProfile {profile:?}: the lab supports only the runtime's default"
        );
    }
    let words = |path: &str| -> Vec<String> {
        let found = own.get("capabilities").and_then(|c| c.get(path));
        let words = list(found).iter().filter_map(Value::as_str);
        words.map(str::to_owned).collect()
    };
    if words("drop") != ["ALL"] {
        bail!("securityContext.capabilities.drop: the lab supports only [ALL]");
    }
    let groups = list(pod.get("supplementalGroups"));
    Ok(Container {
        image: None,
        program: PathBuf::new(),
        arguments: Vec::new(),
        env: BTreeMap::new(),
        uid,
        gid: number("runAsGroup"),
        groups: groups.iter().filter_map(Value::as_u64).collect(),
        capabilities: words("add"),
        no_new_privileges: flag("allowPrivilegeEscalation") == Some(false),
        read_only: flag("readOnlyRootFilesystem") == Some(true),
        mounts: Vec::new(),
    })
}

fn environment(
    container: &Map<String, Value>,
    around: &Surroundings,
) -> Result<BTreeMap<String, String>> {
    let mut env = BTreeMap::new();
    for variable in list(container.get("env")) {
        let name = word(variable, "/name")?;
        let field = variable.pointer("/valueFrom/fieldRef/fieldPath");
        let value = match field.and_then(Value::as_str) {
            Some(path) => around
                .fields
                .get(path)
                .with_context(|| format!("env {name}: field {path} is not supported by the lab"))?
                .clone(),
            None => word(variable, "/value")?.to_owned(),
        };
        env.insert(name.to_owned(), value);
    }
    Ok(env)
}

/// `$(NAME)` is the value of that variable.
fn filled(word: &str, env: &BTreeMap<String, String>) -> String {
    env.iter().fold(word.to_owned(), |word, (name, value)| {
        word.replace(&format!("$({name})"), value)
    })
}

fn mounts(
    spec: &Map<String, Value>,
    container: &Map<String, Value>,
    around: &Surroundings,
) -> Result<Vec<Mount>> {
    let mut found = vec![Mount {
        from: Some(around.account.clone()),
        to: ACCOUNT.into(),
        read_only: true,
    }];
    let volumes = list(spec.get("volumes"));
    for entry in list(container.get("volumeMounts")) {
        let name = word(entry, "/name")?;
        let known = ["name", "mountPath", "readOnly"];
        let fields = object(Some(entry), "volumeMounts")?;
        if let Some(field) = fields.keys().find(|key| !known.contains(&key.as_str())) {
            bail!("volumeMounts {name}: {field} is not supported by the lab");
        }
        let volume = volumes
            .iter()
            .find(|volume| volume.get("name").and_then(Value::as_str) == Some(name))
            .with_context(|| format!("volumeMounts {name}: there is no such volume"))?;
        found.push(Mount {
            from: source(volume, around).with_context(|| format!("volume {name}"))?,
            to: word(entry, "/mountPath")?.into(),
            read_only: entry.get("readOnly") == Some(&Value::Bool(true)),
        });
    }
    Ok(found)
}

/// The folder of a volume; `None` is an empty one in memory.
fn source(volume: &Value, around: &Surroundings) -> Result<Option<PathBuf>> {
    if volume.get("configMap").is_some() {
        return Ok(Some(around.config.clone()));
    }
    if volume.get("emptyDir").is_some() {
        return Ok(None);
    }
    let path = word(volume, "/hostPath/path")?;
    let folder = around
        .host
        .get(path)
        .with_context(|| format!("hostPath {path}: the lab's nodes do not provide this path"))?;
    match volume.pointer("/hostPath/type").and_then(Value::as_str) {
        // A kubelet refuses the pod then.
        Some("Directory") if !folder.is_dir() => bail!("hostPath {path}: no such directory"),
        Some("Directory" | "DirectoryOrCreate" | "") | None => Ok(Some(folder.clone())),
        Some(other) => bail!("hostPath {path}: type {other} is not supported by the lab"),
    }
}

fn object<'a>(value: Option<&'a Value>, what: &str) -> Result<&'a Map<String, Value>> {
    let object = value.and_then(Value::as_object);
    object.with_context(|| format!("{what} is missing or not an object"))
}

fn list(value: Option<&Value>) -> &[Value] {
    value.and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

fn word<'a>(value: &'a Value, path: &str) -> Result<&'a str> {
    let found = value.pointer(path).and_then(Value::as_str);
    found.with_context(|| format!("{path} is missing or not a string in {value}"))
}

/// An absolute path below a folder.
fn under(root: &Path, path: &Path) -> PathBuf {
    root.join(path.strip_prefix("/").unwrap_or(path))
}

/// Binds a file or folder, and makes what it is bound to.
fn bind(from: &Path, to: &Path, closed: bool) -> Result<()> {
    let none: Option<&str> = None;
    if !to.exists() {
        if from.is_dir() {
            std::fs::create_dir_all(to)?;
        } else {
            std::fs::create_dir_all(to.parent().unwrap_or(to))?;
            std::fs::write(to, "")?;
        }
    }
    mount(Some(from), to, none, MsFlags::MS_BIND, none)
        .with_context(|| format!("binding {} to {}", from.display(), to.display()))?;
    if closed { read_only(to) } else { Ok(()) }
}

fn read_only(path: &Path) -> Result<()> {
    let none: Option<&str> = None;
    let flags = MsFlags::MS_REMOUNT | MsFlags::MS_BIND | MsFlags::MS_RDONLY;
    mount(none, path, none, flags, none)
        .with_context(|| format!("making {} read-only", path.display()))
}

fn memory(path: &Path) -> Result<()> {
    let kind = Some("tmpfs");
    mount(kind, path, kind, MsFlags::empty(), Some("mode=755"))
        .with_context(|| format!("mounting a tmpfs at {}", path.display()))
}

#[cfg(test)]
mod tests;
