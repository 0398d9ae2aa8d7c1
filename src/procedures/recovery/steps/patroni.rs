//! Decides which Patroni nodes may be promoted after a recovery.
//!
//! The limits come from the newest data directory on the hosts. If that may be outdated, the operator decides.

use serde_json::Value;

use super::briefing::RecoveryBriefing;
use crate::base::printable::escape_line;
use crate::etcd_files::leased::{Leased, Patroni};
use crate::etcd_files::revocation::{Election, Rules};
use crate::op::DataDirState;
use crate::procedures::recovery::assess::{Assessment, OtherLoss};

/// The settings in `config` that limit the candidates. None of them is secret.
const SETTINGS: [&str; 8] = [
    "check_timeline",
    "failsafe_mode",
    "maximum_lag_on_failover",
    "maximum_lag_on_syncnode",
    "pause",
    "synchronous_mode",
    "synchronous_mode_strict",
    "synchronous_node_count",
];
/// A `sync` key that admits no node. An empty one would admit all, and Patroni 3.0 replaces the key only if it lists a
/// standby that is not synchronous.
const NOBODY: &str = r#"{"leader":"(unknown)","sync_standby":"(unknown)"}"#;

/// The evidence that a data directory has the last writes of its cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Evidence {
    /// It is the newest of a quorum.
    Quorum,
    /// Its member is still running, and no later write is known.
    Survivor,
    #[default]
    None,
}

impl Evidence {
    /// `serving`: etcd has quorum.
    fn of(assessment: &Assessment<'_>, newest: &DataDirState, serving: bool) -> Self {
        let loss = assessment.survivor_loss(newest);
        if loss.is_nothing() {
            return Self::Quorum;
        }

        let is_behind =
            loss.revisions > 0 || loss.other.iter().any(|other| matches!(other, OtherLoss::InDamagedDataDir { .. }));
        // A cluster that serves is always a little ahead of its files.
        if assessment.data_dirs().quorum(newest).is_some() && (serving || !is_behind) {
            return Self::Quorum;
        }
        if newest.running && !is_behind {
            return Self::Survivor;
        }
        Self::None
    }
}

/// Patroni's keys on the hosts before the recovery.
#[derive(Default)]
pub(super) struct LastState<'a> {
    /// The clusters in the newest data directory.
    newest: &'a [Patroni],
    evidence: Evidence,
    /// The clusters in all data directories.
    everywhere: Vec<&'a Patroni>,
}

impl<'a> LastState<'a> {
    /// `serving`: etcd has quorum. `survivor`: the data that is recovered, if it stays in place.
    pub(super) fn of(assessment: &'a Assessment<'_>, serving: bool, survivor: Option<&'a DataDirState>) -> Self {
        let data_dirs = assessment.data_dirs();
        let everywhere = data_dirs.read.iter().flat_map(|&(_, data_dir)| &data_dir.leased.patroni).collect();
        let Some((_, newest)) = assessment.survivor() else { return Self { everywhere, ..Self::default() } };

        let newest = survivor.filter(|data_dir| data_dir.cluster == newest.cluster).unwrap_or(newest);
        Self { newest: &newest.leased.patroni, evidence: Evidence::of(assessment, newest, serving), everywhere }
    }

    /// For data in place that the operator rejects, such as a cluster that was bootstrapped by accident.
    pub(super) fn distrusted(self) -> Self {
        Self { evidence: Evidence::None, ..self }
    }

    pub(super) fn has_patroni(&self) -> bool {
        !self.everywhere.is_empty()
    }

    /// One decision for each cluster in the recovered data, and for each that only the hosts know.
    pub(super) fn decide(&self, recovered: &Leased) -> Vec<Decision> {
        let mut decisions: Vec<Decision> = Vec::new();
        for cluster in recovered.patroni.iter().chain(self.newest).chain(self.everywhere.iter().copied()) {
            if decisions.iter().all(|known| known.election.prefix != cluster.prefix) {
                decisions.push(self.decide_one(cluster, recovered.find_patroni_cluster(&cluster.prefix)));
            }
        }
        decisions
    }

    fn decide_one(&self, cluster: &Patroni, recovered: Option<&Patroni>) -> Decision {
        let is_same = |other: &&Patroni| other.prefix == cluster.prefix && other.system == cluster.system;
        let last = self.newest.iter().find(is_same).filter(|last| last.optime >= cluster.optime);
        let trusted = last.filter(|last| self.is_trusted(last, cluster));

        // Without a trusted state, the latest primary is not known, and an automatic failover could lose commits.
        let rules = Rules { manual: trusted.is_none(), ..choose_rules(cluster, last, recovered) };
        let outcome = match trusted {
            None if recovered.and_then(Patroni::config).is_none() => Outcome::Blocked,
            None => Outcome::Paused,
            Some(last) if is_on(last, "pause") => Outcome::StaysPaused,
            Some(last) => {
                Outcome::Elects { among: synchronous_nodes(last), certain: self.evidence == Evidence::Quorum }
            }
        };

        let positions = self.everywhere.iter().copied().filter(is_same).map(|other| other.optime);
        let election = Election {
            prefix: cluster.prefix.clone(),
            system: cluster.system,
            optime: positions.fold(cluster.optime, u64::max),
            ttl: last.unwrap_or(cluster).ttl,
            rules: Some(rules),
        };
        Decision { election, outcome }
    }

    /// Whether Patroni may hold an election under the limits in `last`, its state in the newest data directory.
    fn is_trusted(&self, last: &Patroni, cluster: &Patroni) -> bool {
        // The data directory may lack the last writes, or have later values in its WAL.
        if self.evidence == Evidence::None || last.unsettled {
            return false;
        }

        // `standby_cluster` may contain secrets, so it is compared but not copied.
        let standby_setting = |state: &Patroni| state.config().map(|config| config.get("standby_cluster").cloned());
        standby_setting(last) == standby_setting(cluster)
    }
}

/// The limits to write into the recovered data. `last`: the cluster's state in the newest data directory.
fn choose_rules(cluster: &Patroni, last: Option<&Patroni>, recovered: Option<&Patroni>) -> Rules {
    let Some(last) = last else {
        let mut rules = Rules::default();
        if cluster.values.contains_key("sync") {
            rules.keys.insert("sync".to_owned(), NOBODY.to_owned());
        }
        return rules;
    };

    // Writing the same values again could undo a change that only the WAL has.
    if recovered.is_some_and(|recovered| recovered.values == last.values) {
        return Rules::default();
    }
    rules_of(last)
}

/// The limits that a cluster has now.
pub(super) fn rules_of(cluster: &Patroni) -> Rules {
    let mut rules = Rules { keys: cluster.values.clone(), ..Rules::default() };
    rules.keys.remove("config");

    if let Some(config) = cluster.config() {
        for name in SETTINGS {
            rules.settings.insert(name.to_owned(), config.get(name).cloned().unwrap_or_default());
        }
    }
    rules
}

fn is_on(cluster: &Patroni, setting: &str) -> bool {
    let value = cluster.config().and_then(|mut config| config.remove(setting)).unwrap_or_default();
    let word = value.as_str().map_or_else(|| value.to_string(), str::to_lowercase);
    ["true", "on", "yes", "1", "quorum"].contains(&word.as_str())
}

/// The primary and its synchronous standbys. Empty if replication is asynchronous.
fn synchronous_nodes(cluster: &Patroni) -> Vec<String> {
    if !is_on(cluster, "synchronous_mode") {
        return Vec::new();
    }
    let sync: Value = cluster.values.get("sync").and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();

    let mut nodes = Vec::new();
    for field in ["leader", "sync_standby"] {
        let Some(names) = sync.get(field).and_then(Value::as_str) else { continue };
        for name in names.split(',').filter(|name| !name.is_empty()) {
            nodes.push(escape_line(name.trim()));
        }
    }
    nodes
}

/// What Patroni does after the recovery if it has no running primary.
#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    /// It holds an election among these nodes, or among all if none is listed.
    Elects {
        among: Vec<String>,
        certain: bool,
    },
    StaysPaused,
    /// The recovery pauses it.
    Paused,
    /// It has no `config` to pause, so the recovery blocks its replicas.
    Blocked,
}

pub(super) struct Decision {
    pub(super) election: Election,
    outcome: Outcome,
}

impl Decision {
    fn warning(&self) -> String {
        let name = escape_line(self.election.prefix.trim_end_matches('/'));
        let ttl = self.election.ttl;
        let manual = |state: &str| {
            format!(
                "Patroni {name} will {state}, because its latest primary is not known. Unless a primary is still running, \
                 you must fail over manually. PostgreSQL loses every commit that the promoted node lacks."
            )
        };

        match &self.outcome {
            Outcome::Paused => manual("be paused"),
            Outcome::Blocked => manual("promote no replica"),
            Outcome::StaysPaused => format!("Patroni {name} stays paused, and promotes no replica."),
            Outcome::Elects { among, certain } => {
                let candidates = if among.is_empty() {
                    "an asynchronous replica, which can lose commits".to_owned()
                } else {
                    format!("only {}", among.join(" or "))
                };
                let mut text = format!(
                    "Patroni {name} keeps its failover settings. After {ttl}s without a primary, it may promote {candidates}."
                );
                if !certain {
                    text.push_str(" If the surviving etcd member was cut off earlier, PostgreSQL can lose the commits since then.");
                }
                text
            }
        }
    }
}

/// Adds the warnings and the next steps.
pub(super) fn brief(decisions: &[Decision], briefing: &mut RecoveryBriefing<'_>) {
    if decisions.is_empty() {
        return;
    }

    for decision in decisions {
        briefing.warn(decision.warning());
    }
    briefing.has_patroni = true;

    briefing.add_next_step("Check that Patroni has a leader", "patronictl list");
    briefing.add_next_step(
        "If it gets none, promote the node with the latest timeline and WAL position",
        "patronictl failover",
    );
    if decisions.iter().any(|decision| matches!(decision.outcome, Outcome::Paused | Outcome::StaysPaused)) {
        briefing.add_next_step("Once Patroni has a leader, enable automatic failover again", "patronictl resume");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd_files::revocation::Revocation;

    const SYNCHRONOUS: &str = r#"{"synchronous_mode":true,"secret":"hidden"}"#;
    const PAUSED: &str = r#"{"synchronous_mode":true,"secret":"hidden","pause":true}"#;

    fn cluster(optime: u64, standby: &str, config: &str) -> Patroni {
        let sync = format!(r#"{{"leader":"pg1","sync_standby":"{standby}"}}"#);
        let values = [("sync".to_owned(), sync), ("config".to_owned(), config.to_owned())].into();
        Patroni { prefix: "/service/demo/".to_owned(), system: 7, optime, ttl: 30, values, unsettled: false }
    }

    /// The decision, and the values that it writes.
    fn decide(recovered: Option<&Patroni>, newest: &[Patroni], evidence: Evidence) -> (Decision, Vec<String>) {
        let leased = Leased { patroni: recovered.cloned().into_iter().collect(), ..Leased::default() };
        let decision = LastState { newest, evidence, everywhere: newest.iter().collect() }.decide(&leased).remove(0);
        assert!(!serde_json::to_string(&decision.election).unwrap().contains("hidden"));
        let writes = decision.election.rules.as_ref().unwrap().list_writes(recovered);
        let values = writes.into_iter().map(|(_, value)| value).collect();
        (decision, values)
    }

    #[test]
    fn a_survivor_keeps_sync_and_is_paused_only_if_it_may_be_behind() {
        let own = [cluster(100, "pg2", SYNCHRONOUS)];
        let (decision, writes) = decide(own.first(), &own, Evidence::Survivor);
        assert!(writes.is_empty() && decision.warning().contains("only pg1 or pg2"), "{}", decision.warning());
        assert_eq!(decide(own.first(), &own, Evidence::None).1, [PAUSED]);
        let unsettled = [Patroni { unsettled: true, ..own[0].clone() }];
        assert_eq!(decide(unsettled.first(), &unsettled, Evidence::Survivor).1, [PAUSED]);
    }

    #[test]
    fn a_restore_keeps_the_live_limits_and_position() {
        let live = [cluster(900, "pg3", r#"{"synchronous_mode":true,"pause":true,"ttl":99}"#)];
        let sync = live[0].values["sync"].as_str();
        let (decision, writes) = decide(Some(&cluster(100, "pg2", SYNCHRONOUS)), &live, Evidence::Quorum);
        assert_eq!((decision.outcome, decision.election.optime), (Outcome::StaysPaused, 900));
        assert_eq!(writes, [sync, PAUSED]);
        assert_eq!(decide(None, &live, Evidence::Quorum).1, [sync], "the backup is older than the cluster");
        let resumed = [cluster(900, "pg2", SYNCHRONOUS)];
        assert_eq!(decide(Some(&cluster(100, "pg2", PAUSED)), &resumed, Evidence::Quorum).1, [SYNCHRONOUS]);
    }

    #[test]
    fn without_later_keys_of_the_same_database_the_operator_decides() {
        let backup = cluster(100, "pg2", SYNCHRONOUS);
        let other = Patroni { system: 8, ..cluster(900, "pg3", SYNCHRONOUS) };
        for live in [vec![], vec![other], vec![cluster(50, "pg3", SYNCHRONOUS)]] {
            let (decision, writes) = decide(Some(&backup), &live, Evidence::Quorum);
            assert_eq!((decision.outcome, decision.election.optime), (Outcome::Paused, 100));
            assert_eq!(writes, [NOBODY, PAUSED]);
        }
        let standby = [cluster(900, "pg2", r#"{"standby_cluster":{"host":"hidden"}}"#)];
        assert_eq!(decide(Some(&backup), &standby, Evidence::Quorum).0.outcome, Outcome::Paused);
        let (decision, writes) = decide(Some(&cluster(100, "pg2", "{")), &[], Evidence::None);
        assert_eq!((decision.outcome, writes), (Outcome::Blocked, vec![NOBODY.to_owned()]));
    }

    #[test]
    fn a_run_of_version_0_3_keeps_its_form_and_its_entries() {
        let stored = r#"{"alarms":[],"leases":[1],"patroni":[{"prefix":"/a/","system":7,"optime":9,"ttl":30}]}"#;
        let revocation: Revocation = serde_json::from_str(stored).unwrap();
        assert_eq!(serde_json::to_string(&revocation).unwrap(), stored);
        assert_eq!(revocation.encode_requests(0, &Leased::default()).len(), 7);
    }
}
