//! Released items that have a successor. Each is re-exported at its original path.
#![expect(deprecated, reason = "the adapters' own impl blocks name them")]

use model::Prefix;

use crate::firewall::Firewall;
use crate::nft::command::NftError;

/// The forward chains whose policy is drop, each with the subnets that it does not accept.
///
/// # Errors
/// If the firewall cannot be read.
#[deprecated(note = "use `Firewall::drop_policies`")]
pub async fn dropping_forwarded(
    subnets: &[Prefix],
) -> Result<Vec<(String, Vec<Prefix>)>, NftError> {
    let firewall = Firewall::read_forward().await?;
    firewall.knows_policies()?;
    Ok(firewall.drop_policies(subnets, None))
}

/// Finds a forward rule that drops all of a subnet's external traffic.
pub mod forward_rules {
    use super::{Firewall, NftError, Prefix};

    /// The tables that have a chain at the forward hook.
    #[deprecated(note = "use `Firewall`")]
    #[derive(Debug, Default)]
    pub struct ForwardRules(Firewall);

    impl ForwardRules {
        /// Reads them.
        ///
        /// # Errors
        /// If nft cannot list the chains or a table.
        #[deprecated(note = "use `Firewall::read_forward`")]
        pub async fn read() -> Result<Self, NftError> {
            let firewall = Firewall::read_forward().await?;
            let mut failures = firewall.unreadable().into_iter();
            match failures.find(|text| text.starts_with("nftables")) {
                Some(text) => Err(NftError::Failed(text)),
                None => Ok(Self(firewall)),
            }
        }

        /// Names the rule that drops every new connection from `subnet` on `device`, or every reply.
        #[deprecated(note = "use `Firewall::drop_rule`")]
        #[must_use]
        pub fn dropping(
            &self,
            subnet: Prefix,
            device: &str,
            uplink: Option<&str>,
        ) -> Option<String> {
            self.0.drop_rule(subnet, device, uplink)
        }
    }
}
