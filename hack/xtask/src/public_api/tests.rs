//! The released items still exist, and the listing distinguishes a break from a refactoring.

use super::*;
use crate::top;

#[test]
fn released_public_items_still_exist() {
    let current = Listing::new(&Modules::read(&top()).unwrap()).lines();
    let mut lost = String::new();
    for (line, list) in recorded(&top()).unwrap() {
        if !current.contains(&line) {
            lost += &format!("{list}: {line}\n");
        }
    }
    assert!(
        lost.is_empty(),
        "released items were removed or changed; keep them, or re-export them at their old paths:\n{lost}"
    );
}

#[test]
fn every_release_has_a_list_of_public_items() {
    let releases = std::fs::read_dir(top().join("test/compat/releases")).unwrap();
    for release in releases.map(|file| file.unwrap().file_name()) {
        assert!(
            top().join(LISTS).join(&release).exists(),
            "{LISTS} lacks {release:?}"
        );
    }
}

const RELEASE: &str = r#"
    mod plan {
        #[derive(Clone)] pub struct Plan { pub name: String, secret: u8 }
        pub fn plan(time: std::time::Duration) -> Plan {}
        pub fn unreachable() {}
    }
    mod methods { impl crate::Plan { pub fn len(&self) -> usize {} fn private() {} } }
    pub use plan::{Plan, plan};
    pub enum Mode { Build, Adopt { leave: bool } }
    pub trait Sink { fn write(&mut self); }
    #[kube(kind = "Route")] pub struct Spec;
"#;

/// The lines of [`RELEASE`] that are missing from crate `a`, which may use crate `b`.
fn lost(a: &str, b: &str) -> Vec<String> {
    let lines =
        |a, b| Listing::new(&Modules::of(&[("a/src/lib.rs", a), ("b/src/lib.rs", b)])).lines();
    Vec::from_iter(&lines(RELEASE, "") - &lines(a, b))
}

#[test]
fn a_removed_hidden_or_changed_item_is_found() {
    for (old, new, line) in [
        ("{Plan, plan}", "Plan", "a::plan fn(Duration)->Plan"),
        ("Duration", "Instant", "a::plan fn(Duration)->Plan"),
        ("pub name", "pub(crate) name", "a::Plan.name String"),
        ("Clone", "Debug", "a::Plan impl Clone"),
        ("&self", "&mut self", "a::Plan::len fn(&self)->usize"),
        (
            "pub fn len",
            "#[cfg(test)] pub fn len",
            "a::Plan::len fn(&self)->usize",
        ),
        ("Build", "Build(u8)", "a::Mode::Build variant"),
        ("bool", "u8", "a::Mode::Adopt.leave bool"),
        ("write", "send", "a::Sink::write fn(&mut self)"),
        ("Route", "Path", "a::Route struct"),
    ] {
        let lost = lost(&RELEASE.replace(old, new), "");
        assert_eq!(lost.first().map(String::as_str), Some(line), "{new}");
    }
}

#[test]
fn refactorings_lose_nothing() {
    let none: [&str; 0] = [];
    assert_eq!(lost("pub use b::*;", RELEASE), none);
    for (old, new) in [
        ("time: std::time::Duration", "mut delay: Duration,"),
        ("secret", "other"),
        ("private", "other"),
        ("unreachable", "other"),
        ("pub enum Mode", "pub use Kind as Mode; pub enum Kind"),
        ("pub enum Mode", "pub type Mode = Kind; pub enum Kind"),
        ("#[derive(Clone)]", "impl Clone for Plan {}"),
    ] {
        assert_eq!(lost(&RELEASE.replace(old, new), ""), none, "{new}");
    }
}
