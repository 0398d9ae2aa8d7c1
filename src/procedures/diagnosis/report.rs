//! The result of a diagnosis, as the screen, the JSON output and the archive have it.

use std::collections::BTreeMap;

use indexmap::IndexMap;
use jiff::Timestamp;
use serde::{Serialize, Serializer};

use super::figures::{CLIENT_IN, CLIENT_OUT, COMMIT, Latency};
use super::judge::{Cause, judge};
use super::past::{self, Incident, Reason};
use super::samples::{MemberSamples, Samples, Source};
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::{and_list, format_count, format_seconds};
use crate::cluster::member::Id;
use crate::cluster::metrics::{OpenFiles, WAL_FSYNC, format_milliseconds, to_integer};
use crate::cluster::observed::Role;
use crate::cluster::version::Version;
use crate::host::service::WrongClock;

pub const SCHEMA: &str = "etcdops/diagnosis/v1";

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Report {
    pub schema: &'static str,
    pub cluster: String,
    pub began: Timestamp,
    pub seconds: f64,
    /// Empty: nothing is wrong now.
    pub findings: Vec<Diagnosis>,
    pub members: Vec<Row>,
    pub incidents: Vec<Incident>,
    /// Descriptions of the incidents, and additional notes.
    pub remarks: Vec<String>,
    pub not_checked: Vec<Gap>,
    #[serde(serialize_with = "steps")]
    pub next_steps: Hint,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Diagnosis {
    pub cause: Cause,
    pub members: Vec<String>,
    pub summary: String,
    pub evidence: Vec<String>,
}

/// The figures of one member during the window. `None`: not measured.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Row {
    pub name: String,
    pub id: Option<Id>,
    pub role: Option<Role>,
    pub version: Option<Version>,
    pub fsync_ms: Option<f64>,
    pub commit_ms: Option<f64>,
    pub peer_rtt_ms: Option<f64>,
    pub read_ms: Option<f64>,
    pub cpu_wait_percent: Option<f64>,
    pub client_in_bytes_per_second: Option<u64>,
    pub client_out_bytes_per_second: Option<u64>,
    pub file_descriptors: Option<OpenFiles>,
}

/// Sources that could not be sampled for the same reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Gap {
    pub sources: Vec<Source>,
    pub members: Vec<String>,
    pub reason: String,
}

fn steps<S: Serializer>(hint: &Hint, serializer: S) -> Result<S::Ok, S::Error> {
    let step = |line: Hint| serde_json::json!({ "text": line.to_string(), "commands": line.suggestions() });
    serializer.collect_seq(hint.lines().map(step))
}

impl Report {
    pub fn of(cluster: &str, samples: &Samples) -> Self {
        let findings = judge(samples);
        let incidents = past::incidents(samples);

        let mut next_steps: Vec<Hint> = Vec::new();
        let first_aid = findings.iter().flat_map(|finding| finding.advice.lines());
        for step in first_aid.chain(incidents.iter().filter_map(|incident| prevention(samples, incident))) {
            if !next_steps.contains(&step) {
                next_steps.push(step);
            }
        }

        next_steps.extend(samples.wrong_clocks.iter().map(|clock| clock.advise().hint(None)));

        let findings = findings.into_iter().map(|finding| Diagnosis {
            cause: finding.cause,
            members: finding.members.iter().map(|index| samples.members[*index].name.clone()).collect(),
            summary: finding.summary,
            evidence: finding.evidence,
        });
        Self {
            schema: SCHEMA,
            cluster: cluster.to_owned(),
            began: samples.began,
            seconds: samples.seconds,
            findings: findings.collect(),
            members: samples.members.iter().map(|member| row(samples, member)).collect(),
            remarks: remarks(samples, &incidents),
            incidents,
            not_checked: gaps(samples),
            next_steps: next_steps.into_iter().collect(),
        }
    }
}

fn row(samples: &Samples, member: &MemberSamples) -> Row {
    let peers: Vec<Id> = samples.members.iter().filter_map(|other| other.id).collect();
    let role = match member.id {
        Some(_) if member.learner => Some(Role::Learner),
        Some(id) if samples.leader == Some(id) => Some(Role::Leader),
        _ => member.responds().then_some(Role::Follower),
    };
    let rounded = |figure: Option<f64>| figure.map(|figure| (figure * 1000.0).round() / 1000.0);
    Row {
        name: member.name.clone(),
        id: member.id,
        role,
        version: member.version,
        fsync_ms: rounded(member.mean_ms(WAL_FSYNC)),
        commit_ms: rounded(member.mean_ms(COMMIT)),
        peer_rtt_ms: rounded(member.peer_rtt_ms(&peers)),
        read_ms: rounded(Latency::of(&member.reads).map(|reads| reads.median)),
        cpu_wait_percent: rounded(member.on_host.as_ref().and_then(|host| Some(host.cpu_wait? * 100.0))),
        client_in_bytes_per_second: member.rate(CLIENT_IN).map(to_integer),
        client_out_bytes_per_second: member.rate(CLIENT_OUT).map(to_integer),
        file_descriptors: member.open_files(),
    }
}

fn remarks(samples: &Samples, incidents: &[Incident]) -> Vec<String> {
    let span = format_seconds(i64::try_from(samples.log_seconds).unwrap_or(i64::MAX));
    let period = format!("the last {}", span.strip_prefix("1 ").unwrap_or(&span));
    let mut remarks: Vec<String> = samples.wrong_clocks.iter().map(WrongClock::describe).collect();
    remarks.extend(past::sentences(incidents, &period));

    let members = || samples.members.iter();
    if incidents.is_empty() && samples.new_terms > 0 {
        remarks.push(format!(
            "The cluster held {} during the sample.",
            format_count(samples.new_terms, "election", "elections")
        ));
    } else if incidents.is_empty() && members().any(|member| member.events.is_some()) {
        remarks.push(format!("The logs show no leader change and no restart in {period}."));
    }

    if members().all(|member| member.mean_ms(WAL_FSYNC).is_none()) {
        let mean = |member: &MemberSamples| {
            Some(format!("{} on {}", format_milliseconds(member.lifetime_fsync_ms()?), member.name))
        };
        let means: Vec<String> = members().filter_map(mean).collect();
        if !means.is_empty() {
            let means = and_list(&means);
            remarks.push(format!(
                "No write completed during the sample, so the disks were not measured. Since etcd started, a WAL fsync has taken {means}."
            ));
        }
    }

    let waits = |member: &MemberSamples| member.on_host.as_ref().and_then(|host| host.cpu_wait) >= Some(0.25);
    if members().count() > 1 && members().all(waits) {
        remarks.push("All members spend much time waiting for a CPU. Check the load of their hosts.".to_owned());
    }

    remarks
}

/// What keeps an incident from happening again.
fn prevention(samples: &Samples, incident: &Incident) -> Option<Hint> {
    let name = &incident.member;
    let member = samples.members.iter().find(|member| member.name == *name)?;
    Some(match incident.reason {
        Reason::OutOfMemory | Reason::Killed => {
            Hint::text(format!("Check the memory limit of etcd on {name}, and the kernel log for OOM kills."))
        }
        Reason::Crashed => Hint::when(
            "Read why etcd crashed",
            etcdops("logs").args(&member.host).arg("--since").arg(format!("{}s", samples.log_seconds)),
        ),
        Reason::Disrupted if member.version.is_some_and(|version| !version.has_pre_vote()) => {
            Hint::text(format!("Check the network of {name}. From 3.5 on, a member that returns forces no election."))
        }
        Reason::Disrupted => Hint::text(format!("Check the network of {name}, and enable pre-vote on all members.")),
        Reason::LostContact => Hint::text(format!("Check the network of {name}.")),
        _ => return None,
    })
}

fn gaps(samples: &Samples) -> Vec<Gap> {
    let mut gaps: IndexMap<(&String, Vec<Source>), Vec<String>> = IndexMap::new();
    for member in &samples.members {
        let mut by_reason: BTreeMap<&String, Vec<Source>> = BTreeMap::new();
        for (source, reason) in &member.gaps {
            by_reason.entry(reason).or_default().push(*source);
        }
        for (reason, sources) in by_reason {
            gaps.entry((reason, sources)).or_default().push(member.name.clone());
        }
    }

    gaps.into_iter().map(|((reason, sources), members)| Gap { sources, members, reason: reason.clone() }).collect()
}

impl Gap {
    /// `logs of etcd-1 (--no-ssh)`.
    pub fn phrase(&self) -> String {
        let subjects = self.sources.iter().flat_map(|source| match source {
            Source::Metrics => &["metrics"][..],
            Source::Reads => &["linearizable reads"][..],
            Source::Host => &["CPU", "packet loss", "client addresses"][..],
            Source::Connections => &["packet loss", "client addresses"][..],
            Source::Log => &["logs"][..],
        });
        format!("{} of {} ({})", and_list(&subjects.collect::<Vec<_>>()), and_list(&self.members), self.reason)
    }
}
