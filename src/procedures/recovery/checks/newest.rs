//! The condition `newest`.

#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};

use crate::base::hint::{Hint, etcdops, same_command};
use crate::cluster::member::Member;
use crate::cluster::model;
use crate::cluster::observed::{MemberState, Observed};
use crate::op::Observations;
use crate::op::data_dir::DataDirState;
use crate::procedures::recovery::assess::text::{self, Explanation, menu_hint};
use crate::procedures::recovery::assess::{
    Absent, Assessment, DataDirs, History, SurvivorObstacle, SurvivorRequest, Unfit, Unread,
};
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Unmet, Verdict, refuse};

use super::dead::{Dead, LEAVE_OUT, abandon_host_hint, describe_unfenced};

/// The survivor has the newest data, no quorum can form without it, and the hosts declared dead do not respond.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Newest {
    /// The surviving host.
    #[schemars(extend("x-host" = true))]
    pub is: String,
    /// The hosts that may have data.
    #[schemars(extend("x-host" = true, "x-supplied" = "inventory.hosts"))]
    pub among: Vec<String>,
    /// The hosts declared dead. Their data is abandoned.
    #[serde(default)]
    #[schemars(extend("x-host" = true))]
    pub dead: Vec<String>,
    /// All known members, which supply the addresses of the dead hosts.
    #[serde(default)]
    #[schemars(with = "Vec<serde_json::Value>")]
    pub members: Vec<Member>,
    /// The hosts that had no data during planning. Data that appears there comes from a fresh bootstrap and does not
    /// count toward quorum.
    #[serde(default)]
    #[schemars(extend("x-host" = true))]
    pub empty: Vec<String>,
    /// The hosts whose data was found to be corrupt, or no newer than the survivor's. It does not count toward quorum,
    /// even if it is being served.
    #[serde(default)]
    #[schemars(extend("x-host" = true))]
    pub discarded: Vec<String>,
    /// The highest known revision. If it is set, a data directory without keys counts as empty.
    #[serde(default)]
    pub seen: u64,
    /// The operator chose the survivor. This is required if hosts have data of several clusters.
    #[serde(default)]
    pub named: bool,
    /// The check guards the forced start. It passes once the survivor is the only voter.
    #[serde(default)]
    pub forced: bool,
}

pub const KIND: ConditionKind = ConditionKind::new::<Newest>("newest");

impl Newest {
    /// The hosts whose data directories are read.
    fn living_hosts(&self) -> Vec<String> {
        self.among.iter().filter(|host| !self.dead.contains(host)).cloned().collect()
    }

    /// The check that dead hosts are unreachable, including from the other hosts.
    fn dead_condition(&self) -> Dead {
        Dead { hosts: self.dead.clone(), asked_from: self.living_hosts(), quorum: false, members: self.members.clone() }
    }

    /// Whether only discarded members serve, and the survivor has later writes than they do.
    fn overrules_serving_members(&self, observed: &Observed, assessment: &Assessment<'_>) -> bool {
        let is_discarded = |row: &MemberState| row.host.as_ref().is_some_and(|host| self.discarded.contains(host));
        let only_discarded_serve = observed.members.iter().filter(|row| row.leader.is_some()).all(is_discarded);

        let Some(survivor) = assessment.data_dirs().on(&self.is) else { return false };
        let Some(served_revision) = observed.read_revision else { return false };
        only_discarded_serve && survivor.revision_after_replay() > served_revision
    }

    /// Compares the survivor's data directory with all others.
    fn compare_data_dirs(&self, context: &StepContext<'_>, assessment: &Assessment<'_>) -> Verdict {
        let request = SurvivorRequest {
            host: &self.is,
            named: self.named,
            dead: &self.dead,
            empty: &self.empty,
            discarded: &self.discarded,
        };
        let Some(obstacle) = assessment.survivor_obstacle(request) else {
            return Ok(self.summarize(context, assessment));
        };

        let data_dirs = assessment.data_dirs();
        let Explanation { saw, hint } = match obstacle {
            SurvivorObstacle::NotRead(Some(error)) => return Err(Unmet::from(&error)),
            SurvivorObstacle::NotRead(None) => return Err(format!("the data on {} was not read", self.is).into()),
            SurvivorObstacle::Unfit(unfit) => Explanation::new(unfit.describe(&self.is), menu_hint()),
            SurvivorObstacle::SeveralClusters(clusters) => Explanation::new(
                text::several_clusters(&clusters),
                Hint::when(
                    "name a host of the cluster that you want back",
                    etcdops("recover").arg("--force-new-cluster").placeholder("HOST"),
                ),
            ),
            SurvivorObstacle::PeerUrlsGone(urls) => text::peer_urls_gone(&urls),
            SurvivorObstacle::QuorumIntact { hosts, voters } => Explanation::new(
                format!(
                    "the data on {} is intact and makes a quorum ({} of {voters} voters), so a start loses nothing",
                    hosts.join(", "),
                    hosts.len()
                ),
                etcdops("recover").arg("--start").args(text::dead_args(&self.dead)),
            ),
            SurvivorObstacle::UnitMissing(hosts) => text::unit_missing(&hosts),
            SurvivorObstacle::NewerDataDir(host) => Explanation::new(
                format!(
                    "the data on {host} is newer: {}; {}: {}",
                    describe_wal_end(&data_dirs, &host),
                    self.is,
                    describe_wal_end(&data_dirs, &self.is)
                ),
                etcdops("recover").arg("--force-new-cluster").arg(host),
            ),
            SurvivorObstacle::VotersUnread { voters, unread } => explain_unread_voters(&voters, &unread),
            SurvivorObstacle::VotersUnknown(unread) => Explanation::new(
                format!("{} does not list the voters, and {} cannot be read: {}", self.is, unread.host, unread.error),
                text::how_to_read(&[unread], None),
            ),
        };
        refuse(saw, hint)
    }

    /// Describes the data of the survivor, and then that of the other hosts.
    fn summarize(&self, context: &StepContext<'_>, assessment: &Assessment<'_>) -> String {
        let data_dirs = assessment.data_dirs();
        let Some(chosen) = data_dirs.on(&self.is) else { return String::new() };

        let mut text = format!("{}: {}", self.is, chosen.describe_position());
        if chosen.revision > 0 {
            text.push_str(&format!(", revision {}", chosen.revision));
        }

        for (host, data_dir) in data_dirs.beside(&self.is, chosen) {
            let state = match Unfit::of(data_dir) {
                Some(unfit) => unfit.describe(host),
                None => data_dir.describe_position(),
            };
            text.push_str(&format!("; {host}: {state}"));
        }

        for (host, data_dir) in &data_dirs.read {
            if data_dir.has_data && data_dir.cluster != chosen.cluster {
                let id = data_dir.cluster.map_or_else(|| "an unknown".to_owned(), |id| id.to_string());
                text.push_str(&format!("; {host}: data of another cluster ({id}), not counted"));
            }
        }

        for host in data_dirs.hosts_without_data(chosen, context.cluster) {
            if let Some(unfit) = data_dirs.on(host).and_then(Unfit::of) {
                text.push_str(&format!("; {}", unfit.describe(host)));
            }
        }

        let absent: Vec<Absent> = assessment.absent_voters(chosen);
        if !absent.is_empty() {
            let names: Vec<&str> = absent.iter().map(Absent::word).collect();
            let have_quorum = absent.len() >= model::quorum_size(chosen.voters.len());
            text.push_str("; ");
            text.push_str(&describe_unfenced(&names, have_quorum));
        }
        text
    }
}

/// The refusal while a member knows a leader. A forced start would remove the members of a cluster that is not lost.
fn refuse_if_leader_known(observed: &Observed, observations: &Observations) -> Option<Verdict> {
    if observed.leader.is_none() && !observed.quorum_verified {
        return None;
    }
    let row = observed.members.iter().find(|row| row.leader.is_some())?;
    let member = row.host.as_deref().unwrap_or(&row.endpoint);

    if !observed.quorum_verified {
        let service = row.host.as_deref().and_then(|host| observations.service(host).ok());
        let election_timeout = service.and_then(|service| service.setting("election-timeout"));
        return Some(refuse_remembered_leader(member, election_timeout));
    }

    Some(refuse(
        format!("{member} knows a leader: the cluster is not lost"),
        etcdops("health")
            + ", then "
            + etcdops("start").placeholder("HOST")
            + " for what is stopped, or "
            + etcdops("replace-member"),
    ))
}

/// The refusal while a member names a leader, although no read has reached a quorum. A member forgets a lost leader
/// within twice its election timeout, which is given in milliseconds.
fn refuse_remembered_leader(member: &str, election_timeout: Option<&str>) -> Verdict {
    let timeout: u64 = election_timeout.and_then(|text| text.parse().ok()).unwrap_or(1000);
    let seconds = timeout.div_ceil(500).saturating_add(1);
    refuse(
        format!("{member} still knows a leader, although no quorum is confirmed"),
        Hint::when(format!("if quorum was lost just now, wait {seconds}s and run"), same_command())
            .line(Hint::when("otherwise", etcdops("health"))),
    )
}

fn describe_wal_end(data_dirs: &DataDirs<'_>, host: &str) -> String {
    let Some(data_dir) = data_dirs.on(host) else { return String::new() };
    format!("{}, its last entry {} of term {}", data_dir.describe_position(), data_dir.last_index, data_dir.last_term)
}

/// The refusal because of voters whose data directories were not read. `unread`: their hosts.
fn explain_unread_voters(voters: &[Absent], unread: &[Unread]) -> Explanation {
    let homeless: Vec<&str> = voters.iter().filter(|voter| voter.host.is_none()).map(Absent::word).collect();
    let mut advice = Hint::default();
    if !homeless.is_empty() {
        advice = Hint::repair(format!("add the host of {} under `hosts:` of the inventory", homeless.join(", ")));
    }
    if !unread.is_empty() {
        advice = advice.line(text::how_to_read(unread, None));
    }
    if advice.is_empty() {
        advice = menu_hint();
    }

    let names: Vec<&str> = voters.iter().map(Absent::word).collect();
    let causes: String = unread.iter().map(|Unread { host, error }| format!("; {host}: {}", error.message)).collect();
    Explanation::new(
        format!("the data on {} cannot be read and may be newer{causes}", names.join(", ")),
        advice.on_one_line(),
    )
}

impl Condition for Newest {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        let mut text = format!("{} has the newest data, and quorum cannot be restored", self.is);
        if !self.dead.is_empty() {
            text.push_str(&format!("; nothing responds on {}", self.dead.join(", ")));
        }
        text
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let living = self.living_hosts();
        let observed = observations.cluster();
        let assessment =
            Assessment::from_observations(context.cluster, observations, &living, History::summarized(None, self.seen));
        let dead_verdict = self.dead_condition().evaluate(context, observations, None);

        let is_forced_already =
            self.forced && assessment.data_dirs().on(&self.is).is_some_and(DataDirState::is_sole_voter);
        if is_forced_already {
            return Ok(format!("{} was forced already: no other member votes", self.is));
        }

        if let Ok(observed) = observed
            && !self.overrules_serving_members(observed, &assessment)
            && let Some(refusal) = refuse_if_leader_known(observed, observations)
        {
            return refusal;
        }

        if let Err(Unmet::Failed { detail, .. }) = dead_verdict {
            // A run cannot change the list of dead hosts with which it began.
            let hint = if self.forced {
                let start_over = etcdops("runs abandon").arg(context.run) + ", then " + LEAVE_OUT;
                start_over.otherwise(abandon_host_hint())
            } else {
                Hint::text(LEAVE_OUT).line(abandon_host_hint())
            };
            return refuse(detail, hint);
        }

        self.compare_data_dirs(context, &assessment)
    }
}
