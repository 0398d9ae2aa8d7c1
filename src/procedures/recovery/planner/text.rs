//! The sentences about a [`Sequence`] and an [`Impasse`]. No code reads them.

use super::{Basis, Gap, Goal, HostFault, Impasse, Sequence};
use crate::base::hint::{Command, Hint, etcdops};
use crate::base::humanize::format_count;
use crate::cluster::old_data_place::OldDataPlace;
use crate::procedures::recovery::assess::text::{Explanation, list, menu_hint};
use crate::procedures::recovery::method::Method;

impl Goal {
    /// The command line of the full recovery.
    pub fn to_command(&self) -> Command {
        let mut command = etcdops("recover").arg("--full");
        for host in &self.dead {
            command = command.args(["--dead", host]);
        }
        for host in &self.without {
            command = command.args(["--without", host]);
        }
        if let Some(place) = &self.old_data_to {
            command = command.arg("--old-data-to").arg(place);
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

    /// The cause and the cure, for a message.
    pub fn describe(&self) -> String {
        self.to_hint().to_string()
    }

    /// The cause and the cure.
    pub fn to_hint(&self) -> Hint {
        prepend(&format!("{}.", self.summarize().trim_end_matches('.')), &self.cure)
    }
}

/// The hint with a sentence at the start of its first line.
pub(super) fn prepend(sentence: &str, hint: &Hint) -> Hint {
    let mut lines = hint.lines().filter(|line| !line.to_string().is_empty());
    let Some(first) = lines.next() else { return Hint::text(sentence) };

    let lead = Hint::text(format!("{sentence} "));
    let joined = if let Some(command) = first.first_step() {
        Hint::when(lead + "Run", command.clone())
    } else if let Some((condition, command)) = split_condition(&first) {
        Hint::when(lead + condition, command)
    } else if let Some(repair) = first.repair_before_command().filter(|repair| !repair.is_empty())
        && let Some(command) = first.steps().next()
    {
        (lead + repair).and_run(command.clone())
    } else {
        lead + &first
    };
    lines.fold(joined, Hint::line)
}

/// The two parts of a hint that is `condition: command`, and has no other command.
fn split_condition(hint: &Hint) -> Option<(String, Command)> {
    let is_simple = hint.lines().count() == 1 && hint.commands().count() == 1;
    let command = hint.command_to_run_now().filter(|_| is_simple)?;
    Some((hint.suggestions().pop()?.when?, command.clone()))
}

fn list_hosts(faults: &[HostFault]) -> String {
    list(&faults.iter().map(|fault| &fault.host).collect::<Vec<_>>())
}

/// The cure if the hosts share one, and otherwise their names. `again`: the command that follows a manual repair.
fn advise_repair(faults: &[HostFault], again: Command) -> GapAdvice {
    if let [HostFault { cure, .. }] = HostFault::merge(faults).as_slice() {
        let text = cure.to_string();
        if !text.is_empty() && cure.commands().next().is_none() {
            return GapAdvice::after_repair(text.trim_end_matches('.').to_owned(), again);
        }
        // `clean` is the repair itself. Other commands in a cure only follow one.
        if let Some((condition, clean)) = split_condition(cure).filter(|(_, command)| command.name() == "clean") {
            return GapAdvice::when(condition, clean);
        }
    }
    GapAdvice::after_repair(format!("Repair {}", list_hosts(faults)), again)
}

/// Adds a full stop, unless the hint ends with a command to paste.
fn end_sentence(hint: &Hint) -> String {
    let text = hint.to_string();
    let is_closed = text.ends_with('.') || hint.commands().last().is_some_and(|last| text.ends_with(&last.to_string()));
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
                "The corrupt data on {} may have newer writes. To read what is left of it instead: {}",
                list(&self.salvageable),
                etcdops("recover").arg("--salvage").arg(self.salvageable.join(","))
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
    /// The condition of the command, or the repair that precedes it.
    text: String,
    is_repair: bool,
    pub command: Command,
}

impl GapAdvice {
    fn when(text: String, command: Command) -> Self {
        Self { text, is_repair: false, command }
    }

    fn after_repair(text: String, command: Command) -> Self {
        Self { text, is_repair: true, command }
    }

    /// The sentence that leads up to the command.
    pub(super) fn format_lead(&self) -> String {
        if self.is_repair { format!("{}, then run", self.text) } else { self.text.clone() }
    }

    pub fn to_hint(&self) -> Hint {
        let command = self.command.clone();
        if self.is_repair { Hint::repair(&self.text).and_run(command) } else { Hint::when(&self.text, command) }
    }
}

impl Gap {
    pub fn describe(&self) -> String {
        match self {
            Self::Unreachable(hosts) => format!("{} unreachable.", list_with_verb(hosts)),
            Self::Unmanaged(hosts) => format!("etcdops cannot inspect or control etcd on {}.", list(hosts)),
            Self::CutOff(hosts) => format!("{} cut off from the other members.", list_with_verb(hosts)),
            Self::Unhealthy(hosts) => format!("{} running, but unhealthy.", list_with_verb(hosts)),
            Self::DiskFull(faults) | Self::Faulty(faults) => {
                let sentences = HostFault::merge(faults).into_iter().map(|fault| end_sentence(&fault.to_hint()));
                sentences.collect::<Vec<_>>().join(" ")
            }
            Self::Hosts(1) => "1 more host is needed.".to_owned(),
            Self::Hosts(count) => format!("{count} more hosts are needed."),
        }
    }

    /// `size`: the number of voters at full strength.
    pub fn advice(&self, size: usize, goal: &Goal) -> GapAdvice {
        let again = Goal { dead: Vec::new(), ..goal.clone() }.to_command();
        match self {
            Self::Unreachable(hosts) => {
                let pronoun = if hosts.len() == 1 { "it" } else { "them" };
                GapAdvice::when(
                    format!("Start {} if you can. To declare {pronoun} dead", list(hosts)),
                    goal.with_dead(hosts).to_command(),
                )
            }
            Self::Unmanaged(hosts) => {
                GapAdvice::when(format!("Restore access to {}", list(hosts)), etcdops("config check"))
            }
            Self::CutOff(hosts) => {
                GapAdvice::after_repair(format!("Repair the peer connections of {}", list(hosts)), again)
            }
            Self::DiskFull(faults) if faults.iter().all(|fault| fault.is_filled_by_corrupt_data) => GapAdvice::when(
                format!("Move the corrupt data on {} to the backup store", list_hosts(faults)),
                Goal { dead: Vec::new(), old_data_to: Some(OldDataPlace::BackupStore), ..goal.clone() }.to_command(),
            ),
            Self::Unhealthy(hosts) => GapAdvice::when(format!("Find the fault on {}", list(hosts)), etcdops("health")),
            Self::DiskFull(faults) | Self::Faulty(faults) => advise_repair(faults, again),
            Self::Hosts(count) => {
                let hosts = format_count(*count as u64, "host", "hosts");
                GapAdvice::after_repair(
                    format!("Install etcd on {hosts}, list each under `hosts:` in the inventory"),
                    etcdops("converge").arg("--members").arg(size),
                )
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
                Hint::repair(format!("start {} if you can", list(hosts)))
                    .and_run(goal.to_command())
                    .otherwise(Hint::when("if gone for good", goal.with_dead(hosts).to_command())),
            ),
            Self::Unmanaged(hosts) => Explanation::new(
                format!("etcdops cannot inspect or control etcd on {}, which may have the newest data", list(hosts)),
                Hint::when("test the connection", etcdops("config check")).line(menu_hint()),
            ),
            Self::Faulty(faults) => Explanation::new(
                HostFault::merge(faults).iter().map(HostFault::summarize).collect::<Vec<_>>().join("; "),
                HostFault::merge(faults)
                    .into_iter()
                    .map(|fault| fault.cure)
                    .collect::<Hint>()
                    .line(Hint::after("then run", goal.to_command())),
            ),
            Self::NoLeader(hosts) => Explanation::new(
                format!("{} running with intact data, but no leader is elected", list_with_verb(hosts)),
                Hint::when("Check that the members can reach each other's peer ports", etcdops("logs").args(hosts))
                    .otherwise(Hint::when(
                        "To continue with one of them",
                        goal.without_hosts(hosts.iter().skip(1)).to_command(),
                    )),
            ),
            Self::NoData => {
                Explanation::new("no data directory is usable, and no backup is used by default", menu_hint())
            }
            Self::NoHost => {
                Explanation::new("no reachable host has etcd and enough disk space", etcdops("config check"))
            }
            Self::Disputed => Explanation::new(
                "it is serving, but it is unknown which data is correct",
                menu_hint()
                    .line(Hint::when("to keep the data that it serves", etcdops("health").arg("--accept-state"))),
            ),
            Self::Unsettled => Explanation::new(
                "it may have a leader, but no read succeeds from here",
                Hint::text("wait a few seconds").and_run(etcdops("health")),
            ),
            Self::Histories(choice) => choice.clone(),
            Self::SeveralClusters => Explanation::new("the hosts have data of several clusters", menu_hint()),
            Self::SetAside => Explanation::new(
                "the newest data is in directories that were moved aside",
                Hint::after(etcdops("recover").arg("--put-back") + ", then", goal.to_command()),
            ),
        }
    }
}
