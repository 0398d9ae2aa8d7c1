//! A reason why etcd cannot run on a host, whatever data it has.

use indexmap::IndexMap;

use crate::base::hint::Hint;
use crate::base::humanize::and_list;
use crate::cluster::version::Version;
use crate::host::service::{Repair, RepairAdvice, Volume};
use crate::op::host::old_data_dirs::move_command;

/// A connection to a peer port that the checks of a plan have tested.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TestedLink {
    pub from: String,
    pub to: String,
    /// `to` gets a new member, and `from` has one by then. Otherwise it is the reverse.
    pub to_new: bool,
    /// Why the connection has failed.
    pub fault: Option<String>,
}

/// How a fault is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Basis {
    /// The last start has failed. The cause may have been repaired since.
    Log,
    /// The same, after a run of etcdops has failed.
    FailedRun,
    /// A check finds it now. An etcd that is still running can continue.
    StartCheck,
    /// A guard has refused to use the host.
    Guard,
    /// `--without` names the host.
    Operator,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostFault {
    pub host: String,
    pub basis: Basis,
    pub cause: String,
    pub cure: Hint,
    /// The repair by hand and the start that follows it, with `{host}` for the hosts. Empty: no repair is known.
    pub repair: Hint,
    /// The host may have data that cannot be read until the fault is repaired.
    pub hides_data: bool,
    /// The data is intact, and a measurement shows the fault. Only the operator may give up such a host.
    pub awaits_repair: bool,
    /// The host's own corrupt data fills its disk, so `--old-data-to` repairs it.
    pub is_filled_by_corrupt_data: bool,
}

impl HostFault {
    pub fn new(host: &str, basis: Basis, cause: impl Into<String>, cure: impl Into<Hint>) -> Self {
        Self {
            host: host.to_owned(),
            basis,
            cause: cause.into(),
            cure: cure.into(),
            repair: Hint::default(),
            hides_data: false,
            awaits_repair: false,
            is_filled_by_corrupt_data: false,
        }
    }

    /// A disk that is too full for a new member. `has_corrupt_data`: the join would set the host's data aside.
    pub fn of_full_disk(host: &str, volume: Volume, has_corrupt_data: bool) -> Self {
        let is_filled_by_corrupt_data = has_corrupt_data && volume.is_filled_by_member();
        let cause = format!("the {} disk has {}", volume.name, volume.describe());
        let cure = if is_filled_by_corrupt_data {
            Hint::repair(format!("Move the corrupt data on {host} to the backup store with --old-data-to backups"))
        } else {
            RepairAdvice::for_host(host, Repair::Disk(volume)).actions.on_one_line()
        };
        Self { is_filled_by_corrupt_data, ..Self::new(host, Basis::Guard, cause, cure) }
    }

    /// The same fault once the host's member is removed. That renames its data directory, which `clean` then moves.
    #[must_use]
    pub fn after_removal(&self) -> Self {
        if !self.is_filled_by_corrupt_data {
            return self.clone();
        }

        let cure = Hint::when("Move the corrupt data to the backup store", move_command([self.host.as_str()]));
        Self { cure, is_filled_by_corrupt_data: false, ..self.clone() }
    }

    /// A host without a member whose etcd has none of the members' versions.
    pub fn of_other_version(host: &str, installed: Version, needed: Version) -> Self {
        let cause = format!("it has etcd {installed}, but the members have {needed}");
        Self::new(host, Basis::Guard, cause, Hint::repair(format!("Install etcd {needed} on {host}")))
    }

    pub fn is_certain(&self) -> bool {
        self.basis >= Basis::StartCheck
    }

    /// For display. Faults with the same cause and cure become one, whose `host` lists all their hosts.
    pub fn merge<'f>(faults: impl IntoIterator<Item = &'f Self>) -> Vec<Self> {
        let mut groups: IndexMap<_, (&Self, Vec<&str>)> = IndexMap::new();
        for fault in faults {
            let (_, hosts) = groups.entry((fault.basis, &fault.cause, &fault.cure)).or_insert((fault, Vec::new()));
            hosts.push(&fault.host);
        }
        groups.into_values().map(|(first, hosts)| Self { host: and_list(&hosts), ..first.clone() }).collect()
    }

    /// The hosts without which all of these connections work.
    pub fn from_links(links: &[TestedLink]) -> Vec<Self> {
        let mut links = Vec::from_iter(links);
        let mut faults = Vec::new();
        while let Some((host, link)) = find_suspect(&links) {
            let cure = Hint::repair(format!("Allow connections from {} to the peer port of {}", link.from, link.to));
            faults.push(Self::new(host, Basis::Guard, link.fault.clone().unwrap_or_default(), cure));
            links.retain(|other| other.from != host && other.to != host);
        }
        faults
    }
}

/// The host that best explains a failed connection, with that connection.
fn find_suspect<'a>(links: &[&'a TestedLink]) -> Option<(&'a str, &'a TestedLink)> {
    let failed = || links.iter().copied().filter(|link| link.fault.is_some());
    let working = || links.iter().filter(|link| link.fault.is_none());

    // No host reaches this peer port. Of two hosts that are cut off from each other, the new one is cheaper to leave
    // out.
    let to_closed_ports = failed().filter(|link| working().all(|other| other.to != link.to));
    if let Some(link) = to_closed_ports.min_by_key(|link| !link.to_new) {
        return Some((&link.to, link));
    }

    // This host reaches no other host.
    if let Some(link) = failed().find(|link| working().all(|other| other.from != link.from)) {
        return Some((&link.from, link));
    }

    let link = failed().next()?;
    let new_host = if link.to_new { &link.to } else { &link.from };
    Some((new_host, link))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The hosts to blame if `hosts` join in this order.
    fn blame(hosts: &str, is_blocked: fn(char, char) -> bool) -> String {
        let pairs = hosts.chars().flat_map(|from| hosts.chars().map(move |to| (from, to)));
        let links = pairs.filter(|(from, to)| from != to).map(|(from, to)| TestedLink {
            from: from.to_string(),
            to: to.to_string(),
            to_new: from < to,
            fault: is_blocked(from, to).then(|| "timed out".to_owned()),
        });
        HostFault::from_links(&links.collect::<Vec<_>>()).into_iter().map(|fault| fault.host).collect()
    }

    #[test]
    fn a_failed_connection_is_blamed_on_the_host_that_explains_it() {
        assert_eq!(blame("abc", |_, _| false), "");
        assert_eq!(blame("ab", |_, to| to == 'a'), "a");
        assert_eq!(blame("ab", |_, _| true), "b");
        assert_eq!(blame("abc", |from, to| from == 'a' || to == 'a'), "a");
        assert_eq!(blame("abc", |from, _| from == 'a'), "a");
        assert_eq!(blame("abc", |from, _| from == 'b'), "b");
        assert_eq!(blame("abc", |from, to| from != 'b' && to != 'b'), "c");
        assert_eq!(blame("abc", |_, to| to != 'c'), "ba");
    }
}
