//! Import cycles: groups of product files that import each other, ignoring imports from a parent module.
//! In: the module tree. Out: a description of each cycle.
//! Not here: dependencies between packages (`tidy`).

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use proc_macro2::{TokenStream, TokenTree};
use syn::visit::{self, Visit};

use crate::modules::{Modules, Target, imports, segments};

type Files<'a> = BTreeSet<&'a Path>;
type Graph<'a> = BTreeMap<&'a Path, Files<'a>>;

/// The paths in a module's code that may start with a module.
#[derive(Default)]
struct Paths(BTreeSet<Vec<String>>);

impl Paths {
    /// Macro arguments are not parsed, so this looks for `a::b::` in their tokens.
    fn scan(&mut self, tokens: TokenStream) {
        let tokens: Vec<TokenTree> = tokens.into_iter().collect();
        let (mut rest, mut path) = (tokens.as_slice(), Vec::new());
        while let [first, tail @ ..] = rest {
            if let [
                TokenTree::Ident(name),
                TokenTree::Punct(a),
                TokenTree::Punct(b),
                tail @ ..,
            ] = rest
                && [a.as_char(), b.as_char()] == [':'; 2]
            {
                path.push(name.to_string());
                rest = tail;
                continue;
            }
            self.0.insert(std::mem::take(&mut path));
            if let TokenTree::Group(group) = first {
                self.scan(group.stream());
            }
            rest = tail;
        }
    }
}

impl<'a> Visit<'a> for Paths {
    fn visit_item_use(&mut self, item: &'a syn::ItemUse) {
        self.0
            .extend(imports(&item.tree, &[]).into_iter().map(|(_, path)| path));
    }

    fn visit_path(&mut self, path: &'a syn::Path) {
        let mut prefix = segments(path);
        prefix.pop();
        self.0.insert(prefix);
        visit::visit_path(self, path);
    }

    fn visit_macro(&mut self, call: &'a syn::Macro) {
        self.visit_path(&call.path);
        self.scan(call.tokens.clone());
    }
}

/// The innermost module that a path names.
fn imported(modules: &Modules, from: &str, path: &[String]) -> Option<String> {
    let prefixes = (1..=path.len()).rev().filter_map(|end| path.get(..end));
    let mut targets = prefixes.flat_map(|prefix| modules.resolve(from, prefix));
    targets.find_map(|target| match target {
        Target::Module(module) => Some(module),
        Target::Item(..) => None,
    })
}

fn graph(modules: &Modules) -> Graph<'_> {
    let mut graph = Graph::new();
    for (name, module) in &modules.0 {
        let mut paths = Paths::default();
        module.items.iter().for_each(|item| paths.visit_item(item));
        let file = |name: &str| Some(modules.0.get(name)?.file.as_path());
        let parents = name
            .match_indices("::")
            .filter_map(|(end, _)| name.get(..end));
        let ignored: Files<'_> = parents.chain([name.as_str()]).filter_map(file).collect();
        let others = paths
            .0
            .iter()
            .filter_map(|path| imported(modules, name, path));
        let others = others.filter(|other| other.split("::").next() == name.split("::").next());
        // A module re-exports its released items from compat.rs, and the lint `deprecated` forbids calls.
        let files = others.filter_map(|other| file(&other));
        let files: Files<'_> = files.filter(|file| !file.ends_with("compat.rs")).collect();
        graph
            .entry(&module.file)
            .or_default()
            .extend(&files - &ignored);
    }
    graph
}

fn cycles<'a>(graph: &Graph<'a>) -> BTreeSet<Files<'a>> {
    let mut reachable = Graph::new();
    for &start in graph.keys() {
        let (seen, mut pending) = (reachable.entry(start).or_default(), vec![start]);
        while let Some(file) = pending.pop() {
            let next = graph.get(file).into_iter().flatten().copied();
            pending.extend(next.filter(|next| seen.insert(*next)));
        }
    }
    let groups = reachable.iter().map(|(file, others)| {
        let returns = |other: &&Path| reachable.get(*other).is_some_and(|all| all.contains(file));
        others
            .iter()
            .copied()
            .filter(returns)
            .collect::<Files<'a>>()
    });
    groups.filter(|group| !group.is_empty()).collect()
}

/// The imports of each file that is part of a cycle.
fn describe(modules: &Modules) -> String {
    let (graph, mut text) = (graph(modules), String::new());
    for cycle in cycles(&graph) {
        for (file, imports) in graph.iter().filter(|(file, _)| cycle.contains(*file)) {
            text += &format!("{} imports {:?}\n", file.display(), imports & &cycle);
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::top;

    #[test]
    fn the_product_has_no_import_cycle() {
        let found = describe(&Modules::read(&top()).unwrap());
        assert!(
            found.is_empty(),
            "move what these files share into its own file:\n{found}"
        );
    }

    /// `a` imports `b` and its own child, and `c` imports `a`.
    fn with(b: &str) -> Modules {
        Modules::of(&[
            ("x/src/lib.rs", "mod a; mod b; mod c; use b::B;"),
            ("x/src/a.rs", "mod child; use child::C; use crate::b::B;"),
            ("x/src/a/child.rs", "use super::A;"),
            ("x/src/b.rs", b),
            ("x/src/c.rs", "use crate::a::A;"),
        ])
    }

    #[test]
    fn every_form_of_import_closes_a_cycle() {
        for b in [
            "use crate::a::A;",
            "use super::{a::{self as other}};",
            "use crate::a::*;",
            "use super::*; type T = Vec<a::A>;",
            "fn f() { use crate::a::A; }",
            "fn f() { crate::a::A::new(); }",
            "fn f() { vec![(1, crate::a::f())]; }",
            "mod inline { use super::super::a::A; }",
            "use crate::c::C;",
        ] {
            let error = describe(&with(b));
            assert!(error.contains("crates/x/src/b.rs imports"), "{error}");
        }
    }

    #[test]
    fn parents_tests_comments_and_other_crates_close_no_cycle() {
        let b = "use crate::Root; use other::{a::A};\n/// [`crate::a::A`]\nfn f() {} #[cfg(test)] use crate::a::A;";
        assert_eq!(describe(&with(b)), "");
    }
}
