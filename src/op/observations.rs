//! The cache of query results that plans, probes, guards and waits read instead of doing I/O.
//!
//! Reading a result that is not cached returns an error and records the query as missing. The caller executes the
//! missing queries in parallel and evaluates again, until none is missing. Read everything before the first `?`,
//! because each query that is discovered later costs another round.

use std::cell::{Cell, RefCell};
use std::sync::LazyLock;

use super::backup_store::LocalTool;
use super::host::{PathState, RunOutput};
use super::local::LocalCommand;
use super::v2::{self, V2Api};
use super::{
    BackupStoreOp, CallError, Fault, HostQuery, HttpRequest, HttpResponse, InspectService, Observation, Query,
    Response, Stat, StoreStates, THIS_MACHINE,
};
use crate::backup_list::{BackupList, StoredBackup};
use crate::base::duration::Span;
use crate::cluster::observed::Observed;
use crate::etcd_files::leased::Leased;
use crate::etcd_files::wal::{V2Kind, V2Name};
use crate::host::service::{ServiceState, UnitStatus};

/// A borrowed response or error.
pub type QueryResult<'a, T> = Result<&'a T, &'a CallError>;

static NOT_QUERIED_YET: LazyLock<CallError> =
    LazyLock::new(|| CallError::new(Fault::Missing, "read the response", THIS_MACHINE, "not queried yet"));

/// The executed queries and their results.
#[derive(Debug, Default)]
pub struct Observations {
    results: Vec<(Query, Observation)>,
    missing: RefCell<Vec<Query>>,
    /// The number of cache misses, including repeated ones.
    misses: Cell<usize>,
}

/// Methods for reading results.
impl Observations {
    /// Returns the result of a query. If it has not run yet, records it as missing and returns an error.
    pub fn read<T: Response>(&self, query: &Query) -> QueryResult<'_, T> {
        self.try_read(query).unwrap_or(Err(&NOT_QUERIED_YET))
    }

    pub fn query_host<Q: HostQuery>(&self, host: &str, query: Q) -> QueryResult<'_, Q::Response> {
        self.read(&Query::on_host(host, query))
    }

    /// Returns each host's result for the same query.
    pub fn query_hosts<'h, Q: HostQuery + Clone, H: AsRef<str> + ?Sized + 'h>(
        &self,
        hosts: impl IntoIterator<Item = &'h H>,
        query: &Q,
    ) -> Vec<(&'h str, QueryResult<'_, Q::Response>)> {
        hosts.into_iter().map(AsRef::as_ref).map(|host| (host, self.query_host(host, query.clone()))).collect()
    }

    /// Every member and endpoint. The only error is that the query has not run yet, because the result records the
    /// failures of the members.
    pub fn cluster(&self) -> QueryResult<'_, Observed> {
        self.read(&Query::Cluster)
    }

    /// The unit and process of a host.
    pub fn service(&self, host: &str) -> QueryResult<'_, ServiceState> {
        self.query_host(host, InspectService)
    }

    /// Only the state of a host's unit, which is much cheaper to read than its service.
    pub fn unit(&self, host: &str) -> QueryResult<'_, UnitStatus> {
        self.read(&Query::unit(host))
    }

    pub fn stat(&self, host: &str, path: &str) -> QueryResult<'_, PathState> {
        self.query_host(host, Stat { path: path.to_owned() })
    }

    /// The summary of every member's store at one revision (0: the latest that one of them reports).
    pub fn stores(&self, revision: u64) -> QueryResult<'_, StoreStates> {
        self.read(&Query::Hashes { revision })
    }

    pub fn http(&self, request: HttpRequest) -> QueryResult<'_, HttpResponse> {
        self.read(&Query::Http(request))
    }

    pub fn v2_api(&self, endpoint: &str) -> Result<V2Api, &CallError> {
        self.http(v2::build_request(endpoint, &V2Name::new(V2Kind::Key, ""))).map(V2Api::from_listing)
    }

    /// The output of a read-only command on this machine. Set `long_running` if it reads large files.
    pub fn bastion(&self, command: String, long_running: bool) -> QueryResult<'_, RunOutput> {
        self.read(&Query::Bastion { command, long_running })
    }

    /// The output of a runbook's read-only command on this machine.
    pub fn local_command(&self, command: LocalCommand, timeout: Span) -> QueryResult<'_, RunOutput> {
        self.read(&Query::Local { command, timeout })
    }

    /// All backups in the store.
    pub fn backup_list(&self) -> QueryResult<'_, BackupList> {
        self.read(&Query::BackupStore(BackupStoreOp::List))
    }

    /// Like [`Self::backup_list`], but returns `None` if the query has not run yet.
    pub fn try_backup_list(&self) -> Option<QueryResult<'_, BackupList>> {
        self.try_read(&Query::BackupStore(BackupStoreOp::List))
    }

    /// The named backup, if it is readable. It needs no query if all backups have been listed.
    pub fn look_up_backup(&self, name: &str) -> Option<&StoredBackup> {
        match self.peek::<BackupList>(&Query::BackupStore(BackupStoreOp::List)) {
            Some(backup_list) => backup_list.find(name),
            None => self.backup(name).ok()?,
        }
    }

    /// The named backup, or `None` if it does not exist.
    pub fn backup(&self, name: &str) -> Result<Option<&StoredBackup>, &CallError> {
        self.read_backup(BackupStoreOp::Find { name: name.to_owned() })
    }

    /// Like [`Self::backup`], but also verifies the file's digest.
    pub fn checked_backup(&self, name: &str) -> Result<Option<&StoredBackup>, &CallError> {
        self.read_backup(BackupStoreOp::Check { name: name.to_owned() })
    }

    /// The leased keys in the file of a backup.
    pub fn leased_keys(&self, backup: &StoredBackup) -> QueryResult<'_, Leased> {
        self.read(&Query::BackupStore(BackupStoreOp::LeasedKeys(Box::new(backup.clone()))))
    }

    fn read_backup(&self, op: BackupStoreOp) -> Result<Option<&StoredBackup>, &CallError> {
        self.read::<Option<Box<StoredBackup>>>(&Query::BackupStore(op)).map(Option::as_deref)
    }

    /// The named etcd binary, or `None` if this machine lacks it.
    pub fn tool(&self, name: &str) -> Result<Option<&LocalTool>, &CallError> {
        self.read::<Option<LocalTool>>(&Query::tool(name)).map(Option::as_ref)
    }

    /// Like [`Self::read`], but returns `None` if the query has not run yet.
    pub fn try_read<T: Response>(&self, query: &Query) -> Option<QueryResult<'_, T>> {
        let found = self.find(query);
        if found.is_none() {
            self.misses.set(self.misses.get() + 1);
            let mut missing = self.missing.borrow_mut();
            if !missing.contains(query) {
                missing.push(query.clone());
            }
        }
        found.map(Observation::read)
    }

    /// Returns a cached response, without recording the query as missing.
    pub fn peek<T: Response>(&self, query: &Query) -> Option<&T> {
        T::from_observation(self.find(query)?)
    }

    fn find(&self, query: &Query) -> Option<&Observation> {
        self.results.iter().find(|(made, _)| made == query).map(|(_, observation)| observation)
    }
}

/// Methods for the code that executes the queries.
impl Observations {
    /// The queries that `read` requests from an empty cache.
    pub fn required_queries<T>(read: impl FnOnce(&Self) -> T) -> Vec<Query> {
        let nothing = Self::default();
        read(&nothing);
        nothing.take_missing()
    }

    /// Calls `read`, and returns its result only if there was no cache miss.
    pub fn try_evaluate<T>(&self, read: impl FnOnce(&Self) -> T) -> Option<T> {
        let before = self.misses.get();
        let result = read(self);
        (self.misses.get() == before).then_some(result)
    }

    /// Returns and clears the list of missing queries.
    pub fn take_missing(&self) -> Vec<Query> {
        self.missing.take()
    }

    /// Adds an observation, replacing any earlier result of the same query.
    pub fn add(&mut self, query: Query, observation: Observation) {
        self.results.retain(|(made, _)| *made != query);
        self.results.push((query, observation));
    }

    pub fn has(&self, query: &Query) -> bool {
        self.find(query).is_some()
    }

    pub fn has_failed(&self, query: &Query) -> bool {
        matches!(self.find(query), Some(Observation::Failed(_)))
    }

    pub fn is_empty(&self) -> bool {
        self.results.is_empty()
    }

    pub fn all(&self) -> impl Iterator<Item = &(Query, Observation)> {
        self.results.iter()
    }
}

impl FromIterator<(Query, Observation)> for Observations {
    fn from_iter<I: IntoIterator<Item = (Query, Observation)>>(observed: I) -> Self {
        Self { results: observed.into_iter().collect(), ..Self::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op::HostResponse;

    fn file(size: u64) -> Observation {
        Observation::Host(HostResponse::Stat(PathState { size, ..PathState::default() }))
    }

    #[test]
    fn results_are_matched_by_query() {
        let silent = CallError::new(Fault::Timeout, "look at the service", "a", "timed out");
        let observations: Observations = [
            (Query::service("a"), Observation::Failed(silent.clone())),
            (Query::stat("b", "/x"), file(2)),
            (Query::stat("a", "/x"), file(1)),
        ]
        .into_iter()
        .collect();
        assert_eq!(["a", "b"].map(|host| observations.stat(host, "/x").unwrap().size), [1, 2]);
        assert_eq!(observations.service("a"), Err(&silent));
        assert_eq!(observations.take_missing(), []);
    }

    #[test]
    fn evaluation_waits_for_missing_queries() {
        let mut observations = Observations::default();
        let exists = |observations: &Observations| observations.stat("a", "/x").is_ok();
        assert_eq!(observations.try_evaluate(exists), None);
        assert_eq!(observations.try_evaluate(exists), None, "also if that look is noted already");
        assert_eq!(observations.peek::<PathState>(&Query::stat("b", "/x")), None);
        assert_eq!(observations.take_missing(), [Query::stat("a", "/x")]);
        observations.add(Query::stat("a", "/x"), file(1));
        assert_eq!(observations.try_evaluate(exists), Some(true));
    }
}
