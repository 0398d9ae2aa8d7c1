//! The action `recovery.put_back`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::briefing::{AFTERWARDS, Briefing, DATA_LOSS, LOSS, NEXT_STEPS, WARNINGS};
use super::leases::{LeasePlan, REVOKE, Revoke};
use super::patroni::LastState;
use super::remains::{Remains, history};
use super::revisions;
use crate::cluster::member::Member;
use crate::cluster::model::quorum_size;
use crate::cluster::observed::LastKnownState;
use crate::etcd_files::leased::Leased;
use crate::op::Observations;
use crate::op::data_dir::{DataDirState, SetAsideData};
use crate::procedures::recovery::assess::text::list;
use crate::procedures::recovery::assess::{Assessment, OldData};
use crate::step::{Action, ActionKind, Effects, Output, Probe, Risk, StepContext};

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
    /// The leases to revoke if writes may be lost: `locks` (the default), `all` or `none`.
    #[serde(default)]
    #[schemars(with = "String")]
    pub leases: Revoke,
    /// The last known state of the cluster: `cluster.known`.
    #[schemars(with = "Value")]
    pub known: LastKnownState,
}

pub const KIND: ActionKind = ActionKind::new::<RecoveryPutBack>("recovery.put_back").with_outputs(OUTPUT);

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
    Output::list("first", "If leases are revoked, the hosts that start first. The first one has the newest WAL."),
    Output::number("term", "A Raft term that makes that host win the election."),
    REVOKE,
    DATA_LOSS,
    WARNINGS,
    NEXT_STEPS,
    LOSS,
    AFTERWARDS,
];

impl Action for RecoveryPutBack {
    fn effects(&self) -> Effects {
        Effects::NONE
    }

    fn risk(&self) -> Risk {
        Risk::ReadOnly
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        "determine what is lost if the old data is put back".to_owned()
    }

    /// If no old data can be put back, the condition `old_copies` refuses the plan and gives the reason.
    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        // The old data is on the hosts, so an unreadable backup store must not prevent this recovery.
        let history = history(context, &self.known, observations.backup_list().ok()).for_put_back();
        let assessment = Assessment::from_observations(context.cluster, observations, &self.among, history);
        let named = self.of_cluster.as_ref().and_then(|id| id.parse().ok());
        let found = assessment.old_data(named, |host| self.on.iter().any(|on| on == host));
        let mut output = json!({
            "raise_to": 0, "joiners": [], "member_id": "", "cluster_id": "", "name": "", "peer_url": "", "commit": 0,
            "revoke": null, "first": [], "term": 0,
            "size": 0, "has_unapplied": false, "warnings": [], "next_steps": [], "loss": "", "afterwards": "",
            "data_loss": found.first().map(|old| old.loss.summary()).unwrap_or_default(),
        });
        let Some(old) = found.first() else { return Ok(output) };
        let is_stale = old.directories.iter().any(|(_, data)| data.kubernetes) && !old.loss.is_nothing();
        let raised = first_member(old).filter(|_| is_stale && self.raise);
        let data_dirs = assessment.data_dirs();
        let first = match raised {
            Some((host, data, _)) => FirstVoters { hosts: vec![host], leased: &data.leased, term: 0 },
            None => FirstVoters::of(old, &data_dirs.read).ok_or_else(|| "no old data was found".to_owned())?,
        };
        // Nothing may have recorded the writes after the data was set aside, so its locks are never trusted.
        let rewinds = !old.loss.is_nothing() || !first.leased.locks.is_empty() || !first.leased.patroni.is_empty();
        let last = LastState::of(&assessment, false, None).distrusted();
        let mut leases = LeasePlan::new(first.leased, self.leases, rewinds, &last);
        leases.keep_alarms();
        if !is_stale && leases.is_empty() {
            return Ok(output);
        }
        output["revoke"] = leases.revoke();
        output["first"] = json!(first.hosts);
        output["term"] = json!(first.term);
        let remains = Remains::ask(context, observations)?;
        let mut briefing = Briefing::new(context, &remains, &old.loss);
        leases.brief(&mut briefing);
        let Some((host, data, member)) = raised else {
            if is_stale {
                briefing.kubernetes_caches(None);
                briefing.restart_clients(true);
            }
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
            ("has_unapplied", json!(data.unapplied > 0)),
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
    // On a tie, the first host in the inventory wins.
    let (host, newest) = *all.iter().rev().max_by_key(|(_, data)| data.rank())?;
    let member = newest.members.iter().find(|member| Some(member.id) == newest.member)?;
    // An entry was acknowledged only if a quorum has it.
    let with_later_entries = all.iter().filter(|(_, data)| data.last_index > newest.commit).count();
    let is_complete = all.len() == newest.members.len() && with_later_entries < quorum_size(all.len());
    (is_complete && !newest.is_restricted).then_some((host, newest, member))
}

/// The voters that start before the others if leases are revoked. They form a quorum only together, so the first of them
/// wins the election and commits its entries before any client is served.
struct FirstVoters<'a> {
    hosts: Vec<&'a str>,
    /// The leased keys of the first host.
    leased: &'a Leased,
    term: u64,
}

impl<'a> FirstVoters<'a> {
    /// No leader is ever elected in a term that is this far ahead, so no other entry can have it.
    const TERMS_AHEAD: u64 = 1000;

    fn of(old: &OldData<'a>, data_dirs: &[(&'a str, &'a DataDirState)]) -> Option<Self> {
        let (_, best) = old.directories.iter().max_by_key(|(_, data)| data.rank())?;
        let returning = old.directories.iter();
        let returning = returning.map(|&(host, data)| (host, (data.last_term, data.last_index), false, &data.leased));
        let in_place = data_dirs.iter().filter(|(host, data_dir)| {
            data_dir.is_intact_voter()
                && data_dir.has_unit
                && data_dir.cluster == Some(old.cluster)
                && !old.hosts().contains(host)
        });
        let in_place = in_place.map(|&(host, data_dir)| {
            (host, (data_dir.last_term, data_dir.last_index), data_dir.running, &data_dir.leased)
        });
        let mut voters: Vec<_> = returning.chain(in_place).collect();
        // The newest WAL of a quorum has every committed entry.
        let (newest, (term, _), _, leased) = *voters.iter().rev().max_by_key(|(_, position, ..)| *position)?;
        // Members that are running vote in any case.
        voters.sort_by_key(|(host, _, running, _)| (*host != newest, !*running));
        let hosts = voters.iter().take(quorum_size(best.voters.len())).map(|(host, ..)| *host).collect();
        Some(Self { hosts, leased, term: term.saturating_add(Self::TERMS_AHEAD) })
    }
}
