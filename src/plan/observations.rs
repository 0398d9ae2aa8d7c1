//! The observations for a plan. The builder makes no looks: it reads them here, and what is missing is noted for the caller.

use std::cell::RefCell;

use crate::cluster::member::Member;
use crate::cluster::observed::Observed;
use crate::op::{Answer, CallError, CopySeen, Fault, LibraryOp, Look, Observation};
use crate::service::ServiceSeen;
use crate::snapshot::Shelf;

#[derive(Debug, Default)]
pub struct Known {
    seen: Vec<(Look, Observation)>,
    missing: RefCell<Vec<Look>>,
}

impl Known {
    pub fn add(&mut self, look: Look, sight: Observation) {
        self.seen.retain(|(known, _)| known != &look);
        self.seen.push((look, sight));
    }

    pub fn is_empty(&self) -> bool {
        self.seen.is_empty()
    }

    pub fn has(&self, look: &Look) -> bool {
        self.seen.iter().any(|(known, _)| known == look)
    }

    /// A copy with more observations, and nothing noted as missing.
    #[must_use]
    pub fn with(&self, more: impl Iterator<Item = (Look, Observation)>) -> Self {
        let seen = self.seen.iter().cloned().chain(more).collect();
        Self { seen, missing: RefCell::default() }
    }

    /// The observation; if it has not been made, it is noted as missing.
    pub fn get(&self, look: &Look) -> Option<&Observation> {
        let found = self.seen.iter().find(|(known, _)| known == look).map(|(_, sight)| sight);
        if found.is_none() {
            let mut missing = self.missing.borrow_mut();
            if !missing.contains(look) {
                missing.push(look.clone());
            }
        }
        found
    }

    /// All observations, or `None` if one is missing. All missing ones are noted.
    pub fn all(&self, looks: &[Look]) -> Option<Vec<Observation>> {
        let found: Vec<Option<&Observation>> = looks.iter().map(|look| self.get(look)).collect();
        found.into_iter().map(Option::<&Observation>::cloned).collect()
    }

    pub fn take_missing(&self) -> Vec<Look> {
        self.missing.take()
    }

    /// The cluster, once it has been looked at.
    pub fn cluster(&self) -> Option<&Observed> {
        self.get(&Look::Cluster)?.read().ok()
    }

    /// The backup library, once it has been looked at; `Some(Err)` when it cannot be read.
    pub fn library(&self) -> Option<Result<&Shelf, &CallError>> {
        Some(self.get(&Look::Library(LibraryOp::List))?.read())
    }

    /// The unit of a host; `Some(Err)` when the host could not be asked.
    pub fn service(&self, host: &str) -> Option<Result<&ServiceSeen, &CallError>> {
        Some(self.get(&Look::service(host))?.read())
    }

    /// The unit of a host, if it was looked at. It is not noted as missing.
    pub(super) fn seen_service(&self, host: &str) -> Option<&ServiceSeen> {
        let look = Look::service(host);
        self.seen.iter().find(|(known, _)| *known == look)?.1.read().ok()
    }

    /// Whether a look at the host failed because nothing answered there. No look is noted as missing.
    pub(super) fn is_away(&self, host: &str) -> bool {
        let mut looks = self.seen.iter();
        looks.any(|(look, sight)| match (look, sight) {
            (Look::Host { host: asked, .. }, Observation::Blind(error)) => {
                asked == host && matches!(error.fault, Fault::Name | Fault::Connect | Fault::Timeout)
            }
            _ => false,
        })
    }

    /// The member list in the newest data directory that was read.
    pub(super) fn members_of_newest_copy(&self) -> Vec<&Member> {
        let copies = self.seen.iter().filter_map(|(_, sight)| CopySeen::of(sight));
        let newest = copies.max_by_key(|copy| copy.rank());
        newest.map_or_else(Vec::new, |copy| copy.members.iter().collect())
    }
}
