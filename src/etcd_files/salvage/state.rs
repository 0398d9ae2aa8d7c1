//! What a replay knows of a key.

/// Why the effect of a request is uncertain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum UncertainEffect {
    #[default]
    None,
    /// It depends on a state that is not known for certain.
    Condition,
    /// etcd may have refused it.
    Refusal,
}

/// The state of a key after the last request. `None`: unknown.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct KeyState {
    pub(super) exists: Option<bool>,
    /// The revision of its last change.
    pub(super) modified: Option<u64>,
    /// An upper bound of `modified`, if that is unknown.
    pub(super) at_most: Option<u64>,
    /// The last change came after this revision.
    pub(super) after: u64,
    /// The changes before the last one came at this revision or earlier.
    pub(super) earlier: Option<u64>,
    pub(super) created: Option<u64>,
    pub(super) version: Option<u64>,
    pub(super) value: Option<Vec<u8>>,
    pub(super) lease: Option<i64>,
    /// The index of the request that changed it last; 0: no request of the log.
    pub(super) index: u64,
    pub(super) doubt: UncertainEffect,
}

impl KeyState {
    pub(super) fn absent() -> Self {
        Self { exists: Some(false), modified: Some(0), created: Some(0), version: Some(0), ..Self::default() }
    }

    pub(super) fn is_doubtful(&self) -> bool {
        self.doubt != UncertainEffect::None
    }

    /// The revision after which there was certainly no change.
    pub(super) fn unchanged_since(&self) -> Option<u64> {
        match self.modified {
            Some(0) => self.earlier,
            modified => modified,
        }
    }

    /// A revision after which there was certainly a change.
    pub(super) fn changed_after(&self) -> u64 {
        match self.modified {
            _ if self.is_doubtful() => self.earlier.unwrap_or_default().saturating_sub(1),
            Some(modified) if modified > 0 => modified - 1,
            _ => self.after,
        }
    }
}
