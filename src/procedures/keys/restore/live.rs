//! The keys of the cluster at one revision, in their order, a page at a time.

use std::collections::VecDeque;

use super::MemberClient;
use crate::base::key_pages::{KeyPages, KeyRange};
use crate::etcd_files::keys::Selection;
use crate::op::keys::KeyState;
use crate::op::{CallError, EtcdOp, EtcdResponse};

/// The number of keys in one response.
const PAGE: u64 = 2000;

pub(super) struct LiveKeys<'a> {
    member: MemberClient<'a>,
    selection: &'a Selection,
    /// The revision of the first response, which all later ones must have; 0 before it.
    revision: u64,
    pages: KeyPages,
    /// Where `pages` ends.
    below: Vec<u8>,
    page: VecDeque<KeyState>,
}

impl<'a> LiveKeys<'a> {
    pub(super) fn new(member: MemberClient<'a>, selection: &'a Selection) -> Self {
        let range = selection.range();
        let below = range.below.clone();
        Self { member, selection, revision: 0, pages: KeyPages::new(range), below, page: VecDeque::new() }
    }

    /// Returns the revision at which all keys are read.
    pub(super) async fn pin_revision(&mut self) -> Result<u64, CallError> {
        // The user may have no permission outside the selection.
        if let Some(range) = self.pages.next_range() {
            self.list(KeyRange::of_key(&range.from)).await?;
        }
        Ok(self.revision)
    }

    /// Reads no further than is needed for `key` and its selected neighbors, until the next call. Keys before it may be
    /// left out.
    pub(super) fn narrow_to(&mut self, key: &[u8]) {
        let range = self.selection.range_from(key);
        if range.below != self.below {
            self.below.clone_from(&range.below);
            self.pages = KeyPages::new(range);
            self.page.clear();
        }
    }

    pub(super) async fn next(&mut self) -> Result<Option<KeyState>, CallError> {
        self.next_if(|_| true).await
    }

    /// Leaves the next key for a later call unless `is_wanted` accepts it.
    pub(super) async fn next_if(&mut self, is_wanted: impl Fn(&[u8]) -> bool) -> Result<Option<KeyState>, CallError> {
        while self.page.is_empty()
            && let Some(range) = self.pages.next_range()
        {
            let Page { keys, more } = self.list(range).await?;
            self.pages.advance(keys.iter().map(|state| state.key.as_slice()), more);
            if let Some(next) = keys.last().and_then(|last| self.selection.skip_from(&last.key)) {
                self.pages.skip_to(next);
            }
            self.page.extend(keys.into_iter().filter(|state| self.selection.contains(&state.key)));
        }
        Ok(self.page.pop_front_if(|state| is_wanted(&state.key)))
    }

    async fn list(&mut self, range: KeyRange) -> Result<Page, CallError> {
        let op = EtcdOp::ListKeys { range, revision: self.revision, limit: PAGE, values: false };
        let EtcdResponse::Keys { keys, more, revision } = self.member.request(&op).await? else {
            return Err(self.member.unexpected_response("list keys"));
        };

        if self.revision == 0 {
            self.revision = revision;
        }
        Ok(Page { keys, more })
    }
}

struct Page {
    keys: Vec<KeyState>,
    more: bool,
}
