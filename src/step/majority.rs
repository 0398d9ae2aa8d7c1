//! Which voters hold the majority's data while that is in doubt, and which changes would put data at risk.
//!
//! The data is in doubt during a CORRUPT alarm, after hashes have differed, and after a loss. The alarm may name a member whose data is
//! correct, so only the hashes count. After a loss the minority may be right, so its data is protected too.

use super::NotDone;
use super::sides::Side;
use crate::backup_list::BackupList;
use crate::base::hint::{Command, Hint, etcdops};
use crate::cluster::doubt::KnownLoss;
use crate::cluster::member::Id;
use crate::cluster::model::Model;
use crate::cluster::observed::{MemberState, Observed};
use crate::etcd_files::Agreement;
use crate::op::comparison::{CORRUPT, Comparison, host_or_endpoint, is_started_voter};
use crate::op::{Observations, Query};

/// Why a change must not be made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataRisk {
    pub reason: String,
    /// The commands to run instead, one on each line.
    pub hint: Hint,
    /// Hashes differ. Otherwise some are only missing, which may be temporary.
    pub confirmed: bool,
}

impl From<DataRisk> for NotDone {
    fn from(risk: DataRisk) -> Self {
        let DataRisk { reason, hint, confirmed } = risk;
        if confirmed {
            return Self::Refused { reason, hint };
        }
        let steps: Vec<String> = hint.lines().map(|line| line.to_string()).collect();
        Self::Unknown(format!("{reason}. Next: {}", steps.join(", then ")))
    }
}

struct Voter {
    id: Id,
    /// The name that commands accept.
    name: String,
    agreement: Agreement,
}

/// The voters of a cluster whose data is in doubt, each compared with the majority.
pub struct Majority {
    voters: Vec<Voter>,
    comparison: Comparison,
    has_alarm: bool,
    /// The groups of members whose data has no backup. `None` unless the cluster has lost data.
    sides_without_backup: Option<Vec<Side>>,
}

/// Whether any member reports a CORRUPT alarm.
pub fn has_alarm(observed: &Observed) -> bool {
    observed.members.iter().filter_map(|state| state.alarms.as_ref()).flatten().any(|alarm| alarm == CORRUPT)
}

impl Majority {
    /// Compares the current voters. `None`: their data is not in doubt, or they all agree and there is no alarm.
    pub fn from_observations(observations: &Observations) -> Option<Self> {
        Self::compare_voters(observations, |_| true)
    }

    /// Compares the current voters that are still members at this point of a plan.
    pub fn in_model(observations: &Observations, model: &Model) -> Option<Self> {
        Self::compare_voters(observations, |id| model.members.iter().any(|member| member.id == Some(id)))
    }

    fn compare_voters(observations: &Observations, counts: impl Fn(Id) -> bool) -> Option<Self> {
        let observed = observations.cluster().ok().filter(|observed| has_alarm(observed) || observed.doubt.exists())?;
        let rows = observed.members.iter().filter(|row| is_started_voter(row));
        let rows = rows.filter_map(|row| Some((row.member.as_ref()?.id, row)));
        let rows: Vec<(Id, &MemberState)> = rows.filter(|(id, _)| counts(*id)).collect();
        let places: Vec<String> = rows.iter().map(|(_, row)| host_or_endpoint(row)).collect();
        let comparison = observations.read::<Comparison>(&Query::Comparison).cloned().unwrap_or_default();
        let comparison = comparison.verified_among(&places);
        let voters = rows.iter().zip(&places).map(|((id, row), place)| Voter {
            id: *id,
            name: member_argument(observed, row, *id),
            agreement: agreement(&comparison, place),
        });
        let voters = voters.collect();
        let sides_without_backup = observed
            .doubt
            .loss
            .as_ref()
            .map(|loss| find_sides_without_backup(observed, &comparison, loss, observations.backup_list().ok()));
        let majority = Self { voters, comparison, has_alarm: has_alarm(observed), sides_without_backup };
        (majority.has_alarm || majority.is_disputed()).then_some(majority)
    }

    /// Whether this member agrees with the majority, in the form that a backup manifest stores.
    pub fn manifest_agreement(&self, id: Id) -> Agreement {
        if self.sides_without_backup.is_some() && self.is_disputed() { Agreement::Disputed } else { self.agreement(id) }
    }

    /// How a member's data compares with the majority's.
    pub fn agreement(&self, id: Id) -> Agreement {
        self.voter(id).map_or(Agreement::Unknown, |voter| voter.agreement)
    }

    /// Whether the member is a voter that is not verified to hold the majority's data.
    pub fn excludes(&self, id: Id) -> bool {
        self.voter(id).is_some_and(|voter| voter.agreement != Agreement::Majority)
    }

    /// The voters that diverged from the majority or were not compared. Empty if there is no majority.
    pub fn outsiders(&self) -> Vec<Id> {
        let ids = self.voters.iter().map(|voter| voter.id);
        ids.filter(|id| self.exists() && self.excludes(*id)).collect()
    }

    /// Refuses to remove a majority member while any voter is outside the majority. After data loss, refuses to remove
    /// any voter until every side has a backup.
    pub fn check_removal(&self, id: Id) -> Result<(), DataRisk> {
        let Some(voter) = self.voter(id).filter(|_| self.is_disputed()) else {
            return Ok(());
        };
        let refusal = format!("cannot remove {}", voter.name);
        self.require_backups(&refusal)?;
        self.require_majority(&refusal)?;
        if voter.agreement != Agreement::Majority {
            return Ok(());
        }
        Err(self.risk_with_replace_hint(&format!("{refusal}: it holds the majority's data")))
    }

    /// The majority must last even if the new voter receives the wrong data, because leadership can change while it catches up.
    pub fn check_new_voter(&self) -> Result<(), DataRisk> {
        if !self.is_disputed() {
            return Ok(());
        }
        let refusal = "cannot add a voter";
        self.require_majority(refusal)?;
        if self.names(Agreement::Majority).len() * 2 > self.voters.len() + 1 {
            return Ok(());
        }
        Err(self.risk_with_replace_hint(&format!("{refusal}: it could receive corrupt data and outvote the majority")))
    }

    /// A new member receives its data from the leader.
    pub fn check_leader(&self, leader: Option<Id>) -> Result<(), DataRisk> {
        if !self.is_disputed() {
            return Ok(());
        }
        let refusal = "cannot copy data to a new member";
        self.require_majority(refusal)?;
        let Some(leader) = leader.and_then(|id| self.voter(id)) else {
            let risk = self.risk(&format!("{refusal}: there is no leader"), etcdops("health"));
            return Err(DataRisk { confirmed: false, ..risk });
        };
        if leader.agreement == Agreement::Majority {
            return Ok(());
        }
        let refusal = format!("{refusal}: the leader, {}, is not in the majority", leader.name);
        Err(self.risk(&refusal, etcdops("move-leader").args(self.names(Agreement::Majority).first())))
    }

    /// The member must be verified to hold the majority's data.
    pub fn check_member(&self, id: Id) -> Result<(), DataRisk> {
        let name = self.voter(id).map_or_else(|| id.to_string(), |voter| voter.name.clone());
        let refusal = format!("cannot verify the data of {name}");
        self.require_majority(&refusal)?;
        if self.agreement(id) == Agreement::Majority {
            return Ok(());
        }
        Err(self.risk_with_replace_hint(&format!("{refusal}: it is not in the majority")))
    }

    /// The result of the comparison in sentences, without the last period.
    pub fn summary(&self) -> String {
        let mut sentences = vec![match (self.has_alarm, &self.sides_without_backup) {
            (true, None) => format!("A {CORRUPT} alarm is active"),
            (true, Some(_)) => format!("A {CORRUPT} alarm is active, and the cluster has lost data"),
            (false, Some(_)) => "The cluster has lost data, so the majority may be wrong".to_owned(),
            (false, None) => "The members' hashes have differed".to_owned(),
        }];
        if self.exists() {
            sentences.push(format!("Majority by hash: {}", self.names(Agreement::Majority).join(", ")));
        } else {
            sentences.push("No majority of the voters has the same hash".to_owned());
        }
        let diverged = self.names(Agreement::Minority);
        if !diverged.is_empty() {
            sentences.push(format!("Diverged: {}", diverged.join(", ")));
        }
        let unknown = self.comparison.unknown.iter();
        sentences.extend(unknown.map(|(place, reason)| format!("Not compared: {place} ({reason})")));
        sentences.join(". ")
    }

    fn exists(&self) -> bool {
        self.comparison.majority().is_some()
    }

    /// Whether voters may hold different data.
    fn is_disputed(&self) -> bool {
        self.voters.len() > 1 && self.voters.iter().any(|voter| voter.agreement != Agreement::Majority)
    }

    fn voter(&self, id: Id) -> Option<&Voter> {
        self.voters.iter().find(|voter| voter.id == id)
    }

    fn names(&self, agreement: Agreement) -> Vec<&str> {
        let voters = self.voters.iter().filter(|voter| voter.agreement == agreement);
        let mut names: Vec<&str> = voters.map(|voter| voter.name.as_str()).collect();
        names.sort_unstable();
        names
    }

    /// The command that shows the hashes and the steps to take.
    fn diagnostic_command(&self) -> Command {
        etcdops(if self.has_alarm && self.sides_without_backup.is_none() { "alarms" } else { "health" })
    }

    fn require_backups(&self, refusal: &str) -> Result<(), DataRisk> {
        let Some(unsaved) = self.sides_without_backup.as_ref().filter(|unsaved| !unsaved.is_empty()) else {
            return Ok(());
        };
        let names: Vec<&str> = unsaved.iter().flat_map(|side| &side.locations).map(String::as_str).collect();
        let refusal = format!("{refusal}: the data of {} has no backup from after the loss", names.join(", "));
        Err(DataRisk { confirmed: true, ..self.risk(&refusal, self.diagnostic_command()) })
    }

    fn require_majority(&self, refusal: &str) -> Result<(), DataRisk> {
        if self.exists() {
            return Ok(());
        }
        Err(self.risk(&format!("{refusal}: it is unknown which data is correct"), self.diagnostic_command()))
    }

    /// Unreachable members come first: etcd accepts no new member while one is down.
    fn risk_with_replace_hint(&self, refusal: &str) -> DataRisk {
        if self.sides_without_backup.is_some() {
            return self.risk(refusal, self.diagnostic_command());
        }
        let names = [self.names(Agreement::Unknown), self.names(Agreement::Minority)].concat();
        if names.is_empty() {
            return self.risk(refusal, self.diagnostic_command());
        }
        self.risk(refusal, names.iter().map(|name| etcdops("replace-member").arg(name)).collect::<Hint>())
    }

    fn risk(&self, refusal: &str, hint: impl Into<Hint>) -> DataRisk {
        DataRisk {
            reason: format!("{refusal}. {}", self.summary()),
            hint: hint.into(),
            confirmed: self.comparison.differs(),
        }
    }
}

/// The sides without a backup. A cluster with one side needs none.
fn find_sides_without_backup(
    observed: &Observed,
    comparison: &Comparison,
    loss: &KnownLoss,
    store: Option<&BackupList>,
) -> Vec<Side> {
    let mut sides = Side::all(observed, comparison, loss);
    let is_split = sides.len() > 1;
    sides.retain(|side| is_split && store.is_none_or(|store| side.find_backup(store, loss).is_none()));
    sides
}

fn agreement(comparison: &Comparison, place: &String) -> Agreement {
    match comparison.majority() {
        Some((most, _)) if most.names.contains(place) => Agreement::Majority,
        Some((_, others)) if others.iter().any(|group| group.names.contains(place)) => Agreement::Minority,
        _ => Agreement::Unknown,
    }
}

/// The member's host, or its name if that is unique, or its ID.
fn member_argument(observed: &Observed, row: &MemberState, id: Id) -> String {
    let names = || observed.members.iter().filter_map(|state| Some(&state.member.as_ref()?.name));
    let name = row.member.as_ref().map(|member| &member.name);
    let unique = name.filter(|name| names().filter(|other| other == name).count() == 1);
    row.host.as_ref().or(unique).cloned().unwrap_or_else(|| id.to_string())
}
