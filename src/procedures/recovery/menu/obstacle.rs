//! Why an option of the menu cannot be chosen, and how the menu words that.

use std::fmt;

use serde::{Serialize, Serializer};

use crate::cluster::model;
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
    /// The backup may belong to another cluster (`doubt`), or voters outside the inventory could keep serving.
    Backup {
        doubt: Option<String>,
        unmanaged: Option<UnmanagedVoters>,
    },
}

impl fmt::Display for Obstacle {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&match self {
            Self::Start(obstacle) => start(obstacle),
            Self::NothingStopped(hosts) => format!(
                "nothing is stopped: {} run; they may still be electing a leader, or stopping: look again (etcdops health); if nothing \
                 changes, it shows why: for example expired certificates, a firewall between their peer ports, or stuck disks",
                list(hosts)
            ),
            Self::Survivor { host, obstacle } => survivor(host, obstacle),
            Self::HostUnusable(Unread { host, error }) => format!(
                "{host} answers and cannot be worked on, so that it could be neither restored nor stopped: {}",
                error.message
            ),
            Self::NoHostReachable => "no host can be reached".to_owned(),
            Self::Backup { doubt, unmanaged } => {
                let unmanaged = unmanaged.as_ref().and_then(UnmanagedVoters::refusal);
                let reasons = doubt.clone().into_iter().chain(unmanaged.map(|(saw, hint)| format!("{saw}: {hint}")));
                reasons.collect::<Vec<_>>().join("; ")
            }
        })
    }
}

impl Serialize for Obstacle {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// The menu leaves out advice that one of its other options gives, and details that its table shows.
fn start(obstacle: &StartObstacle) -> String {
    match obstacle {
        StartObstacle::SeveralClusters(_) | StartObstacle::PeerUrlsGone(_) | StartObstacle::StaleMajority(_) => {
            obstacle.explain().saw
        }
        StartObstacle::RolledBack { .. }
        | StartObstacle::RevisionsUnread { .. }
        | StartObstacle::Fenced { .. }
        | StartObstacle::UnitMissing(_) => obstacle.explain().to_string(),
        StartObstacle::TooFew { shortfall, unread, .. } if unread.is_empty() => too_few(shortfall),
        StartObstacle::TooFew { shortfall, unread, .. } => format!(
            "{}; {} cannot be reached: get that back first if you can, for then nothing may be lost",
            too_few(shortfall),
            list(&text::hosts_of(unread))
        ),
    }
}

fn too_few(shortfall: &Shortfall) -> String {
    const NO_DATA: &str = "no host that can be read has any data (are the disks mounted?)";
    match shortfall {
        Shortfall::NothingRead => "no host can be read".to_owned(),
        Shortfall::NoData { blank } if blank.is_empty() => NO_DATA.to_owned(),
        Shortfall::NoData { blank } => {
            format!("{NO_DATA}; etcd began again without its data; {}", text::start_as_it_is(blank))
        }
        Shortfall::NoIntactVoter => "no copy is intact and votes".to_owned(),
        Shortfall::Minority { intact, voters, empty } => {
            let unmounted = match empty.as_slice() {
                [] => String::new(),
                hosts => format!(" (none was found on {}: are the disks mounted?)", list(hosts)),
            };
            format!(
                "too few: {intact} of {voters} voters have intact data{unmounted}, {} are needed",
                model::needed(*voters)
            )
        }
    }
}

fn survivor(host: &str, obstacle: &SurvivorObstacle) -> String {
    let unreadable = |Unread { host, error }: &Unread| {
        format!("{host} answers, and its copy, which may be newer, cannot be read: {}", error.message)
    };
    match obstacle {
        SurvivorObstacle::NotRead(_) => format!("the copy on {host} was not read"),
        SurvivorObstacle::Unfit(unfit) => unfit.describe(host),
        SurvivorObstacle::SeveralClusters(clusters) => {
            format!("{}; name a host of the one that you want back", text::several_clusters(clusters))
        }
        SurvivorObstacle::PeerUrlsGone(_) => "not needed: all data can be kept".to_owned(),
        SurvivorObstacle::QuorumIntact { hosts, .. } => format!("not needed: {} make a quorum", list(hosts)),
        SurvivorObstacle::UnitMissing(hosts) => text::unit_missing(hosts).to_string(),
        SurvivorObstacle::NewerCopy(newer) => format!("the copy on {newer} is newer"),
        SurvivorObstacle::VotersUnknown(Unread { host: other, .. }) => {
            format!("{host} does not show who votes, and {other} cannot be read")
        }
        SurvivorObstacle::VotersUnread { voters, unread } => unread.first().map_or_else(
            || {
                let name = voters.first().map_or("", |voter| voter.name.as_str());
                format!("the inventory has no host for member {name}, whose copy may be newer: add it under `hosts:`")
            },
            unreadable,
        ),
    }
}
