//! Decides which leases a recovery revokes, and describes the leased keys for its plan.

use serde::{Deserialize, Serialize};

use super::briefing::RecoveryBriefing;
use super::patroni::{self, Decision, LastState};
use crate::backup_list::StoredBackup;
use crate::backup_list::off_site::is_url;
use crate::base::humanize::{format_count, format_thousands};
use crate::base::printable::escape_line;
use crate::etcd_files::leased::{KeyList, Leased, Lock};
use crate::etcd_files::revocation::Revocation;
use crate::op::Observations;
use crate::step::{NotDone, Output};

pub(super) const REVOKE: Output =
    Output::object("revoke", "The revocations for `etcd.revoke_leases`, or none if there are none.");

/// The largest number of locks that a plan names.
const MAX_LOCKS: usize = 4;

/// The leases that a recovery revokes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Revoke {
    #[default]
    Locks,
    All,
    None,
}

/// The leased keys of a backup. The file is read only if its manifest does not rule them out.
pub(super) fn read_from_backup(
    observations: &Observations,
    backup: &StoredBackup,
    revoke: Revoke,
    last: &LastState<'_>,
) -> Result<Leased, NotDone> {
    if backup.is_forecast || backup.manifest.content.keys == 0 {
        return Ok(Leased::default());
    }

    let must_read = revoke == Revoke::All || last.has_patroni();
    if !must_read && !may_have_leased_keys(backup) {
        return Ok(Leased::default());
    }

    // The condition `backup` refuses a backup that is missing, corrupt or cannot be decrypted.
    let Ok(Some(checked)) = observations.checked_backup(&backup.manifest.name) else { return Ok(Leased::default()) };
    if !checked.manifest.is_good() || checked.undecryptable.is_some() {
        return Ok(Leased::default());
    }

    // The check adds the summary that an older manifest lacks, but only for a backup that has a snapshot's form.
    if !must_read && !may_have_leased_keys(checked) {
        return Ok(Leased::default());
    }
    // `--plan` does not fetch an off-site copy.
    if is_url(&checked.path) {
        return Ok(Leased { unread: true, ..Leased::default() });
    }
    Ok(observations.leased_keys(checked)?.clone())
}

/// A manifest without a summary of the keys rules nothing out.
fn may_have_leased_keys(backup: &StoredBackup) -> bool {
    backup.manifest.content.clients.as_ref().is_none_or(|clients| clients.leased)
}

/// What a recovery does with the leases in its data.
#[derive(Default)]
pub(super) struct LeasePlan {
    revocation: Revocation,
    warnings: Vec<String>,
    patroni: Vec<Decision>,
}

impl LeasePlan {
    /// `rewinds`: the data may go back in time.
    pub(super) fn new(leased: &Leased, revoke: Revoke, rewinds: bool, last: &LastState<'_>) -> Self {
        // If no write is lost, every lock still has its rightful holder.
        if !rewinds && revoke != Revoke::All {
            return Self::default();
        }

        if leased.unread {
            let warning = "The leased keys could not be read, so no lease is revoked. Stop clients that use leader keys \
                           or locks, such as Patroni, until their leases have expired.";
            return Self { warnings: vec![warning.to_owned()], ..Self::default() };
        }

        let mut ids: Vec<u64> = match revoke {
            Revoke::None => return Self { warnings: list_warnings(leased, revoke), ..Self::default() },
            Revoke::Locks => leased.locks.iter().map(|lock| lock.lease).collect(),
            Revoke::All => leased.leases.clone(),
        };
        ids.sort_unstable();
        ids.dedup();

        let patroni = last.decide(leased);
        let elections = patroni.iter().map(|decision| decision.election.clone()).collect();
        let revocation = Revocation { alarms: leased.alarms.clone(), leases: ids, patroni: elections };
        Self { revocation, warnings: list_warnings(leased, revoke), patroni }
    }

    /// Adds the warnings, and the next steps for Patroni.
    pub(super) fn brief(&self, briefing: &mut RecoveryBriefing<'_>) {
        patroni::brief(&self.patroni, briefing);
        for warning in &self.warnings {
            briefing.warn(warning.clone());
        }
    }

    /// For a recovery that does not disarm alarms.
    pub(super) fn keep_alarms(&mut self) {
        let alarms = std::mem::take(&mut self.revocation.alarms);
        if !alarms.is_empty() && !self.revocation.is_empty() {
            let warning =
                "The data has an alarm, so etcd may reject these changes. Stop the clients that use the locks.";
            self.warnings.push(warning.to_owned());
        }
    }

    /// The changes for `etcd.revoke_leases`, or `None` if that step is not needed.
    pub(super) fn revoke(&self) -> Option<Revocation> {
        if self.revocation.is_empty() { None } else { Some(self.revocation.clone()) }
    }

    /// Whether the plan has nothing to do and nothing to say.
    pub(super) fn is_empty(&self) -> bool {
        self.revocation.is_empty() && self.warnings.is_empty()
    }
}

fn list_warnings(leased: &Leased, revoke: Revoke) -> Vec<String> {
    let mut warnings = Vec::new();
    if !leased.locks.is_empty() {
        let locks = lock_names(&leased.locks);
        let shared = key_names(&leased.with_locks);
        warnings.push(match (revoke, leased.with_locks.count) {
            (Revoke::None, _) => format!("Old locks are held again, and a stale node may become leader: {locks}."),
            (_, 0) => format!("The leases of old locks are revoked: {locks}."),
            _ => format!("The leases of old locks are revoked: {locks}. That also deletes {shared}."),
        });
    }

    if revoke == Revoke::None && !leased.patroni.is_empty() {
        let warning = "Patroni's keys go back in time, including sync and pause. PostgreSQL loses every commit that a \
                       promoted replica lacks.";
        warnings.push(warning.to_owned());
    }

    let count = format_count(leased.others.count, "leased key", "leased keys");
    let keys = key_names(&leased.others);
    match (revoke, leased.others.count) {
        (Revoke::All, 0) if !leased.leases.is_empty() => warnings.push("All leases are revoked.".to_owned()),
        (_, 0) => {}
        (Revoke::All, _) => warnings.push(format!("All leases are revoked, which deletes {count}: {keys}.")),
        _ => warnings.push(format!("The TTL restarts for {count}: {keys}.")),
    }
    warnings
}

/// `/service/demo/leader (pg1), /jobs/lock/2a`
fn lock_names(locks: &[Lock]) -> String {
    let mut sorted: Vec<&Lock> = locks.iter().collect();
    sorted.sort_by_key(|lock| lock.holder.is_empty());
    let names = sorted.iter().take(MAX_LOCKS).map(|lock| match lock.holder.as_str() {
        "" => lock.key.clone(),
        holder => format!("{} ({holder})", lock.key),
    });
    with_rest(names, locks.len().saturating_sub(MAX_LOCKS) as u64)
}

/// `/registry/events/* (120), /app/session and 3 more`
fn key_names(keys: &KeyList) -> String {
    let names = keys.names.iter().map(|(name, count)| match count {
        1 => name.clone(),
        _ => format!("{name}* ({})", format_thousands(*count)),
    });
    let listed = keys.names.iter().fold(0_u64, |sum, (_, count)| sum.saturating_add(*count));
    with_rest(names, keys.count.saturating_sub(listed))
}

fn with_rest(names: impl Iterator<Item = String>, rest: u64) -> String {
    let names = names.map(|name| escape_line(&name)).collect::<Vec<_>>().join(", ");
    if rest == 0 { names } else { format!("{names} and {} more", format_thousands(rest)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn data() -> Leased {
        Leased {
            leases: vec![1, 2, 3],
            locks: vec![Lock { key: "/service/demo/leader".to_owned(), lease: 1, holder: "pg1".to_owned() }],
            others: KeyList { count: 1, names: vec![("/app/session".to_owned(), 1)] },
            ..Leased::default()
        }
    }

    fn plan(revoke: Revoke, rewinds: bool) -> LeasePlan {
        LeasePlan::new(&data(), revoke, rewinds, &LastState::default())
    }

    #[test]
    fn the_choice_decides_which_leases_are_revoked_and_the_keys_are_always_listed() {
        for (revoke, leases) in [(Revoke::Locks, vec![1]), (Revoke::All, vec![1, 2, 3]), (Revoke::None, vec![])] {
            let plan = plan(revoke, true);
            let text = plan.warnings.join(" ");
            assert_eq!(plan.revocation.leases, leases);
            assert_eq!(plan.revoke().is_none(), revoke == Revoke::None);
            assert!(text.contains("/service/demo/leader (pg1)") && text.contains("/app/session"), "{text}");
        }
    }

    #[test]
    fn a_recovery_without_loss_revokes_only_on_request() {
        let unasked = plan(Revoke::Locks, false);
        assert!(unasked.revoke().is_none() && unasked.warnings.is_empty());
        assert_eq!(plan(Revoke::All, false).revocation.leases, [1, 2, 3]);
    }
}
