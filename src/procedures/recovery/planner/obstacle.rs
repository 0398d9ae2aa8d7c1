//! The reasons why a recovery option is unavailable, and their text in the menu.

use std::fmt;

use serde::{Serialize, Serializer};

use super::{Basis, HostFault};
use crate::base::hint::etcdops;
use crate::cluster::model;
use crate::cluster::observed::Symptom;
use crate::procedures::recovery::assess::text::{self, list};
use crate::procedures::recovery::assess::{Shortfall, StartObstacle, SurvivorObstacle, Unread};
use crate::procedures::recovery::checks::strangers::UnmanagedVoters;

/// Why an option cannot be chosen as things are. In JSON it is its text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    Start(StartObstacle),
    /// A quorum already runs on these hosts, and no other member is stopped.
    NothingStopped(Vec<String>),
    Survivor {
        host: String,
        obstacle: SurvivorObstacle,
    },
    /// A host responds, but etcd can be neither restored nor stopped there.
    HostUnusable(Unread),
    NoHostReachable,
    HostFault(HostFault),
    /// Only a full recovery overrules members that serve older data.
    Serving,
    /// A new cluster without keys runs on this host. Only a full recovery fences it.
    EmptyCluster(String),
    /// The backup may belong to another cluster (`doubt`), or voters outside the inventory could keep serving.
    Backup {
        doubt: Option<String>,
        unmanaged: Option<UnmanagedVoters>,
    },
}

impl fmt::Display for Obstacle {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&match self {
            Self::Start(obstacle) => describe_start_obstacle(obstacle),
            Self::NothingStopped(hosts) => format!(
                "{} run already and may still be electing a leader. If that lasts, check for expired certificates, a firewall between \
                 the peer ports or stuck disks: {}",
list(hosts), etcdops("health")
            ),
            Self::Survivor { host, obstacle } => describe_survivor_obstacle(host, obstacle),
            Self::HostUnusable(Unread { host, error }) if error.symptom.is_some_and(Symptom::is_failed_login) => {
                format!("the login to {host} has failed: {}", error.message)
            }
            Self::HostUnusable(Unread { host, error }) => format!(
                "{host} responds, but etcd can be neither stopped nor restored there: {}",
                error.message
            ),
            Self::NoHostReachable => "no host is reachable".to_owned(),
            Self::HostFault(fault) => fault.summarize(),
            Self::Serving | Self::EmptyCluster(_) => self.brief(),
            Self::Backup { doubt, unmanaged } => {
                let mut reasons = Vec::from_iter(doubt.clone());
                if let Some(refusal) = unmanaged.as_ref().and_then(UnmanagedVoters::refusal) {
                    reasons.push(format!("{}; {}", refusal.saw, refusal.hint));
                }
                reasons.join("; ")
            }
        })
    }
}

impl Obstacle {
    pub(super) fn is_unmanaged_voter(&self) -> bool {
        use SurvivorObstacle::{UnitMissing, VotersUnread};
        matches!(self, Self::Survivor { obstacle: UnitMissing(_) | VotersUnread { .. }, .. })
    }

    /// The reason in a few words. `Display` has the details and the remedy.
    pub fn brief(&self) -> String {
        let text = match self {
            Self::Start(StartObstacle::TooFew { shortfall: Shortfall::Minority { intact, voters, .. }, .. }) => {
                return format!("{intact} of {voters} voters intact, {} needed", model::quorum_size(*voters));
            }
            Self::Start(StartObstacle::TooFew { shortfall: Shortfall::NoData { .. }, .. }) => {
                "no reachable host has data"
            }
            Self::Start(StartObstacle::TooFew { shortfall, .. }) => return describe_shortfall(shortfall),
            Self::Start(StartObstacle::SeveralClusters(_)) => "they belong to different clusters",
            Self::Start(StartObstacle::SeveralHistories(_)) => "they have different histories",
            Self::Start(StartObstacle::PeerUrlsGone(_)) => "their peer URLs have changed",
            Self::Start(StartObstacle::StaleMajority(_)) => "a majority has stale data",
            Self::Start(StartObstacle::RolledBack { .. }) => "their data was wiped or rolled back",
            Self::Start(StartObstacle::RevisionsUnread { .. } | StartObstacle::Fenced { .. }) => {
                "an unreadable host may have newer data"
            }
            Self::Start(StartObstacle::UnitMissing(_)) => "the etcd unit was not found",
            Self::NothingStopped(_) => "all are running (see etcdops health)",
            Self::Survivor { obstacle, .. } => match obstacle {
                SurvivorObstacle::QuorumIntact { .. } | SurvivorObstacle::PeerUrlsGone(_) => "a quorum is intact",
                SurvivorObstacle::NotRead(_) | SurvivorObstacle::Unfit(_) => "its data is not usable",
                SurvivorObstacle::SeveralClusters(_) => "several clusters were found",
                SurvivorObstacle::UnitMissing(_) => "an etcd unit was not found",
                SurvivorObstacle::NewerDataDir(_)
                | SurvivorObstacle::VotersUnknown(_)
                | SurvivorObstacle::VotersUnread { .. } => "newer data may exist",
            },
            Self::HostUnusable(Unread { host, .. }) => return format!("{host} cannot be managed"),
            Self::NoHostReachable => "no host is reachable",
            Self::HostFault(fault) if fault.basis == Basis::Guard => return format!("{} fails a check", fault.host),
            Self::HostFault(fault) => return format!("etcd cannot run on {}", fault.host),
            Self::Serving => "the cluster is serving",
            Self::EmptyCluster(host) => return format!("{host} serves an empty cluster"),
            Self::Backup { doubt: Some(_), .. } => "it may be of another cluster",
            Self::Backup { .. } => "old members cannot be fenced",
        };
        text.to_owned()
    }
}

impl Serialize for Obstacle {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// The menu leaves out advice that one of its other options gives, and details that its table shows.
fn describe_start_obstacle(obstacle: &StartObstacle) -> String {
    match obstacle {
        StartObstacle::SeveralClusters(_)
        | StartObstacle::PeerUrlsGone(_)
        | StartObstacle::SeveralHistories(_)
        | StartObstacle::StaleMajority(_) => obstacle.explain().saw,
        StartObstacle::RolledBack { .. }
        | StartObstacle::RevisionsUnread { .. }
        | StartObstacle::Fenced { .. }
        | StartObstacle::UnitMissing(_) => obstacle.explain().to_string(),
        StartObstacle::TooFew { shortfall, unread, .. } if unread.is_empty() => describe_shortfall(shortfall),
        StartObstacle::TooFew { shortfall, unread, .. } => {
            format!(
                "{}; {} cannot be read and may be intact",
                describe_shortfall(shortfall),
                list(&text::hosts_of(unread))
            )
        }
    }
}

fn describe_shortfall(shortfall: &Shortfall) -> String {
    const NO_DATA: &str = "no reachable host has data (are the disks mounted?)";
    match shortfall {
        Shortfall::NothingRead => "no host can be read".to_owned(),
        Shortfall::NoData { blank } if blank.is_empty() => NO_DATA.to_owned(),
        Shortfall::NoData { blank } => {
            format!("{NO_DATA}; etcd restarted with an empty data directory; {}", text::start_as_it_is(blank))
        }
        Shortfall::NoIntactVoter => "no voter has intact data".to_owned(),
        Shortfall::Minority { intact, voters, empty } => {
            let unmounted = match empty.as_slice() {
                [] => String::new(),
                hosts => format!("; no data was found on {} (are the disks mounted?)", list(hosts)),
            };
            format!("{intact} of {voters} voters intact, {} needed{unmounted}", model::quorum_size(*voters))
        }
    }
}

fn describe_survivor_obstacle(host: &str, obstacle: &SurvivorObstacle) -> String {
    match obstacle {
        SurvivorObstacle::NotRead(_) => format!("the data on {host} was not read"),
        SurvivorObstacle::Unfit(unfit) => unfit.describe(host),
        SurvivorObstacle::SeveralClusters(clusters) => {
            format!("{}; name a host of the cluster that you want back", text::several_clusters(clusters))
        }
        SurvivorObstacle::PeerUrlsGone(_) => "a restore keeps all data".to_owned(),
        SurvivorObstacle::QuorumIntact { hosts, .. } => format!("{} still form a quorum", list(hosts)),
        SurvivorObstacle::UnitMissing(hosts) => text::unit_missing(hosts).to_string(),
        SurvivorObstacle::NewerDataDir(newer) => format!("the data on {newer} is newer"),
        SurvivorObstacle::VotersUnknown(Unread { host: other, .. }) => {
            format!("{host} does not list the voters, and {other} cannot be read")
        }
        SurvivorObstacle::VotersUnread { voters, unread } => {
            if let Some(Unread { host, error }) = unread.first() {
                return format!("{host} responds and may have newer data, which cannot be read: {}", error.message);
            }
            let name = voters.first().map_or("", |voter| voter.name.as_str());
            format!("the inventory has no host for member {name}, whose data may be newer; add it under `hosts:`")
        }
    }
}
