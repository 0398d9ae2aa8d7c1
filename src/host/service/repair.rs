//! Measured faults of a host that keep etcd from using its intact data, and their repair. `health`, the recovery planner
//! and the checks of a plan all describe them with this module.

use indexmap::IndexMap;
use jiff::Timestamp;

use super::clock::ClockState;
use super::volume::SpaceRemedy;
use super::{ServiceState, Volume};
use crate::base::clock::rfc3339;
use crate::base::hint::{Command, Hint, etcdops};
use crate::base::humanize::and_list;
use crate::base::size::format_bytes;
use crate::host::settings::next_start::{KnownCluster, OldBinary};

/// A certificate that etcd presents to peers or clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnCertificate {
    pub path: String,
    pub not_before: Timestamp,
    pub not_after: Timestamp,
}

impl OwnCertificate {
    pub fn is_valid_at(&self, time: Timestamp) -> bool {
        (self.not_before..=self.not_after).contains(&time)
    }
}

/// A fault that the inspection measures, so it is gone as soon as it is repaired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Repair {
    Disk(Volume),
    Binary(OldBinary),
    ExpiredCertificate(OwnCertificate),
}

/// One fault on one or more hosts, and what to do about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RepairAdvice {
    pub hosts: Vec<String>,
    /// A clause that is true of every host.
    pub cause: String,
    /// The measurements, as sentences.
    pub facts: Vec<String>,
    /// One line for each action, without a full stop.
    pub actions: Hint,
    /// A sentence that follows the actions.
    pub note: Option<String>,
}

impl ServiceState {
    /// Whether etcd is not running, or keeps exiting.
    pub fn is_down(&self) -> bool {
        let has_process = self.process.main_pid.is_some() || self.start_environment.running_data_dir.is_some();
        !has_process || self.is_restarting() || self.has_just_crashed()
    }

    /// What must be repaired before a member that is down can start.
    pub fn find_repair(&self) -> Option<Repair> {
        if !self.is_down() || !self.unit.exists {
            return None;
        }

        let binary = || OldBinary::find(&self.config, &self.start_environment, &KnownCluster::default());
        let disk = self.find_full_volume().map(Repair::Disk);
        disk.or_else(|| binary().map(Repair::Binary)).or_else(|| self.find_expired_certificate())
    }

    /// Both clocks must say so, because a wrong clock is another fault.
    fn find_expired_certificate(&self) -> Option<Repair> {
        let clock = self.clock.as_ref()?;
        let now = clock.time.min(clock.time_by(ClockState::THIS_MACHINE));
        let expired = self.own_certificates.iter().find(|certificate| certificate.not_after < now)?;
        Some(Repair::ExpiredCertificate(expired.clone()))
    }
}

impl Repair {
    /// The fault as a clause. Hosts with the same clause share one piece of advice.
    pub fn cause(&self) -> String {
        match self {
            Self::Disk(volume) if volume.lacks_inodes() => format!("the {} disk has no free inodes", volume.name),
            Self::Disk(volume) => format!("the {} disk is full", volume.name),
            Self::Binary(binary) => binary.to_string(),
            Self::ExpiredCertificate(_) => "a certificate has expired".to_owned(),
        }
    }

    /// The measurement, which completes `On HOST, …`.
    fn describe_fact(&self) -> Option<String> {
        match self {
            Self::Disk(volume) => Some(format!("the disk has {}", volume.describe())),
            Self::Binary(_) => None,
            Self::ExpiredCertificate(OwnCertificate { path, not_after, .. }) => {
                Some(format!("{path} expired at {}", rfc3339(*not_after)))
            }
        }
    }
}

impl RepairAdvice {
    /// The advice for each distinct cause, in the order of the hosts.
    pub fn group(repairs: &[(&str, Repair)]) -> Vec<Self> {
        let mut by_cause: IndexMap<String, Vec<(&str, Repair)>> = IndexMap::new();
        for (host, repair) in repairs {
            by_cause.entry(repair.cause()).or_default().push((*host, repair.clone()));
        }
        by_cause.into_values().map(|group| Self::combine(&group)).collect()
    }

    pub fn for_host(host: &str, repair: Repair) -> Self {
        Self::combine(&[(host, repair)])
    }

    /// The advice for repairs of the same kind.
    pub fn combine(repairs: &[(&str, Repair)]) -> Self {
        let hosts = list_hosts(repairs);

        let mut by_fact: IndexMap<String, Vec<&str>> = IndexMap::new();
        for (host, repair) in repairs {
            let Some(fact) = repair.describe_fact() else { continue };
            by_fact.entry(fact).or_default().push(host);
        }
        let facts = by_fact.iter().map(|(fact, hosts)| format!("On {}, {fact}.", and_list(hosts))).collect();

        let mut volumes = Vec::new();
        for (host, repair) in repairs {
            if let Repair::Disk(volume) = repair {
                volumes.push((*host, volume));
            }
        }
        let note = volumes.iter().any(|(_, volume)| volume.is_mostly_wal()).then(|| {
            "Do not delete WAL files. etcd purges them after a Raft snapshot, so a lower snapshot-count keeps fewer.".to_owned()
        });

        let first = repairs.first().map(|(_, repair)| repair);
        let actions = match first {
            Some(Repair::Binary(binary)) => {
                Hint::repair(format!("Install etcd {} on {}", binary.required_series(), hosts.join(", ")))
            }
            Some(Repair::ExpiredCertificate(_)) => etcdops("certs renew").args(&hosts).into(),
            Some(Repair::Disk(_)) | None => suggest_freeing_space(&volumes),
        };
        Self { hosts, cause: first.map_or_default(Repair::cause), facts, actions, note }
    }

    /// The actions, followed by the command that continues after them.
    pub fn hint(&self, next: Option<Command>) -> Hint {
        let is_manual_step = self.actions.lines().count() == 1 && self.actions.steps().next().is_none();
        let hint = match next {
            Some(next) if is_manual_step => self.actions.clone().and_run(next),
            Some(next) => self.actions.clone().line(Hint::after("Then run", next)),
            None => self.actions.clone(),
        };
        self.note.iter().fold(hint, Hint::line)
    }
}

fn list_hosts<T>(entries: &[(&str, T)]) -> Vec<String> {
    entries.iter().map(|(host, _)| (*host).to_owned()).collect()
}

fn suggest_freeing_space(volumes: &[(&str, &Volume)]) -> Hint {
    let mut by_remedy: IndexMap<SpaceRemedy, Vec<(&str, &Volume)>> = IndexMap::new();
    for &(host, volume) in volumes {
        by_remedy.entry(volume.choose_remedy()).or_default().push((host, volume));
    }

    let mut hint = Hint::default();
    for (remedy, group) in by_remedy {
        let hosts = list_hosts(&group);
        let names = hosts.join(", ");
        let least = |size: fn(&Volume) -> u64| {
            let sizes = || group.iter().map(|(_, volume)| size(volume));
            let (least, most) = (sizes().min().unwrap_or_default(), sizes().max().unwrap_or_default());
            let text = format_bytes(least);
            if text == format_bytes(most) { text } else { format!("at least {text}") }
        };

        hint = hint.line(match remedy {
            SpaceRemedy::DeleteLeftovers => suggest_deleting_leftovers(&group),
            SpaceRemedy::ReleaseOldData => Hint::when(
                format!("Release the old data ({})", least(|volume| volume.usage.old_data)),
                etcdops("clean").args(&hosts).args(["--old-data-to", "backups"]),
            ),
            SpaceRemedy::FreeInodes => {
                Hint::repair(format!("Free inodes on {names} (`du --inodes -x` finds directories with many files)"))
            }
            SpaceRemedy::DeleteOtherFiles => {
                Hint::repair(format!("Free disk space on {names} (other files use {})", least(|volume| volume.other)))
            }
            SpaceRemedy::Enlarge => Hint::repair(format!("Enlarge the disk of {names} (etcd needs all files on it)")),
        });
    }
    hint
}

/// The commands that delete what etcd has left on these volumes.
pub fn suggest_deleting_leftovers(volumes: &[(&str, &Volume)]) -> Hint {
    let mut by_command: IndexMap<String, Vec<&str>> = IndexMap::new();
    for &(host, volume) in volumes {
        by_command.entry(volume.format_leftover_removal()).or_default().push(host);
    }

    let lines = by_command
        .iter()
        .map(|(command, hosts)| format!("Delete etcd's leftovers on {} with `{command}`", hosts.join(", ")));
    lines.map(Hint::repair).collect()
}
