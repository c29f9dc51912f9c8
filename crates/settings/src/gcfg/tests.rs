//! Files in the syntax of ovnkube.conf mean what they mean to OVN-Kubernetes.

use crate::{Daemon, Settings, SettingsError};

fn read(text: &str) -> Result<Settings, SettingsError> {
    crate::parse_for("ovnkube.conf", text, Daemon::ClusterManager)
}

#[test]
fn every_spelling_of_a_file_gives_the_same_settings() {
    let plain = read("[default]\nmtu = 1400\n[gateway]\nmode = local\n").unwrap();
    assert_eq!(plain.network.mtu, Some(1400));
    for text in [
        "[Default]\nMTU=1400\n[GATEWAY]\nMode=local",
        "\u{feff}[default]\r\nmtu = 1400\r\n\r\n[gateway]\r\nmode = local\r\n",
        "[ default ] ; c\n\tmtu\t= \"1400\" # c\n[gateway]\nmode = lo\"ca\"l;c\n",
        "[default]\nmtu = 14\\\r\n0\\\n0\n[gateway]\nmode = \\\n  local\n",
        "# C:\\\n[default] ; \\\nmtu = 1400 # \\\n[gateway]\n; \"\nmode = local\n",
        "[default]\nmtu = 9000\n[gateway]\nmode = shared\nMODE = local\n[Default]\nmtu = 1400\n",
        "[default]\nmtu = 0x578\ntransport = \"\"\n[gateway]\nmode = local\ninterface = x\ninterface =\n",
    ] {
        assert_eq!(read(text).unwrap(), plain, "{text:?}");
    }
}

#[test]
fn a_boolean_is_any_of_eight_words_in_any_case_or_a_bare_key() {
    let of = |line: &str| {
        let text =
            format!("[OVNKubernetesFeature]\nenable-egress-ip{line}\n[metrics]\nsecure{line}\n");
        read(&text).map(|s| [s.features.egress_ip, s.metrics.secure])
    };
    for line in ["", " # on", "=True", "=YES", " = on", "=1", "=\"true\""] {
        assert_eq!(of(line).unwrap(), [true; 2], "{line}");
    }
    for line in ["=FALSE", "=No", "=oFF", " = 0 ; c"] {
        assert_eq!(of(line).unwrap(), [false; 2], "{line}");
    }
    let error = of("=Maybe").unwrap_err().to_string();
    assert!(error.contains("enable-egress-ip = \"Maybe\""), "{error}");
    assert!(error.contains("\"true\" or \"false\""), "{error}");
}

#[test]
fn only_a_boolean_may_lack_its_value_and_other_values_keep_their_case() {
    for key in ["interface", "next-hop", "mode"] {
        let error = read(&format!("[gateway]\n{key}\n")).unwrap_err();
        let error = error.to_string();
        assert!(
            error.contains(key) && error.contains("needs a value"),
            "{error}"
        );
    }
    let settings = read("[gateway]\ninterface = \"Br;#\\\"0\"\n").unwrap();
    assert_eq!(settings.gateway.interface, "Br;#\"0");
    assert!(read("[gateway]\nmode = Local\n").is_err());
}

#[test]
fn a_subsection_is_ignored_with_a_warning() {
    let settings = read("[default \"a]\\\"\"]\nmtu = 1400\n").unwrap();
    assert_eq!(settings.network.mtu, None);
    assert!(settings.warnings[0].contains("unknown section [default \"a]"));
}

#[test]
fn a_repeated_list_is_combined_with_a_warning() {
    let [v4, v6] = ["10.8.0.0/16/24", "fd08::/48/64"].map(|s| format!("cluster-subnets = {s}\n"));
    let settings = read(&format!("[default]\n{v4}{v6}")).unwrap();
    assert_eq!(settings.network.cluster_subnets.len(), 2);
    assert!(settings.warnings[0].contains("OVN-Kubernetes uses only the last"));
    let settings = read(&format!("[default]\n{v4}{v4}")).unwrap();
    assert_eq!(settings.network.cluster_subnets.len(), 1);
    assert_eq!(settings.warnings, Vec::<String>::new());
}

#[test]
fn an_error_after_a_continued_value_has_its_own_line_number() {
    let error = read("[a]\nx = 1\\\n2\ny = \"3\n").unwrap_err().to_string();
    assert!(error.contains("line 4: a quote is not closed"), "{error}");
}
