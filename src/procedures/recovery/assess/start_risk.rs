//! What a start of some members on their existing data puts at risk. The leader may overwrite their data, or they may
//! elect a leader that overwrites the data of others.

use super::data_dirs::{DataDirs, is_quorum, is_voter_of};
use super::loss::{Loss, OtherLoss};
use super::serving::{follows_leader, list_serving_hosts, read_serving_data};
use super::{Assessment, History, Rival, StartObstacle, read_data_dir, to_strings};
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::Observed;
use crate::op::Observations;
use crate::op::data_dir::{DataDirState, Relation};

/// A start of etcd on some hosts.
pub struct StartRequest<'a> {
    pub cluster: &'a ClusterConfig,
    pub started: &'a [String],
    /// The hosts whose data is saved before the start.
    pub saved: &'a [String],
    /// The hosts whose data counts if the start leads to an election.
    pub among: &'a [String],
    pub dead: &'a [String],
    pub history: History,
}

/// The result of comparing the data before a start. The default is the proof that no write is lost.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StartRisk {
    pub hazard: Option<StartHazard>,
    /// What is lost or may be lost, including the hazard, but not `uncompared`.
    pub loss: Loss,
    /// The hosts whose data the leader may overwrite, without a proof that it has all their writes.
    pub uncompared: Vec<String>,
    /// The hosts whose data counts, and could not be read.
    pub unread: Vec<String>,
}

/// The evidence that a start loses writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StartHazard {
    /// The serving members lack writes of the started ones.
    Overwritten { started: Vec<Rival>, serving: Vec<String> },
    /// The members could elect a leader that lacks writes.
    Election(StartObstacle),
    /// The voters on the `running` hosts would serve their cluster, although other clusters have writes that it lacks.
    OtherClusters { running: Vec<String>, others: Vec<Rival> },
}

impl StartRequest<'_> {
    pub fn assess(self, observed: &Observed, observations: &Observations) -> StartRisk {
        let mut risk = if observed.is_serving() && list_serving_hosts(observed).next().is_some() {
            self.compare_with_leader(observed, observations)
        } else {
            let history = self.history.clone().for_start_of(self.started);
            Assessment::from_observations(self.cluster, observations, self.among, history).assess_election(&self)
        };

        risk.uncompared.retain(|host| !self.saved.contains(host));
        risk
    }

    /// Only the started hosts and one serving member are read.
    fn compare_with_leader(&self, observed: &Observed, observations: &Observations) -> StartRisk {
        let mut risk = StartRisk::default();
        let mut overwritten = Vec::new();

        for host in self.started {
            if follows_leader(observed, host) || self.saved.contains(host) || is_empty(observations, host) {
                continue;
            }

            // The leader's data is requested in the same round.
            let data_dir = read_data_dir(observations, host);
            let kept = read_serving_data(data_dir.unwrap_or(&DataDirState::default()), observed, observations);
            let Ok(data_dir) = data_dir else {
                risk.unread.push(host.clone());
                continue;
            };

            match judge_rejoin(data_dir, &kept) {
                Rejoin::Lossless => {}
                Rejoin::Uncompared => risk.note_uncompared(host, data_dir),
                Rejoin::LosesWrites => overwritten.push(Rival::on(host, data_dir)),
            }
        }

        if !overwritten.is_empty() {
            let hosts = overwritten.iter().flat_map(|rival| rival.hosts.clone()).collect();
            risk.loss.other.push(OtherLoss::OnlyOnVoters(hosts));

            let serving = list_serving_hosts(observed).map(str::to_owned).collect();
            risk.hazard = Some(StartHazard::Overwritten { started: overwritten, serving });
        }
        risk
    }

    fn starts(&self, host: &str) -> bool {
        self.started.iter().any(|started| started == host)
    }

    fn will_run(&self, host: &str, data_dir: &DataDirState) -> bool {
        data_dir.running || self.starts(host)
    }
}

impl StartRisk {
    /// A database that cannot be read cannot be saved either.
    fn note_uncompared(&mut self, host: &str, data_dir: &DataDirState) {
        if data_dir.store_revision().is_some() {
            self.uncompared.push(host.to_owned());
        } else {
            self.unread.push(host.to_owned());
        }
    }
}

/// Whether the inspection of the host has found no data, as for a new member.
fn is_empty(observations: &Observations, host: &str) -> bool {
    observations.service(host).is_ok_and(|service| {
        service.data_dir_doubt().is_none()
            && service.storage.data_dir.is_some()
            && !DataDirState::from_service(service).has_data
    })
}

/// What happens to the data of a member that meets a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rejoin {
    Lossless,
    Uncompared,
    LosesWrites,
}

fn judge_rejoin(data_dir: &DataDirState, leader: &DataDirState) -> Rejoin {
    // etcd rejects a member of another cluster and a removed one, so their data stays as it is.
    if data_dir.is_separate_from(leader) {
        return Rejoin::Lossless;
    }

    let is_leader_read = leader.store_revision().is_some();
    match data_dir.relation_to(leader) {
        Relation::Contained(_) => Rejoin::Lossless,
        Relation::Ahead | Relation::Diverged => Rejoin::LosesWrites,
        Relation::Unknown if is_leader_read && data_dir.revision > 1 && !data_dir.may_be_peer_of(leader) => {
            Rejoin::LosesWrites
        }
        Relation::Unknown => Rejoin::Uncompared,
    }
}

impl Assessment<'_> {
    /// Applies the rules of [`Self::start`] to each cluster in which the started members can elect a leader.
    fn assess_election(&self, request: &StartRequest<'_>) -> StartRisk {
        let all = self.data_dirs();
        let mut risk = StartRisk::default();

        for cluster in all.clusters() {
            let data_dirs = DataDirs { only: Some(cluster.id), ..all.clone() };
            if risk.hazard.is_none() && self.may_elect(&data_dirs, request) {
                self.compare_with_newest(&data_dirs, request, &mut risk);
            }
        }
        self.check_blank_start(&all, request, &mut risk);

        let unread_started = all.unread_hosts().into_iter().filter(|host| request.starts(host));
        risk.unread.extend(unread_started.map(str::to_owned));
        risk.unread.sort_unstable();
        risk.unread.dedup();
        risk
    }

    /// Whether a started member may complete a quorum of this cluster. Without a leader, nothing is overwritten.
    fn may_elect(&self, data_dirs: &DataDirs<'_>, request: &StartRequest<'_>) -> bool {
        let mut voters = data_dirs.states().filter(|voter| voter.is_intact_voter() && voter.cluster == data_dirs.only);

        // Each has its own member list.
        voters.any(|voter| {
            let mut running = data_dirs.voters_of(voter);
            running.retain(|host| data_dirs.on(host).is_some_and(|data_dir| request.will_run(host, data_dir)));
            running.extend(self.list_voters_without_writes(data_dirs, voter, request));

            let unread = self.list_unread_voters(data_dirs, voter, request);
            running.iter().any(|host| request.starts(host)) && is_quorum(voter, running.len() + unread.len())
        })
    }

    /// The voters of `chosen` that will vote although their data is gone.
    fn list_voters_without_writes<'d>(
        &self,
        data_dirs: &DataDirs<'d>,
        chosen: &DataDirState,
        request: &StartRequest<'_>,
    ) -> Vec<&'d str> {
        if chosen.is_blank() {
            return Vec::new();
        }

        let without_data = data_dirs.hosts_without_data(chosen, self.cluster);
        data_dirs.hosts(|host, data_dir| match data_dir.reinitialized_as {
            Some(_) => data_dir.is_reinitialized_voter_of(chosen) && request.will_run(host, data_dir),
            None => without_data.contains(&host) && request.starts(host),
        })
    }

    fn list_unread_voters(
        &self,
        data_dirs: &DataDirs<'_>,
        chosen: &DataDirState,
        request: &StartRequest<'_>,
    ) -> Vec<String> {
        let mut absent = data_dirs.absent(chosen, self.cluster);
        absent.retain(|voter| !request.dead.iter().any(|dead| voter.is_called(dead)));
        absent.iter().map(|voter| voter.word().to_owned()).collect()
    }

    fn compare_with_newest(&self, data_dirs: &DataDirs<'_>, request: &StartRequest<'_>, risk: &mut StartRisk) {
        let Some((newest_host, newest)) = data_dirs.newest() else { return };
        risk.unread.extend(self.list_unread_voters(data_dirs, newest, request));
        risk.loss.other.extend(self.find_other_cluster_loss(newest));

        let mut stale = data_dirs.list_voters_behind(newest);
        stale.extend(self.list_voters_without_writes(data_dirs, newest, request));
        stale.sort_unstable();
        stale.dedup();

        let result = if is_quorum(newest, stale.len()) {
            Err(StartObstacle::StaleMajority(to_strings(&stale)))
        } else {
            self.check_history(data_dirs, newest_host, newest, |host, data_dir| {
                !data_dir.fenced || request.starts(host)
            })
        };
        match result {
            Ok(lost_revisions) => risk.loss.revisions = lost_revisions,
            Err(obstacle) => {
                add_loss_of_obstacle(&obstacle, newest_host, &mut risk.loss);
                risk.hazard = Some(StartHazard::Election(obstacle));
            }
        }

        let will_run = |host: &str, data_dir: &DataDirState| request.will_run(host, data_dir);
        let mut others = self.find_rival_clusters(newest);
        risk.loss.other.extend(others.iter().cloned().map(Rival::loss));

        // A fence shows that somebody has decided against that cluster, but not that its writes are kept.
        let unfenced = data_dirs.hosts(|_, data_dir| !data_dir.fenced);
        others.retain(|rival| rival.hosts.iter().any(|host| unfenced.contains(&host.as_str())));
        if !others.is_empty() {
            let running = data_dirs.hosts(|host, data_dir| is_voter_of(data_dir, newest) && will_run(host, data_dir));
            risk.hazard.get_or_insert(StartHazard::OtherClusters { running: to_strings(&running), others });
        }

        for host in self.list_overwritten_hosts(newest, will_run) {
            if let Some(data_dir) = data_dirs.on(&host) {
                risk.note_uncompared(&host, data_dir);
            }
        }
    }

    /// No data with writes takes part. The members would then serve an empty cluster in place of the one that was seen.
    fn check_blank_start(&self, data_dirs: &DataDirs<'_>, request: &StartRequest<'_>, risk: &mut StartRisk) {
        let blank = data_dirs.hosts(|host, data_dir| data_dir.was_reinitialized && request.starts(host));
        if blank.is_empty() || !data_dirs.clusters().is_empty() {
            return;
        }

        let seen = self.highest_revision();
        risk.loss = Loss::down_to(1, seen);
        let obstacle = StartObstacle::RolledBack { seen, reached: 1, voters: to_strings(&blank) };
        risk.hazard = Some(StartHazard::Election(obstacle));
    }
}

/// What the operator gives up by overriding the obstacle.
fn add_loss_of_obstacle(obstacle: &StartObstacle, newest_host: &str, loss: &mut Loss) {
    match obstacle {
        StartObstacle::RolledBack { seen, reached, .. } | StartObstacle::RevisionsUnread { seen, reached, .. } => {
            loss.revisions = seen - reached;
        }
        // The election decides which history remains.
        StartObstacle::SeveralHistories(rivals) => {
            let hosts = rivals.iter().flat_map(|rival| rival.hosts.clone()).collect();
            loss.other.push(OtherLoss::OnlyOnVoters(hosts));
        }
        _ => loss.other.push(OtherLoss::OnlyOnVoters(vec![newest_host.to_owned()])),
    }
}
