//! Decides whether etcd has accepted a request. etcd logs a request first, and checks the login, the alarms and the
//! leases when it applies it.

use std::collections::{BTreeSet, HashMap};

use prost::Message;

use super::super::proto::read_numbers;
use super::super::source::FileSource;
use super::super::summary::parse_u64_be;
use super::super::wal::{DISARM_ALARM, Entries, RAISE_ALARM};
use super::replica::Replica;
use super::request::{AlarmRequest, Grant, RaftRequest, Txn};

const NOSPACE: u64 = 1;
const CORRUPT: u64 = 2;
const MAX_LEASE_SECONDS: i64 = 9_000_000_000;

/// Of several verdicts on one request, the greatest applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Verdict {
    Accepted,
    Doubtful,
    Refused,
}

impl Verdict {
    /// The verdict on a request that needs this condition. `None`: it is unknown.
    pub(super) fn requiring(condition: Option<bool>) -> Self {
        match condition {
            Some(true) => Self::Accepted,
            None => Self::Doubtful,
            Some(false) => Self::Refused,
        }
    }
}

/// The state that etcd's checks depend on. `None` always means unknown.
#[derive(Clone, Debug)]
pub(super) struct Admission {
    has_auth: Option<bool>,
    /// A token from before this revision of the users and roles may be refused.
    auth_revision: u64,
    /// Each with its member and its kind.
    alarms: Option<BTreeSet<(u64, u64)>>,
    /// Whether each lease exists.
    leases: HashMap<i64, Option<bool>>,
    lists_all_leases: bool,
}

impl Admission {
    pub(super) fn at_bootstrap() -> Self {
        Self {
            has_auth: Some(false),
            auth_revision: 0,
            alarms: Some(BTreeSet::new()),
            leases: HashMap::new(),
            lists_all_leases: true,
        }
    }

    pub(super) fn read_if_intact(replica: &Replica<'_>) -> Option<Self> {
        let read_bucket = |name: &[u8]| match replica.small_buckets.get(name) {
            Some(bucket) => bucket.complete.then(|| bucket.entries.clone()),
            None => replica.lists_all_buckets.then(Default::default),
        };
        let auth = read_bucket(b"auth")?;
        let leases = read_bucket(b"lease")?.into_keys().filter_map(|id| parse_u64_be(&id));

        Some(Self {
            has_auth: Some(auth.get(b"authEnabled".as_slice()).is_some_and(|flag| *flag == [1])),
            auth_revision: auth
                .get(b"authRevision".as_slice())
                .and_then(|bytes| parse_u64_be(bytes))
                .unwrap_or_default(),
            alarms: read_bucket(b"alarm")?.keys().map(|key| read_numbers::<2>(key).map(Into::into)).collect(),
            leases: leases.map(|id| (id.cast_signed(), Some(true))).collect(),
            lists_all_leases: true,
        })
    }

    /// The state before the first entry of a WAL. What no entry changes is taken from a `later` state.
    pub(super) fn at_wal_start(wal: &Entries<'_, FileSource>, later: Option<&Self>) -> Self {
        let mut state =
            Self { auth_revision: 0, lists_all_leases: false, ..later.cloned().unwrap_or_else(Self::at_bootstrap) };
        wal.for_each_request(0, |_, message| {
            let request = RaftRequest::decode(message).unwrap_or_default();
            if request.enable_auth.is_some()
                || request.disable_auth.is_some()
                || later.is_none() && request.login.is_some()
            {
                state.has_auth = None;
            }
            if request.alarm.is_some_and(|alarm| matches!(alarm.action, RAISE_ALARM | DISARM_ALARM)) {
                state.alarms = None;
            }
            if let Some(grant) = request.grant {
                state.leases.remove(&grant.id);
            }
        });
        state
    }

    pub(super) fn judge(&self, request: &RaftRequest) -> Verdict {
        let mut login = self.judge_login(request);
        // Some versions do not check permissions during an alarm.
        if self.alarms.as_ref().is_none_or(|alarms| !alarms.is_empty()) {
            login = login.min(Verdict::Doubtful);
        }
        login.max(self.judge_alarms(request))
    }

    fn judge_login(&self, request: &RaftRequest) -> Verdict {
        if self.has_auth == Some(false) || request.grant.is_some() {
            return Verdict::Accepted;
        }
        let header = request.header.clone().unwrap_or_default();
        match header.user.as_slice() {
            b"root" if header.auth_revision >= self.auth_revision => Verdict::Accepted,
            // Anybody may revoke a lease that has no keys.
            b"" if self.has_auth == Some(true) && request.revoke.is_none() => Verdict::Refused,
            // Roles are not evaluated.
            _ => Verdict::Doubtful,
        }
    }

    fn judge_alarms(&self, request: &RaftRequest) -> Verdict {
        let Some(alarms) = &self.alarms else { return Verdict::Doubtful };
        let has = |wanted: u64| alarms.iter().any(|(_, kind)| *kind == wanted);
        let steps = || request.txn.iter().flat_map(Txn::all_steps);
        let needs_space = request.put.is_some() || request.grant.is_some() || steps().any(|step| step.put.is_some());

        match (has(NOSPACE), has(CORRUPT)) {
            (true, true) => Verdict::Doubtful,
            (false, true) => Verdict::Refused,
            (true, false) if needs_space => Verdict::Refused,
            // Not every version counts the puts of a nested transaction.
            (true, false) if steps().any(|step| step.txn.is_some()) => Verdict::Doubtful,
            (_, false) => Verdict::Accepted,
        }
    }

    pub(super) fn has_lease(&self, id: i64) -> Option<bool> {
        self.leases.get(&id).copied().unwrap_or(self.lists_all_leases.then_some(false))
    }

    /// Returns whether the grant may have created a lease.
    pub(super) fn try_grant_lease(&mut self, grant: Grant, verdict: Verdict) -> bool {
        if grant.seconds > MAX_LEASE_SECONDS || self.has_lease(grant.id) == Some(true) {
            return false;
        }
        self.leases.insert(grant.id, (verdict == Verdict::Accepted).then_some(true));
        true
    }

    pub(super) fn revoke_lease(&mut self, id: i64, verdict: Verdict) {
        self.leases.insert(id, (verdict == Verdict::Accepted).then_some(false));
    }

    /// Follows the requests that change alarms or authentication.
    pub(super) fn track(&mut self, request: &RaftRequest, changes_users: bool) {
        if let Some(alarm) = request.alarm {
            self.track_alarm(alarm);
        }

        let verdict = self.judge_login(request);
        if request.login.is_some() {
            self.has_auth = Some(true);
        } else if request.enable_auth.is_some() {
            // This fails without a root user.
            self.has_auth = self.has_auth.filter(|is_enabled| *is_enabled);
        } else if request.disable_auth.is_some() && verdict != Verdict::Refused {
            self.has_auth = (verdict == Verdict::Accepted).then_some(false);
        } else if changes_users && verdict != Verdict::Refused {
            let seen = request.header.as_ref().map_or(0, |header| header.auth_revision);
            self.auth_revision = self.auth_revision.max(seen).saturating_add(1);
        }
    }

    fn track_alarm(&mut self, request: AlarmRequest) {
        let Some(alarms) = &mut self.alarms else { return };
        let alarm = (request.member, request.kind);
        if request.action == RAISE_ALARM {
            alarms.insert(alarm);
        }
        // Some versions stop enforcing the other kind as well, until their next start.
        if request.action == DISARM_ALARM
            && alarms.remove(&alarm)
            && alarms.iter().any(|(_, kind)| *kind != request.kind)
        {
            self.alarms = None;
        }
    }
}
