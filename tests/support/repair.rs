//! The repairs on hosts that advice asks for. The operator of a test performs no others.

/// The beginnings of the sentences that ask for a repair, in lower case. The hosts follow.
const FREE_DISK: [&str; 2] = ["free disk space on ", "enlarge the disk of "];
const SET_CLOCK: [&str; 2] = ["synchronize the clock of ", "synchronize the clocks of "];
const INSTALL: &str = "install etcd 3.";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Repair {
    FreeDisk,
    /// Installs this minor version of etcd.
    Install(u8),
    SetClock,
}

/// Each repair that the advice names, with the number of its host.
pub fn read_repairs(advice: &str) -> Vec<(usize, Repair)> {
    let advice = advice.split_whitespace().collect::<Vec<_>>().join(" ").to_lowercase();

    let mut repairs = Vec::new();
    for (beginnings, repair) in [(FREE_DISK, Repair::FreeDisk), (SET_CLOCK, Repair::SetClock)] {
        for rest in beginnings.iter().flat_map(|beginning| advice.split(beginning).skip(1)) {
            repairs.extend(read_hosts(rest).map(|host| (host, repair)));
        }
    }

    for (start, _) in advice.match_indices(INSTALL) {
        let (before, rest) = (&advice[..start], &advice[start + INSTALL.len()..]);
        let minor = rest.split([' ', '.']).next().and_then(|minor| minor.parse().ok());

        // The hosts are in `On HOST: install etcd 3.6` or in `Install etcd 3.6 on HOSTS`.
        let in_front = before.strip_suffix(": ").and_then(|before| before.rsplit_once("on "));
        if let (Some(minor), Some((_, hosts))) = (minor, in_front.or_else(|| rest.split_once(" on "))) {
            repairs.extend(read_hosts(hosts).map(|host| (host, Repair::Install(minor))));
        }
    }

    repairs.sort_unstable();
    repairs.dedup();
    repairs
}

/// The hosts at the start of a text such as `etcd-1 (7m ahead), etcd-2 and etcd-3, then`.
fn read_hosts(text: &str) -> impl Iterator<Item = usize> {
    let outside_parentheses = text.split(['(', ')']).step_by(2);
    let words = outside_parentheses.flat_map(|part| part.split([' ', ','])).filter(|word| !matches!(*word, "" | "and"));
    words.map_while(|word| word.trim_end_matches(['.', ':', ';']).strip_prefix("etcd-")?.parse().ok())
}
