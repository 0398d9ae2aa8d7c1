//! The sentences for losses and obstacles that the menu and the guards share. No code reads them.

use std::fmt;

use super::copies::{ClusterCopies, Unfit, Unread};
use super::loss::{BackupGap, Loss, OtherLoss};
use super::start::{Shortfall, StartObstacle};
use crate::base::counted::counted;
use crate::base::quote::{join, quote};
use crate::cluster::model;

/// The advice for a unit with another name than in the inventory.
pub const UNIT_HINT: &str = "let the inventory name the unit in which etcd runs there (`service: {unit: …}`)";

/// The advice for a host without etcd.
pub const GONE_HINT: &str = "if etcd is no longer installed there, name its `data_dir:`, and move its contents away";

/// The advice if the menu knows more.
pub const MENU_HINT: &str = "`etcdops recover` shows every copy and what can be done";

/// An obstacle in words.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explanation {
    /// What was found.
    pub saw: String,
    /// What to do about it.
    pub hint: String,
}

impl Explanation {
    pub fn new(saw: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { saw: saw.into(), hint: hint.into() }
    }
}

impl fmt::Display for Explanation {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}: {}", self.saw, self.hint)
    }
}

/// `etcd-1, etcd-2 and etcd-3`.
pub fn list(hosts: &[impl AsRef<str>]) -> String {
    let hosts: Vec<&str> = hosts.iter().map(AsRef::as_ref).collect();
    match hosts.as_slice() {
        [] => String::new(),
        [one] => (*one).to_owned(),
        [most @ .., last] => format!("{} and {last}", most.join(", ")),
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        let is_backup = self.other.iter().any(|other| matches!(other, OtherLoss::SinceBackup { .. }));
        if self.revisions > 0 && !is_backup {
            parts.push(format!("at least {} that were seen before", counted(self.revisions, "revision", "revisions")));
        }
        if self.entries > 0 {
            parts.push(format!("{}, possibly acknowledged", counted(self.entries, "entry", "entries")));
        }
        parts.extend(self.other.iter().filter_map(|other| other_loss(other, self.revisions)));
        if parts.is_empty() {
            return out.write_str(if self.is_nothing() { "nothing" } else { "unknown" });
        }
        out.write_str(&parts.join("; "))
    }
}

/// `revisions`: how many the whole loss counts.
fn other_loss(loss: &OtherLoss, revisions: u64) -> Option<String> {
    Some(match loss {
        // The table of copies has a note about these.
        OtherLoss::UnverifiedPages => return None,
        OtherLoss::InDamagedCopy { host, entries } => {
            format!("{} that the damaged copy on {host} has", counted(*entries, "entry", "entries"))
        }
        OtherLoss::OnlyOnVoters(voters) => format!("whatever only {} had", list(voters)),
        OtherLoss::OnEmptyHosts(hosts) => {
            format!("whatever was on {}: no data was found there (are the disks mounted?)", list(hosts))
        }
        OtherLoss::UnreadablePages => {
            "whatever is on pages that no host can read any more: how much that is shows before anything is restored"
                .to_owned()
        }
        OtherLoss::OnUnreachableHosts(hosts) => format!("{} cannot be reached, and may have whole data", list(hosts)),
        OtherLoss::SinceBootstrap { revisions } => format!(
            "{} written since the cluster began again without this data",
            counted(*revisions, "revision", "revisions")
        ),
        OtherLoss::OnlyInCluster(id) => format!("whatever only cluster {id} has, which may be newer"),
        OtherLoss::NotLastCluster { found, last } => format!(
            "nothing of that data, which belongs to cluster {found}: the last one seen was cluster {last}, so it may come from a backup"
        ),
        OtherLoss::SinceBackup { age, gap } => match gap {
            BackupGap::AllData => format!("all that was written since the cluster began again without its data, {age}"),
            BackupGap::Unknown => format!("what was written since, {age}"),
            BackupGap::Counted if revisions == 0 => format!("{age}; no later revision is known"),
            BackupGap::Counted => format!("at least {}, {age}", counted(revisions, "revision", "revisions")),
        },
        OtherLoss::V2Data => "all data of the v2 API".to_owned(),
        OtherLoss::IncompleteBackup(what) => format!("beware: {what}"),
    })
}

impl StartObstacle {
    /// What was found, and what to do instead of a start.
    pub fn explain(&self) -> Explanation {
        let advice = |unread: &[Unread]| how_to_read(unread, "etcdops recover --start ");
        match self {
            Self::SeveralClusters(clusters) => Explanation::new(
                several_clusters(clusters),
                "start those that you want back: etcdops run recover-start --set hosts=HOST,…",
            ),
            Self::PeerUrlsGone(urls) => peer_urls_gone(urls),
            Self::StaleMajority(hosts) => Explanation::new(
                format!(
                    "{} lack entries that were committed: they began again without data, or were rolled back, and could elect each other",
                    hosts.join(" and ")
                ),
                "`etcdops recover` shows the copy that has all of it",
            ),
            Self::RolledBack { seen, reached, voters } => Explanation::new(
                format!(
                    "the cluster was seen at revision {seen}, and its data comes to {reached} on all hosts: it began again without its data, \
                     or older data took its place"
                ),
                format!("`etcdops recover` shows what has more\n{}", start_as_it_is(voters)),
            ),
            Self::RevisionsUnread { seen, reached, unread } => Explanation::new(
                format!(
                    "the cluster was seen at revision {seen}, and the copies that can be read come to {reached}: {} may have the rest",
                    hosts_of(unread).join(", ")
                ),
                advice(unread),
            ),
            Self::Fenced { fenced, unread } => Explanation::new(
                format!(
                    "a recovery has fenced etcd on {}, and what came after that may lie on {}, which cannot be read",
                    fenced.join(", "),
                    hosts_of(unread).join(", ")
                ),
                advice(unread),
            ),
            Self::UnitMissing(hosts) => unit_missing(hosts),
            Self::TooFew { shortfall, unfit, unread } => too_few(shortfall, unfit, unread),
        }
    }
}

fn too_few(shortfall: &Shortfall, unfit: &[(String, Unfit)], unread: &[Unread]) -> Explanation {
    let mut found = vec![match shortfall {
        Shortfall::Minority { intact, voters, .. } => {
            format!("{intact} of {voters} voters, {} are needed", model::needed(*voters))
        }
        _ => "no copy is intact and votes".to_owned(),
    }];
    found.extend(unfit.iter().map(|(host, unfit)| unfit.describe(host)));
    found.extend(unread.iter().map(|Unread { host, error }| format!("{host} cannot be read: {}", error.message)));
    let hint = match shortfall {
        Shortfall::NoData { blank } if !blank.is_empty() => format!("{MENU_HINT}\n{}", start_as_it_is(blank)),
        _ => MENU_HINT.to_owned(),
    };
    Explanation::new(found.join("; "), hint)
}

impl Unfit {
    /// Why the copy on this host cannot be the survivor.
    pub fn describe(&self, host: &str) -> String {
        match self {
            Self::Blank => {
                format!("etcd on {host} began again without its data, and has no key (is its disk mounted?)")
            }
            Self::NoData { data_dir } => {
                let place = data_dir.as_deref().unwrap_or("its data directory");
                format!("{host} has no data in {place} (is its disk mounted?)")
            }
            Self::Damaged(damage) => format!("the copy on {host} is damaged: {}", damage.join("; ")),
            Self::Learner => format!("the member on {host} is a learner and may lack what was acknowledged"),
            Self::Removed => format!("the member on {host} was removed from the cluster"),
            Self::RoleUnknown => format!("the copy on {host} does not show that its member votes"),
        }
    }
}

/// `there are copies of several clusters: etcd-1 and etcd-2 of cluster 1a, etcd-3 of cluster 2b`.
pub fn several_clusters(clusters: &[ClusterCopies]) -> String {
    let each = clusters.iter().map(|cluster| format!("{} of cluster {}", cluster.hosts.join(" and "), cluster.id));
    format!("there are copies of several clusters: {}", each.collect::<Vec<_>>().join(", "))
}

/// The members dial peer URLs that no host has any more.
pub fn peer_urls_gone(urls: &[String]) -> Explanation {
    Explanation::new(
        format!("the members look for each other at {}, which no host has any more", urls.join(", ")),
        "`etcdops recover --from-copy` keeps all data, with the new addresses",
    )
}

/// These hosts lack the unit that the inventory names.
pub fn unit_missing(hosts: &[String]) -> Explanation {
    Explanation::new(
        format!(
            "the etcd unit that the inventory names does not exist on {}, and its data may bring the quorum back without loss",
            hosts.join(" and ")
        ),
        format!("{UNIT_HINT}; {GONE_HINT}"),
    )
}

/// The advice to start etcd on these hosts, whatever its data lacks.
pub fn start_as_it_is(hosts: &[String]) -> String {
    format!("to start it as it is: etcdops start {}", join(hosts))
}

/// The advice for hosts whose copies were not read. Only silent hosts may be permanently lost. `command`: the command that takes `--dead`.
pub fn how_to_read(unread: &[Unread], command: &str) -> String {
    let (silent, answering): (Vec<&Unread>, Vec<&Unread>) = unread.iter().partition(|unread| unread.is_silent());
    let mut ways: Vec<String> =
        answering.iter().map(|Unread { host, error }| format!("{host}: {}", error.message)).collect();
    if !silent.is_empty() {
        let dead: Vec<String> = silent.iter().map(|unread| format!("--dead {}", quote(&unread.host))).collect();
        ways.push(format!("make it reachable again, or, if it is permanently lost: {command}{}", dead.join(" ")));
    }
    ways.join("; ")
}

/// The names of these hosts.
pub fn hosts_of(unread: &[Unread]) -> Vec<&str> {
    unread.iter().map(|unread| unread.host.as_str()).collect()
}

/// ` --dead etcd-1 --dead etcd-2`.
pub fn dead_flags(hosts: &[String]) -> String {
    hosts.iter().map(|host| format!(" --dead {}", quote(host))).collect()
}
