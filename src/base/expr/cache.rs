//! A cache of parsed expressions. Each plan is built several times from the same source text.

use std::collections::BTreeMap;
use std::sync::{PoisonError, RwLock};

use super::ExprError;

/// The cache is cleared at this size, which is more than all runbooks need together.
const MAX_ENTRIES: usize = 10_000;

/// Clones of `T` must be cheap.
pub(super) struct ParseCache<T>(RwLock<BTreeMap<String, T>>);

impl<T: Clone> ParseCache<T> {
    pub(super) const fn new() -> Self {
        Self(RwLock::new(BTreeMap::new()))
    }

    /// Returns the cached value, or calls `make`. Errors are not cached.
    pub(super) fn get_or_parse(&self, text: &str, make: impl FnOnce() -> Result<T, ExprError>) -> Result<T, ExprError> {
        if let Some(known) = self.0.read().unwrap_or_else(PoisonError::into_inner).get(text) {
            return Ok(known.clone());
        }
        let new = make()?;
        let mut known = self.0.write().unwrap_or_else(PoisonError::into_inner);
        if known.len() >= MAX_ENTRIES {
            known.clear();
        }
        known.insert(text.to_owned(), new.clone());
        Ok(new)
    }
}
