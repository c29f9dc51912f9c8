//! The messages between the CNI plugin and the node-agent: one JSON object per line, one CNI call per connection.
//!
//! The two programs are upgraded separately, so both ignore unknown fields, and new fields need a default.
//!
//! ```text
//!   plugin                          node-agent
//!     | -- Add --------------------> | assigns addresses, creates the logical switch ports
//!     | <------------- Attachment -- |
//!     | creates the veth pairs       | annotates the Pod, applies its policies
//!     | -- Connect ----------------> | adds the Open vSwitch ports, waits for the flows
//!     | <------------------- Done -- |
//! ```
//!
//! If the connection closes before `Done`, each side rolls back its own part.

use std::fmt;
use std::net::IpAddr;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

/// The default path of the node-agent's socket.
pub const DEFAULT_SOCKET: &str = "/run/noverlay/cni.sock";

/// The bit of the packet mark for the host's traffic that does not come from a system service, such as the kubelet. The plugin's
/// rules set it, and the node-agent's ACLs test it.
pub const UNTRUSTED_MARK_BIT: u8 = 21;
/// The bit for the host's other traffic. The ACLs require it, so that nothing passes without the plugin's rules.
pub const TRUSTED_MARK_BIT: u8 = 22;
/// The nftables table with those rules, in family `inet`.
pub const HOST_CLIENTS_TABLE: &str = "noverlay-host-clients";
/// The comment of the rule that sets [`TRUSTED_MARK_BIT`]. Older plugins lack that rule.
pub const TRUSTED_RULE: &str = "system-services";

/// The last rule of that table's chain `output`. It trusts what the rules before it have not marked.
#[must_use]
pub fn trusted_rule() -> String {
    let (untrusted, trusted) = (1_u32 << UNTRUSTED_MARK_BIT, 1_u32 << TRUSTED_MARK_BIT);
    format!(
        "oifname ovn-k8s-mp0 meta mark & {untrusted} == 0 meta mark set meta mark | {trusted} comment \"{TRUSTED_RULE}\""
    )
}

/// The maximum length of a message, in bytes.
pub const MAX_MESSAGE: u64 = 1 << 20;

/// What identifies an attachment in the CNI specification.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Sandbox {
    /// `CNI_CONTAINERID`.
    #[serde(rename = "containerID")]
    pub container_id: String,
    /// `CNI_IFNAME`.
    pub ifname: String,
}

impl Sandbox {
    /// The names of the host ends of the veth pairs: for the default network, and for a user-defined network.
    ///
    /// They depend only on the sandbox, so that DEL finds them without the node-agent. They must never change.
    #[must_use]
    pub fn devices(&self) -> [String; 2] {
        // FNV-1a, folded to 44 bits.
        let bytes = self.container_id.bytes().chain([0]);
        let hash = bytes.chain(self.ifname.bytes());
        let hash = hash.fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        });
        let hash = (hash ^ (hash >> 44)) & ((1 << 44) - 1);
        [0, 1].map(|index| format!("pod{hash:011x}{index}"))
    }
}

/// The pod that the runtime names in `CNI_ARGS`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PodArgs {
    /// `K8S_POD_NAMESPACE`.
    pub namespace: String,
    /// `K8S_POD_NAME`.
    pub name: String,
    /// `K8S_POD_UID`. For a static pod, this is not the UID of the mirror pod.
    pub uid: Option<String>,
}

/// A message from the plugin.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "command", rename_all = "kebab-case")]
pub enum Request {
    /// Starts an ADD. The reply is [`Reply::Attachment`].
    Add {
        /// The attachment's key.
        sandbox: Sandbox,
        /// The pod.
        pod: PodArgs,
    },
    /// Continues an ADD once the veth pairs exist. The reply is [`Reply::Done`].
    Connect,
    /// Removes an attachment, if it exists. The reply is [`Reply::Done`].
    Del {
        /// The attachment's key.
        sandbox: Sandbox,
    },
    /// Verifies an attachment. The reply is [`Reply::Attachment`].
    Check {
        /// The attachment's key.
        sandbox: Sandbox,
    },
    /// Removes all other attachments. The reply is [`Reply::Collected`].
    Gc {
        /// The attachments to keep.
        valid: Vec<Sandbox>,
    },
    /// Asks whether an ADD can succeed. The reply is [`Reply::Done`].
    Status,
}

/// A message from the node-agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "reply", rename_all = "kebab-case")]
pub enum Reply {
    /// The interfaces that the sandbox must have.
    Attachment(Attachment),
    /// The attachments that GC removed. The plugin deletes their veth pairs.
    Collected {
        /// Their keys.
        removed: Vec<Sandbox>,
    },
    /// The request succeeded.
    Done,
    /// The request failed.
    Failed(Failure),
}

/// A [`Reply`] with the fields that an older plugin ignores.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Answer {
    /// The reply.
    #[serde(flatten)]
    pub reply: Reply,
    /// The routes of an attachment get an MTU that is this much smaller than their interface's. The interface itself must
    /// still receive full-size packets.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub overhead: u32,
}

impl From<Reply> for Answer {
    fn from(reply: Reply) -> Self {
        Self { reply, overhead: 0 }
    }
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
const fn is_zero(number: &u32) -> bool {
    *number == 0
}

/// The interfaces of a sandbox.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attachment {
    /// The default network's interface, then the user-defined network's.
    pub interfaces: Vec<Interface>,
    /// Whether Open vSwitch uses the userspace datapath, which needs complete checksums.
    pub userspace: bool,
    /// Whether an earlier ADD has connected the veth pairs. The plugin then keeps them, even if this ADD fails.
    pub existing: bool,
}

/// One veth pair.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Interface {
    /// The name in the pod.
    pub name: String,
    /// The name of the host end.
    pub device: String,
    /// The MAC address in the pod.
    pub mac: [u8; 6],
    /// The MTU of both ends.
    pub mtu: u32,
    /// One address per family.
    pub addresses: Vec<Address>,
    /// The routes, including any default routes.
    pub routes: Vec<Route>,
}

/// An address of a pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Address {
    /// The address, with the prefix length of its subnet.
    pub address: IpNet,
    /// The router in that subnet.
    pub gateway: IpAddr,
}

/// A route in a pod, with the field names of a CNI result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    /// The destination.
    pub dst: IpNet,
    /// The next hop.
    pub gw: IpAddr,
}

/// A CNI error code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Code(pub u32);

impl Code {
    /// The CNI version is not supported.
    pub const INCOMPATIBLE_VERSION: Self = Self(1);
    /// The container is unknown.
    pub const UNKNOWN_CONTAINER: Self = Self(3);
    /// An environment variable is missing or invalid.
    pub const INVALID_ENVIRONMENT: Self = Self(4);
    /// An I/O operation failed.
    pub const IO: Self = Self(5);
    /// The input cannot be decoded.
    pub const DECODING: Self = Self(6);
    /// The network configuration is invalid.
    pub const INVALID_CONFIGURATION: Self = Self(7);
    /// The cause is transient.
    pub const TRY_AGAIN: Self = Self(11);
    /// STATUS: the plugin cannot serve ADD requests.
    pub const NOT_AVAILABLE: Self = Self(50);
    /// The node's subnet has no free address.
    pub const SUBNET_EXHAUSTED: Self = Self(100);
    /// The pod cannot be attached, and a retry does not help.
    pub const REFUSED: Self = Self(101);
    /// CHECK: the attachment is incomplete or was changed.
    pub const DAMAGED: Self = Self(102);
}

/// A CNI error.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// The code.
    pub code: Code,
    /// The cause.
    pub msg: String,
}

impl Failure {
    /// An error with this code and message.
    pub fn new(code: Code, msg: impl Into<String>) -> Self {
        let msg = msg.into();
        Self { code, msg }
    }

    /// An error with a transient cause.
    pub fn try_again(msg: impl Into<String>) -> Self {
        Self::new(Code::TRY_AGAIN, msg)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.msg)
    }
}

impl std::error::Error for Failure {}

/// Encodes a message as one line.
///
/// # Errors
/// If the message cannot be represented in JSON.
pub fn encode(message: &impl Serialize) -> std::io::Result<Vec<u8>> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    Ok(line)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sandbox(container_id: &str, ifname: &str) -> Sandbox {
        Sandbox {
            container_id: container_id.into(),
            ifname: ifname.into(),
        }
    }

    #[test]
    fn device_names_are_stable_and_depend_on_the_whole_key() {
        assert_eq!(
            sandbox("abc", "eth0").devices(),
            ["podae81bed5be40", "podae81bed5be41"]
        );
        for other in [sandbox("abd", "eth0"), sandbox("abce", "th0")] {
            assert_ne!(other.devices(), sandbox("abc", "eth0").devices());
        }
    }

    #[test]
    fn a_request_from_a_newer_plugin_may_have_more_fields() {
        let line = r#"{"command":"del","sandbox":{"containerID":"abc","ifname":"eth0"},"new":1}"#;
        let sandbox = sandbox("abc", "eth0");
        assert_eq!(
            serde_json::from_str::<Request>(line).unwrap(),
            Request::Del { sandbox }
        );
    }
}
