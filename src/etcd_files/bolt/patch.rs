//! Changes a small bucket of an existing database the way bbolt does: new pages at the end, then the older meta page.
//!
//! No page in use is overwritten, so the database stays valid wherever the writing is interrupted.

use std::collections::BTreeMap;

use super::super::damage::Damage;
use super::super::source::ReadAt;
use super::{Database, Edit};

/// One transaction. `pages` must be on disk before `meta` is written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Patch {
    /// In bytes. `pages` and `meta` consist of whole pages.
    pub page_size: u64,
    /// The number of the first new page.
    pub first_page: u64,
    pub pages: Vec<u8>,
    /// 0 or 1.
    pub meta_page: u64,
    pub meta: Vec<u8>,
}

impl<S: ReadAt + ?Sized> Database<'_, S> {
    /// The transaction that sets these keys in a bucket. It rewrites the whole bucket and the list of buckets.
    pub fn patch(&self, name: &[u8], entries: &[(&[u8], &[u8])]) -> Result<Patch, Damage> {
        let mut visited = self.nothing_visited();
        let buckets = self.buckets(&mut visited)?;
        let changed = buckets.iter().find(|bucket| bucket.name == name);
        let changed = changed.ok_or_else(|| Damage::file(format!("it has no bucket `{}`", name.escape_ascii())))?;
        let mut content = BTreeMap::new();
        self.each(changed, &mut visited, |_, key, value| {
            content.insert(key.to_vec(), value.to_vec());
            Ok(())
        })?;
        content.extend(entries.iter().map(|(key, value)| (key.to_vec(), value.to_vec())));
        self.edit(&BTreeMap::from([(name, Edit::Replace(content))]))
    }
}
