//! The sentences for obstacles that the menu and the guards share. No code reads them.

use std::fmt;

use super::data_dirs::{ClusterDataDirs, Unfit, Unread};
use super::rivals::{HistoryOption, Rival, choose_history};
use super::start::{Shortfall, StartObstacle};
use super::start_risk::StartHazard;
use crate::base::hint::{Command, Hint, etcdops};
use crate::base::humanize::and_list;
use crate::base::quote::join;
use crate::cluster::model;

/// The advice for a unit with another name than in the inventory.
pub const UNIT_HINT: &str = "unmask the etcd unit, or set its name in the inventory (`service: {unit: …}`)";

/// The advice for a host without etcd.
pub const GONE_HINT: &str = "if etcd was uninstalled there, set its `data_dir:` and move the contents away";

/// The error if the data has changed since the confirmation.
pub const EXCEEDED: &str = "the recovery would lose more than was confirmed";

/// The advice if the menu knows more.
pub fn menu_hint() -> Hint {
    Hint::when("list the recovery options", etcdops("recover"))
}

/// The advice if the data has changed since the confirmation.
pub fn plan_again_hint() -> Hint {
    Hint::when("plan again from the present state", etcdops("recover"))
}

/// The description of an obstacle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explanation {
    /// What was found.
    pub saw: String,
    /// What to do about it.
    pub hint: Hint,
}

impl Explanation {
    pub fn new(saw: impl Into<String>, hint: impl Into<Hint>) -> Self {
        Self { saw: saw.into(), hint: hint.into() }
    }
}

impl fmt::Display for Explanation {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}; {}", self.saw, self.hint)
    }
}

/// `etcd-1, etcd-2 and etcd-3`, sorted by name.
pub fn list(hosts: &[impl AsRef<str>]) -> String {
    let mut hosts: Vec<&str> = hosts.iter().map(AsRef::as_ref).collect();
    hosts.sort_unstable();
    and_list(&hosts)
}

impl StartObstacle {
    /// What was found, and what to do instead of a start.
    pub fn explain(&self) -> Explanation {
        let advice = |unread: &[Unread]| how_to_read(unread, Some(etcdops("recover").arg("--start")));
        match self {
            Self::SeveralClusters(clusters) => Explanation::new(
                several_clusters(clusters),
                Hint::text("start the hosts of one cluster: ")
                    + etcdops("run").args(["recover-start", "--set"]).placeholder("hosts=HOST")
                    + ",…",
            ),
            Self::SeveralHistories(all) => choose_history(all.iter().map(|rival| rival.option(&[]))),
            Self::PeerUrlsGone(urls) => peer_urls_gone(urls),
            Self::StaleMajority(hosts) => Explanation::new(
                format!(
                    "{} lack entries that were committed (they were wiped or rolled back) and could elect a stale leader",
                    hosts.join(" and ")
                ),
                menu_hint(),
            ),
            Self::RolledBack { seen: observed, reached, voters } => Explanation::new(
                format!(
                    "the data on disk is at revision {reached}, but the cluster was last seen at revision {observed}, so it may have been wiped \
                     or rolled back"
                ),
                menu_hint().otherwise(start_as_it_is(voters)),
            ),
            Self::RevisionsUnread { seen: observed, reached, unread } => Explanation::new(
                format!(
                    "the cluster was last seen at revision {observed}, but the reachable hosts are at revision {reached}; {} may have the rest",
                    hosts_of(unread).join(", ")
                ),
                advice(unread),
            ),
            Self::Fenced { fenced, unread } => Explanation::new(
                format!(
                    "an earlier recovery has fenced etcd on {}, and newer data may be on {}, which cannot be read",
                    fenced.join(", "),
                    hosts_of(unread).join(", ")
                ),
                advice(unread),
            ),
            Self::UnitMissing(hosts) => unit_missing(hosts),
            Self::TooFew { shortfall, unfit, unread } => explain_shortfall(shortfall, unfit, unread),
        }
    }
}

impl StartHazard {
    pub fn explain(&self) -> Explanation {
        match self {
            // Their own advice is to repeat a command of `recover`, or to start the members anyway.
            Self::Election(obstacle @ (StartObstacle::RolledBack { .. } | StartObstacle::RevisionsUnread { .. })) => {
                Explanation::new(obstacle.explain().saw, menu_hint())
            }
            Self::Election(obstacle) => obstacle.explain(),
            Self::Overwritten { started, serving } => explain_overwrite(started, serving),
            Self::OtherClusters { running, others } => explain_other_clusters(running, others),
        }
    }
}

/// A start leaves the data of the other clusters on their hosts, so it is the option for the side that has a quorum.
fn explain_other_clusters(running: &[String], others: &[Rival]) -> Explanation {
    let labels: Vec<String> = others.iter().map(Rival::label).collect();
    let saw = format!(
        "{} would serve without the writes of another cluster on {}\nOne side was restored or rolled back.",
        list(running),
        and_list(&labels)
    );

    let mut options: Vec<HistoryOption> = others.iter().map(|rival| rival.option(&[])).collect();
    options.push(HistoryOption { label: list(running), command: start_with_data_loss(running) });
    Explanation { saw, ..choose_history(options) }
}

/// Only the operator knows which side is right, so the hint has both.
fn explain_overwrite(started: &[Rival], serving: &[String]) -> Explanation {
    let labels: Vec<String> = started.iter().map(Rival::label).collect();
    let saw = format!(
        "the leader would overwrite writes that exist only on {}\nOne side was wiped, rolled back or corrupted.",
        and_list(&labels)
    );

    let mut hint: Hint = started.iter().map(|rival| rival.option(&[]).into_hint()).collect();
    for host in started.iter().flat_map(|rival| &rival.hosts) {
        let goal = format!("to keep the data of {}, and save that of {host}", list(serving));
        hint = hint.line(Hint::when(goal, etcdops("replace-member").arg(host)));
    }
    Explanation::new(saw, hint)
}

fn explain_shortfall(shortfall: &Shortfall, unfit: &[(String, Unfit)], unread: &[Unread]) -> Explanation {
    let mut found = vec![match shortfall {
        Shortfall::Minority { intact, voters, .. } => {
            format!("{intact} of {voters} voters intact, {} needed", model::quorum_size(*voters))
        }
        _ => "no voter has intact data".to_owned(),
    }];
    found.extend(unfit.iter().map(|(host, unfit)| unfit.describe(host)));
    found.extend(unread.iter().map(|Unread { host, error }| format!("{host} cannot be read: {}", error.message)));

    let hint = match shortfall {
        Shortfall::NoData { blank } if !blank.is_empty() => menu_hint().otherwise(start_as_it_is(blank)),
        _ => menu_hint(),
    };
    Explanation::new(found.join("; "), hint)
}

impl Unfit {
    /// Why the data directory on this host cannot be the survivor.
    pub fn describe(&self, host: &str) -> String {
        match self {
            Self::Blank => {
                format!("etcd on {host} restarted with an empty data directory (is its disk mounted?)")
            }
            Self::NoData { data_dir } => {
                let place = data_dir.as_deref().unwrap_or("its data directory");
                format!("{host} has no data in {place} (is its disk mounted?)")
            }
            Self::Damaged(damage) => format!("the data on {host} is corrupt: {}", damage.join("; ")),
            Self::Learner => format!("the member on {host} is a learner and may lack acknowledged writes"),
            Self::Removed => format!("the member on {host} was removed from the cluster"),
            Self::RoleUnknown => format!("the data on {host} does not show whether its member is a voter"),
        }
    }
}

/// `the hosts have data of several clusters: etcd-1 and etcd-2 of cluster 1a, etcd-3 of cluster 2b`.
pub fn several_clusters(clusters: &[ClusterDataDirs]) -> String {
    let each = clusters.iter().map(|cluster| format!("{} of cluster {}", cluster.hosts.join(" and "), cluster.id));
    format!("the hosts have data of several clusters: {}", each.collect::<Vec<_>>().join(", "))
}

/// The members dial peer URLs that no host has any more.
pub fn peer_urls_gone(urls: &[String]) -> Explanation {
    Explanation::new(
        format!("the members try to reach each other at {}, which no host has any more", urls.join(", ")),
        Hint::when("keep all data and use the new addresses", etcdops("recover").arg("--from-copy")),
    )
}

/// These hosts lack the unit that the inventory names.
pub fn unit_missing(hosts: &[String]) -> Explanation {
    Explanation::new(
        format!(
            "the etcd unit that the inventory names does not exist on {}, whose data may restore quorum without loss",
            hosts.join(" and ")
        ),
        Hint::repair(format!("{UNIT_HINT}; {GONE_HINT}")),
    )
}

/// The advice to start etcd on these hosts, whatever its data lacks.
pub fn start_as_it_is(hosts: &[String]) -> Hint {
    Hint::when("to start it as it is", start_with_data_loss(hosts))
}

fn start_with_data_loss(hosts: &[String]) -> Command {
    etcdops("start").args(hosts).args(["--accept", "data_loss"])
}

/// The advice for hosts whose data directories were not read. Only silent hosts may be permanently lost. `command`: the
/// command that takes `--dead`. Without it, only the flags are named.
pub fn how_to_read(unread: &[Unread], command: Option<Command>) -> Hint {
    let (silent, responding): (Vec<&Unread>, Vec<&Unread>) = unread.iter().partition(|unread| unread.is_silent());

    let mut advice: Vec<String> =
        responding.iter().map(|Unread { host, error }| format!("{host}: {}", error.message)).collect();
    if silent.is_empty() {
        return Hint::text(advice.join("; "));
    }

    advice.push("make the host reachable or, if it is gone for good".to_owned());
    let dead: Vec<String> = silent.iter().map(|unread| unread.host.clone()).collect();
    match command {
        Some(command) => Hint::when(advice.join("; "), command.args(dead_args(&dead))),
        None => Hint::when(advice.join("; "), join(dead_args(&dead))),
    }
}

/// The names of these hosts.
pub fn hosts_of(unread: &[Unread]) -> Vec<&str> {
    unread.iter().map(|unread| unread.host.as_str()).collect()
}

/// The arguments `--dead etcd-1 --dead etcd-2`.
pub fn dead_args(hosts: &[String]) -> impl Iterator<Item = &str> {
    hosts.iter().flat_map(|host| ["--dead", host.as_str()])
}

/// The arguments `--without etcd-1 --without etcd-2`.
pub fn without_args(hosts: &[String]) -> impl Iterator<Item = &str> {
    hosts.iter().flat_map(|host| ["--without", host.as_str()])
}
