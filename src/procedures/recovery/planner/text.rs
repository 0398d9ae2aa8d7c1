//! The sentences about a [`Sequence`] and an [`Impasse`]. No code reads them.

use super::{Basis, Gap, Goal, HostFault, Impasse, Sequence};
use crate::base::hint::{Command, Hint, etcdops};
use crate::base::humanize::format_count;
use crate::base::quote::join;
use crate::op::host::old_data_dirs::TO_BACKUPS;
use crate::procedures::recovery::assess::text::{Explanation, MENU_HINT, list};
use crate::procedures::recovery::method::Method;

impl Goal {
    /// The command line of the full recovery.
    pub fn command(&self) -> String {
        self.to_command().to_string()
    }

    pub fn to_command(&self) -> Command {
        let mut command = etcdops("recover").arg("--full");
        for host in &self.dead {
            command = command.args(["--dead", host]);
        }
        for host in &self.without {
            command = command.args(["--without", host]);
        }
        if let Some(place) = &self.old_data_to {
            command = command.args(["--old-data-to", place]);
        }
        command
    }
}

impl HostFault {
    pub fn summarize(&self) -> String {
        let Self { host, cause, .. } = self;
        match self.basis {
            Basis::Operator => format!("--without excludes {host}"),
            Basis::StartCheck => format!("etcd cannot run on {host}: {cause}"),
            Basis::Guard => format!("{host} fails a check: {cause}"),
            Basis::Log | Basis::FailedRun => format!("etcd has failed on {host}: {cause}"),
        }
    }

    /// The cause and the cure.
    pub fn describe(&self) -> String {
        format!("{}. {}", self.summarize().trim_end_matches('.'), self.cure).trim_end().to_owned()
    }
}

fn list_hosts(faults: &[HostFault]) -> String {
    list(&faults.iter().map(|fault| &fault.host).collect::<Vec<_>>())
}

/// The cure if the hosts share one, and otherwise their names. `again`: the command that follows a manual repair.
fn advise_repair(faults: &[HostFault], again: &str) -> GapAdvice {
    let cures: Vec<String> = HostFault::merge(faults).into_iter().map(|fault| fault.cure).collect();
    let after = |repair: &str| GapAdvice { text: format!("{repair}, then run"), command: again.to_owned() };

    if let [cure] = cures.as_slice()
        && !cure.is_empty()
    {
        let hint = Hint::parse(cure);
        if hint.commands().next().is_none() {
            return after(cure.trim_end_matches('.'));
        }
        // `clean` is the repair itself. Other commands in a cure only follow one.
        if let Some(clean) = hint.command_to_run_now().filter(|command| command.name() == "clean")
            && let Some(text) = cure.strip_suffix(&format!(": {clean}"))
        {
            return GapAdvice { text: text.to_owned(), command: clean.to_string() };
        }
    }
    after(&format!("Repair {}", list_hosts(faults)))
}

/// Adds a full stop, unless the text ends with a command to paste.
fn end_sentence(text: String) -> String {
    let is_closed = text.ends_with('.') || Hint::parse(&text).steps().next().is_some();
    if is_closed { text } else { text + "." }
}

/// `etcd-1 is`, or `etcd-1 and etcd-2 are`.
fn list_with_verb(hosts: &[String]) -> String {
    format!("{} {}", list(hosts), if hosts.len() == 1 { "is" } else { "are" })
}

/// The hosts that are not in `left_out`.
fn except(hosts: &[String], left_out: &[String]) -> Vec<String> {
    hosts.iter().filter(|host| !left_out.contains(host)).cloned().collect()
}

impl Sequence {
    /// The row of the menu.
    pub fn label(&self) -> String {
        let voters = self.voters.len();
        if matches!(self.method, Some(Method::Survivor(_))) && voters > 1 {
            return format!("force-new-cluster, back to {voters} members");
        }

        match (voters, self.size) {
            (0, 0) | (1, 1) => "Recover fully and take a backup".to_owned(),
            (voters, size) if voters == size => format!("Recover fully, to {size} members"),
            (voters, size) => format!("Recover {voters} of {size} members"),
        }
    }

    /// The work in one sentence. `backup` describes the backup that is restored.
    pub fn describe(&self, backup: &str) -> String {
        let mut parts = Vec::new();
        let mut add = |verb: &str, hosts: &[String]| {
            if !hosts.is_empty() {
                parts.push(format!("{verb} {}", list(hosts)));
            }
        };

        add("fence", &self.fence_first);
        add("save the old data of", &self.save);
        match &self.method {
            None | Some(Method::Start) => {
                let removed = except(&self.remove, &self.join);
                let added = except(&self.join, &self.remove);
                add("restart", &self.restart);
                add("start", &except(&except(&self.start, &self.restart), &self.waiting));
                add("remove", &[removed, self.retire.clone()].concat());
                add("promote", &self.promote);
                add("replace", &[except(&self.join, &added), self.replace.clone()].concat());
                add("add", &added);
            }
            Some(Method::Survivor(Some(host))) => {
                add("rebuild from", std::slice::from_ref(host));
                add("add", &except(&self.voters, std::slice::from_ref(host)));
            }
            Some(Method::DataDir(Some(host))) => add(&format!("restore the data of {host} on"), &self.voters),
            Some(_) => add(&format!("restore {backup} on"), &self.voters),
        }
        if self.will_defragment() {
            parts.push("defragment the full database".to_owned());
        }

        if parts.is_empty() {
            parts.push("finish the interrupted recovery".to_owned());
        }
        format!("A full recovery will {}, then take a backup.", parts.join(", "))
    }

    /// The warnings of the plan.
    pub(super) fn warnings(&self) -> Vec<String> {
        let faults = self.abandoned.iter().chain(&self.retried).filter(|fault| fault.basis != Basis::Operator);
        let mut warnings: Vec<String> = faults.map(HostFault::describe).collect();

        if !self.abandoned.is_empty() {
            let hosts = list_hosts(&self.abandoned);
            warnings.push(format!("This plan abandons and fences {hosts}. The data there stays in place."));
        }

        if !self.salvageable.is_empty() {
            warnings.push(format!(
                "The corrupt data on {} may have newer writes. To read what is left of it instead: etcdops recover --salvage {}",
                list(&self.salvageable),
                self.salvageable.join(",")
            ));
        }

        match self.spares.as_slice() {
            [] => {}
            [one] => warnings.push(format!("The spare host {one} gets a new member.")),
            several => warnings.push(format!("The spare hosts {} get new members.", list(several))),
        }

        if !self.gaps.is_empty() {
            let reasons: Vec<String> = self.gaps.iter().map(Gap::describe).collect();
            let serving = self.voters.len();
            warnings.push(format!("Only {serving} of {} voters serve afterwards. {}", self.size, reasons.join(" ")));
        }

        warnings
    }
}

/// What closes a gap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GapAdvice {
    /// A sentence that leads up to the command.
    pub text: String,
    pub command: String,
}

impl Gap {
    pub fn describe(&self) -> String {
        match self {
            Self::Unreachable(hosts) => format!("{} unreachable.", list_with_verb(hosts)),
            Self::Unmanaged(hosts) => format!("etcdops cannot inspect or control etcd on {}.", list(hosts)),
            Self::CutOff(hosts) => format!("{} cut off from the other members.", list_with_verb(hosts)),
            Self::Unhealthy(hosts) => format!("{} running, but unhealthy.", list_with_verb(hosts)),
            Self::DiskFull(faults) | Self::Faulty(faults) => {
                let sentences = HostFault::merge(faults).into_iter().map(|fault| end_sentence(fault.describe()));
                sentences.collect::<Vec<_>>().join(" ")
            }
            Self::Hosts(1) => "1 more host is needed.".to_owned(),
            Self::Hosts(count) => format!("{count} more hosts are needed."),
        }
    }

    /// `size`: the number of voters at full strength.
    pub fn advice(&self, size: usize, goal: &Goal) -> GapAdvice {
        let again = Goal { dead: Vec::new(), ..goal.clone() }.command();
        match self {
            Self::Unreachable(hosts) => {
                let pronoun = if hosts.len() == 1 { "it" } else { "them" };
                GapAdvice {
                    text: format!("Start {} if you can. To declare {pronoun} dead", list(hosts)),
                    command: goal.with_dead(hosts).command(),
                }
            }
            Self::Unmanaged(hosts) => GapAdvice {
                text: format!("Restore access to {}", list(hosts)),
                command: "etcdops config check".to_owned(),
            },
            Self::CutOff(hosts) => {
                GapAdvice { text: format!("Repair the peer connections of {}, then run", list(hosts)), command: again }
            }
            Self::DiskFull(faults) if faults.iter().all(|fault| fault.is_filled_by_corrupt_data) => GapAdvice {
                text: format!("Move the corrupt data on {} to the backup store", list_hosts(faults)),
                command: Goal { dead: Vec::new(), old_data_to: Some(TO_BACKUPS.to_owned()), ..goal.clone() }.command(),
            },
            Self::Unhealthy(hosts) => {
                GapAdvice { text: format!("Find the fault on {}", list(hosts)), command: "etcdops health".to_owned() }
            }
            Self::DiskFull(faults) | Self::Faulty(faults) => advise_repair(faults, &again),
            Self::Hosts(count) => {
                let hosts = format_count(*count as u64, "host", "hosts");
                GapAdvice {
                    text: format!("Install etcd on {hosts}, list each under `hosts:` in the inventory, then run"),
                    command: format!("etcdops converge --members {size}"),
                }
            }
        }
    }
}

impl Impasse {
    /// The reason, and what to do instead.
    pub fn explain(&self, goal: &Goal) -> Explanation {
        match self {
            Self::Unreachable(hosts) => Explanation::new(
                format!("{} unreachable and may have the newest data", list_with_verb(hosts)),
                format!(
                    "start {} if you can, then run: {}\nif gone for good: {}",
                    list(hosts),
                    goal.command(),
                    goal.with_dead(hosts).command()
                ),
            ),
            Self::Unmanaged(hosts) => Explanation::new(
                format!("etcdops cannot inspect or control etcd on {}, which may have the newest data", list(hosts)),
                format!("test the connection: etcdops config check\n{MENU_HINT}"),
            ),
            Self::Faulty(faults) => Explanation::new(
                HostFault::merge(faults).iter().map(HostFault::summarize).collect::<Vec<_>>().join("; "),
                format!(
                    "{}\nthen run: {}",
                    HostFault::merge(faults).into_iter().map(|fault| fault.cure).collect::<Vec<_>>().join("\n"),
                    goal.command()
                ),
            ),
            Self::NoLeader(hosts) => Explanation::new(
                format!("{} running with intact data, but no leader is elected", list_with_verb(hosts)),
                format!(
                    "Check that the members can reach each other's peer ports: etcdops logs {}\nTo continue with one of them: {}",
                    join(hosts),
                    goal.without_hosts(hosts.iter().skip(1)).command()
                ),
            ),
            Self::NoData => {
                Explanation::new("no data directory is usable, and no backup is used by default", MENU_HINT)
            }
            Self::NoHost => {
                Explanation::new("no reachable host has etcd and enough disk space", "etcdops config check")
            }
            Self::Disputed => Explanation::new(
                "it is serving, but it is unknown which data is correct",
                format!("{MENU_HINT}\nto keep the data that it serves: etcdops health --accept-state"),
            ),
            Self::Unsettled => Explanation::new(
                "it may have a leader, but no read succeeds from here",
                "wait a few seconds, then run: etcdops health",
            ),
            Self::Histories(choice) => choice.clone(),
            Self::SeveralClusters => Explanation::new("the hosts have data of several clusters", MENU_HINT),
            Self::SetAside => Explanation::new(
                "the newest data is in directories that were moved aside",
                format!("etcdops recover --put-back, then: {}", goal.command()),
            ),
        }
    }
}
