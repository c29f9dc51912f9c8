//! Images of the daemons, without a container engine: root file systems, an OCI image layout, bills of materials, checksums.
//!
//! In: a folder of built programs, this Debian machine's packages. Out: in a folder, `root/IMAGE` for each image, `oci` (OCI image
//! layout 1.0, one manifest an image), `IMAGE.spdx.json`, `SHA256SUMS`. Invariant: the same programs and packages give the same bytes,
//! whenever and wherever it runs. Not here: building the programs (`hack/image`).

mod cni;
mod layers;
mod layout;
mod notices;
mod root;
mod spdx;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use self::layout::Layout;
use self::root::Root;

/// What one image is made of.
pub(crate) struct Image {
    /// Its name.
    pub(crate) name: &'static str,
    /// Our programs in it. The first is the entry point.
    programs: &'static [&'static str],
    /// Programs of Debian's that it runs.
    tools: &'static [&'static str],
    /// Programs that only some versions of a package have.
    optional_tools: &'static [&'static str],
    /// Debian packages that it needs whole, but for documents; `{python}` is this machine's, as `python3.11`.
    packages: &'static [&'static str],
    /// Further files of Debian's packages; `{arch}` is this machine's.
    files: &'static [&'static str],
    /// Files of our own: path below the root, and content.
    texts: &'static [(&'static str, &'static str)],
    /// Symbolic links: path below the root, and target.
    links: &'static [(&'static str, &'static str)],
}

impl Image {
    const EMPTY: Self = Self {
        name: "",
        programs: &[],
        tools: &[],
        optional_tools: &[],
        packages: &[],
        files: &[],
        texts: &[],
        links: &[],
    };
}

/// vtysh asks PAM. Debian's file leaves the account check to files that the image lacks, so vtysh would warn at each call.
const PAM: (&str, &str) = (
    "etc/pam.d/frr",
    "auth sufficient pam_permit.so\naccount sufficient pam_permit.so\n",
);

/// The images of the daemons. The `noverlay` command is included next to an agent, for troubleshooting.
const IMAGES: [Image; 3] = [
    Image {
        name: "cluster-manager",
        programs: &["cluster-manager"],
        ..Image::EMPTY
    },
    Image {
        name: "node-agent",
        programs: &["node-agent", "noverlay"],
        tools: &[
            "/usr/sbin/nft",
            "/usr/bin/ovs-ofctl",
            "/usr/sbin/xtables-nft-multi",
            "/usr/sbin/xtables-legacy-multi",
        ],
        // With all extensions, to read the host's rules.
        packages: &["iptables"],
        ..Image::EMPTY
    },
    // Of one version of FRR: that which this machine has, as the node's has to be.
    Image {
        name: "frr-agent",
        programs: &["frr-agent"],
        tools: &["/usr/bin/vtysh", "/usr/bin/python3"],
        packages: &["lib{python}-minimal", "lib{python}-stdlib"],
        files: &[
            "/usr/lib/frr/frr-reload.py",
            "/usr/lib/{arch}-linux-gnu/security/pam_permit.so",
        ],
        texts: &[PAM],
        ..Image::EMPTY
    },
];

/// Makes all images of `programs` in `to`, which is made anew; `commit` is what they are built of.
///
/// # Errors
/// A program, a package or a file that is not there; what cannot be written.
pub(crate) fn make(top: &Path, programs: &Path, to: &Path, commit: &str) -> Result<()> {
    let mut layout = Layout::new(&to.join("oci"))?;
    let (mut made, images) = (Vec::new(), IMAGES.iter().chain(&cni::IMAGES));
    let roots = images
        .clone()
        .map(|image| root_of(image, programs, &to.join("root")));
    let roots = roots.collect::<Result<Vec<_>>>()?;
    let mut labels = Vec::new();
    for (image, root) in images.clone().zip(&roots) {
        let bill = to.join(format!("{}.spdx.json", image.name));
        let crates = spdx::crates(top, image.programs)?;
        let text = spdx::bill(image.name, commit, &root.packages, &crates)?;
        std::fs::write(&bill, text).with_context(|| format!("cannot write {}", bill.display()))?;
        labels.push(notices::add(top, root.folder(), &bill)?);
        made.push(bill);
    }
    let layers = layers::split(&Vec::from_iter(roots.iter().map(Root::folder)))?;
    for (((image, root), layers), labels) in images.zip(roots).zip(layers).zip(labels) {
        let size = layout.add(image, &root, &layers, commit, labels)?;
        said(image, &root, size);
    }
    made.extend(layout.finish()?);
    sums(to, &made)
}

/// Makes the root file systems of the daemons' images alone, in `to/root`: what a lab needs of them.
///
/// # Errors
/// As of [`make`].
pub(crate) fn roots(programs: &Path, to: &Path) -> Result<()> {
    let each = |image| root_of(image, programs, &to.join("root")).map(drop);
    IMAGES.iter().try_for_each(each)
}

/// The root file system of one image, in a folder of its name.
///
/// # Errors
/// As of [`make`].
fn root_of(image: &Image, programs: &Path, to: &Path) -> Result<Root> {
    let mut root = Root::new(&to.join(image.name))?;
    for program in image.programs {
        root.program(&programs.join(program))?;
    }
    for file in image.tools {
        root.tool(Path::new(file))?;
    }
    let optional = image.optional_tools.iter().map(Path::new);
    for file in optional.filter(|file| file.exists()) {
        root.tool(file)?;
    }
    for package in image.packages {
        root.package(&package.replace("{python}", &python()?))?;
    }
    for file in image.files {
        root.file(Path::new(&file.replace("{arch}", std::env::consts::ARCH)))?;
    }
    // Newer versions of libyang, which FRR uses, load their own schemas from files.
    if root.packages.keys().any(|name| name.starts_with("libyang")) {
        for entry in std::fs::read_dir("/usr/share/yang/modules/libyang")
            .into_iter()
            .flatten()
        {
            root.file(&entry?.path())?;
        }
    }
    root.finish()?;
    // After the common files, which these may replace.
    for (place, text) in image.texts {
        root.text(place, text)?;
    }
    if image.name == "frr" && bgpd_preload::bfdd::is_supported() {
        root.text(
            "usr/lib/frr/bfd-silent-delete.so",
            bgpd_preload::bfdd::BYTES,
        )?;
    }
    if image.name == "frr" && bgpd_preload::restart::is_supported() {
        root.text(
            "usr/lib/frr/graceful-restart.so",
            bgpd_preload::restart::BYTES,
        )?;
    }
    if image.name == "frr" && bgpd_preload::is_needed() {
        root.text("usr/lib/frr/bfd-optional.so", bgpd_preload::BYTES)?;
    }
    if let Some(plugins) = std::env::var_os("NOVERLAY_CNI_PLUGINS")
        .filter(|path| !path.is_empty() && image.name == "node-setup")
    {
        cni::add_plugins(&mut root, Path::new(&plugins))?;
    }
    for (place, target) in image.links {
        std::os::unix::fs::symlink(target, root.folder().join(place))
            .with_context(|| format!("cannot make {place}"))?;
    }
    Ok(root)
}

/// The file name of this machine's python3.
fn python() -> Result<String> {
    let path = std::fs::canonicalize("/usr/bin/python3").context("there is no python3")?;
    let name = path.file_name().and_then(|name| name.to_str());
    Ok(name.context("python3 has no name")?.to_owned())
}

#[expect(
    clippy::print_stdout,
    reason = "what a person who builds it wants to see"
)]
fn said(image: &Image, root: &Root, compressed: u64) {
    let mib = |bytes: u64| format!("{}.{} MiB", bytes >> 20, ((bytes & 0xf_ffff) * 10) >> 20);
    println!(
        "{}: {} files, {}, compressed {}",
        image.name,
        root.files(),
        mib(root.bytes()),
        mib(compressed)
    );
}

/// `SHA256SUMS` of files, by their place in the folder, as sha256sum(1) reads it.
fn sums(to: &Path, files: &[PathBuf]) -> Result<()> {
    let mut lines = Vec::new();
    for file in files {
        let bytes =
            std::fs::read(file).with_context(|| format!("cannot read {}", file.display()))?;
        let place = file.strip_prefix(to).unwrap_or(file);
        lines.push(format!("{}  {}\n", layout::digest(&bytes), place.display()));
    }
    lines.sort();
    std::fs::write(to.join("SHA256SUMS"), lines.concat()).context("cannot write SHA256SUMS")
}
