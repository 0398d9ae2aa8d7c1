//! Data of other histories: what a recorded recovery has superseded, and what only the operator can give up.

use std::cmp::Reverse;

use super::text::{Explanation, dead_flags, list};
use super::{Assessment, OtherLoss};
use crate::base::quote::quote;
use crate::cluster::model::quorum_size;
use crate::op::data_dir::{DataDirState, Proof, Relation};

/// The data directories of one history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rival {
    /// The host with the newest data comes first.
    pub hosts: Vec<String>,
    pub revision: u64,
    /// Otherwise it is an earlier state to which somebody has gone back on purpose.
    pub has_own_writes: bool,
}

impl Rival {
    pub fn on(host: &str, data_dir: &DataDirState) -> Self {
        Self { hosts: vec![host.to_owned()], revision: data_dir.revision, has_own_writes: true }
    }

    /// `etcd-1 and etcd-2 (revision 32)`
    pub fn label(&self) -> String {
        format!("{} (revision {})", list(&self.hosts), self.revision)
    }

    /// The label, and the command that keeps this history.
    pub fn option(&self, dead: &[String]) -> (String, String) {
        let host = self.hosts.first().map(|host| quote(host)).unwrap_or_default();
        (self.label(), format!("etcdops recover --from-copy {host}{}", dead_flags(dead)))
    }

    pub(super) fn loss(self) -> OtherLoss {
        if self.has_own_writes { OtherLoss::OtherHistory(self.hosts) } else { OtherLoss::StepBack(self.hosts) }
    }
}

/// What it means to replace a data directory with the kept data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Replacement {
    Lossless(Proof),
    /// [`super::Loss::revisions`] counts them.
    LosesRevisions,
    /// It is unreadable, or looks like a member that has fallen behind. The plan must name it.
    Unverified,
    /// Only the operator may decide this.
    EndsHistory,
    RevertsStepBack,
}

/// Asks the operator to choose. Each option is the label of a history and the command that keeps it.
pub fn choose_history(options: impl IntoIterator<Item = (String, String)>) -> Explanation {
    let lines = options.into_iter().map(|(label, command)| format!("to keep the data of {label}: {command}"));
    Explanation::new(
        "the data has several histories, and no recorded recovery shows which one counts",
        lines.collect::<Vec<_>>().join("\n"),
    )
}

impl<'a> Assessment<'a> {
    /// Takes out the data that a recorded run has left behind, as long as some host has the data that followed it.
    pub(super) fn discount_superseded(&mut self) {
        let data_dirs = self.data_dirs();
        let is_retired = |(host, data_dir): &(&str, &DataDirState)| {
            let is_recorded = self
                .history
                .retired
                .get(*host)
                .is_some_and(|members| data_dir.fenced || data_dir.member.is_some_and(|id| members.contains(&id)));
            is_recorded && (data_dir.has_served() || !data_dir.restored)
        };
        let readable =
            data_dirs.read.iter().copied().filter(|(_, data_dir)| data_dir.cluster.is_some() && data_dir.revision > 0);
        let (retired, current): (Vec<_>, Vec<_>) = readable.partition(is_retired);
        let is_superseded = |old: &DataDirState| {
            !current.is_empty() && current.iter().all(|(_, data_dir)| old.is_separate_from(data_dir))
        };
        let hosts: Vec<String> =
            retired.into_iter().filter(|(_, old)| is_superseded(old)).map(|(host, _)| host.to_owned()).collect();
        for (host, data_dir) in self.hosts.iter_mut().filter(|(host, _)| hosts.iter().any(|old| old == host)) {
            if let Ok(data_dir) = data_dir {
                let empty = DataDirState {
                    was_reinitialized: false,
                    set_aside: Vec::new(),
                    ..data_dir.clone().into_reinitialized()
                };
                self.superseded.push((*host, std::mem::replace(data_dir, empty)));
            }
        }
    }

    /// The data from before a recorded recovery. In [`Self::data_dirs`], these hosts have no data.
    pub fn superseded(&self) -> impl Iterator<Item = (&'a str, &DataDirState)> {
        self.superseded.iter().map(|(host, data_dir)| (*host, data_dir))
    }

    pub fn is_superseded_on(&self, host: &str) -> bool {
        self.superseded().any(|(name, _)| name == host)
    }

    /// The histories that a recovery from `kept` would end.
    pub fn rivals(&self, kept: &DataDirState) -> Vec<Rival> {
        self.rivals_among(kept, |_, _| true)
    }

    pub fn rivals_among(&self, kept: &DataDirState, counts: impl Fn(&str, &DataDirState) -> bool) -> Vec<Rival> {
        let mut data_dirs = self.data_dirs().read;
        data_dirs.retain(|(host, data_dir)| data_dir.revision > 1 && counts(host, data_dir));
        data_dirs.sort_by_key(|(_, data_dir)| Reverse(data_dir.revision));
        let mut rivals: Vec<(Rival, &DataDirState)> = Vec::new();
        for (host, data_dir) in data_dirs {
            let has_own_writes = match self.judge_replacement(data_dir, kept) {
                Replacement::EndsHistory => true,
                Replacement::RevertsStepBack => false,
                Replacement::Lossless(_) | Replacement::LosesRevisions | Replacement::Unverified => continue,
            };
            match rivals.iter_mut().find(|(_, newest)| data_dir.relation_to(newest).proof().is_some()) {
                Some((rival, _)) => rival.hosts.push(host.to_owned()),
                None => rivals.push((Rival { has_own_writes, ..Rival::on(host, data_dir) }, data_dir)),
            }
        }
        rivals.into_iter().map(|(rival, _)| rival).collect()
    }

    fn judge_replacement(&self, data_dir: &DataDirState, kept: &DataDirState) -> Replacement {
        let is_rolled_back = self.is_in_quorum_behind(data_dir, kept);
        let is_deliberate = data_dir.restored || data_dir.has_removed(kept);
        match data_dir.relation_to(kept) {
            Relation::Contained(proof) if data_dir.revision <= 1 || !is_rolled_back => Replacement::Lossless(proof),
            Relation::Contained(proof) if proof.assumes_lagging_member() => Replacement::EndsHistory,
            Relation::Contained(_) if is_deliberate => Replacement::RevertsStepBack,
            Relation::Contained(proof) => Replacement::Lossless(proof),
            Relation::Ahead => Replacement::LosesRevisions,
            Relation::Unknown if data_dir.revision <= 1 => Replacement::Unverified,
            Relation::Unknown if data_dir.may_be_peer_of(kept) && !is_rolled_back => Replacement::Unverified,
            Relation::Unknown | Relation::Diverged => Replacement::EndsHistory,
        }
    }

    /// The possible loss on those hosts that are no rivals, but whose data could not be compared with `kept`.
    pub fn unverified_loss(
        &self,
        kept: &DataDirState,
        counts: impl Fn(&str, &DataDirState) -> bool,
    ) -> Option<OtherLoss> {
        let hosts = self.data_dirs().hosts(|host, data_dir| {
            counts(host, data_dir) && self.judge_replacement(data_dir, kept) == Replacement::Unverified
        });
        (!hosts.is_empty()).then(|| OtherLoss::NotCompared(super::to_strings(&hosts)))
    }

    /// The refusal to choose the data on this host for the operator, if it has rivals.
    pub fn history_choice(&self, (host, kept): (&str, &DataDirState), dead: &[String]) -> Option<Explanation> {
        let rivals = Some(self.rivals(kept)).filter(|rivals| !rivals.is_empty())?;
        Some(choose_history(std::iter::once(Rival::on(host, kept)).chain(rivals).map(|rival| rival.option(dead))))
    }

    /// The other histories as part of a loss. `counts` selects among the rivals.
    pub(super) fn lost_histories(
        &self,
        kept: &DataDirState,
        counts: impl Fn(&str, &DataDirState) -> bool,
    ) -> Vec<OtherLoss> {
        let old = self.superseded().filter(|(_, data_dir)| data_dir.relation_to(kept).proof().is_none());
        let old: Vec<String> = old.map(|(host, _)| host.to_owned()).collect();
        let rivals = self.rivals_among(kept, &counts).into_iter().map(Rival::loss);
        rivals
            .chain(self.unverified_loss(kept, counts))
            .chain((!old.is_empty()).then_some(OtherLoss::Superseded(old)))
            .collect()
    }

    /// Within one history, every quorum has each committed write. A quorum that lacks some has gone back in time.
    fn is_in_quorum_behind(&self, data_dir: &DataDirState, kept: &DataDirState) -> bool {
        let is_behind = |other: &DataDirState| {
            // The members of a serving cluster are read at different moments.
            let is_live =
                other.running && kept.running && other.last_term == kept.last_term && !other.is_separate_from(kept);
            !is_live && other.revision > 0 && other.revision + other.unapplied < kept.revision
        };
        let votes = |other: &DataDirState| {
            other.cluster == data_dir.cluster && other.member.is_some_and(|id| data_dir.voters.contains(&id))
        };
        let behind = self.data_dirs().hosts(|_, other| votes(other) && is_behind(other));
        // Whoever has restored this host may also have restored those that cannot be read.
        let unread = if data_dir.is_restored_by_hand() { self.absent_voters(data_dir).len() } else { 0 };
        is_behind(data_dir) && behind.len() + unread >= quorum_size(data_dir.voters.len())
    }
}
