//! The action `recovery.put_back`.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::briefing::RecoveryBriefing;
use super::etcd_survey::find_old_data;
use super::leases::LeasePlan;
use super::options::RecoveryOptions;
use super::patroni::LastState;
use super::put_back_hosts::{PutBackHosts, SurveyedHost};
use super::remains::{Remains, history, to_owned_names};
use super::revisions;
use crate::base::hint::etcdops;
use crate::cluster::member::{Id, Member};
use crate::cluster::model::quorum_size;
use crate::cluster::observed::{LastKnownState, Observed};
use crate::etcd_files::leased::Leased;
use crate::etcd_files::revocation::Revocation;
use crate::op::data_dir::{DataDirState, SetAsideData};
use crate::op::{self, Observations};
use crate::procedures::recovery::assess::{Assessment, OldData};
use crate::step::briefing::Briefing;
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// Determines what is lost if data directories that were moved aside are put back. Read-only, for `facts`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecoveryPutBack {
    /// The hosts whose old data is put back.
    #[schemars(extend("x-host" = true))]
    pub on: Vec<String>,
    /// All hosts that may have data.
    #[schemars(extend("x-host" = true, "x-supplied" = "inventory.alive"))]
    pub among: Vec<String>,
    /// The ID of the cluster that the old data belongs to, in hex (default: the newest cluster).
    #[serde(default)]
    pub of_cluster: Option<String>,
    /// The operator's choices: `bump`, `raise`, `leases` and `old_data_to`.
    #[serde(default)]
    pub options: RecoveryOptions,
    /// The last known state of the cluster.
    #[schemars(with = "Value", extend("x-supplied" = "cluster.known"))]
    pub known: LastKnownState,
}

pub const KIND: ActionKind = ActionKind::fact::<RecoveryPutBack>("recovery.put_back");

#[derive(Debug, Default, Serialize, schemars::JsonSchema)]
pub struct PutBackRoles {
    /// The revision to which the newest old data is raised. 0: all old data returns as it is.
    raise_to: u64,
    /// The hosts that join the raised member instead of using their own old data.
    joiners: Vec<String>,
    /// The cluster ID of the old data in hex. Empty if no old data was found.
    cluster_id: String,
    /// The ID of the raised member in hex.
    member_id: String,
    /// Its name.
    name: String,
    /// Its peer URL.
    peer_url: Option<String>,
    /// Its commit index.
    commit: u64,
    /// The size of its database in bytes.
    size: u64,
    /// Its WAL has committed requests that its database has not applied.
    has_unapplied: bool,
    /// If leases are revoked, the hosts that start first. The first one has the newest WAL.
    first: Vec<String>,
    /// A Raft term that makes that host win the election.
    term: u64,
    /// The hosts with old data, on which etcd is stopped.
    stopped: Vec<String>,
    /// Those of them whose old data directory returns.
    swapped: Vec<String>,
    /// Those of them whose separate WAL returns too.
    swapped_wals: Vec<String>,
    /// The stopped hosts, and the voters of the old cluster whose data is in place.
    started: Vec<String>,
    /// The revocations for `etcd.revoke_leases`, or none if there are none.
    #[schemars(with = "Value")]
    revoke: Option<Revocation>,
    #[serde(flatten)]
    briefing: Briefing,
}

impl Fact for RecoveryPutBack {
    type Output = PutBackRoles;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        "determine what is lost if the old data is put back".to_owned()
    }

    /// If no old data can be put back, the condition `old_copies` refuses the plan and gives the reason.
    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<PutBackRoles, NotDone> {
        let hosts = self.survey_hosts(observations);
        let mut output = self.assess_old_data(context, observations)?;

        let joiners: Vec<&str> = output.joiners.iter().map(String::as_str).collect();
        let roles = PutBackHosts::assign(&hosts, output.cluster_id.parse::<Id>().ok(), &joiners);
        let returned: Vec<&str> = roles.stopped.iter().copied().filter(|host| !joiners.contains(host)).collect();

        let briefing = &mut output.briefing;
        let loses_data = !briefing.data_loss.is_empty();
        briefing.result = format!("Put the old data back on {}", returned.join(", "));
        briefing.add_next_step("Take a backup", etcdops("backup"));
        briefing.next_steps.extend(roles.advise_on_replaced_data(context, loses_data));

        output.started = to_owned_names(roles.list_started());
        output.stopped = to_owned_names(roles.stopped);
        output.swapped = to_owned_names(roles.swapped);
        output.swapped_wals = to_owned_names(roles.swapped_wals);
        Ok(output)
    }
}

impl RecoveryPutBack {
    /// A host whose data cannot be read gets no role, so it is neither changed nor started.
    fn survey_hosts<'a>(&'a self, observations: &'a Observations) -> Vec<SurveyedHost<'a>> {
        let mut hosts = Vec::new();
        for name in &self.among {
            let Ok(data_dir) = observations.query_host(name, op::ReadDataDir) else { continue };
            let old_data = find_old_data(data_dir, self.of_cluster.as_deref()).filter(|_| self.on.contains(name));
            hosts.push(SurveyedHost { name, data_dir, old_data });
        }
        hosts
    }

    /// Fills in the outputs about the loss, the leases and a raised revision. The hosts that are stopped, swapped and
    /// started follow from those.
    fn assess_old_data(&self, context: &StepContext<'_>, observations: &Observations) -> Result<PutBackRoles, NotDone> {
        let is_serving = observations.cluster().is_ok_and(Observed::is_serving);
        // The old data is on the hosts, so an unreadable backup store must not prevent this recovery.
        let history = history(context, &self.known, observations.backup_list().ok(), is_serving).for_put_back();
        let assessment = Assessment::from_observations(context.cluster, observations, &self.among, history);
        let named = self.of_cluster.as_ref().and_then(|id| id.parse().ok());
        let found = assessment.old_data(named, |host| self.on.iter().any(|on| on == host));

        let mut output = PutBackRoles { peer_url: Some(String::new()), ..PutBackRoles::default() };
        let Some(old) = found.first() else { return Ok(output) };
        output.cluster_id = old.cluster.to_string();
        output.briefing.data_loss = old.loss.summary();

        let has_stale_caches = !old.loss.is_nothing();
        let raised = if has_stale_caches && self.options.allows_raise() { RaisedMember::choose(old) } else { None };
        let data_dirs = assessment.data_dirs();
        let first = match raised {
            Some(raised) => FirstVoters { hosts: vec![raised.host], leased: &raised.data.leased, term: 0 },
            None => FirstVoters::of(old, &data_dirs.read).ok_or_else(|| "no old data was found".to_owned())?,
        };

        // Nothing may have recorded the writes after the data was set aside, so its locks are never trusted.
        let rewinds = !old.loss.is_nothing() || !first.leased.locks.is_empty() || !first.leased.patroni.is_empty();
        let last = LastState::of(&assessment, false, None).distrusted();
        let mut leases = LeasePlan::new(first.leased, self.options.leases, rewinds, &last);
        leases.keep_alarms();
        if !has_stale_caches && leases.is_empty() {
            return Ok(output);
        }

        output.revoke = leases.revoke();
        output.first = to_owned_names(first.hosts);
        output.term = first.term;

        let remains = Remains::query(context, observations)?;
        let mut briefing = RecoveryBriefing::new(context, &remains, &old.loss);
        leases.brief(&mut briefing);

        let highest = assessment.highest_revision_for(Some(old.cluster));
        let raise_to = raised.map(|raised| revisions::raised(raised.data.revision, highest, &remains, &self.known));
        let is_kubernetes = old.directories.iter().any(|(_, data)| data.kubernetes);
        if has_stale_caches {
            briefing.warn_of_watchers(raise_to, is_kubernetes);
        }
        briefing.advise_on_clients(raised.is_some(), is_kubernetes);

        if let Some((raised, raise_to)) = raised.zip(raise_to) {
            raised.report(old, raise_to, &mut briefing, &mut output);
        }

        // The result names the hosts, which have no roles yet.
        output.briefing = briefing.finish(String::new());
        Ok(output)
    }
}

/// The member that starts alone with a raised revision. Members at different revisions cannot be raised separately, so
/// the others must join it.
#[derive(Clone, Copy)]
struct RaisedMember<'a> {
    host: &'a str,
    data: &'a SetAsideData,
    member: &'a Member,
}

impl<'a> RaisedMember<'a> {
    /// The member with the newest old data. `None`: starting it alone could lose an acknowledged write or a member.
    fn choose(old: &OldData<'a>) -> Option<Self> {
        let all = &old.directories;
        // On a tie, the first host in the inventory wins.
        let (host, newest) = *all.iter().rev().max_by_key(|(_, data)| data.rank())?;
        let member = newest.members.iter().find(|member| Some(member.id) == newest.member)?;

        // A member whose old data does not return would not join again.
        let has_all_members = all.len() == newest.members.len();
        // An entry after the commit index may have been acknowledged if a quorum has it.
        let with_later_entries = all.iter().filter(|(_, data)| data.last_index > newest.commit).count();
        let may_lose_writes = with_later_entries >= quorum_size(all.len());
        // An alarm or authentication can keep the others from being added.
        let may_reject_joins = newest.is_restricted;

        if !has_all_members || may_lose_writes || may_reject_joins {
            return None;
        }
        Some(Self { host, data: newest, member })
    }

    /// Adds the warnings and the outputs of a recovery through this member.
    fn report(self, old: &OldData<'_>, raise_to: u64, briefing: &mut RecoveryBriefing<'_>, output: &mut PutBackRoles) {
        let Self { host, data, member } = self;
        let joiners: Vec<&str> = old.hosts().into_iter().filter(|other| *other != host).collect();

        if !joiners.is_empty() {
            briefing.warn(format!("Only {host} gets its old data back. The other hosts keep theirs aside."));
        }

        output.raise_to = raise_to;
        output.joiners = to_owned_names(joiners);
        output.member_id = member.id.to_string();
        output.name = member.name.clone();
        output.peer_url = member.peer_urls.first().cloned();
        output.commit = data.commit;
        output.size = data.db_size;
        output.has_unapplied = data.unapplied > 0;
    }
}

/// A voter whose data is put back, or is still in place.
#[derive(Clone, Copy)]
struct Voter<'a> {
    host: &'a str,
    last_term: u64,
    last_index: u64,
    running: bool,
    leased: &'a Leased,
}

/// The voters whose old data returns, and then those of the same cluster whose data is in place.
fn list_voters<'a>(old: &OldData<'a>, data_dirs: &[(&'a str, &'a DataDirState)]) -> Vec<Voter<'a>> {
    let mut voters = Vec::new();
    for &(host, data) in &old.directories {
        voters.push(Voter {
            host,
            last_term: data.last_term,
            last_index: data.last_index,
            running: false,
            leased: &data.leased,
        });
    }

    let returning = old.hosts();
    for &(host, data_dir) in data_dirs {
        let can_vote = data_dir.is_intact_voter() && data_dir.has_unit && data_dir.cluster == Some(old.cluster);
        if can_vote && !returning.contains(&host) {
            voters.push(Voter {
                host,
                last_term: data_dir.last_term,
                last_index: data_dir.last_index,
                running: data_dir.running,
                leased: &data_dir.leased,
            });
        }
    }
    voters
}

/// The voters that start before the others if leases are revoked. They form a quorum only together, so the first of
/// them wins the election and commits its entries before any client is served.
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
        let quorum = quorum_size(best.voters.len());

        // The newest WAL of a quorum has every committed entry. On a tie, the first voter wins.
        let mut voters = list_voters(old, data_dirs);
        let newest = *voters.iter().rev().max_by_key(|voter| (voter.last_term, voter.last_index))?;

        // Members that are running vote in any case, so they come right after the newest.
        voters.sort_by_key(|voter| (voter.host != newest.host, !voter.running));
        let hosts = voters.iter().take(quorum).map(|voter| voter.host).collect();

        Some(Self { hosts, leased: newest.leased, term: newest.last_term.saturating_add(Self::TERMS_AHEAD) })
    }
}
