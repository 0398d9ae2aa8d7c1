//! What a pass reads from the cluster and its hosts. The condition `repairable` reads the same again under the lock.

use super::history::History;
use super::members::{DownMember, Earlier, Reason, examine_member};
use crate::base::hint::etcdops;
use crate::base::id::RunId;
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::{MemberHealth, Observed};
use crate::op::{self, Observations};

/// A cluster with quorum.
#[derive(Clone, Debug, Default)]
pub struct Examination {
    pub history: History,
    /// The hosts of the healthy voters.
    pub serving: Vec<String>,
    /// The members that are not healthy.
    pub down: Vec<DownMember>,
}

/// Why a pass cannot judge any member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    NoQuorum,
    UnverifiedQuorum,
    SplitBrain,
    /// Too few hosts have reported their runs, for this reason.
    UnknownHistory(String),
}

impl Obstacle {
    pub fn explain(&self, cluster: &str) -> Reason {
        let health = etcdops("health");
        match self {
            Self::NoQuorum => Reason::new(format!("{cluster} has no quorum."), etcdops("recover")),
            Self::UnverifiedQuorum => Reason::new(format!("The quorum of {cluster} could not be verified."), health),
            Self::SplitBrain => Reason::new(format!("{cluster} has more than one leader."), health),
            Self::UnknownHistory(cause) => Reason::new(
                format!("Failed to read earlier runs from a majority of the hosts: {cause}."),
                etcdops("config check"),
            ),
        }
    }
}

/// `own_run` is left out of the history.
pub fn examine(
    cluster: &ClusterConfig,
    own_run: Option<&RunId>,
    earlier: &Earlier,
    observations: &Observations,
) -> Result<Examination, Obstacle> {
    let observed = observations.cluster().map_err(|_| Obstacle::UnverifiedQuorum)?;
    check_quorum(observed)?;

    let serving = list_serving_hosts(observed);
    let history = read_history(cluster, own_run, &serving, observed.model().quorum_size(), observations)?;

    let mut down = Vec::new();
    for row in observed.members.iter().filter(|row| row.standing != MemberHealth::Healthy) {
        let host = row.host.as_deref().unwrap_or_default();
        let stop = history.find_last_stop(host).filter(|run| earlier.ended_stops.get(host) != Some(run));
        down.extend(examine_member(row, stop, earlier, observed, observations));
    }
    Ok(Examination { history, serving, down })
}

/// The hosts of the healthy voters.
pub fn list_serving_hosts(observed: &Observed) -> Vec<String> {
    let healthy = observed.members.iter().filter(|row| row.is_voter() && row.standing == MemberHealth::Healthy);
    healthy.filter_map(|row| row.host.clone()).collect()
}

/// Only a linearizable read counts, because a member that is cut off reports its old leader for a while.
fn check_quorum(observed: &Observed) -> Result<(), Obstacle> {
    if observed.is_forked() {
        return Err(Obstacle::SplitBrain);
    }
    if observed.quorum_verified && observed.member_list_known {
        return Ok(());
    }

    let is_lost = observed.member_list_known && observed.leader.is_none();
    Err(if is_lost { Obstacle::NoQuorum } else { Obstacle::UnverifiedQuorum })
}

/// Any two majorities share a host, so a bastion that reads one sees the locks and the repairs of every other bastion.
fn read_history(
    cluster: &ClusterConfig,
    own_run: Option<&RunId>,
    hosts: &[String],
    majority: usize,
    observations: &Observations,
) -> Result<History, Obstacle> {
    let mut states = Vec::new();
    let mut cause = "the inventory has too few of them".to_owned();
    for (host, response) in observations.query_hosts(hosts, &op::Leftovers { any_freeze: false }) {
        match response {
            Ok(state) => states.push(state),
            Err(error) => cause = format!("{host}: {}", error.message.trim_end_matches('.')),
        }
    }
    if states.len() < majority {
        return Err(Obstacle::UnknownHistory(cause));
    }

    // One host with intact records is enough, because each run is recorded on all of them.
    if states.iter().all(|state| state.unreadable_runs > 0) {
        return Err(Obstacle::UnknownHistory("a record is damaged, or is from a newer etcdops".to_owned()));
    }
    Ok(History::from_hosts(cluster, own_run, states))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::member::Id;
    use crate::host::service::LeftoversState;
    use crate::op::{CallError, Fault, Observation, Query};

    #[test]
    fn only_a_linearizable_read_shows_the_quorum() {
        let check = |quorum_verified, member_list_known, leader| {
            check_quorum(&Observed { leader, quorum_verified, member_list_known, ..Observed::default() })
        };
        assert_eq!(check(true, true, Some(Id(1))), Ok(()));
        assert_eq!(check(false, true, Some(Id(1))), Err(Obstacle::UnverifiedQuorum));
        assert_eq!(check(false, true, None), Err(Obstacle::NoQuorum));
        assert_eq!(check(false, false, None), Err(Obstacle::UnverifiedQuorum));
    }

    #[test]
    fn the_history_needs_a_majority_of_the_hosts_and_one_with_intact_records() {
        let hosts = ["etcd-1", "etcd-2"].map(str::to_owned);
        let is_known = |responses: [Observation; 2]| {
            let queries = hosts.iter().map(|host| Query::on_host(host, op::Leftovers { any_freeze: false }));
            read_history(&ClusterConfig::default(), None, &hosts, 2, &queries.zip(responses).collect()).is_ok()
        };
        let read =
            |unreadable_runs| Observation::Host(LeftoversState { unreadable_runs, ..LeftoversState::default() }.into());
        let failed = Observation::Failed(CallError::new(Fault::Timeout, "read", "etcd-2", "timed out"));

        assert!(is_known([read(0), read(1)]));
        assert!(!is_known([read(1), read(1)]));
        assert!(!is_known([read(0), failed]));
    }
}
