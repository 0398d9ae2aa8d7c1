//! The backup store may be on a file server that never responds.

use std::time::Duration;

use super::BackupStore;

/// The time limit for reading or writing a few small files in the store.
pub const STORE_TIMEOUT: Duration = Duration::from_secs(10);

/// What to do about a store that does not respond.
pub const CHECK_FILE_SERVER: &str = "Check that its file server is up. To find the server: findmnt -t nfs,nfs4,cifs";

impl BackupStore {
    /// Runs `work` on another thread, which stays behind if it has not ended within `limit`.
    pub fn unless_hung<T: Send + 'static>(
        self,
        limit: Duration,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> Result<T, String> {
        let hung = format!("the backup store {} does not respond", self.dir.display());
        let (sender, receiver) = std::sync::mpsc::channel();
        std::thread::spawn(move || sender.send(work(&self)).is_ok());
        receiver.recv_timeout(limit).map_err(|_| hung)
    }
}
