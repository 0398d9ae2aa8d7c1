//! Data of other histories: what a recorded recovery has superseded, and what only the operator can give up.

use std::cmp::Reverse;

use super::data_dirs::is_voter_of;
use super::text::{Explanation, dead_args, list};
use super::{Assessment, OtherLoss};
use crate::base::hint::{Command, Hint, etcdops};
use crate::base::sort::StableSort;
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

/// A history that the operator can choose.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryOption {
    pub label: String,
    /// The command that keeps this history.
    pub command: Command,
}

impl HistoryOption {
    pub(super) fn into_hint(self) -> Hint {
        Hint::when(format!("to keep the data of {}", self.label), self.command)
    }
}

impl Rival {
    pub fn on(host: &str, data_dir: &DataDirState) -> Self {
        Self { hosts: vec![host.to_owned()], revision: data_dir.revision, has_own_writes: true }
    }

    /// `etcd-1 and etcd-2 (revision 32)`
    pub fn label(&self) -> String {
        format!("{} (revision {})", list(&self.hosts), self.revision)
    }

    pub fn option(&self, dead: &[String]) -> HistoryOption {
        let command = etcdops("recover").arg("--from-copy").args(self.hosts.first()).args(dead_args(dead));
        HistoryOption { label: self.label(), command }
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

/// Asks the operator to choose between histories.
pub fn choose_history(options: impl IntoIterator<Item = HistoryOption>) -> Explanation {
    Explanation::new(
        "the data has several histories, and no recorded recovery shows which one counts",
        options.into_iter().map(HistoryOption::into_hint).collect::<Hint>(),
    )
}

impl<'a> Assessment<'a> {
    /// Takes out the data that a recorded run has left behind, as long as some host has the data that followed it.
    pub(super) fn discount_superseded(&mut self) {
        let superseded_hosts = self.find_superseded_hosts();

        for (host, data_dir) in &mut self.hosts {
            if let Ok(data_dir) = data_dir
                && superseded_hosts.iter().any(|name| name == host)
            {
                let empty = DataDirState {
                    was_reinitialized: false,
                    reinitialized_as: None,
                    set_aside: Vec::new(),
                    ..data_dir.clone().into_reinitialized()
                };
                self.superseded.push((*host, std::mem::replace(data_dir, empty)));
            }
        }
    }

    fn find_superseded_hosts(&self) -> Vec<String> {
        let mut readable = self.data_dirs().read;
        readable.retain(|(_, data_dir)| data_dir.cluster.is_some() && data_dir.revision > 0);
        let (mut retired, current): (Vec<_>, Vec<_>) =
            readable.into_iter().partition(|(host, data_dir)| self.is_retired(host, data_dir));

        // Without the data that followed it, the retired data is all that is left.
        if current.is_empty() {
            return Vec::new();
        }

        retired.retain(|(_, old)| current.iter().all(|(_, data_dir)| old.is_separate_from(data_dir)));
        retired.into_iter().map(|(host, _)| host.to_owned()).collect()
    }

    /// Whether this is the data that a recorded run has left behind on this host.
    fn is_retired(&self, host: &str, data_dir: &DataDirState) -> bool {
        let Some(retired_members) = self.history.retired.get(host) else { return false };

        let is_left_behind = data_dir.fenced || data_dir.member.is_some_and(|id| retired_members.contains(&id));
        let is_fresh_restore = data_dir.restored && !data_dir.has_served();
        is_left_behind && !is_fresh_restore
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

    /// Like [`Self::rivals`], but only among the data directories that `counts` selects.
    pub fn rivals_among(&self, kept: &DataDirState, counts: impl Fn(&str, &DataDirState) -> bool) -> Vec<Rival> {
        let mut data_dirs = self.data_dirs().read;
        data_dirs.retain(|(host, data_dir)| data_dir.revision > 1 && counts(host, data_dir));
        data_dirs.stable_sort_by_key(|(_, data_dir)| Reverse(data_dir.revision));

        // Each rival is paired with its newest data directory. Older ones join the rival that has all their writes.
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

    /// The other clusters that have writes which `started` lacks, as after a rollback to the disks from before a restore.
    /// A start leaves their data on its hosts, but clients no longer see it.
    pub(super) fn find_rival_clusters(&self, started: &DataDirState) -> Vec<Rival> {
        let mut rivals = self.rivals_among(started, |_, data_dir| {
            let Some((own, other)) = started.cluster.zip(data_dir.cluster) else { return false };
            own != other && !self.history.has_replaced(own, other)
        });
        rivals.retain(|rival| rival.has_own_writes);
        rivals
    }

    fn judge_replacement(&self, data_dir: &DataDirState, kept: &DataDirState) -> Replacement {
        let has_keys = data_dir.revision > 1;
        let is_rolled_back = self.is_in_quorum_behind(data_dir, kept);
        let is_deliberate = data_dir.restored || data_dir.has_removed(kept);

        match data_dir.relation_to(kept) {
            Relation::Contained(proof) if !has_keys || !is_rolled_back => Replacement::Lossless(proof),
            // Other contained data belongs to a quorum that was rolled back.
            Relation::Contained(proof) if proof.assumes_lagging_member() => Replacement::EndsHistory,
            Relation::Contained(_) if is_deliberate => Replacement::RevertsStepBack,
            Relation::Contained(proof) => Replacement::Lossless(proof),

            Relation::Ahead => Replacement::LosesRevisions,

            Relation::Unknown if !has_keys => Replacement::Unverified,
            Relation::Unknown if data_dir.may_be_peer_of(kept) && !is_rolled_back => Replacement::Unverified,
            Relation::Unknown | Relation::Diverged => Replacement::EndsHistory,
        }
    }

    /// The hosts that are no rivals, but whose data could not be compared with `kept`.
    pub(super) fn list_uncompared_hosts(
        &self,
        kept: &DataDirState,
        counts: impl Fn(&str, &DataDirState) -> bool,
    ) -> Vec<String> {
        let hosts = self.data_dirs().hosts(|host, data_dir| {
            counts(host, data_dir) && self.judge_replacement(data_dir, kept) == Replacement::Unverified
        });
        super::to_strings(&hosts)
    }

    /// The refusal to choose the data on this host for the operator, if it has rivals.
    pub fn history_choice(&self, host: &str, kept: &DataDirState, dead: &[String]) -> Option<Explanation> {
        let rivals = self.rivals(kept);
        if rivals.is_empty() {
            return None;
        }

        let histories = std::iter::once(Rival::on(host, kept)).chain(rivals);
        Some(choose_history(histories.map(|history| history.option(dead))))
    }

    /// The other histories as part of a loss. `counts` selects among the rivals.
    pub(super) fn lost_histories(
        &self,
        kept: &DataDirState,
        counts: impl Fn(&str, &DataDirState) -> bool,
    ) -> Vec<OtherLoss> {
        let mut losses: Vec<OtherLoss> = self.rivals_among(kept, &counts).into_iter().map(Rival::loss).collect();

        let uncompared = self.list_uncompared_hosts(kept, counts);
        if !uncompared.is_empty() {
            losses.push(OtherLoss::KeptUncompared(uncompared));
        }

        let not_contained = self.superseded().filter(|(_, old)| old.relation_to(kept).proof().is_none());
        let hosts: Vec<String> = not_contained.map(|(host, _)| host.to_owned()).collect();
        if !hosts.is_empty() {
            losses.push(OtherLoss::Superseded(hosts));
        }

        losses
    }

    /// Within one history, every quorum has each committed write. A quorum that lacks some has gone back in time.
    fn is_in_quorum_behind(&self, data_dir: &DataDirState, kept: &DataDirState) -> bool {
        if !is_behind(data_dir, kept) {
            return false;
        }

        let behind = self.data_dirs().hosts(|_, other| is_voter_of(other, data_dir) && is_behind(other, kept));
        // Whoever has restored this host may also have restored those that cannot be read.
        let unread = if data_dir.is_restored_by_hand() { self.absent_voters(data_dir).len() } else { 0 };
        behind.len() + unread >= quorum_size(data_dir.voters.len())
    }
}

/// Whether this data directory cannot reach the revision of `kept`, even with all requests in its WAL.
fn is_behind(data_dir: &DataDirState, kept: &DataDirState) -> bool {
    // The members of a serving cluster are read at different moments.
    let serves_with_kept =
        data_dir.running && kept.running && data_dir.last_term == kept.last_term && !data_dir.is_separate_from(kept);
    if serves_with_kept {
        return false;
    }

    data_dir.revision > 0 && data_dir.revision + data_dir.unapplied < kept.revision
}
