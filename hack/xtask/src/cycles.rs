//! Import cycles: groups of product files that import each other, ignoring imports from a parent module.
//! In: the module tree, and `cycles.txt`. Out: an error for each new or grown cycle.
//! Invariant: the recorded list only shrinks. Not here: dependencies between packages (`tidy`).

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context, ensure};
use proc_macro2::{TokenStream, TokenTree};
use syn::visit::{self, Visit};

use crate::modules::{Modules, Target, imports, segments};

const LIST: &str = "hack/xtask/cycles.txt";
const HEADER: &str = "# Groups of files that import each other. Never add to this list; `cargo run -p xtask -- cycles` shrinks it.\n";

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
        let files: Files<'_> = others.filter_map(|other| file(&other)).collect();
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

/// The list of the current cycles. Fails unless each is part of one in `recorded`.
fn shrunk(modules: &Modules, recorded: &str) -> anyhow::Result<String> {
    let groups = recorded.split("\n\n");
    let recorded: Vec<Files<'_>> = groups
        .map(|group| group.lines().map(Path::new).collect())
        .collect();
    let graph = graph(modules);
    let (mut list, mut new) = (HEADER.to_owned(), String::new());
    for cycle in cycles(&graph) {
        list.push('\n');
        list.extend(cycle.iter().map(|file| format!("{}\n", file.display())));
        if !recorded.iter().any(|known| cycle.is_subset(known)) {
            new.push('\n');
            for (file, imports) in graph.iter().filter(|(file, _)| cycle.contains(*file)) {
                new += &format!("{} imports {:?}\n", file.display(), imports & &cycle);
            }
        }
    }
    ensure!(
        new.is_empty(),
        "new or grown import cycles; move what the files share into its own file:\n{new}"
    );
    Ok(list)
}

/// Removes the files that have left their cycle from the list.
pub(crate) fn shrink(top: &Path) -> anyhow::Result<()> {
    let recorded =
        std::fs::read_to_string(top.join(LIST)).with_context(|| format!("cannot read {LIST}"))?;
    let list = shrunk(&Modules::read(top)?, &recorded)?;
    std::fs::write(top.join(LIST), list).with_context(|| format!("cannot write {LIST}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::top;

    #[test]
    fn the_product_has_only_the_recorded_import_cycles() {
        let recorded = std::fs::read_to_string(top().join(LIST)).unwrap();
        let current = shrunk(&Modules::read(&top()).unwrap(), &recorded).unwrap();
        assert!(
            current == recorded,
            "a cycle has shrunk: run `cargo run -p xtask -- cycles`"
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
            let error = shrunk(&with(b), "").expect_err(b).to_string();
            assert!(error.contains("crates/x/src/b.rs imports"), "{error}");
        }
    }

    #[test]
    fn parents_tests_comments_and_other_crates_close_no_cycle() {
        let b = "use crate::Root; use other::{a::A};\n/// [`crate::a::A`]\nfn f() {} #[cfg(test)] use crate::a::A;";
        assert_eq!(shrunk(&with(b), "").unwrap(), HEADER);
    }

    #[test]
    fn a_recorded_cycle_can_shrink_but_not_grow() {
        let two = format!("{HEADER}\ncrates/x/src/a.rs\ncrates/x/src/b.rs\n");
        let three = format!("{two}crates/x/src/c.rs\n");
        assert_eq!(shrunk(&with("use crate::a::A;"), &three).unwrap(), two);
        assert_eq!(shrunk(&with("use crate::c::C;"), &three).unwrap(), three);
        assert!(shrunk(&with("use crate::c::C;"), &two).is_err());
    }
}
