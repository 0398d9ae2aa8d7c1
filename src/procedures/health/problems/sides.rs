//! The advice if members may hold different data after a loss. The majority may be the side that lost its data, so every side is saved
//! first, and the operator chooses.

use super::Evidence;
use crate::backup_list::BackupList;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::cluster::doubt::KnownLoss;
use crate::cluster::observed::MemberHealth;
use crate::observe::losses::{LossKind, UnexplainedLoss};
use crate::op::comparison::is_started_voter;
use crate::step::sides::Side;

/// The loss that makes the majority doubtful.
fn loss(evidence: &Evidence) -> Option<KnownLoss> {
    let mut open = evidence
        .unexplained_losses()
        .filter(|finding| matches!(finding.lost, LossKind::Revision { .. } | LossKind::Cluster { .. }));
    open.next().map(UnexplainedLoss::to_known_loss).or_else(|| evidence.observed.doubt.loss.clone())
}

/// The loss and the sides, if there is more than one side.
pub(super) fn of(evidence: &Evidence) -> Option<(KnownLoss, Vec<Side>)> {
    let loss = loss(evidence)?;
    let sides = Side::all(&evidence.observed, &evidence.comparison.clone().unwrap_or_default(), &loss);
    (sides.len() > 1).then_some((loss, sides))
}

/// Whether the leader has lost a recorded revision that a majority of followers still serves.
pub(super) fn is_leader_rolled_back(evidence: &Evidence) -> bool {
    let observed = &evidence.observed;
    let leader = observed.leader.and_then(|id| observed.by_id(id)?.revision);
    let Some((leader, recorded)) = leader.zip(observed.recorded_revision) else { return false };
    let ahead = observed.members.iter().filter(|state| is_started_voter(state) && state.revision >= Some(recorded));
    leader < recorded && ahead.count() >= observed.model().quorum_size()
}

/// The backups that `store` still lacks, then one option for each side.
pub(super) fn hint(evidence: &Evidence, store: &BackupList) -> Option<Hint> {
    if is_leader_rolled_back(evidence) {
        return Some(etcdops("recover").into());
    }

    let (loss, sides) = of(evidence)?;
    let (off, on): (Vec<&Side>, Vec<&Side>) =
        sides.iter().filter(|side| side.find_backup(store, &loss).is_none()).partition(|side| is_off(evidence, side));
    let save = |side: &&Side| {
        Hint::when(format!("Back up {}", and_list(&side.locations)), etcdops("backup").args(side.backup_arguments()))
    };

    let mut lines: Vec<Hint> = Vec::new();
    let hosts: Vec<String> = off.iter().flat_map(|side| side.locations.clone()).collect();
    if !off.is_empty() {
        // A member that starts while the others serve may be overwritten by their leader.
        lines.push(Hint::text(format!(
            "Keep {} powered off until etcd is stopped on the other hosts.",
            and_list(&hosts)
        )));
    }
    lines.extend(on.iter().map(save));
    if !off.is_empty() {
        let serving = evidence.observed.members.iter().filter(|state| state.standing != MemberHealth::Unreachable);
        let serving: Vec<&String> = serving.filter_map(|state| state.host.as_ref()).collect();
        lines.push(etcdops("stop").args(serving).args(["--accept", "quorum"]).into());
        lines.push(Hint::text(format!("Then power on {}.", and_list(&hosts))));
        lines.extend(off.iter().map(save));
    }

    for side in sides.iter().filter(|side| !side.is_majority) {
        let restore = match side.find_backup(store, &loss) {
            Some(backup) => etcdops("recover").args(["--from-backup", &backup.manifest.name]),
            None => etcdops("recover").arg("--from-copy").args(side.locations.first()),
        };
        lines.push(Hint::when(format!("To keep the data of {}", and_list(&side.locations)), restore));
    }

    let keep = sides.iter().find(|side| side.is_majority);
    let keep =
        keep.map_or_else(|| "the current data".to_owned(), |side| format!("the data of {}", and_list(&side.locations)));
    lines.push(Hint::when(format!("To keep {keep}"), etcdops("health").arg("--accept-state")));
    if evidence.comparison.as_ref().is_some_and(|found| found.differs() && found.majority().is_some()) {
        lines.push(Hint::after("Then, for the members to replace", etcdops("health").arg("--deep")));
    }

    lines.into_iter().reduce(Hint::line)
}

/// Whether the side's host may be powered off, so that etcd would start with it.
fn is_off(evidence: &Evidence, side: &Side) -> bool {
    side.locations.iter().all(|host| {
        evidence
            .observed
            .on_host(host)
            .is_none_or(|state| state.standing == MemberHealth::Unreachable && evidence.service_of(state).is_none())
            && !evidence.observed.members.iter().any(|state| state.endpoint == *host)
    })
}
