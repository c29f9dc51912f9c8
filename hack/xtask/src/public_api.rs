//! Lists the libraries' public Rust items, and records those of a release.
//! In: the module tree. Out: a line for each path, field, variant, method and implemented trait, with its signature.
//! Invariant: moving an item behind a re-export changes no line.
//! Not here: additions that can break a caller (a field, a variant, a required method), auto traits, and values of constants.

mod describe;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context, ensure};
use syn::{Item, Type};

use crate::modules::{Modules, Target, segments};

const LISTS: &str = "test/compat/public-api";

struct Listing<'a> {
    modules: &'a Modules,
    /// What `impl` blocks add to each type.
    implemented: BTreeMap<Target, Vec<String>>,
    /// A line for each public path.
    paths: BTreeSet<String>,
    /// For each member of a type, a line for each path of that type.
    members: BTreeMap<(Target, String), BTreeSet<String>>,
}

impl<'a> Listing<'a> {
    fn new(modules: &'a Modules) -> Self {
        let mut listing = Self {
            modules,
            implemented: BTreeMap::new(),
            paths: BTreeSet::new(),
            members: BTreeMap::new(),
        };
        for (name, module) in &modules.0 {
            for item in &module.items {
                if let Item::Impl(block) = item
                    && let Some(target) = listing.definition(name, &block.self_ty)
                {
                    listing
                        .implemented
                        .entry(target)
                        .or_default()
                        .extend(describe::implemented(block));
                }
            }
        }
        for (name, module) in &modules.0 {
            if !name.contains("::") && module.file.ends_with("lib.rs") {
                listing.add_module(name, name, &[]);
            }
        }
        listing
    }

    /// The struct or enum that a type names, through any aliases.
    fn definition(&self, module: &str, name: &Type) -> Option<Target> {
        let Type::Path(name) = name else { return None };
        let target = self.modules.resolve(module, &segments(&name.path)).pop()?;
        Some(self.unaliased(target))
    }

    fn unaliased(&self, target: Target) -> Target {
        if let (Target::Item(module, _), Some(Item::Type(alias))) =
            (&target, self.modules.item(&target))
        {
            return self.definition(module, &alias.ty).unwrap_or(target);
        }
        target
    }

    fn add_module(&mut self, path: &str, module: &str, parents: &[&str]) {
        self.paths.insert(format!("{path} mod"));
        if parents.contains(&module) {
            return;
        }
        for (name, targets) in self.modules.exports(module) {
            let path = format!("{path}::{name}");
            if targets.is_empty() {
                self.paths.insert(format!("{path} use"));
            }
            for target in targets {
                match &target {
                    Target::Module(child) => {
                        self.add_module(&path, child, &[parents, &[module]].concat())
                    }
                    Target::Item(..) => self.add_item(&path, &self.unaliased(target)),
                }
            }
        }
    }

    fn add_item(&mut self, path: &str, target: &Target) {
        let Some((kind, mut members)) = self.modules.item(target).and_then(describe::item) else {
            return;
        };
        self.paths.insert(format!("{path} {kind}"));
        members.extend(self.implemented.get(target).into_iter().flatten().cloned());
        for member in members {
            let line = format!("{path}{member}");
            self.members
                .entry((target.clone(), member))
                .or_default()
                .insert(line);
        }
    }

    fn lines(self) -> BTreeSet<String> {
        self.paths
            .into_iter()
            .chain(self.members.into_values().flatten())
            .collect()
    }
}

/// Each recorded line, and the name of its list.
fn recorded(top: &Path) -> anyhow::Result<BTreeMap<String, String>> {
    let mut recorded = BTreeMap::new();
    for file in
        std::fs::read_dir(top.join(LISTS)).with_context(|| format!("cannot list {LISTS}"))?
    {
        let file = file?;
        let name = file.file_name().to_string_lossy().into_owned();
        let text = std::fs::read_to_string(file.path())
            .with_context(|| format!("cannot read {LISTS}/{name}"))?;
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        recorded.extend(lines.map(|line| (line.to_owned(), name.clone())));
    }
    Ok(recorded)
}

/// Records the items of the release in `sources` that no list has yet. Prints those that this checkout already lacks.
pub(crate) fn record(top: &Path, release: &str, sources: &Path) -> anyhow::Result<()> {
    let file = top.join(LISTS).join(format!("{release}.txt"));
    ensure!(
        !file.exists(),
        "{LISTS}/{release}.txt exists, and a release's list never changes"
    );
    let (recorded, current) = (recorded(top)?, Listing::new(&Modules::read(top)?).lines());
    let modules = Modules::read(sources)?;
    let released = Listing::new(&modules);
    let paths = released
        .paths
        .into_iter()
        .map(|line| BTreeSet::from([line]));
    let mut kept = BTreeSet::new();
    // One path is enough to protect a member, because the type's other paths have their own lines.
    for lines in paths.chain(released.members.into_values()) {
        if lines.iter().any(|line| recorded.contains_key(line)) {
            continue;
        }
        if let Some(line) = lines.intersection(&current).next() {
            kept.insert(format!("{line}\n"));
        } else if let Some(line) = lines.first() {
            eprintln!("removed or changed, so not recorded: {line}");
        }
    }
    let mut text = format!(
        "# The public Rust items of release {release} that no earlier list has. Do not edit.\n"
    );
    text.extend(kept);
    std::fs::write(&file, text).with_context(|| format!("cannot write {}", file.display()))
}
