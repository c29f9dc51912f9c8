//! The configuration file as a running daemon follows it.
//! In: the file, and the one whose keys replace its own, looked at once a second. Out: the settings in force, and what of the file is not.
//! Invariant: a file that cannot be read or is wrong changes nothing and is told once; so is what needs a start.
//! Not here: what may change at run time (`settings`), what a daemon does then.
//!
//! A ConfigMap is replaced by renaming a folder, an admin's editor by renaming a file: whoever watches the file alone misses
//! either. One read a second misses neither.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use settings::kubeadm::ClusterConfiguration;
use settings::{Config, Kept, Settings, SettingsError, Source};
use tokio::sync::watch;

/// How often the file is looked at.
const PERIOD: Duration = Duration::from_secs(1);

/// The configuration of a running daemon at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Loaded {
    /// What is in force.
    pub config: Arc<Config>,
    /// What the file says and is not in force, a sentence each.
    pub refused: Vec<String>,
    /// The name and text of the file when it was last valid, if there is a file.
    pub file: Option<(String, String)>,
}

fn loaded(config: Config, file: Option<(String, String)>) -> Arc<Loaded> {
    Arc::new(Loaded {
        config: Arc::new(config),
        refused: Vec::new(),
        file,
    })
}

/// The settings in force, and how they change. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Configuration {
    now: watch::Receiver<Arc<Loaded>>,
    /// How many statements the daemon itself does not take over.
    kept: Arc<watch::Sender<usize>>,
    /// Where nobody follows a file: without a sender nobody could wait for a change.
    _fixed: Option<Arc<watch::Sender<Arc<Loaded>>>>,
}

impl From<Settings> for Configuration {
    /// Settings that stay.
    fn from(settings: Settings) -> Self {
        Config::from(settings).into()
    }
}

impl From<Config> for Configuration {
    /// A configuration that never changes.
    fn from(config: Config) -> Self {
        let (sender, now) = watch::channel(loaded(config, None));
        Self {
            now,
            kept: Arc::default(),
            _fixed: Some(Arc::new(sender)),
        }
    }
}

impl Configuration {
    /// Follows the file from which `config` was read. Has to be called in a runtime; the task ends with the last clone.
    #[must_use]
    pub fn of_file(path: &Path, daemon: settings::Daemon, config: Config) -> Self {
        // As it is now: what it was when the settings were read is seen at the first look.
        let text = std::fs::read_to_string(path).unwrap_or_default();
        let state = loaded(config, Some((path.display().to_string(), text)));
        let file = File {
            path: path.to_owned(),
            daemon,
            ranges: None,
            last: None,
        };
        Self::start(file, state)
    }

    /// Follows a file in which kubeadm's ranges take precedence.
    pub(crate) async fn follow_with_ranges(
        path: &Path,
        daemon: settings::Daemon,
        ranges: ClusterConfiguration,
    ) -> Result<Self, SettingsError> {
        let file = File {
            path: path.to_owned(),
            daemon,
            ranges: Some(ranges),
            last: None,
        };
        let (name, text) = (path.display().to_string(), file.text(&read(path).await)?);
        let config = Config::parse(Source::new(&name, &text, Some(daemon)))?;
        let pods = config
            .network
            .cluster_subnets
            .iter()
            .map(ToString::to_string);
        let services = config.service_cidrs.iter().map(ToString::to_string);
        tracing::info!(
            cluster_subnets = pods.collect::<Vec<_>>().join(","),
            service_cidrs = services.collect::<Vec<_>>().join(","),
            "applied the ranges that kubeadm sets"
        );
        Ok(Self::start(file, loaded(config, Some((name, text)))))
    }

    fn start(file: File, state: Arc<Loaded>) -> Self {
        let (sender, now) = watch::channel(state);
        tokio::spawn(file.follow(sender));
        Self {
            now,
            kept: Arc::default(),
            _fixed: None,
        }
    }

    /// What is in force now.
    #[must_use]
    pub fn loaded(&self) -> Arc<Loaded> {
        Arc::clone(&self.now.borrow())
    }

    /// Every key that is in force now.
    #[must_use]
    pub fn config(&self) -> Arc<Config> {
        Arc::clone(&self.now.borrow().config)
    }

    /// Tells how many statements of [`Self::loaded`] the daemon itself does not take over.
    pub fn tell_kept(&self, count: usize) {
        self.kept
            .send_if_modified(|kept| std::mem::replace(kept, count) != count);
    }

    /// How many statements of the file are not in force, now and whenever it is another number.
    pub(crate) async fn count_refused(mut self, tell: impl Fn(usize)) {
        let mut kept = self.kept.subscribe();
        loop {
            let count = self.loaded().refused.len() + *kept.borrow_and_update();
            tell(count);
            tokio::select! {
                () = self.changed() => {}
                // Its sender lives in `self`.
                _ = kept.changed() => {}
            }
        }
    }

    /// Waits until there is something that [`Self::changed`] has not returned for yet.
    pub async fn changed(&mut self) {
        // The sender ends after the last receiver: this is one.
        if self.now.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

/// What a file says, or why it cannot be read.
type Seen = Result<Vec<u8>, std::io::ErrorKind>;

/// The file, as it was read the last time, and the one over it.
struct File {
    path: PathBuf,
    daemon: settings::Daemon,
    ranges: Option<ClusterConfiguration>,
    last: Option<(Seen, Option<Seen>)>,
}

impl File {
    async fn follow(mut self, sender: watch::Sender<Arc<Loaded>>) {
        while !sender.is_closed() {
            self.look(&sender).await;
            tokio::time::sleep(PERIOD).await;
        }
    }

    /// Looks once, and tells whoever listens when something is another than before.
    async fn look(&mut self, sender: &watch::Sender<Arc<Loaded>>) {
        let before = Arc::clone(&sender.borrow());
        let mut running = Config::clone(&before.config);
        let over = running.operator_file(self.daemon).map(Path::to_owned);
        let seen = read(&self.path).await;
        let seen_over = match &over {
            Some(path) => Some(read(path).await),
            None => None,
        };
        let seen = (seen, seen_over);
        if self.last.as_ref() == Some(&seen) {
            return;
        }
        let followed = match self.parse(&seen, over.as_deref()) {
            Ok(new) => {
                let Kept { settings, refused } = new.settings.replacing(&running, self.daemon);
                let text = self.text(&seen.0).unwrap_or_default();
                running.settings = settings;
                Loaded {
                    config: Arc::new(running),
                    refused,
                    file: Some((self.path.display().to_string(), text)),
                }
            }
            Err(error) => Loaded {
                refused: vec![telemetry::Chain(&error).to_string()],
                ..(*before).clone()
            },
        };
        self.last = Some(seen);
        if *before == followed {
            return;
        }
        for refused in &followed.refused {
            tracing::warn!("the configuration file changed: {refused}");
        }
        if followed.refused.is_empty() {
            tracing::info!("the configuration file changed and was applied");
        }
        telemetry::set_level(&followed.config.logging.level);
        sender.send_replace(Arc::new(followed));
    }

    fn text(&self, seen: &Seen) -> Result<String, SettingsError> {
        let text = text_of(&self.path, seen)?;
        match &self.ranges {
            Some(ranges) => ranges.apply(&self.path.display().to_string(), &text),
            None => Ok(text),
        }
    }

    fn parse(
        &self,
        (seen, seen_over): &(Seen, Option<Seen>),
        over: Option<&Path>,
    ) -> Result<Config, SettingsError> {
        let file = self.path.display().to_string();
        let text = self.text(seen)?;
        let overrides = match (over, seen_over) {
            (Some(path), Some(seen)) => Some((path.display().to_string(), text_of(path, seen)?)),
            _ => None,
        };
        let mut source = Source::new(&file, &text, Some(self.daemon));
        source.overrides = overrides.as_ref().map(|(name, text)| (&**name, &**text));
        Config::parse(source)
    }
}

async fn read(path: &Path) -> Seen {
    let read = tokio::fs::read(path).await;
    read.map_err(|error| error.kind())
}

fn text_of(path: &Path, seen: &Seen) -> Result<String, SettingsError> {
    match seen {
        Ok(bytes) => Ok(String::from_utf8_lossy(bytes).into_owned()),
        Err(kind) => Err(SettingsError::Read {
            file: path.display().to_string(),
            source: (*kind).into(),
        }),
    }
}

#[cfg(test)]
mod tests;
