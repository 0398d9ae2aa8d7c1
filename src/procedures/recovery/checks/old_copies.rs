//! The condition `old_copies`.

use serde::{Deserialize, Serialize};

use crate::base::hint::{Command, Hint, etcdops};
use crate::base::humanize::and_list;
use crate::cluster::member::Id;
use crate::host::service::{Repair, RepairAdvice};
use crate::host::settings::next_start::{KnownCluster, OldBinary, StartEnvironment};
use crate::op::Observations;
use crate::procedures::recovery::assess::text::menu_hint;
use crate::procedures::recovery::assess::{Assessment, History, OldData};
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Verdict, refuse};

/// The data directories that were moved aside are intact, and restore quorum when they are put back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct OldDataDirsUsable {
    /// The hosts whose old data is put back.
    #[schemars(extend("x-host" = true))]
    pub on: Vec<String>,
    /// All hosts that may have data. Default: `on`. The additional hosts must complete the quorum and must not serve
    /// newer data.
    #[serde(default)]
    #[schemars(extend("x-host" = true))]
    pub among: Vec<String>,
    /// The hex ID of the cluster to put back. Default: the newest one, if that is unambiguous.
    #[serde(default)]
    pub of_cluster: Option<String>,
    /// The ID of the cluster that was last observed, in hex.
    #[serde(default)]
    pub last_cluster: Option<String>,
}

pub const KIND: ConditionKind = ConditionKind::new::<OldDataDirsUsable>("old_copies");

impl OldDataDirsUsable {
    fn all_hosts(&self) -> &[String] {
        if self.among.is_empty() { &self.on } else { &self.among }
    }
}

impl Condition for OldDataDirsUsable {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        "the data directories that were moved aside make a quorum".to_owned()
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let parse_id = |text: Option<&str>| text.and_then(|text| text.parse::<Id>().ok());
        let history = History::summarized(parse_id(self.last_cluster.as_deref()), 0);
        let assessment = Assessment::from_observations(context.cluster, observations, self.all_hosts(), history);

        let named = parse_id(self.of_cluster.as_deref());
        if named.is_none()
            && let Some(text) = &self.of_cluster
        {
            return refuse(
                format!("`{text}` is not the ID of a cluster"),
                Hint::when("list the old data and its cluster IDs", etcdops("recover")),
            );
        }

        let candidates = assessment.old_data(named, |host| self.on.iter().any(|on| on == host));
        if candidates.is_empty() {
            return refuse(
                "there are not enough of them, or the data in use is intact",
                menu_hint().otherwise(Hint::when(
                    "to replace intact data with older data, copy an old data directory to this machine and run",
                    etcdops("backups add").placeholder("DIRECTORY"),
                )),
            );
        }

        // If another cluster may have newer data, only the operator can decide that this data returns.
        let is_certain = |old: &&OldData<'_>| named.is_some() || old.rival.is_none();
        let Some(found) = candidates.iter().find(is_certain) else {
            return refuse_uncertain_order(&candidates);
        };

        let matching_hosts = found.hosts();
        if matching_hosts.len() < self.on.len() {
            return refuse(
                format!("only those on {} belong together", matching_hosts.join(", ")),
                put_back_command(named, &matching_hosts),
            );
        }

        if let Some(refusal) = refuse_old_binaries(found, observations) {
            return refusal;
        }

        let places: Vec<String> =
            found.directories.iter().map(|(host, old)| format!("{} on {host}", old.path)).collect();
        Ok(places.join(", "))
    }
}

/// The refusal if the etcd on some hosts is too old for their old data.
fn refuse_old_binaries(found: &OldData<'_>, observations: &Observations) -> Option<Verdict> {
    let mut repairs = Vec::new();
    for (host, old) in &found.directories {
        // A host that cannot be inspected has its own refusal.
        let Ok(service) = observations.service(host) else { continue };
        let ground = StartEnvironment { data_version: old.needed_version, ..service.start_environment.clone() };
        let binary = OldBinary::find(&service.config, &ground, &KnownCluster::default());
        repairs.extend(binary.map(|binary| (*host, Repair::Binary(binary))));
    }

    let advice = RepairAdvice::group(&repairs).into_iter().next()?;
    Some(refuse(format!("on {}, {}", and_list(&advice.hosts), advice.cause), advice.actions + ", then try again"))
}

/// The refusal if another cluster may have newer data.
fn refuse_uncertain_order(candidates: &[OldData<'_>]) -> Verdict {
    let mut saw = Vec::new();
    let mut hint = Hint::text("to put old data back anyway, name its cluster:");
    for found in candidates {
        let hosts = found.hosts();
        if let (Some((_, old)), Some(other)) = (found.directories.first(), found.rival) {
            saw.push(format!(
                "{} on {}, but cluster {other} may have newer data",
                old.describe_origin(),
                hosts.join(", ")
            ));
            hint = hint.line(put_back_command(Some(found.cluster), &hosts));
        }
    }

    refuse(format!("it is not certain which data is the newest: {}", saw.join("; ")), hint)
}

/// The command that puts old data back on these hosts. `of`: its cluster, if it has to be named.
pub fn put_back_command(of: Option<Id>, hosts: &[&str]) -> Command {
    let command = etcdops("recover").arg("--put-back").arg(hosts.join(","));
    match of {
        Some(of) => command.arg("--of-cluster").arg(of),
        None => command,
    }
}
