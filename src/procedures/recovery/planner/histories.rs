//! Keeps a full recovery within one history, and has it save the writes of histories that have ended.

use super::{BackupFound, Impasse, Planner, Sequence};
use crate::base::hint::{Hint, etcdops};
use crate::cluster::member::Id;
use crate::cluster::observed::MemberHealth;
use crate::op::data_dir::{DataDirState, Relation};
use crate::procedures::recovery::assess::text::{Explanation, dead_args};
use crate::procedures::recovery::assess::{Assessment, HistoryOption, Loss, OtherLoss, Rival, choose_history};

impl Planner<'_> {
    /// The first run, if hosts that a recovery has left behind run their old members again. Wiped hosts bootstrap them
    /// anew, and have no data to save.
    pub(super) fn fence_returned_hosts(self, assessment: &Assessment<'_>) -> Option<Sequence> {
        let running = assessment.superseded().filter(|(_, data_dir)| data_dir.running);
        let save: Vec<String> = running.map(|(host, _)| host.to_owned()).collect();

        let mut fence_first = save.clone();
        for (host, retired_members) in &self.findings.placement.retired {
            if !save.contains(host) && self.runs_blank_member(host, retired_members) {
                fence_first.push(host.clone());
            }
        }
        if fence_first.is_empty() {
            return None;
        }

        let mut loss = Loss::default();
        if !save.is_empty() {
            loss.other.push(OtherLoss::Superseded(save.clone()));
        }
        Some(Sequence { fence_first, save, loss, ..Sequence::default() })
    }

    /// Whether one of these members runs on the host, without any keys.
    fn runs_blank_member(self, host: &str, members: &[Id]) -> bool {
        let Some(data_dir) = self.findings.data_dir_on(host) else { return false };
        data_dir.running && data_dir.is_blank() && data_dir.member.is_some_and(|id| members.contains(&id))
    }

    /// Compares the data on every host with the data that the sequence keeps. Notes the hosts whose data it must save.
    pub(super) fn check_histories(self, assessment: &Assessment<'_>, sequence: &mut Sequence) -> Result<(), Impasse> {
        let keeps_serving_cluster = sequence.method.is_none();
        let backup = sequence.method.as_ref().and_then(|method| self.find_backup(method));
        let data_dirs = assessment.data_dirs();
        let source = match &sequence.source {
            Some(host) => data_dirs.on(host).map(|data_dir| (host.as_str(), data_dir)),
            None if keeps_serving_cluster => {
                data_dirs.most_advanced(|host, data_dir| self.serves(host) && data_dir.revision > 0)
            }
            None => None,
        };

        let kept = match (source, backup) {
            (Some((_, data_dir)), _) => {
                assessment.restorable(data_dir).map_or_else(|| data_dir.clone(), |restorable| restorable.data)
            }
            (None, Some(backup)) => backup.data.clone(),
            // Nothing is known to be in a cluster whose disks cannot be read.
            (None, None) => DataDirState::default(),
        };

        let mut histories = assessment.rivals_among(&kept, |host, data_dir| {
            !keeps_serving_cluster || self.conflicts_with_serving_cluster(host, data_dir, &kept, sequence)
        });
        if !histories.is_empty() {
            if let Some((host, data_dir)) = source {
                histories.insert(0, Rival::on(host, data_dir));
            }
            return Err(Impasse::Histories(self.explain_histories(&histories, backup)));
        }

        self.note_unverified_data(assessment, &kept, sequence);
        Ok(())
    }

    fn serves(self, host: &str) -> bool {
        let observed = &self.findings.evidence.observed;
        observed.quorum_verified && observed.on_host(host).is_some_and(|row| row.standing == MemberHealth::Healthy)
    }

    /// A serving cluster is not replaced, and doubtful data is saved instead. The operator must choose only if the data
    /// has certainly diverged, or if a start would mix the histories.
    fn conflicts_with_serving_cluster(
        self,
        host: &str,
        data_dir: &DataDirState,
        kept: &DataDirState,
        sequence: &Sequence,
    ) -> bool {
        if self.serves(host) {
            return false;
        }

        let would_be_mixed = kept.has_data && sequence.start.iter().any(|name| name == host);
        would_be_mixed || data_dir.relation_to(kept) == Relation::Diverged
    }

    /// The choice between the histories. To keep the serving one, the others are also saved and fenced.
    fn explain_histories(self, histories: &[Rival], backup: Option<&BackupFound>) -> Explanation {
        let explanation = choose_history(self.list_history_options(histories, backup));
        if self.findings.evidence.observed.is_forked() {
            return explanation;
        }

        let add_removals = |(index, line): (usize, Hint)| {
            let Some(kept) = histories.get(index).filter(|history| self.is_served(history)) else { return line };
            let other_hosts = histories.iter().filter(|other| *other != kept).flat_map(|other| &other.hosts);
            other_hosts.fold(line, |line, host| line + "; " + etcdops("remove-member").arg(host))
        };
        let hint: Hint = explanation.hint.lines().enumerate().map(add_removals).collect();
        Explanation { hint, ..explanation }
    }

    fn is_served(self, history: &Rival) -> bool {
        history.hosts.iter().any(|host| self.serves(host))
    }

    /// One option for each history, followed by one for the backup that the sequence would restore.
    fn list_history_options(self, histories: &[Rival], backup: Option<&BackupFound>) -> Vec<HistoryOption> {
        let dead = &self.goal.dead;

        let mut options = Vec::new();
        for history in histories {
            if self.is_served(history) {
                let is_forked = self.findings.evidence.observed.is_forked();
                options.push(HistoryOption {
                    label: format!("the serving cluster (revision {})", history.revision),
                    command: etcdops("health").args((!is_forked).then_some("--accept-state")),
                });
            } else {
                options.push(history.option(dead));
            }
        }

        if let Some(backup) = backup {
            options.push(HistoryOption {
                label: format!("the backup (revision {})", backup.data.revision),
                command: etcdops("recover").args(["--from-backup", &backup.name]).args(dead_args(dead)),
            });
        }
        options
    }

    /// Notes the hosts that lose their data without a proof that `kept` has all of it.
    fn note_unverified_data(self, assessment: &Assessment<'_>, kept: &DataDirState, sequence: &mut Sequence) {
        let is_involved = |host: &str| sequence.voters.iter().chain(&sequence.remove).any(|name| name == host);

        let mut superseded = Vec::new();
        for (host, old) in assessment.superseded() {
            let stays_untouched = old.fenced && !is_involved(host);
            if !stays_untouched && needs_saving(old, kept) {
                superseded.push(host.to_owned());
            }
        }

        let mut replaced = Vec::new();
        let mut overwritten = Vec::new();
        for (host, data_dir) in assessment.data_dirs().read {
            if !is_involved(host) || self.serves(host) || !needs_saving(data_dir, kept) {
                continue;
            }

            let changes_membership = sequence.join.iter().chain(&sequence.remove).any(|name| name == host);
            let rejoins_serving_cluster = sequence.method.is_none() && sequence.start.iter().any(|name| name == host);
            if kept.has_removed(data_dir) || (changes_membership && !sequence.replaces_cluster()) {
                replaced.push(host.to_owned());
            } else if rejoins_serving_cluster {
                overwritten.push(host.to_owned());
            }
        }

        // The loss of a rebuild or a restore names these hosts already.
        if !sequence.replaces_cluster() {
            if !superseded.is_empty() {
                sequence.loss.other.push(OtherLoss::Superseded(superseded.clone()));
            }
            let uncompared = [replaced.as_slice(), &overwritten].concat();
            if !uncompared.is_empty() {
                sequence.loss.other.push(OtherLoss::SavedUncompared(uncompared));
            }
        }

        sequence.save = [superseded, replaced].concat();
        sequence.overwritten = overwritten;
    }
}

/// Whether this data directory may have keys that `kept` lacks.
fn needs_saving(data_dir: &DataDirState, kept: &DataDirState) -> bool {
    data_dir.has_unit && data_dir.revision > 1 && data_dir.relation_to(kept).proof().is_none()
}

/// Refuses if directories of this cluster that were moved aside lose fewer revisions than the planned method.
pub(super) fn check_set_aside(
    assessment: &Assessment<'_>,
    cluster: Option<Id>,
    planned: Option<&Loss>,
) -> Result<(), Impasse> {
    let old = assessment.old_data(cluster, |_| true);
    let loses_less = old.iter().any(|old| planned.is_none_or(|planned| old.loss.revisions < planned.revisions));
    if !loses_less {
        return Ok(());
    }

    // Whoever has restored data by hand may have moved the old directories aside on purpose.
    if assessment.data_dirs().states().any(DataDirState::is_restored_by_hand) {
        let option =
            |label: &str, flag: &str| HistoryOption { label: label.to_owned(), command: etcdops("recover").arg(flag) };
        let options = [option("the restore", "--start"), option("the old directories", "--put-back")];
        return Err(Impasse::Histories(choose_history(options)));
    }

    Err(Impasse::SetAside)
}
