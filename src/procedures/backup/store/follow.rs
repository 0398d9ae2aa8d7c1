//! The follower: watches all keys of a cluster, and stores the changes as the chain of its newest backup.
//!
//! 1. `connect` chooses a member, and checks that it still has the history of the chain. Otherwise a new chain begins.
//! 2. `session` reads the watch, and confirms through the quorum that nothing is missing.
//! 3. `writer` collects whole revisions, and writes and merges the files.
//! 4. `bases` moves the chain to each new backup, whoever has taken it, and `proof` compares that backup with the old chain.
//! 5. `uploads` copies the files off-site.
//!
//! The follower takes no backup itself. `base_requests` decides when to ask its command for one.

mod base_requests;
mod bases;
mod connect;
mod proof;
mod record;
mod session;
mod tail;
mod uploads;
mod writer;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::task::spawn_blocking;

use self::base_requests::BaseRequests;
use self::connect::Connector;
pub use self::record::{FollowerLock, read_follower_record};
pub(super) use self::record::{LOCK, RECORD};
use self::session::Session;
use super::{BackupStore, refused};
use crate::backup_list::follower::{FollowerProcess, FollowerRecord};
use crate::base::duration::Span;
use crate::base::encryption::Recipients;
use crate::cluster::host::ClusterConfig;
use crate::op::CallError;
use crate::transport::etcd::Etcd;
use crate::transport::{Transport, lock};

const WHAT: &str = "follow the cluster";

/// The pause after an attempt that did not get as far as a watch.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// The pause after a local error, such as a full disk. Each attempt makes the member send the same changes again.
const LOCAL_RETRY_PAUSE: Duration = Duration::from_secs(5);
/// The time that an ending follower has for its last upload.
const LAST_UPLOAD_TIMEOUT: Duration = Duration::from_secs(10);

pub struct Follower {
    pub store: BackupStore,
    pub cluster: ClusterConfig,
    pub transport: Arc<dyn Transport>,
    /// For the watch alone.
    pub etcd: Etcd,
    pub timeout: Span,
    /// The age at which a base is replaced. `None`: a timer takes the backups.
    pub base_interval: Option<Span>,
    pub process: FollowerProcess,
    pub events: mpsc::UnboundedSender<FollowerEvent>,
}

/// What a follower tells its command.
#[derive(Debug)]
pub enum FollowerEvent {
    /// It has begun, or begun again, to store changes in the chain of this backup.
    Storing {
        base: String,
        member: String,
        revision: u64,
    },
    /// The command is to take a backup, and then to send its error, if it had one.
    NeedsBase {
        reason: String,
        done: oneshot::Sender<Option<String>>,
    },
    /// It tries again by itself.
    Interrupted(CallError),
    /// A new backup is encrypted to other keys, so the inventory has probably changed.
    KeysChanged,
    Info(String),
    Warning(String),
}

/// What the threads of a follower share.
struct Shared {
    follower: Follower,
    record: Mutex<FollowerRecord>,
    /// Wakes the uploads.
    has_merged: Notify,
}

/// Why a watch has ended.
enum Interruption {
    Failed(CallError),
    /// The chain cannot be continued for this reason.
    Gap(String),
}

impl From<CallError> for Interruption {
    fn from(error: CallError) -> Self {
        Self::Failed(error)
    }
}

impl Follower {
    /// Runs until `stop` changes or its sender is dropped. Everything that has arrived is then on disk.
    pub async fn run(self, mut stop: watch::Receiver<()>) -> Result<(), CallError> {
        let earlier = read_follower_record(&self.store.dir).unwrap_or_default();
        let record = earlier.continued_by(self.process.clone());
        let shared = Arc::new(Shared { follower: self, record: Mutex::new(record), has_merged: Notify::new() });

        // Both do blocking I/O, so each has its own thread.
        let (end_uploads, has_ended) = oneshot::channel::<()>();
        let uploads = spawn_thread(&shared, async move |shared| {
            tokio::select! {
                () = uploads::run(shared) => {}
                _ = has_ended => {
                    let _ = tokio::time::timeout(LAST_UPLOAD_TIMEOUT, uploads::run_once(shared)).await;
                }
            }
        });
        let followed = spawn_thread(&shared, async move |shared| shared.follow(&mut stop).await).await;

        drop(end_uploads);
        let _ = uploads.await;
        shared.save_record();
        followed.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
    }
}

fn spawn_thread<T: Send + 'static>(
    shared: &Arc<Shared>,
    work: impl AsyncFnOnce(&Arc<Shared>) -> T + Send + 'static,
) -> tokio::task::JoinHandle<T> {
    let shared = Arc::clone(shared);
    spawn_blocking(move || Handle::current().block_on(work(&shared)))
}

impl Shared {
    async fn follow(self: &Arc<Self>, stop: &mut watch::Receiver<()>) -> Result<(), CallError> {
        let recipients = self.read_recipients()?;
        let mut connector = Connector::new(self, recipients.as_ref());
        let mut requests = BaseRequests::new(self);

        loop {
            let mut has_watched = false;
            let attempt = async {
                let (connection, writer) = connector.connect().await?;
                has_watched = true;
                Session::new(self, connection, writer, &mut requests).run().await
            };
            let interruption = tokio::select! {
                Err(interruption) = attempt => interruption,
                _ = stop.changed() => return connector.store_remaining(),
            };

            let pause = match connector.store_remaining().err().map_or(interruption, Interruption::Failed) {
                Interruption::Gap(reason) => {
                    connector.abandon_chain(reason);
                    RETRY_PAUSE
                }
                Interruption::Failed(error) if error.is_local() => {
                    connector.forget_writer();
                    self.report_interruption(error);
                    LOCAL_RETRY_PAUSE
                }
                Interruption::Failed(error) => {
                    self.report_interruption(error);
                    if has_watched { RETRY_PAUSE / 10 } else { RETRY_PAUSE }
                }
            };
            if tokio::time::timeout(pause, stop.changed()).await.is_ok() {
                return Ok(());
            }
        }
    }

    fn read_recipients(&self) -> Result<Option<Recipients>, CallError> {
        let to = &self.follower.store.encryption.to;
        if to.is_empty() {
            return Ok(None);
        }
        Recipients::read(to).map(Some).map_err(|reason| refused(WHAT, format!("cannot encrypt the changes: {reason}")))
    }

    fn report_interruption(&self, error: CallError) {
        lock(&self.record).error = Some(format!("failed to {error}"));
        self.save_record();
        self.tell(FollowerEvent::Interrupted(error));
    }

    fn tell(&self, event: FollowerEvent) {
        // The command no longer listens if it is ending.
        let _ = self.follower.events.send(event);
    }

    /// An outdated record only causes an alert of `health`, and a new base at the next start.
    fn save_record(&self) {
        let record = lock(&self.record).clone();
        let _ = self.follower.store.write_follower_record(&record);
    }
}
