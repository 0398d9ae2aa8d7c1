//! The option that recovers fully.

use super::ways::silent;
use super::{BackupFound, Choice, Choices, Findings, Way};
use crate::cluster::host::ClusterConfig;
use crate::observe::record::LastKnown;
use crate::procedures::recovery::assess::{Assessment, Loss, OtherLoss};
use crate::procedures::recovery::full::{self, Gap, Goal, Impasse, Quorum, Sequence, Situation};

impl Findings {
    /// Plans a full recovery.
    pub fn sequence(
        &self,
        cluster: &ClusterConfig,
        past: (&[BackupFound], Option<&LastKnown>),
        goal: &Goal,
    ) -> Result<Sequence, Impasse> {
        let alive = self.copies.iter().filter(|(host, _)| !goal.dead.contains(host));
        let alive = alive.map(|(host, copy)| (host.as_str(), copy.as_ref()));
        let assessment = Assessment::of(cluster, alive, self.history(past.0, past.1));
        let sequence = Sequence::of(&Situation::of(cluster, (self, &assessment), past, goal)?)?;
        sequence.within_one_history(&assessment, (&self.evidence.observed, past.0), &goal.dead)
    }

    /// Adds the full recovery to the menu, if it is possible and changes something. Like the other options, it declares
    /// the hosts dead that it cannot do without.
    pub fn offer_full(
        &self,
        choices: &mut Choices,
        cluster: &ClusterConfig,
        (backups, record): (&[BackupFound], Option<&LastKnown>),
        goal: &Goal,
    ) {
        let assessment = self.assess(cluster, self.history(backups, record));
        let mut goal = goal.clone();
        let mut planned = self.sequence(cluster, (backups, record), &goal);
        if let Err(Impasse::Unreachable(hosts)) | Ok([Gap::Unreachable(hosts), ..]) =
            planned.as_ref().map(|sequence| sequence.gaps.as_slice())
        {
            goal.dead.extend(hosts.iter().cloned());
            planned = self.sequence(cluster, (backups, record), &goal);
        }
        let Some(sequence) = planned.ok().filter(|sequence| !sequence.is_empty()) else { return };
        let copy = |host: &str| assessment.copies().on(host);
        let (way, mut loss, backup) = match &sequence.quorum {
            Quorum::Kept => (None, Loss::default(), None),
            Quorum::Start { .. } => (Some(Way::Start), Loss::default(), None),
            Quorum::Survivor(host) => (
                Some(Way::FromSurvivor),
                copy(host).map(|copy| assessment.survivor_loss(copy)).unwrap_or_default(),
                None,
            ),
            Quorum::Database(host) => {
                (Some(Way::FromCopy), copy(host).map(|copy| assessment.restore_loss(copy)).unwrap_or_default(), None)
            }
            Quorum::Backup(name) => {
                let backup = backups.iter().find(|backup| backup.name == *name);
                let restore =
                    self.backup_choices(&assessment, cluster, backup.cloned().as_slice(), &self.known(record));
                (
                    Some(Way::FromBackup),
                    restore.into_iter().next().map(|choice| choice.loss).unwrap_or_default(),
                    backup,
                )
            }
        };
        if matches!(way, Some(Way::FromSurvivor | Way::FromCopy)) && self.evidence.observed.quorum_proved {
            let model = self.evidence.observed.model();
            let serving = model.voters().filter(|voter| voter.up).filter_map(|voter| voter.host.clone());
            loss.other.push(OtherLoss::SinceRollback(serving.collect()));
        }
        if matches!(way, None | Some(Way::Start)) && !sequence.save.is_empty() {
            loss.other.push(OtherLoss::Superseded(sequence.save.clone()));
        }
        // With a failed link, the repair of the network is better than any recovery.
        let is_undisputed = goal.dead.is_empty() && self.cuts.is_empty() && silent(&assessment.copies()).is_empty();
        let recommended = choices.recommended.map(|at| choices.all[at].way);
        let taken = backup.map(|backup| format!("the backup from {}", backup.taken.strftime("%b %d %H:%M UTC")));
        let choice = Choice::new(Way::Full, sequence.label(), full::command(&goal.dead));
        choices.full = Some(Choice {
            loss,
            sound: is_undisputed && way == recommended,
            dead: goal.dead,
            ..choice.with_detail(Some(sequence.describe(&taken.unwrap_or_default())))
        });
    }
}
