//! EgressIPs that noverlay assigns (`test/services/traffic/egress.py`).

const STEPS: [&str; 3] = ["--only", "egress_ip", "egress_bgp"];

#[test]
fn assigned_addresses_work_and_fail_over_without_an_overlay() {
    crate::services::every_path_works(&[], &STEPS);
}

#[test]
fn assigned_addresses_work_and_fail_over_on_geneve() {
    let lab = ["--transport", "geneve", "--gateway-mode", "local"];
    crate::services::every_path_works(&lab, &["--only", "egress_ip", "egress_leftovers"]);
}
