//! The module tree of the packages in `crates/` and `cmd/`, parsed without compiling them.
//! In: a checkout. Out: each module's file, items and imports, and what a path refers to.
//! Invariant: nothing under `#[cfg(test)]` is included. Not here: third-party crates.

mod generated;
mod resolve;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::Context;
use quote::ToTokens;
use syn::parse::{ParseStream, Parser};
use syn::{Attribute, Item, UseTree, Visibility};

/// Modules by path, such as `model::names`.
#[derive(Default)]
pub(crate) struct Modules(pub(crate) BTreeMap<String, Module>);

pub(crate) struct Module {
    /// Relative to the checkout.
    pub(crate) file: PathBuf,
    pub(crate) items: Vec<Item>,
    bindings: Vec<Binding>,
}

/// A name in a module. A glob import has the name `*`.
struct Binding {
    name: String,
    is_public: bool,
    source: Source,
}

enum Source {
    Defined(Target),
    Imported(Vec<String>),
}

/// What a path refers to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Target {
    Module(String),
    /// A module, and an index into its items.
    Item(String, usize),
}

impl Modules {
    /// Reads each package's library, or its program if it has none.
    pub(crate) fn read(top: &Path) -> anyhow::Result<Self> {
        let mut modules = Self::default();
        for group in ["crates", "cmd"] {
            let packages = std::fs::read_dir(top.join(group));
            for package in
                packages.with_context(|| format!("cannot list {}/{group}", top.display()))?
            {
                let name = package?.file_name().to_string_lossy().into_owned();
                let directory = Path::new(group).join(&name).join("src");
                let roots = ["lib.rs", "main.rs"].map(|root| directory.join(root));
                if let Some(file) = roots.iter().find(|file| top.join(file).exists()) {
                    modules.add(
                        top,
                        &name.replace('-', "_"),
                        file,
                        &directory,
                        parse(top, file)?,
                    )?;
                }
            }
        }
        Ok(modules)
    }

    /// Adds a module and its descendants, whose files are in `directory`.
    fn add(
        &mut self,
        top: &Path,
        path: &str,
        file: &Path,
        directory: &Path,
        mut items: Vec<Item>,
    ) -> anyhow::Result<()> {
        items.retain(|item| !is_test(item));
        let generated = generated::items(&items);
        items.extend(
            generated.with_context(|| format!("cannot expand the macros of {}", file.display()))?,
        );
        let mut bindings = Vec::new();
        let mut bind = |name, visibility: &Visibility, source| {
            bindings.push(Binding {
                name,
                is_public: is_public(visibility),
                source,
            });
        };
        for (index, item) in items.iter_mut().enumerate() {
            if let Item::Mod(child) = item {
                let name = child.ident.to_string();
                let (path, directory) = (format!("{path}::{name}"), directory.join(&name));
                if let Some((_, items)) = child.content.take() {
                    self.add(top, &path, file, &directory, items)?;
                } else {
                    let file = directory.with_extension("rs");
                    self.add(top, &path, &file, &directory, parse(top, &file)?)?;
                }
                bind(name, &child.vis, Source::Defined(Target::Module(path)));
            } else if let Item::Use(import) = item {
                for (name, path) in imports(&import.tree, &[]) {
                    bind(name, &import.vis, Source::Imported(path));
                }
            } else if let Item::Impl(block) = item {
                block.items.retain(|member| !is_test(member));
            } else if let Some((name, visibility)) = declaration(item) {
                let target = Target::Item(path.to_owned(), index);
                bind(name.to_string(), visibility, Source::Defined(target));
            }
        }
        let file = file.to_owned();
        self.0.insert(
            path.to_owned(),
            Module {
                file,
                items,
                bindings,
            },
        );
        Ok(())
    }

    /// A checkout with these files below `crates/`.
    #[cfg(test)]
    pub(crate) fn of(files: &[(&str, &str)]) -> Self {
        let top = tempfile::tempdir().unwrap();
        std::fs::create_dir(top.path().join("cmd")).unwrap();
        for (file, text) in files {
            let file = top.path().join("crates").join(file);
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, text).unwrap();
        }
        Self::read(top.path()).unwrap()
    }
}

fn parse(top: &Path, file: &Path) -> anyhow::Result<Vec<Item>> {
    let context = || format!("cannot read {}", file.display());
    let text = std::fs::read_to_string(top.join(file)).with_context(context)?;
    Ok(syn::parse_file(&text).with_context(context)?.items)
}

fn is_test(item: &impl ToTokens) -> bool {
    let attributes = |input: ParseStream<'_>| {
        let attributes = Attribute::parse_outer(input)?;
        input
            .parse::<proc_macro2::TokenStream>()
            .map(|_| attributes)
    };
    let attributes = attributes.parse2(item.to_token_stream());
    attributes.iter().flatten().any(|attribute| {
        attribute.path().is_ident("cfg")
            && attribute
                .parse_args()
                .is_ok_and(|word: syn::Ident| word == "test")
    })
}

pub(crate) fn is_public(visibility: &Visibility) -> bool {
    matches!(visibility, Visibility::Public(_))
}

pub(crate) fn segments(path: &syn::Path) -> Vec<String> {
    path.segments.iter().map(|s| s.ident.to_string()).collect()
}

#[expect(clippy::wildcard_enum_match_arm, reason = "syn's enums are open")]
fn declaration(item: &Item) -> Option<(&syn::Ident, &Visibility)> {
    Some(match item {
        Item::Const(item) => (&item.ident, &item.vis),
        Item::Enum(item) => (&item.ident, &item.vis),
        Item::Fn(item) => (&item.sig.ident, &item.vis),
        Item::Static(item) => (&item.ident, &item.vis),
        Item::Struct(item) => (&item.ident, &item.vis),
        Item::Trait(item) => (&item.ident, &item.vis),
        Item::Type(item) => (&item.ident, &item.vis),
        _ => return None,
    })
}

/// The names that a `use` introduces, and their paths.
pub(crate) fn imports(tree: &UseTree, prefix: &[String]) -> Vec<(String, Vec<String>)> {
    let with = |name: &syn::Ident| {
        let last = (name != "self" || prefix.is_empty()).then(|| name.to_string());
        prefix.iter().cloned().chain(last).collect::<Vec<_>>()
    };
    match tree {
        UseTree::Path(path) => imports(&path.tree, &with(&path.ident)),
        UseTree::Name(name) => {
            let path = with(&name.ident);
            vec![(path.last().cloned().unwrap_or_default(), path)]
        }
        UseTree::Rename(name) => vec![(name.rename.to_string(), with(&name.ident))],
        UseTree::Glob(_) => vec![("*".to_owned(), prefix.to_vec())],
        UseTree::Group(group) => group
            .items
            .iter()
            .flat_map(|tree| imports(tree, prefix))
            .collect(),
    }
}
