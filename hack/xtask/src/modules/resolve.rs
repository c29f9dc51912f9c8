//! Follows paths through imports, renames and globs. One name can refer to several items, such as a module and a function.

use std::collections::BTreeSet;

use super::{Binding, Modules, Source, Target};

impl Modules {
    /// What `path` refers to in `module`. It is empty for third-party items.
    pub(crate) fn resolve(&self, module: &str, path: &[String]) -> Vec<Target> {
        self.follow(module, path, false, &[])
    }

    /// The public names of a module, and what each refers to.
    pub(crate) fn exports(&self, module: &str) -> BTreeSet<(String, Vec<Target>)> {
        let mut exports = BTreeSet::new();
        let (mut pending, mut seen) = (vec![module.to_owned()], BTreeSet::new());
        while let Some(module) = pending.pop() {
            for binding in self.bindings(&module).filter(|binding| binding.is_public) {
                let is_glob = binding.name == "*";
                let targets = self.targets(&module, binding, !is_glob, &[]);
                if is_glob {
                    pending.extend(module_among(targets).filter(|next| seen.insert(next.clone())));
                } else {
                    exports.insert((binding.name.clone(), targets));
                }
            }
        }
        exports
    }

    pub(crate) fn item(&self, target: &Target) -> Option<&syn::Item> {
        let Target::Item(module, index) = target else {
            return None;
        };
        self.0.get(module)?.items.get(*index)
    }

    fn bindings(&self, module: &str) -> std::slice::Iter<'_, Binding> {
        self.0
            .get(module)
            .map(|module| module.bindings.iter())
            .unwrap_or_default()
    }

    /// `active` has the imports that are being followed, since `use plan::plan` would otherwise refer to itself.
    fn targets(
        &self,
        module: &str,
        binding: &Binding,
        only_public: bool,
        active: &[&Binding],
    ) -> Vec<Target> {
        match &binding.source {
            Source::Defined(target) => vec![target.clone()],
            Source::Imported(_) if active.iter().any(|other| std::ptr::eq(*other, binding)) => {
                Vec::new()
            }
            Source::Imported(path) => {
                self.follow(module, path, only_public, &[active, &[binding]].concat())
            }
        }
    }

    fn follow(
        &self,
        module: &str,
        path: &[String],
        only_public: bool,
        active: &[&Binding],
    ) -> Vec<Target> {
        let Some((name, prefix)) = path.split_last() else {
            return Vec::new();
        };
        if !prefix.is_empty() {
            let parent = module_among(self.follow(module, prefix, false, active));
            return parent.map_or_else(Vec::new, |parent| {
                self.lookup(&parent, name, only_public, active)
            });
        }
        let mut found = self.lookup(module, name, only_public, active);
        if self.0.contains_key(name) && module_among(found.clone()).is_none() {
            found.push(Target::Module(name.clone()));
        }
        found
    }

    fn lookup(
        &self,
        module: &str,
        name: &str,
        only_public: bool,
        active: &[&Binding],
    ) -> Vec<Target> {
        let keyword = match name {
            "self" => Some(module),
            "crate" => module.split("::").next(),
            "super" => module.rsplit_once("::").map(|(parent, _)| parent),
            _ => None,
        };
        if let Some(module) = keyword {
            return vec![Target::Module(module.to_owned())];
        }
        let (mut named, mut globbed) = (Vec::new(), Vec::new());
        for binding in self
            .bindings(module)
            .filter(|b| b.is_public || !only_public)
        {
            if binding.name == name {
                named.extend(self.targets(module, binding, only_public, active));
            } else if binding.name == "*"
                && let Some(other) = module_among(self.targets(module, binding, false, active))
            {
                globbed.extend(self.lookup(
                    &other,
                    name,
                    only_public,
                    &[active, &[binding]].concat(),
                ));
            }
        }
        if named.is_empty() { globbed } else { named }
    }
}

fn module_among(targets: Vec<Target>) -> Option<String> {
    targets.into_iter().find_map(|target| match target {
        Target::Module(module) => Some(module),
        Target::Item(..) => None,
    })
}
