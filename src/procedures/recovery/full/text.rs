//! The sentences about a [`Sequence`] and an [`Impasse`]. No code reads them.

use super::sequence::{Gap, Impasse, Quorum, Sequence};
use crate::base::counted::counted;
use crate::base::quote::join;
use crate::procedures::recovery::assess::text::{Explanation, MENU_HINT, dead_flags, list};

/// The command line that declares these hosts dead.
pub fn command(dead: &[String]) -> String {
    format!("etcdops recover --full{}", dead_flags(dead))
}

/// `etcd-1 is`, or `etcd-1 and etcd-2 are`.
fn subject(hosts: &[String]) -> String {
    format!("{} {}", list(hosts), if hosts.len() == 1 { "is" } else { "are" })
}

impl Sequence {
    /// The row of the menu.
    pub fn label(&self) -> String {
        match (self.voters.len(), self.size) {
            (1, 1) => "Recover fully and take a backup".to_owned(),
            (voters, size) if voters == size => format!("Recover fully, to {size} members"),
            (voters, size) => format!("Recover {voters} of {size} members"),
        }
    }

    /// The work in one sentence. `backup` describes the backup that is restored.
    pub fn describe(&self, backup: &str) -> String {
        let mut parts = Vec::new();
        let mut add = |verb: &str, hosts: &[String]| {
            parts.extend((!hosts.is_empty()).then(|| format!("{verb} {}", list(hosts))));
        };
        let without = |hosts: &[String], left_out: &[String]| -> Vec<String> {
            hosts.iter().filter(|host| !left_out.contains(host)).cloned().collect()
        };
        add("save the old data of", &self.save);
        match &self.quorum {
            Quorum::Kept | Quorum::Start { .. } => {
                let removed = without(&self.remove, &self.join);
                let added = without(&self.join, &self.remove);
                add("restart", &self.restart);
                add("start", &without(&self.start, &self.restart));
                add("remove", &removed);
                add("promote", &self.promote);
                add("replace", &[without(&self.join, &added), self.replace.clone()].concat());
                add("add", &added);
            }
            Quorum::Survivor(host) => {
                add("rebuild from", std::slice::from_ref(host));
                add("add", &without(&self.voters, std::slice::from_ref(host)));
            }
            Quorum::Database(host) => add(&format!("restore the database of {host} on"), &self.voters),
            Quorum::Backup(_) => add(&format!("restore {backup} on"), &self.voters),
        }
        format!("A full recovery will {}, then take a backup.", parts.join(", "))
    }

    /// The warnings of the plan.
    pub(super) fn warnings(&self) -> Vec<String> {
        let spares = match self.spares.as_slice() {
            [] => None,
            [one] => Some(format!("The spare host {one} gets a new member.")),
            several => Some(format!("The spare hosts {} get new members.", list(several))),
        };
        let reasons: Vec<String> = self.gaps.iter().map(Gap::describe).collect();
        let short = (!reasons.is_empty()).then(|| {
            format!("Only {} of {} voters serve afterwards. {}", self.voters.len(), self.size, reasons.join(" "))
        });
        let salvage = (!self.salvageable.is_empty()).then(|| {
            let hosts = &self.salvageable;
            format!(
                "The corrupt data on {} may have newer writes. To read what is left of it instead: etcdops recover --salvage {}",
                list(hosts),
                hosts.join(",")
            )
        });
        salvage.into_iter().chain(spares).chain(short).collect()
    }
}

impl Gap {
    pub fn describe(&self) -> String {
        match self {
            Self::Unreachable(hosts) => format!("{} unreachable.", subject(hosts)),
            Self::Unmanaged(hosts) => format!("etcdops cannot inspect or control etcd on {}.", list(hosts)),
            Self::CutOff(hosts) => format!("{} cut off from the other members.", subject(hosts)),
            Self::DiskFull(hosts) => format!("The disk of {} is full.", list(hosts)),
            Self::Unhealthy(hosts) => format!("{} running, but unhealthy.", subject(hosts)),
            Self::Hosts(1) => "1 more host is needed.".to_owned(),
            Self::Hosts(count) => format!("{count} more hosts are needed."),
        }
    }

    /// What closes the gap, and the command for it. `size`: the full strength. `dead`: the hosts that are declared dead already.
    pub fn advice(&self, size: usize, dead: &[String]) -> (String, String) {
        match self {
            Self::Unreachable(hosts) => (
                format!(
                    "Start {} if you can. To declare {} dead",
                    list(hosts),
                    if hosts.len() == 1 { "it" } else { "them" }
                ),
                command(&[dead, hosts].concat()),
            ),
            Self::Unmanaged(hosts) => (format!("Restore access to {}", list(hosts)), "etcdops config check".to_owned()),
            Self::CutOff(hosts) => (format!("Repair the peer connections of {}, then run", list(hosts)), command(&[])),
            Self::DiskFull(hosts) => (format!("Free disk space on {}, then run", list(hosts)), command(&[])),
            Self::Unhealthy(hosts) => (format!("Find the fault on {}", list(hosts)), "etcdops health".to_owned()),
            Self::Hosts(count) => {
                let hosts = counted(*count as u64, "host", "hosts");
                (
                    format!("Install etcd on {hosts}, list each under `hosts:` in the inventory, then run"),
                    format!("etcdops converge --members {size}"),
                )
            }
        }
    }
}

impl Impasse {
    /// The reason, and what to do instead. `dead`: the hosts that are declared dead already.
    pub fn explain(&self, dead: &[String]) -> Explanation {
        match self {
            Self::Unreachable(hosts) => Explanation::new(
                format!("{} unreachable and may have the newest data", subject(hosts)),
                format!(
                    "start {} if you can, then run: {}\nif gone for good: {}",
                    list(hosts),
                    command(dead),
                    command(&[dead, hosts].concat())
                ),
            ),
            Self::Unmanaged(hosts) => Explanation::new(
                format!("etcdops cannot inspect or control etcd on {}, which may have the newest data", list(hosts)),
                format!("test the connection: etcdops config check\n{MENU_HINT}"),
            ),
            Self::NoLeader(hosts) => Explanation::new(
                format!("{} running with intact data, but no leader is elected", subject(hosts)),
                format!("find the cause: etcdops health\nread the logs: etcdops logs {}", join(hosts)),
            ),
            Self::NoData => Explanation::new("no data directory is usable, and there is no verified backup", MENU_HINT),
            Self::NoHost => {
                Explanation::new("no reachable host has etcd and enough disk space", "etcdops config check")
            }
            Self::Disputed => Explanation::new(
                "it is serving, but it is unknown which data is correct",
                format!("find the cause: etcdops health\n{MENU_HINT}"),
            ),
            Self::Unsettled => Explanation::new(
                "it may have a leader, but no read succeeds from here",
                "wait a few seconds, then run: etcdops health",
            ),
            Self::Histories(choice) => choice.clone(),
            Self::SeveralClusters => Explanation::new("the hosts have data of several clusters", MENU_HINT),
            Self::SetAside => Explanation::new(
                "the newest data is in directories that were moved aside",
                format!("etcdops recover --put-back, then: {}", command(dead)),
            ),
        }
    }
}
