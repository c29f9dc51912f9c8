//! A pod's bandwidth annotations. No I/O.

use std::collections::BTreeMap;

use cni_protocol::{Code, Failure};
use model::ObjectKey;

/// A direction of traffic, from the pod's point of view.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Direction {
    Ingress,
    Egress,
}

impl Direction {
    const ALL: [Self; 2] = [Self::Ingress, Self::Egress];

    fn annotation(self) -> &'static str {
        match self {
            Self::Ingress => "kubernetes.io/ingress-bandwidth",
            Self::Egress => "kubernetes.io/egress-bandwidth",
        }
    }

    /// The key in the `external_ids` of the logical switch port.
    pub(crate) fn key(self) -> &'static str {
        match self {
            Self::Ingress => "noverlay.io/ingress-kbps",
            Self::Egress => "noverlay.io/egress-kbps",
        }
    }
}

/// Rates in kbit/s.
pub(crate) type Limits = BTreeMap<Direction, u32>;

/// The limits that a pod asks for.
pub(crate) fn requested(
    pod: &ObjectKey,
    annotations: &BTreeMap<String, String>,
) -> Result<Limits, Failure> {
    let limit = |direction: Direction| {
        let (name, text) = annotations.get_key_value(direction.annotation())?;
        let invalid = || {
            let message = format!(
                "pod {pod}: annotation {name} is \"{text:.40}\"; allowed: bits per second from 1k to 1P, such as 10M"
            );
            Failure::new(Code::REFUSED, message)
        };
        Some(
            kilobits(text)
                .map(|rate| (direction, rate))
                .ok_or_else(invalid),
        )
    };
    Direction::ALL.into_iter().filter_map(limit).collect()
}

/// The limits that a logical switch port records.
pub(crate) fn recorded(ids: &BTreeMap<&str, &str>) -> Limits {
    let limit = |direction: Direction| {
        let rate = ids.get(direction.key())?.parse().ok()?;
        (rate > 0).then_some((direction, rate))
    };
    Direction::ALL.into_iter().filter_map(limit).collect()
}

/// Parses a Kubernetes quantity in the range that container runtimes accept.
#[expect(
    clippy::cast_possible_truncation,
    reason = "saturates at OVN's maximum"
)]
fn kilobits(text: &str) -> Option<u32> {
    let scaled = |base: f64, suffixes: [&str; 5]| {
        let mut powers = suffixes.into_iter().zip(1..);
        powers.find_map(|(suffix, power)| Some((text.strip_suffix(suffix)?, base.powi(power))))
    };
    let (number, factor) = scaled(1000.0, ["k", "M", "G", "T", "P"])
        .or_else(|| scaled(1024.0, ["Ki", "Mi", "Gi", "Ti", "Pi"]))
        .unwrap_or((text, 1.0));
    let bits = number.parse::<f64>().ok()? * factor;
    (1e3..=1e15)
        .contains(&bits)
        .then(|| (bits / 1e3).round() as u32)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantities_are_converted_to_kilobits() {
        for (text, expected) in [
            ("1k", 1),
            ("1500000", 1500),
            ("1.5M", 1500),
            ("1Mi", 1049),
            ("2e9", 2_000_000),
            ("1P", u32::MAX),
        ] {
            assert_eq!(kilobits(text), Some(expected), "{text}");
        }
        for text in ["", "M", "999", "-1M", "2P", "10m", "10Mbps", "NaN", "inf"] {
            assert_eq!(kilobits(text), None, "{text}");
        }
    }
}
