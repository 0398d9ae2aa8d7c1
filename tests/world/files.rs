//! The files of a host, and what its unit reads from them.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, OnceLock};

use super::shared::Shared;
use super::state::FileEntry;
use etcdops::host::settings::ConfigState;

/// By path.
#[derive(Clone, Debug)]
pub(super) struct Files {
    entries: Shared<BTreeMap<String, FileEntry>>,
    /// The unit's present view of them, after the first request.
    read: OnceLock<Arc<ConfigState>>,
}

impl Files {
    pub(super) fn new(entries: BTreeMap<String, FileEntry>) -> Self {
        Self { entries: entries.into(), read: OnceLock::new() }
    }

    /// The unit is read again, with another version of etcd.
    pub(super) fn forget(&mut self) {
        self.read.take();
    }

    pub(super) fn read(&self, read: impl FnOnce() -> ConfigState) -> &Arc<ConfigState> {
        self.read.get_or_init(|| Arc::new(read()))
    }
}

impl Deref for Files {
    type Target = BTreeMap<String, FileEntry>;

    fn deref(&self) -> &Self::Target {
        &self.entries
    }
}

impl DerefMut for Files {
    fn deref_mut(&mut self) -> &mut Self::Target {
        self.read.take();
        &mut self.entries
    }
}
