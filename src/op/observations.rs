//! The cache of query results that plans, probes, guards and waits read instead of doing I/O.
//!
//! Reading a result that is not cached returns an error and records the query as missing. The caller executes the
//! missing queries in parallel and evaluates again, until none is missing. Read everything before the first `?`,
//! because each query that is discovered later costs another round.

use std::cell::{Cell, RefCell};
use std::sync::LazyLock;

use super::host::{RunOutput, StatSeen};
use super::library::LocalTool;
use super::{
    Answer, CallError, Fault, HttpAnswer, HttpRequest, InspectService, LibraryOp, Look, Observation, Query, Stat,
    StoresSeen, THIS_MACHINE,
};
use crate::cluster::observed::Observed;
use crate::etcd_files::leased::Leased;
use crate::etcd_files::{Shelf, StoredBackup};
use crate::host::service::ServiceSeen;

/// A borrowed response or error.
pub type Answered<'a, T> = Result<&'a T, &'a CallError>;

static NOT_SEEN_YET: LazyLock<CallError> =
    LazyLock::new(|| CallError::new(Fault::Missing, "read the response", THIS_MACHINE, "not queried yet"));

/// The executed queries and their results.
#[derive(Debug, Default)]
pub struct Observations {
    seen: Vec<(Look, Observation)>,
    missing: RefCell<Vec<Look>>,
    /// The number of cache misses, including repeated ones.
    misses: Cell<usize>,
}

/// Methods for reading results.
impl Observations {
    /// Returns the result of a query. If it has not run yet, records it as missing and returns an error.
    pub fn read<T: Answer>(&self, look: &Look) -> Answered<'_, T> {
        self.outcome(look).unwrap_or(Err(&NOT_SEEN_YET))
    }

    pub fn ask<Q: Query>(&self, host: &str, query: Q) -> Answered<'_, Q::Answer> {
        self.read(&Look::on_host(host, query))
    }

    /// Returns each host's result for the same query.
    pub fn ask_each<'h, Q: Query + Clone, H: AsRef<str> + ?Sized + 'h>(
        &self,
        hosts: impl IntoIterator<Item = &'h H>,
        query: &Q,
    ) -> Vec<(&'h str, Answered<'_, Q::Answer>)> {
        hosts.into_iter().map(AsRef::as_ref).map(|host| (host, self.ask(host, query.clone()))).collect()
    }

    /// Every member and endpoint.
    pub fn cluster(&self) -> Answered<'_, Observed> {
        self.read(&Look::Cluster)
    }

    /// The unit and process of a host.
    pub fn service(&self, host: &str) -> Answered<'_, ServiceSeen> {
        self.ask(host, InspectService)
    }

    pub fn stat(&self, host: &str, path: &str) -> Answered<'_, StatSeen> {
        self.ask(host, Stat { path: path.to_owned() })
    }

    /// The summary of every member's store at one revision (0: the latest that one of them reports).
    pub fn stores(&self, revision: u64) -> Answered<'_, StoresSeen> {
        self.read(&Look::Hashes { revision })
    }

    pub fn http(&self, request: HttpRequest) -> Answered<'_, HttpAnswer> {
        self.read(&Look::Http(request))
    }

    /// The output of a read-only command on this machine. Set `long_running` if it reads large files.
    pub fn bastion(&self, command: String, patient: bool) -> Answered<'_, RunOutput> {
        self.read(&Look::Bastion { command, patient })
    }

    /// All backups in the store.
    pub fn library(&self) -> Answered<'_, Shelf> {
        self.read(&Look::Library(LibraryOp::List))
    }

    /// The named backup, or `None` if it does not exist.
    pub fn backup(&self, name: &str) -> Result<Option<&StoredBackup>, &CallError> {
        self.stored(LibraryOp::Find { name: name.to_owned() })
    }

    /// Like [`Self::backup`], but also verifies the file's digest.
    pub fn checked_backup(&self, name: &str) -> Result<Option<&StoredBackup>, &CallError> {
        self.stored(LibraryOp::Check { name: name.to_owned() })
    }

    /// The leased keys in the file of a backup.
    pub fn leased_keys(&self, kept: &StoredBackup) -> Answered<'_, Leased> {
        self.read(&Look::Library(LibraryOp::LeasedKeys(Box::new(kept.clone()))))
    }

    fn stored(&self, op: LibraryOp) -> Result<Option<&StoredBackup>, &CallError> {
        self.read::<Option<Box<StoredBackup>>>(&Look::Library(op)).map(Option::as_deref)
    }

    /// The named etcd binary, or `None` if this machine lacks it.
    pub fn tool(&self, name: &str) -> Result<Option<&LocalTool>, &CallError> {
        self.read::<Option<LocalTool>>(&Look::tool(name)).map(Option::as_ref)
    }

    /// Like [`Self::read`], but returns `None` if the query has not run yet.
    pub fn outcome<T: Answer>(&self, look: &Look) -> Option<Answered<'_, T>> {
        let found = self.find(look);
        if found.is_none() {
            self.misses.set(self.misses.get() + 1);
            let mut missing = self.missing.borrow_mut();
            if !missing.contains(look) {
                missing.push(look.clone());
            }
        }
        found.map(Observation::read)
    }

    /// Returns a cached response, without recording the query as missing.
    pub fn peek<T: Answer>(&self, look: &Look) -> Option<&T> {
        T::of(self.find(look)?)
    }

    fn find(&self, look: &Look) -> Option<&Observation> {
        self.seen.iter().find(|(made, _)| made == look).map(|(_, observation)| observation)
    }
}

/// Methods for the code that executes the queries.
impl Observations {
    /// The queries that `read` requests from an empty cache.
    pub fn wanted<T>(read: impl FnOnce(&Self) -> T) -> Vec<Look> {
        let nothing = Self::default();
        read(&nothing);
        nothing.take_missing()
    }

    /// Calls `read`, and returns its result only if there was no cache miss.
    pub fn decide<T>(&self, read: impl FnOnce(&Self) -> T) -> Option<T> {
        let before = self.misses.get();
        Some(read(self)).filter(|_| self.misses.get() == before)
    }

    /// Returns and clears the list of missing queries.
    pub fn take_missing(&self) -> Vec<Look> {
        self.missing.take()
    }

    /// Adds an observation, replacing any earlier result of the same query.
    pub fn add(&mut self, look: Look, observation: Observation) {
        self.seen.retain(|(made, _)| *made != look);
        self.seen.push((look, observation));
    }

    pub fn has(&self, look: &Look) -> bool {
        self.find(look).is_some()
    }

    pub fn has_failed(&self, look: &Look) -> bool {
        matches!(self.find(look), Some(Observation::Blind(_)))
    }

    pub fn is_empty(&self) -> bool {
        self.seen.is_empty()
    }

    pub fn all(&self) -> impl Iterator<Item = &(Look, Observation)> {
        self.seen.iter()
    }
}

impl FromIterator<(Look, Observation)> for Observations {
    fn from_iter<I: IntoIterator<Item = (Look, Observation)>>(seen: I) -> Self {
        Self { seen: seen.into_iter().collect(), ..Self::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op::HostAnswer;

    fn file(size: u64) -> Observation {
        Observation::Host(HostAnswer::Stat(StatSeen { size, ..StatSeen::default() }))
    }

    #[test]
    fn each_question_gets_its_own_answer_in_any_order() {
        let silent = CallError::new(Fault::Timeout, "look at the service", "a", "no answer in time");
        let seen: Observations = [
            (Look::service("a"), Observation::Blind(silent.clone())),
            (Look::stat("b", "/x"), file(2)),
            (Look::stat("a", "/x"), file(1)),
        ]
        .into_iter()
        .collect();
        assert_eq!(["a", "b"].map(|host| seen.stat(host, "/x").unwrap().size), [1, 2]);
        assert_eq!(seen.service("a"), Err(&silent));
        assert_eq!(seen.take_missing(), []);
    }

    #[test]
    fn nothing_is_decided_from_a_look_that_was_not_made() {
        let mut seen = Observations::default();
        let exists = |seen: &Observations| seen.stat("a", "/x").is_ok();
        assert_eq!(seen.decide(exists), None);
        assert_eq!(seen.decide(exists), None, "also if that look is noted already");
        assert_eq!(seen.peek::<StatSeen>(&Look::stat("b", "/x")), None);
        assert_eq!(seen.take_missing(), [Look::stat("a", "/x")]);
        seen.add(Look::stat("a", "/x"), file(1));
        assert_eq!(seen.decide(exists), Some(true));
    }
}
