//! The keys of the cluster at one revision, in their order, a page at a time.

use std::collections::VecDeque;

use super::MemberClient;
use crate::etcd_files::keys::Selection;
use crate::op::keys::KeyState;
use crate::op::{CallError, EtcdOp, EtcdResponse};

/// The number of keys in one response.
const PAGE: u64 = 2000;

pub(super) struct LiveKeys<'a> {
    member: MemberClient<'a>,
    selection: &'a Selection,
    /// The revision of the first response, which all later ones must have; 0 before it.
    pub(super) revision: u64,
    from: Vec<u8>,
    below: Vec<u8>,
    page: VecDeque<KeyState>,
    more: bool,
}

impl<'a> LiveKeys<'a> {
    pub(super) fn new(member: MemberClient<'a>, selection: &'a Selection) -> Self {
        let (from, below) = selection.range();
        Self { member, selection, revision: 0, from, below, page: VecDeque::new(), more: true }
    }

    pub(super) async fn next(&mut self) -> Result<Option<KeyState>, CallError> {
        loop {
            if let Some(state) = self.page.pop_front() {
                return Ok(Some(state));
            }
            if !self.more {
                return Ok(None);
            }

            let op = EtcdOp::ListKeys {
                from: self.from.clone(),
                below: self.below.clone(),
                revision: self.revision,
                limit: PAGE,
            };
            let EtcdResponse::Keys { keys, more, revision } = self.member.request(&op).await? else {
                return Err(self.member.unexpected_response("list keys"));
            };

            if self.revision == 0 {
                self.revision = revision;
            }
            if let Some(last) = keys.last() {
                self.from = [last.key.as_slice(), b"\0"].concat();
            }
            self.more = more && !keys.is_empty();
            self.page.extend(keys.into_iter().filter(|state| self.selection.contains(&state.key)));
        }
    }
}
