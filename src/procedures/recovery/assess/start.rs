//! Whether starting the stopped members restores quorum.

use super::data_dirs::{ClusterDataDirs, DataDirs, Unfit, Unread};
use super::loss::{Loss, OtherLoss};
use super::{Assessment, Rival, to_strings};
use crate::op::data_dir::{DataDirState, Relation};

/// What a start of the stopped members does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Start {
    /// The hosts on which etcd runs afterwards, those with a fence last.
    pub running: Vec<String>,
    /// Those of them on which etcd is stopped now, in the order of the inventory.
    pub stopped: Vec<String>,
    /// Those of them whose fence is lifted.
    pub unfenced: Vec<String>,
    /// Those of them whose data is saved first, because nothing shows that the leader has all its writes.
    pub uncompared: Vec<String>,
    pub loss: Loss,
    pub outcome: Result<StartedQuorum, StartObstacle>,
}

impl Start {
    /// The loss if the data in [`Self::uncompared`] is not saved.
    pub fn loss_without_backup(&self) -> Loss {
        let mut loss = self.loss.without_saved();
        if !self.uncompared.is_empty() {
            loss.other.push(OtherLoss::NotCompared(self.uncompared.clone()));
        }
        loss
    }
}

/// The quorum that a start restores.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartedQuorum {
    pub hosts: Vec<String>,
    /// The number of all voters.
    pub voters: usize,
}

/// Why a start does not restore quorum, or would lose data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StartObstacle {
    SeveralClusters(Vec<ClusterDataDirs>),
    /// The members have one cluster ID, but different histories.
    SeveralHistories(Vec<Rival>),
    /// The members dial these peer URLs, which no host has any more.
    PeerUrlsGone(Vec<String>),
    /// These voters lack committed entries, and are enough to elect a leader.
    StaleMajority(Vec<String>),
    /// The cluster was seen at a later revision than any data directory reaches, and all data directories were read.
    RolledBack {
        seen: u64,
        reached: u64,
        voters: Vec<String>,
    },
    /// The cluster was seen at a later revision, which a data directory that was not read may have.
    RevisionsUnread {
        seen: u64,
        reached: u64,
        unread: Vec<Unread>,
    },
    /// The quorum is fenced, and a data directory that was not read may be newer.
    Fenced {
        fenced: Vec<String>,
        unread: Vec<Unread>,
    },
    /// These hosts lack the unit that the inventory names, and may complete the quorum.
    UnitMissing(Vec<String>),
    /// Too few voters have intact data.
    TooFew {
        shortfall: Shortfall,
        unfit: Vec<(String, Unfit)>,
        unread: Vec<Unread>,
    },
}

/// How much is missing for a quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Shortfall {
    /// No host was read.
    NothingRead,
    /// No host has data. `blank`: the hosts on which etcd bootstrapped an empty cluster.
    NoData { blank: Vec<String> },
    /// There is data, but no intact data directory of a voter.
    NoIntactVoter,
    /// `empty`: hosts of voters on which no data was found.
    Minority { intact: usize, voters: usize, empty: Vec<String> },
}

/// A start that restores quorum.
struct PossibleStart {
    quorum: StartedQuorum,
    /// The number of known revisions that the quorum lacks.
    lost_revisions: u64,
}

impl Assessment<'_> {
    /// Assesses a start of every stopped member that has intact data.
    pub fn start(&self) -> Start {
        let data_dirs = self.data_dirs();
        let to_unfence = data_dirs.hosts_to_unfence();
        let still_fenced = data_dirs.hosts_to_keep_fenced();
        let will_run = |host: &str, data_dir: &DataDirState| {
            data_dir.is_intact() && data_dir.has_unit && !still_fenced.contains(&host)
        };
        let is_started = |host: &str, data_dir: &DataDirState| will_run(host, data_dir) && !data_dir.running;

        let mut loss = Loss::default();
        let outcome = match self.check_start(&data_dirs, &still_fenced) {
            Ok(PossibleStart { quorum, lost_revisions }) => {
                loss.revisions = lost_revisions;
                Ok(quorum)
            }
            Err(obstacle) => Err(obstacle),
        };

        let mut uncompared = Vec::new();
        if let Some((_, newest)) = data_dirs.newest() {
            loss.other.extend(self.find_other_cluster_loss(newest));
            if outcome.is_ok() {
                loss.other.extend(self.find_rival_clusters(newest).into_iter().map(Rival::loss));
            }
            uncompared = self.list_overwritten_hosts(newest, will_run);
        }
        if !uncompared.is_empty() {
            loss.other.push(OtherLoss::SavedUncompared(uncompared.clone()));
        }

        let mut running = data_dirs.hosts(|host, data_dir| will_run(host, data_dir) && !data_dir.fenced);
        running.extend(&to_unfence);
        Start {
            running: to_strings(&running),
            stopped: to_strings(&data_dirs.hosts(is_started)),
            unfenced: to_strings(&to_unfence),
            uncompared,
            loss,
            outcome,
        }
    }

    /// Whether an intact quorum exists, but has less data than the cluster had. It is then no reason against a rebuild.
    pub fn is_rolled_back(&self) -> bool {
        matches!(self.start().outcome, Err(StartObstacle::RolledBack { .. }))
    }

    /// Whether a quorum is running with intact data. Nothing need be lost then, whatever keeps the members from
    /// electing a leader.
    pub fn quorum_runs(&self) -> bool {
        let data_dirs = self.data_dirs();
        let is_stopped = |host: &str| data_dirs.on(host).is_none_or(|data_dir| !data_dir.running);
        data_dirs.newest().is_some_and(|(_, newest)| data_dirs.quorum_without(newest, is_stopped).is_some())
    }

    /// Whether an intact quorum cannot form, because its members dial peer URLs that no host has any more.
    pub fn peer_urls_are_gone(&self) -> bool {
        let data_dirs = self.data_dirs();
        data_dirs.newest().is_some_and(|(_, newest)| data_dirs.unreachable_peer_urls(newest).is_some())
    }

    /// Finds the quorum that a start restores, or the first reason against a start.
    fn check_start(&self, data_dirs: &DataDirs<'_>, still_fenced: &[&str]) -> Result<PossibleStart, StartObstacle> {
        let clusters = data_dirs.clusters();
        if clusters.len() > 1 {
            return Err(StartObstacle::SeveralClusters(clusters));
        }

        let Some((newest_host, newest)) = data_dirs.newest() else {
            return Err(self.report_shortfall(data_dirs));
        };

        if let Some(urls) = data_dirs.unreachable_peer_urls(newest) {
            return Err(StartObstacle::PeerUrlsGone(to_strings(&urls)));
        }
        if let Some(hosts) = data_dirs.voters_lacking_commits(newest) {
            return Err(StartObstacle::StaleMajority(to_strings(&hosts)));
        }

        let Some(hosts) = data_dirs.quorum_without(newest, |host| still_fenced.contains(&host)) else {
            return Err(self.explain_missing_quorum(data_dirs, newest, still_fenced));
        };
        let quorum = StartedQuorum { hosts: to_strings(&hosts), voters: newest.voters.len() };

        let lost_revisions =
            self.check_history(data_dirs, newest_host, newest, |host, _| !still_fenced.contains(&host))?;
        Ok(PossibleStart { quorum, lost_revisions })
    }

    /// Checks that the newest data continues all data that `counts`, and the last known state. Returns the number of
    /// revisions that were given up on purpose.
    pub(super) fn check_history(
        &self,
        data_dirs: &DataDirs<'_>,
        newest_host: &str,
        newest: &DataDirState,
        counts: impl Fn(&str, &DataDirState) -> bool,
    ) -> Result<u64, StartObstacle> {
        // A start would mix the histories of members that have the same cluster ID.
        let mut rivals = self.rivals_among(newest, |host, data_dir| {
            data_dir.is_intact() && data_dir.cluster == newest.cluster && counts(host, data_dir)
        });
        if !rivals.is_empty() {
            rivals.insert(0, Rival::on(newest_host, newest));
            return Err(StartObstacle::SeveralHistories(rivals));
        }

        match self.find_missing_revisions(data_dirs, newest) {
            None => Ok(0),
            // Whoever restored the data has gone back on purpose.
            Some(StartObstacle::RolledBack { seen, reached, .. }) if newest.restored => Ok(seen - reached),
            Some(obstacle) => Err(obstacle),
        }
    }

    pub(super) fn find_other_cluster_loss(&self, newest: &DataDirState) -> Option<OtherLoss> {
        let (found, last) = newest.cluster.zip(self.history.last_cluster)?;
        (found != last).then_some(OtherLoss::NotLastCluster { found, last })
    }

    /// The hosts whose data the leader overwrites, without a proof that it has all their writes.
    pub(super) fn list_overwritten_hosts(
        &self,
        newest: &DataDirState,
        will_run: impl Fn(&str, &DataDirState) -> bool,
    ) -> Vec<String> {
        // The leader overwrites the data of a member that is behind, also if that member already waits for it.
        let brings_leader = !self.quorum_runs();
        let is_overwritten = |host: &str, data_dir: &DataDirState| {
            let meets_leader = will_run(host, data_dir) && (brings_leader || !data_dir.running);
            meets_leader && data_dir.last_index < newest.committed()
        };
        let mut hosts = self.list_uncompared_hosts(newest, is_overwritten);

        // A shorter log has the higher revision only if it belongs to another history.
        let ahead = self
            .data_dirs()
            .hosts(|host, data_dir| is_overwritten(host, data_dir) && data_dir.relation_to(newest) == Relation::Ahead);
        hosts.extend(to_strings(&ahead));
        hosts
    }

    fn explain_missing_quorum(
        &self,
        data_dirs: &DataDirs<'_>,
        newest: &DataDirState,
        still_fenced: &[&str],
    ) -> StartObstacle {
        if data_dirs.quorum_stays_fenced() {
            return StartObstacle::Fenced { fenced: to_strings(still_fenced), unread: data_dirs.unread() };
        }
        if let Some(hosts) = data_dirs.without_unit(newest, self.cluster, |host| still_fenced.contains(&host)) {
            return StartObstacle::UnitMissing(to_strings(&hosts));
        }
        self.report_shortfall(data_dirs)
    }

    /// The obstacle if the cluster was seen at a later revision than its data directories reach. The whole log of a
    /// data directory counts, because a start also keeps entries that are not known to be committed.
    fn find_missing_revisions(&self, data_dirs: &DataDirs<'_>, newest: &DataDirState) -> Option<StartObstacle> {
        // Nothing can be compared if the revision of the newest database is unknown.
        newest.store_revision()?;

        let seen = self.recorded_revision().max(self.highest_revision_with_id(newest.cluster));
        let same_cluster = data_dirs.states().filter(|data_dir| data_dir.cluster == newest.cluster);
        let reached =
            same_cluster.map(|data_dir| data_dir.store_revision().unwrap_or_default() + data_dir.unapplied).max()?;
        if reached >= seen {
            return None;
        }

        if !data_dirs.failed.is_empty() {
            return Some(StartObstacle::RevisionsUnread { seen, reached, unread: data_dirs.unread() });
        }

        let is_last_observed = newest.cluster.is_some() && newest.cluster == self.history.last_cluster;
        if !is_last_observed {
            return None;
        }
        Some(StartObstacle::RolledBack { seen, reached, voters: to_strings(&data_dirs.voters_of(newest)) })
    }

    fn report_shortfall(&self, data_dirs: &DataDirs<'_>) -> StartObstacle {
        let shortfall = match data_dirs.newest() {
            Some((_, newest)) => {
                let intact =
                    data_dirs.hosts(|_, data_dir| data_dir.is_intact_voter() && data_dir.cluster == newest.cluster);
                let empty = to_strings(&data_dirs.hosts_without_data(newest, self.cluster));
                Shortfall::Minority { intact: intact.len(), voters: newest.voters.len(), empty }
            }
            None if data_dirs.read.is_empty() => Shortfall::NothingRead,
            None if data_dirs.states().any(|data_dir| data_dir.has_data) => Shortfall::NoIntactVoter,
            None => Shortfall::NoData { blank: to_strings(&data_dirs.hosts(|_, data_dir| data_dir.was_reinitialized)) },
        };

        let mut unfit = Vec::new();
        for &(host, data_dir) in &data_dirs.read {
            if let Some(reason) = Unfit::of(data_dir) {
                unfit.push((host.to_owned(), reason));
            }
        }

        StartObstacle::TooFew { shortfall, unfit, unread: data_dirs.unread() }
    }
}
