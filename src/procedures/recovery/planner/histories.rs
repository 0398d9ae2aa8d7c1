//! Keeps a full recovery within one history, and has it save the writes of histories that have ended.

use super::{BackupFound, Impasse, Planner, Sequence};
use crate::base::quote::quote;
use crate::cluster::member::Id;
use crate::cluster::observed::{MemberHealth, Observed};
use crate::op::data_dir::{DataDirState, Relation};
use crate::procedures::recovery::assess::text::dead_flags;
use crate::procedures::recovery::assess::{Assessment, Loss, OtherLoss, Rival, choose_history};

impl Planner<'_> {
    /// The first run, if hosts that a recovery has left behind run their old members again. Wiped ones bootstrap them anew.
    pub(super) fn fence_returned_hosts(self, assessment: &Assessment<'_>) -> Option<Sequence> {
        let running = assessment.superseded().filter(|(_, data_dir)| data_dir.running);
        let save: Vec<String> = running.map(|(host, _)| host.to_owned()).collect();
        let wiped = self.findings.placement.retired.iter().filter(|(host, members)| {
            let data_dir = self.findings.data_dir_on(host).filter(|data_dir| data_dir.running && data_dir.is_blank());
            !save.contains(host)
                && data_dir.and_then(|data_dir| data_dir.member).is_some_and(|id| members.contains(&id))
        });
        let fence_first: Vec<String> = save.iter().chain(wiped.map(|(host, _)| host)).cloned().collect();
        let other = Vec::from_iter((!save.is_empty()).then(|| OtherLoss::Superseded(save.clone())));
        let loss = Loss { other, ..Loss::default() };
        (!fence_first.is_empty()).then(|| Sequence { fence_first, save, loss, ..Sequence::default() })
    }

    /// Compares the data on every host with the data that the sequence keeps. Notes the hosts whose data it must save.
    pub(super) fn check_histories(self, assessment: &Assessment<'_>, sequence: &mut Sequence) -> Result<(), Impasse> {
        let observed = &self.findings.evidence.observed;
        let dead = &self.goal.dead;
        let data_dirs = assessment.data_dirs();
        let serves = |host: &str| {
            observed.quorum_verified && observed.on_host(host).is_some_and(|row| row.standing == MemberHealth::Healthy)
        };
        let is_kept = sequence.method.is_none();
        let backup = sequence.method.as_ref().and_then(|method| self.find_backup(method));
        let source = match &sequence.source {
            Some(host) => data_dirs.on(host).map(|data_dir| (host.as_str(), data_dir)),
            None => data_dirs.most_advanced(|host, data_dir| is_kept && serves(host) && data_dir.revision > 0),
        };
        let replayed =
            source.and_then(|(_, data_dir)| assessment.restorable(data_dir)).map(|restorable| restorable.data);
        // Nothing is known to be in a cluster whose disks cannot be read.
        let unread = DataDirState::default();
        let kept = replayed.as_ref().or(source.map(|(_, data_dir)| data_dir));
        let kept = kept.or(backup.map(|backup| &backup.data)).unwrap_or(&unread);

        // A serving cluster is not replaced. Doubtful data is saved instead, unless a start would mix the histories.
        let is_started = |host: &str| sequence.start.iter().any(|name| name == host);
        let counts = |host: &str, data_dir: &DataDirState| {
            !is_kept
                || !serves(host)
                    && (is_started(host) && kept.has_data || data_dir.relation_to(kept) == Relation::Diverged)
        };
        let rivals = assessment.rivals_among(kept, counts);
        if !rivals.is_empty() {
            let all: Vec<Rival> =
                source.map(|(host, data_dir)| Rival::on(host, data_dir)).into_iter().chain(rivals).collect();
            let option = |rival: &Rival| {
                if !rival.hosts.iter().any(|host| serves(host)) {
                    return rival.option(dead);
                }
                let others = all.iter().filter(|other| *other != rival).flat_map(|other| &other.hosts);
                (format!("the serving cluster (revision {})", rival.revision), keep_serving(observed, others))
            };
            let restore = backup.map(|BackupFound { name, data, .. }| {
                let command = format!("etcdops recover --from-backup {}{}", quote(name), dead_flags(dead));
                (format!("the backup (revision {})", data.revision), command)
            });
            return Err(Impasse::Histories(choose_history(all.iter().map(option).chain(restore))));
        }

        list_unverified_data(assessment, kept, serves, sequence);
        Ok(())
    }
}

/// Finds the hosts that lose their data without a proof that `kept` has all of it.
fn list_unverified_data(
    assessment: &Assessment<'_>,
    kept: &DataDirState,
    serves: impl Fn(&str) -> bool,
    sequence: &mut Sequence,
) {
    let is_involved = |host: &str| sequence.voters.iter().chain(&sequence.remove).any(|name| name == host);
    let superseded = assessment.superseded().filter(|(host, data_dir)| !data_dir.fenced || is_involved(host));
    let save: Vec<String> =
        superseded.filter(|(_, old)| needs_saving(old, kept)).map(|(host, _)| host.to_owned()).collect();
    let mut losses = Vec::from_iter((!save.is_empty()).then(|| OtherLoss::Superseded(save.clone())));

    let mut replaced = Vec::new();
    let mut overwritten = Vec::new();
    for &(host, data_dir) in assessment.data_dirs().read.iter().filter(|(host, _)| is_involved(host) && !serves(host)) {
        let is_replaced = kept.has_removed(data_dir)
            || !sequence.replaces_cluster() && sequence.join.iter().chain(&sequence.remove).any(|name| name == host);
        if !needs_saving(data_dir, kept) {
            continue;
        }
        if is_replaced {
            replaced.push(host.to_owned());
        } else if sequence.method.is_none() && sequence.start.iter().any(|name| name == host) {
            overwritten.push(host.to_owned());
        }
    }
    let unverified = [replaced.as_slice(), &overwritten].concat();
    if !unverified.is_empty() {
        losses.push(OtherLoss::SavedUncompared(unverified));
    }

    // The loss of a rebuild or a restore names these hosts already.
    if !sequence.replaces_cluster() {
        sequence.loss.other.extend(losses);
    }
    sequence.save = [save, replaced].concat();
    sequence.overwritten = overwritten;
}

fn needs_saving(data_dir: &DataDirState, kept: &DataDirState) -> bool {
    data_dir.has_unit && data_dir.revision > 1 && data_dir.relation_to(kept).proof().is_none()
}

/// The commands that confirm the serving history, and save and fence the others.
fn keep_serving<'h>(observed: &Observed, others: impl Iterator<Item = &'h String>) -> String {
    if observed.is_forked() {
        return "etcdops health".to_owned();
    }
    let removals = others.map(|host| format!("; etcdops remove-member {}", quote(host)));
    format!("etcdops health --accept-state{}", removals.collect::<String>())
}

/// Refuses if directories of this cluster that were moved aside lose fewer revisions than the planned method.
pub(super) fn check_set_aside(
    assessment: &Assessment<'_>,
    cluster: Option<Id>,
    planned: Option<&Loss>,
) -> Result<(), Impasse> {
    let old = assessment.old_data(cluster, |_| true);
    if !old.iter().any(|old| planned.is_none_or(|planned| old.loss.revisions < planned.revisions)) {
        return Ok(());
    }
    if !assessment.data_dirs().read.iter().any(|(_, data_dir)| data_dir.is_restored_by_hand()) {
        return Err(Impasse::SetAside);
    }
    let options = [("the restore", "--start"), ("the old directories", "--put-back")];
    Err(Impasse::Histories(choose_history(
        options.map(|(label, flag)| (label.to_owned(), format!("etcdops recover {flag}"))),
    )))
}
