//! Released items that have a successor. No product code calls them.

use model::frr::SessionState;

use crate::Frr;
use crate::file::DAEMONS;
use crate::show::{ShowError, read_with};

impl Frr {
    /// Every BGP session, sorted.
    ///
    /// # Errors
    /// When bgpd does not answer, or not in the form that we know.
    #[deprecated(note = "use `Frr::neighbors`")]
    pub async fn sessions(&self) -> Result<Vec<SessionState>, ShowError> {
        let text = self.ask("bgpd", "show bgp vrf all neighbors json").await?;
        decode(&text).map_err(ShowError::Json)
    }

    /// The daemons that run and do not answer. The question is cheap, whatever the size of the configuration.
    #[deprecated(note = "use `Frr::is_unresponsive`")]
    pub async fn unresponsive(&self) -> Vec<&'static str> {
        let mut unresponsive = Vec::new();
        for daemon in DAEMONS {
            if self.is_unresponsive(daemon).await {
                unresponsive.push(daemon);
            }
        }
        unresponsive
    }
}

/// What `show bgp vrf all neighbors json` of bgpd says: every BGP session, sorted.
///
/// # Errors
/// When it is not the JSON that we know, or a neighbor in it lacks what a session needs.
#[deprecated(note = "use `Frr::neighbors`")]
pub fn read_sessions(text: &str) -> Result<Vec<SessionState>, serde_json::Error> {
    decode(text)
}

fn decode(text: &str) -> Result<Vec<SessionState>, serde_json::Error> {
    Ok(read_with(text, |_| ())?
        .into_iter()
        .map(|(session, ())| session)
        .collect())
}
