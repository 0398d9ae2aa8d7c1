//! The health of clusters as Prometheus metrics.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use jiff::Timestamp;

use super::ClusterRow;
use crate::cluster::observed::{MemberHealth, MemberState, Observed};
use crate::findings::problem::Severity;
use crate::procedures::health::unchecked;
use crate::procedures::health::verdict::{ClusterVerdict, Health};
use crate::procedures::jobs::record::JobRecord;
use crate::ui::text::escape_line;

struct Metric {
    name: &'static str,
    help: &'static str,
    samples: Vec<Sample>,
}

struct Sample {
    labels: String,
    value: String,
}

/// Metrics for a textfile collector.
pub fn render_prometheus(rows: &[ClusterRow], now: Timestamp) -> String {
    let mut out = String::new();
    for Metric { name, help, samples } in collect_metrics(rows, now) {
        if samples.is_empty() {
            continue;
        }
        let _ = writeln!(out, "# HELP {name} {help}\n# TYPE {name} gauge");
        for Sample { labels, value } in samples {
            let _ = writeln!(out, "{name}{labels} {value}");
        }
    }
    out
}

fn collect_metrics(rows: &[ClusterRow], now: Timestamp) -> Vec<Metric> {
    let by_cluster = |name, help, value: fn(&Health) -> Option<usize>| Metric {
        name,
        help,
        samples: rows
            .iter()
            .filter_map(|row| {
                let labels = format_labels(&[("cluster", &row.cluster)]);
                Some(Sample { labels, value: value(&row.health)?.to_string() })
            })
            .collect(),
    };

    let by_member = |name, help, value: fn(&MemberState) -> Option<u64>| Metric {
        name,
        help,
        samples: rows
            .iter()
            .flat_map(|row| row.observed.members.iter().map(move |state| (row, state)))
            .filter_map(|(row, state)| {
                let labels =
                    format_labels(&[("cluster", &row.cluster), ("member", &choose_unique_name(&row.observed, state))]);
                Some(Sample { labels, value: value(state)?.to_string() })
            })
            .collect(),
    };

    let by_job = |name, help, value: fn(&JobRecord) -> Option<u64>| Metric {
        name,
        help,
        samples: rows.iter().flat_map(|row| sample_jobs(row, value)).collect(),
    };

    vec![
        Metric {
            name: "etcdops_look_timestamp_seconds",
            help: "When the clusters were asked.",
            samples: vec![Sample { labels: String::new(), value: now.as_second().to_string() }],
        },
        by_cluster("etcdops_cluster_state", "0 healthy, 1 degraded, 2 no quorum, 3 unknown.", |health| {
            Some(match health.verdict {
                ClusterVerdict::Healthy => 0,
                ClusterVerdict::Degraded => 1,
                ClusterVerdict::NoQuorum => 2,
                ClusterVerdict::Unknown => 3,
            })
        }),
        by_cluster(
            "etcdops_cluster_accepts_writes",
            "1 if --try-write succeeded, 0 if writes fail; absent if that is not known.",
            |health| health.writes.accepted.map(usize::from),
        ),
        by_cluster("etcdops_cluster_voters", "Voting members.", |health| Some(health.quorum.voters)),
        by_cluster("etcdops_cluster_voters_healthy", "Healthy voting members.", |health| Some(health.quorum.healthy)),
        by_cluster("etcdops_cluster_failures_tolerated", "How many more voters may fail.", |health| {
            Some(health.quorum.tolerates)
        }),
        by_cluster("etcdops_cluster_problems", "Problems that are not ignored.", |health| {
            Some(health.problems().len())
        }),
        by_cluster("etcdops_cluster_checks_incomplete", "Checks that were attempted and gave no result.", |health| {
            Some(unchecked::failed_to_run(health).len())
        }),
        by_member("etcdops_member_healthy", "1 if the member is healthy.", |state| {
            Some(u64::from(state.standing == MemberHealth::Healthy))
        }),
        by_member("etcdops_member_db_size_bytes", "Size of the database.", |state| state.db_size),
        Metric {
            name: "etcdops_problem",
            help: "The number of problems with this code and severity.",
            samples: rows.iter().flat_map(count_problems).collect(),
        },
        by_cluster("etcdops_backup_newest_timestamp_seconds", "When the newest verified backup was taken.", |health| {
            usize::try_from(health.newest_backup?.as_second()).ok()
        }),
        by_cluster(
            "etcdops_backup_restorable_timestamp_seconds",
            "Up to when the follower has stored all writes.",
            |health| usize::try_from(health.restore_point?.time.as_second()).ok(),
        ),
        by_job("etcdops_job_interval_seconds", "How often the scheduled job is due.", |record| {
            Some(record.job.interval.0.as_secs())
        }),
        by_job("etcdops_job_last_success_timestamp_seconds", "When the scheduled job last succeeded.", |record| {
            u64::try_from(record.last_success?.as_second()).ok()
        }),
        by_job("etcdops_job_failures", "Runs of the scheduled job that failed since its last success.", |record| {
            Some(record.failures.into())
        }),
        Metric {
            name: "etcdops_member_certificate_expiry_timestamp_seconds",
            help: "When the first certificate or CA of the member expires.",
            samples: rows.iter().flat_map(list_certificate_expiries).collect(),
        },
    ]
}

/// The label is `task`, because Prometheus sets `job` itself.
fn sample_jobs(row: &ClusterRow, value: fn(&JobRecord) -> Option<u64>) -> impl Iterator<Item = Sample> {
    row.health.jobs.iter().filter_map(move |record| {
        let job = &record.job;
        let labels = format_labels(&[("cluster", &row.cluster), ("task", job.task.name()), ("owner", &job.owner())]);
        Some(Sample { labels, value: value(record)?.to_string() })
    })
}

fn count_problems(row: &ClusterRow) -> Vec<Sample> {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for problem in row.health.report.problems() {
        let severity = match problem.severity {
            Severity::Critical => "critical",
            Severity::Warning => "warning",
            Severity::Notice => "notice",
        };
        let code = problem.code.to_string();
        let ignored = row.health.ignored.contains(&problem.code).to_string();
        let pairs = [("cluster", row.cluster.as_str()), ("code", &code), ("severity", severity), ("ignored", &ignored)];
        *counts.entry(format_labels(&pairs)).or_default() += 1;
    }
    counts.into_iter().map(|(labels, count)| Sample { labels, value: count.to_string() }).collect()
}

fn list_certificate_expiries(row: &ClusterRow) -> impl Iterator<Item = Sample> {
    row.observed.members.iter().filter_map(|state| {
        let labels = format_labels(&[("cluster", &row.cluster), ("member", &choose_unique_name(&row.observed, state))]);
        Some(Sample { labels, value: row.health.certificate_ends.get(&state.endpoint)?.as_second().to_string() })
    })
}

/// The member's name, and its ID if it has no name or shares it. Where no member list is known, the host takes the place of the name: its member is
/// usually called so. A collector refuses the whole file if two values have the same labels.
fn choose_unique_name(observed: &Observed, state: &MemberState) -> String {
    let name = |state: &MemberState| match &state.member {
        Some(member) => member.has_started().then(|| member.name.clone()),
        None => state.host.clone().filter(|_| !observed.member_list_known),
    };
    let own = name(state);
    let is_unique = observed.members.iter().filter(|other| name(other) == own).count() == 1;
    let id = || state.member.as_ref().map_or_else(|| state.endpoint.clone(), |member| member.id.to_string());
    own.filter(|_| is_unique).unwrap_or_else(id)
}

fn format_labels(pairs: &[(&str, &str)]) -> String {
    let escaped = |value: &str| escape_line(value).replace('\\', "\\\\").replace('"', "\\\"");
    let pairs: Vec<String> = pairs.iter().map(|(name, value)| format!("{name}=\"{}\"", escaped(value))).collect();
    format!("{{{}}}", pairs.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::member::{Id, Member};

    #[test]
    fn each_member_has_labels_of_its_own() {
        let member = |(id, name): (u64, &str)| {
            let (name, peer_urls, client_urls) = (name.to_owned(), Vec::new(), Vec::new());
            let member = Some(Member { id: Id(id), name, peer_urls, client_urls, learner: false });
            MemberState { member, ..MemberState::unreachable("http://a:1") }
        };
        let mut members: Vec<MemberState> =
            [(1, "a"), (2, "default"), (3, "default"), (4, ""), (5, "")].into_iter().map(member).collect();
        members.push(MemberState::unreachable("http://b:1"));
        let observed = Observed { members, member_list_known: true, ..Observed::default() };
        let names: Vec<String> = observed.members.iter().map(|state| choose_unique_name(&observed, state)).collect();
        assert_eq!(names, ["a", "2", "3", "4", "5", "http://b:1"]);
    }

    #[test]
    fn unreachable_cluster_keeps_its_labels() {
        let row = |host: &str| MemberState { host: Some(host.to_owned()), ..MemberState::unreachable("http://x:1") };
        let observed = Observed { members: vec![row("etcd-1"), row("etcd-2")], ..Observed::default() };
        assert_eq!(choose_unique_name(&observed, &observed.members[1]), "etcd-2");
    }
}
