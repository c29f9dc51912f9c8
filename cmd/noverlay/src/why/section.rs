//! The sections of docs/troubleshooting.md that `why` and `check` link to.
//! In: nothing, or a cause. Out: a link.
//! Invariant: a section is made only here, so a test can verify that each has its heading.
//! Not here: the sections of the diagnosis' causes (`diagnosis::advice`).

/// The anchor of a heading.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Section(&'static str);

impl Section {
    pub(crate) const START: Self = Self("pods-on-two-nodes-cannot-reach-each-other");
    pub(crate) const POD: Self = Self("a-pod-does-not-start");
    pub(crate) const KERNEL_ROUTE: Self = Self("a-route-is-missing-from-the-kernel");
    pub(crate) const OVN_ROUTE: Self = Self("a-route-is-missing-from-ovn");
    pub(crate) const EXTERNAL: Self = Self("pods-cannot-reach-external-hosts");
    pub(crate) const NEW_NODE: Self = Self("a-new-node-gets-no-configuration");
    pub(crate) const CRDS: Self = Self("a-crd-is-missing-or-outdated");
    pub(crate) const DAEMONS: Self = Self("a-daemon-is-not-ready");
    pub(crate) const CONFIGURATION: Self = Self("the-configuration-is-not-in-effect");
    pub(crate) const OVN_KUBERNETES: Self = Self("ovn-kubernetes-prevents-the-switch");
    pub(crate) const FRR_K8S: Self = Self("frr-k8s-is-missing-or-does-not-listen");
    pub(crate) const FRR_CONFLICT: Self = Self("frr-rejects-the-configuration");
    pub(crate) const MESH: Self = Self("the-full-mesh-is-too-large");
    pub(crate) const SEGMENTS: Self = Self("nodes-are-on-different-segments");

    pub(crate) fn of_cause(cause: &str) -> Self {
        Self(crate::diagnosis::advice(cause).1)
    }

    pub(crate) fn link(self) -> String {
        format!("docs/troubleshooting.md#{}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};

    use super::Section;

    fn assert_exists(link: &str) {
        let (page, anchor) = link.split_once('#').unwrap_or((link, ""));
        let text = std::fs::read_to_string(Path::new("../..").join(page)).expect(link);
        let mut is_code = false;
        let headings = text.lines().filter(|line| {
            is_code ^= line.starts_with("```");
            !is_code && line.starts_with('#')
        });
        let mut anchors = headings.map(|heading| {
            let words = heading.trim_start_matches(['#', ' ']).to_lowercase();
            let kept = words.replace(|c: char| !c.is_alphanumeric() && !" -_".contains(c), "");
            kept.replace(' ', "-")
        });
        assert!(
            anchor.is_empty() || anchors.any(|known| known == anchor),
            "no heading for {link}"
        );
    }

    fn files(path: PathBuf) -> Vec<PathBuf> {
        match std::fs::read_dir(&path) {
            Ok(entries) => entries.flat_map(|e| files(e.unwrap().path())).collect(),
            Err(_) => vec![path],
        }
    }

    #[test]
    fn every_section_has_its_heading() {
        let lines = include_str!("section.rs").lines();
        let constants = lines.filter(|line| line.trim_start().starts_with("pub(crate) const"));
        let anchors: Vec<_> = constants.map(|c| c.split('"').nth(1).unwrap()).collect();
        assert!(anchors.contains(&Section::SEGMENTS.0));
        for anchor in anchors {
            assert_exists(&Section(anchor).link());
        }
    }

    #[test]
    fn every_page_and_heading_that_a_message_names_exists() {
        let is_in_link = |c: char| c.is_ascii_alphanumeric() || "/.#-_".contains(c);
        let mut links = Vec::new();
        for file in files("src".into()) {
            let text = std::fs::read_to_string(file).unwrap();
            let words = text.split(|c| !is_in_link(c));
            let named = words.filter(|word| word.starts_with("docs/") && word.contains(".md"));
            links.extend(named.map(|link| link.trim_end_matches('.').to_owned()));
        }
        assert!(links.iter().any(|link| link.contains("install.md#")));
        links.retain(|link| !link.ends_with("#ANCHOR"));
        for link in &links {
            assert_exists(link);
        }
    }
}
