//! The action `etcd.revoke_leases`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::humanize::format_count;
use crate::etcd_files::leased::Leased;
use crate::etcd_files::revocation::Revocation;
use crate::etcd_files::wal::{Appendix, HardState};
use crate::op::{self, Call, DataDirState, Observations};
use crate::step::effects::{BackupEffect, DataEffect};
use crate::step::{
    Action, ActionKind, Brief, Deferred, Effects, NotDone, Probe, StepContext, conflict, not_yet, observation,
};

/// Appends lease revocations to the WAL of a stopped and fenced member. etcd applies them at its next start, before
/// it serves clients. This needs no credentials.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EtcdRevokeLeases {
    /// The output `revoke` of a `recovery.*` action.
    #[schemars(with = "Deferred<Value>")]
    pub revoke: Deferred<Revocation>,
    /// The backup that the member was restored from. Patroni's keys are read from it if the host cannot read them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
    /// Commit the entries and remove the other voters, for a start with `force-new-cluster`. Otherwise the next leader
    /// commits them.
    #[serde(default)]
    pub alone: bool,
    /// The lowest Raft term of the entries. A term above all others makes this member win the next election.
    #[serde(default)]
    pub term: u64,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<EtcdRevokeLeases>("etcd.revoke_leases");

impl EtcdRevokeLeases {
    /// The keys that the requests change. They must be the same on all members of a restore.
    fn read_recovered_keys<'a>(
        &self,
        on_disk: &'a DataDirState,
        observations: &'a Observations,
    ) -> Result<&'a Leased, NotDone> {
        let has_rules = |revoke: &Revocation| revoke.patroni.iter().any(|election| election.rules.is_some());
        let needs_backup = on_disk.unread_reason.is_some() && self.revoke.known().is_some_and(has_rules);
        if !needs_backup {
            return Ok(&on_disk.leased);
        }

        let backup_store = observations.backup_list()?;
        let backup = self.backup.as_ref().and_then(|name| backup_store.find(name));
        let backup = backup.ok_or_else(|| NotDone::Conflict("Patroni's keys could not be read".to_owned()))?;
        Ok(observations.leased_keys(backup)?)
    }

    /// The entries that the WAL still needs. `None`: it has all of them.
    fn missing_entries(
        &self,
        context: &StepContext<'_>,
        on_disk: &DataDirState,
        recovered: &Leased,
    ) -> Option<Appendix> {
        // The request IDs are the same on all hosts, and identify this run's entries after an interruption.
        let base = u64::from(crc32c::crc32c(context.run.as_str().as_bytes())) << 30;
        let requests = self.revoke.known()?.encode_requests(base, recovered);
        let count = requests.len() as u64;

        // The last request in the WAL shows how many are written. An ID outside the range is not from this run.
        let written = on_disk.wal_end.request.checked_sub(base).filter(|written| *written <= count).unwrap_or(0);
        let is_settled = on_disk.term >= on_disk.last_term && (!self.alone || on_disk.commit == on_disk.last_index);
        if written == count && is_settled {
            return None;
        }

        let term = on_disk.term.max(on_disk.last_term).max(self.term);
        // A vote is valid only in the term in which it was cast.
        let vote = if term == on_disk.term { on_disk.wal_end.vote } else { 0 };
        let state = HardState { term, vote, commit: on_disk.commit };

        if !self.alone {
            return Some(Appendix {
                first: on_disk.last_index.saturating_sub(written) + 1,
                removed: Vec::new(),
                requests,
                state,
            });
        }

        // A forced start discards uncommitted entries. Committed entries that no other member has are safe only if this
        // member can never meet the others again, so it removes them now, as the forced start would.
        let removed = list_voters_to_remove(on_disk);
        let commit = on_disk.committed() + removed.len() as u64 + count;
        Some(Appendix { first: on_disk.committed() + 1, removed, requests, state: HardState { commit, ..state } })
    }
}

/// The IDs of the other voters, for a member that continues alone.
fn list_voters_to_remove(on_disk: &DataDirState) -> Vec<u64> {
    // The output of `etcdctl backup` has a new identity that is not a voter yet, and Raft needs at least one.
    let Some(own) = on_disk.member.filter(|own| on_disk.voters.contains(own)) else { return Vec::new() };
    on_disk.voters.iter().filter(|id| **id != own).map(|id| id.0).collect()
}

impl Action for EtcdRevokeLeases {
    fn effects(&self) -> Effects {
        Effects {
            data: Some(DataEffect::RevokesLeases),
            backups: self.backup.clone().map(BackupEffect::RefersTo),
            ..Effects::NONE
        }
    }

    fn brief(&self) -> Brief {
        Brief::text("revoke leases")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        let Some(revoke) = self.revoke.known() else { return "revoke leases in the WAL".to_owned() };
        let leases = format_count(revoke.leases.len() as u64, "lease", "leases");
        let patroni = if revoke.patroni.is_empty() { "" } else { " and reset Patroni's election" };
        format!("revoke {leases}{patroni} in the WAL")
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let on_disk = observations.query_host(context.host_name(), op::ReadDataDir)?;
        if on_disk.running {
            return conflict("etcd is running, so its WAL cannot be changed");
        }
        if !on_disk.is_intact() {
            let reason = on_disk.damage.first().map_or("it is empty", String::as_str);
            return conflict(format!("the data directory is not intact: {reason}"));
        }

        let recovered = self.read_recovered_keys(on_disk, observations)?;
        if let Some(revoke) = self.revoke.known()
            && (revoke.is_empty() || self.missing_entries(context, on_disk, recovered).is_none())
        {
            return Ok(json!({}));
        }
        not_yet("the WAL does not revoke the leases yet")
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let on_disk = observations.query_host(context.host_name(), op::ReadDataDir).ok()?;
        let recovered = self.read_recovered_keys(on_disk, observations).ok()?;
        let appendix = self.missing_entries(context, on_disk, recovered)?;
        let data_dir = on_disk.data_dir.clone()?;
        Some(observation::host_call(context, op::AppendWal { data_dir, end: on_disk.wal_end.clone(), appendix }))
    }

    fn is_repeatable(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::member::Id;
    use crate::step::membership::tests::with_host_context;

    fn action(alone: bool) -> EtcdRevokeLeases {
        let revoke = Deferred::Known(Revocation { leases: vec![7, 8], ..Revocation::default() });
        EtcdRevokeLeases { revoke, backup: None, alone, term: 0 }
    }

    /// A member with two uncommitted entries, whose database is ahead of the commit index in its WAL.
    fn killed() -> DataDirState {
        DataDirState {
            member: Some(Id(1)),
            voters: vec![Id(1), Id(2), Id(3)],
            term: 4,
            last_term: 4,
            commit: 10,
            consistent_index: 11,
            last_index: 13,
            ..DataDirState::default()
        }
    }

    #[test]
    fn a_survivor_commits_the_entries_after_those_that_it_has_applied() {
        with_host_context("etcd-1", |context| {
            let appendix = action(true).missing_entries(context, &killed(), &Leased::default()).unwrap();
            assert_eq!((appendix.first, appendix.removed, appendix.state.commit), (12, vec![2, 3], 15));
        });
    }

    #[test]
    fn an_interrupted_append_is_repeated_at_the_same_index() {
        with_host_context("etcd-1", |context| {
            let base = u64::from(crc32c::crc32c(context.run.as_str().as_bytes())) << 30;
            let first = action(false).missing_entries(context, &killed(), &Leased::default()).unwrap();
            assert_eq!((first.first, first.state.commit), (14, 10));
            let mut on_disk = killed();
            (on_disk.last_index, on_disk.wal_end.request) = (14, base + 1);
            assert_eq!(action(false).missing_entries(context, &on_disk, &on_disk.leased), Some(first));
            (on_disk.last_index, on_disk.wal_end.request) = (15, base + 2);
            assert_eq!(action(false).missing_entries(context, &on_disk, &on_disk.leased), None);
        });
    }
}
