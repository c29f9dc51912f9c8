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
    Firewall::read_forward().await?.drop_policies(subnets, None)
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
        /// If nft cannot list the chains.
        #[deprecated(note = "use `Firewall::read_forward`")]
        pub async fn read() -> Result<Self, NftError> {
            Firewall::read_forward().await.map(Self)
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
