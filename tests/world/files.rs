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
    /// Caches the configuration that the unit reads from these files.
    config: OnceLock<Arc<ConfigState>>,
}

impl Files {
    pub(super) fn new(entries: BTreeMap<String, FileEntry>) -> Self {
        Self { entries: entries.into(), config: OnceLock::new() }
    }

    /// Clears the cache, for example because the version of etcd has changed.
    pub(super) fn invalidate_config(&mut self) {
        self.config.take();
    }

    pub(super) fn cached_config(&self, read: impl FnOnce() -> ConfigState) -> &Arc<ConfigState> {
        self.config.get_or_init(|| Arc::new(read()))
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
        self.config.take();
        &mut self.entries
    }
}
