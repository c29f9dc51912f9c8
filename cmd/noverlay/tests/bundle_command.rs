//! `--from` with the unpacked sample bundles.
#![expect(clippy::unwrap_used, reason = "a test stops at the first surprise")]

mod ran;

#[test]
fn the_samples_have_the_configuration_of_their_clusters() {
    for sample in ["healthy", "pod-sources-dropped"] {
        let ran = ran::noverlay(&["plan", "--from", &format!("tests/samples/{sample}")], "");
        assert_eq!(ran.status, Some(0), "{}{}", ran.out, ran.err);
        assert!(
            ran.out.starts_with("nothing would be written"),
            "{}",
            ran.out
        );
    }
}
