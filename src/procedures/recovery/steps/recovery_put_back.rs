//! The action `recovery.put_back`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::briefing::{AFTERWARDS, Briefing, DATA_LOSS, LOSS, NEXT_STEPS, WARNINGS};
use super::remains::{Remains, history};
use super::revisions;
use crate::cluster::member::Member;
use crate::cluster::model::needed;
use crate::cluster::observed::Remembered;
use crate::op::Observations;
use crate::op::copy::SetAsideData;
use crate::procedures::recovery::assess::text::list;
use crate::procedures::recovery::assess::{Assessment, OldData};
use crate::step::{Action, ActionKind, Output, Probe, Risk, Site};

/// Determines what is lost if data directories that were moved aside are put back. Read-only, for `facts`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecoveryPutBack {
    /// The hosts whose old data is put back.
    #[schemars(extend("x-host" = true))]
    pub on: Vec<String>,
    /// All hosts that may have data.
    #[schemars(extend("x-host" = true))]
    pub among: Vec<String>,
    /// The ID of the cluster that the old data belongs to, in hex (default: the newest cluster).
    #[serde(default)]
    pub of_cluster: Option<String>,
    /// Raise the revision if the old data has keys under `/registry/` and lacks writes.
    #[serde(default)]
    pub raise: bool,
    /// The last known state of the cluster: `cluster.known`.
    #[schemars(with = "Value")]
    pub known: Remembered,
}

pub const KIND: ActionKind = ActionKind::of::<RecoveryPutBack>("recovery.put_back").gives(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::number(
        "raise_to",
        "The revision to which the newest old data is raised. 0: all old data returns as it is.",
    ),
    Output::list("joiners", "The hosts that join the raised member instead of using their own old data."),
    Output::text("member_id", "The ID of the raised member in hex."),
    Output::text("cluster_id", "Its cluster ID in hex."),
    Output::text("name", "Its name."),
    Output::text("peer_url", "Its peer URL."),
    Output::number("commit", "Its commit index."),
    Output::number("size", "The size of its database in bytes."),
    Output::bool("has_unapplied", "Its WAL has committed requests that its database has not applied."),
    DATA_LOSS,
    WARNINGS,
    NEXT_STEPS,
    LOSS,
    AFTERWARDS,
];

impl Action for RecoveryPutBack {
    fn risk(&self) -> Risk {
        Risk::Look
    }

    fn describe(&self, _site: &Site<'_>) -> String {
        "determine what is lost if the old data is put back".to_owned()
    }

    /// If no old data can be put back, the condition `old_copies` refuses the plan and gives the reason.
    fn probe(&self, site: &Site<'_>, _before: Option<&Value>, seen: &Observations) -> Probe {
        let history = history(site, &self.known, seen.library().ok());
        let assessment = Assessment::ask(site.cluster, seen, &self.among, history);
        let named = self.of_cluster.as_ref().and_then(|id| id.parse().ok());
        let found = assessment.old_data(named, |host| self.on.iter().any(|on| on == host));
        let mut output = json!({
            "raise_to": 0, "joiners": [], "member_id": "", "cluster_id": "", "name": "", "peer_url": "", "commit": 0,
            "size": 0, "has_unapplied": false, "warnings": [], "next_steps": [], "loss": "", "afterwards": "",
            "data_loss": found.first().map(|old| old.loss.summary()).unwrap_or_default(),
        });
        let is_kubernetes = |old: &OldData<'_>| old.directories.iter().any(|(_, data)| data.kubernetes);
        let Some(old) = found.first().filter(|old| is_kubernetes(old) && !old.loss.is_nothing()) else {
            return Ok(output);
        };
        let remains = Remains::ask(site, seen)?;
        let mut briefing = Briefing::new(site, &remains, &old.loss);
        let Some((host, data, member)) = first_member(old).filter(|_| self.raise) else {
            briefing.kubernetes_caches(None);
            briefing.restart_clients();
            return Ok(briefing.add_to(output));
        };
        let highest = assessment.highest_revision_for(Some(old.cluster));
        let raise_to = revisions::raised(data.revision, highest, &remains, &self.known);
        let joiners: Vec<&str> = old.hosts().into_iter().filter(|other| *other != host).collect();
        briefing.kubernetes_caches(Some(raise_to));
        if !joiners.is_empty() {
            briefing.warn(format!(
                "Only the newest old data is put back, on {host}. The old data on {} stays where it is.",
                list(&joiners)
            ));
        }
        briefing.check_controllers();
        for (name, value) in [
            ("raise_to", json!(raise_to)),
            ("joiners", json!(joiners)),
            ("member_id", json!(member.id.to_string())),
            ("cluster_id", json!(old.cluster.to_string())),
            ("name", json!(member.name)),
            ("peer_url", json!(member.peer_urls.first())),
            ("commit", json!(data.commit)),
            ("size", json!(data.db_size)),
            ("has_unapplied", json!(data.has_unapplied)),
        ] {
            output[name] = value;
        }
        Ok(briefing.add_to(output))
    }
}

/// The member that starts alone with a raised revision, with its host and data. Members at different revisions cannot be
/// raised separately, so the others must join it. `None`: that could lose an acknowledged write or a member.
fn first_member<'a>(old: &OldData<'a>) -> Option<(&'a str, &'a SetAsideData, &'a Member)> {
    let all = &old.directories;
    // Of equally new ones it is the first in the inventory.
    let (host, newest) = *all.iter().rev().max_by_key(|(_, data)| data.rank())?;
    let member = newest.members.iter().find(|member| Some(member.id) == newest.member)?;
    // An entry was acknowledged only if a quorum has it.
    let with_later_entries = all.iter().filter(|(_, data)| data.last_index > newest.commit).count();
    let is_complete = all.len() == newest.members.len() && with_later_entries < needed(all.len());
    (is_complete && !newest.is_restricted).then_some((host, newest, member))
}
