//! The condition `old_data`.

use serde::{Deserialize, Serialize};

use crate::base::hint::Hint;
use crate::base::size::format_bytes;
use crate::op::host::{OldDataState, PathState};
use crate::op::{self, Observations, QueryResult};
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Verdict, refuse};

/// The hosts' old data can be moved to a directory on another host.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct OldDataMovable {
    /// The source hosts. The check passes if the list is empty.
    #[serde(default)]
    #[schemars(extend("x-host" = true))]
    pub of: Vec<String>,
    /// The `all` output of a `service.inspect` fact, which supplies the data and WAL paths. Default: the inventory's
    /// paths.
    #[serde(default)]
    pub found: Vec<HostPaths>,
    /// The destination host.
    pub on: String,
    /// The destination directory, as an absolute path.
    #[serde(rename = "folder", default)]
    pub dir: Option<String>,
}

pub const KIND: ConditionKind = ConditionKind::new::<OldDataMovable>("old_data");

/// The data that would leave a host; `None` if its data directory is unknown.
pub(super) fn query_old_data<'s>(
    context: &StepContext<'_>,
    observations: &'s Observations,
    found: &[HostPaths],
    host: &str,
) -> Option<QueryResult<'s, OldDataState>> {
    let DataPaths { data_dir, wal_dir } = find_data_paths(context, found, host);
    Some(observations.query_host(host, op::OldData { data_dir: data_dir?, wal_dir }))
}

/// The directories of a host's data, and of a separate WAL.
struct DataPaths {
    data_dir: Option<String>,
    wal_dir: Option<String>,
}

/// The inspected paths take precedence over those in the inventory.
fn find_data_paths(context: &StepContext<'_>, found: &[HostPaths], host: &str) -> DataPaths {
    let inspected = found.iter().find(|found| found.host == host);
    let in_inventory = context.cluster.host(host);
    DataPaths {
        data_dir: inspected.and_then(|paths| paths.data_dir.clone()).or_else(|| in_inventory?.data_dir.clone()),
        wal_dir: inspected.and_then(|paths| paths.wal_dir.clone()).or_else(|| in_inventory?.wal_dir.clone()),
    }
}

/// Whether a path is the directory or below it.
fn is_within(path: &str, dir: &str) -> bool {
    let dir = dir.trim_end_matches('/');
    path == dir || path.strip_prefix(dir).is_some_and(|rest| rest.starts_with('/'))
}

impl OldDataMovable {
    /// The destination directory without a trailing slash. It must be absolute, and have no `.` or `..` in it.
    fn destination(&self) -> Result<&str, String> {
        let dir = self.dir.as_deref().unwrap_or_default();
        let is_plain = |part: &str| !part.is_empty() && part != "." && part != "..";
        match dir.strip_prefix('/') {
            Some(rest) if rest.trim_end_matches('/').split('/').all(is_plain) => Ok(dir.trim_end_matches('/')),
            _ => Err(format!("`{dir}` is not an absolute path of a directory on {}, such as /srv/old", self.on)),
        }
    }

    /// Refuses a directory that cannot take the data.
    fn check_destination(&self, context: &StepContext<'_>, stat: &PathState) -> Result<(), String> {
        let dir = self.destination()?;
        let place = format!("{}:{dir}", self.on);
        match stat.kind.as_deref() {
            Some("dir") => {}
            None => {
                return Err(format!("{place} does not exist: make it, for root alone (mkdir -m 700)"));
            }
            Some("link") => return Err(format!("{place} is a symbolic link: specify its target directory")),
            Some(_) => return Err(format!("{place} is not a directory")),
        }

        let DataPaths { data_dir, wal_dir } = find_data_paths(context, &self.found, &self.on);
        for own in [data_dir, wal_dir].into_iter().flatten() {
            if is_within(dir, &own) {
                return Err(format!("{place} is inside etcd's own directory {own}, which is moved aside as well"));
            }
        }
        Ok(())
    }
}

impl Condition for OldDataMovable {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!(
            "the old data of {} can be moved off to {}:{}",
            self.of.join(", "),
            self.on,
            self.dir.as_deref().unwrap_or_default()
        )
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let destination_hint = "specify an existing directory on a reachable host: --old-data-to HOST:PATH";
        if context.dead_hosts.contains(&self.on) {
            return refuse(format!("{} is declared dead", self.on), destination_hint);
        }

        // A link that ends with a slash would be taken for the directory that it leads to.
        let stat = observations.stat(&self.on, self.destination().unwrap_or("/"));
        let leaving: Vec<_> =
            self.of.iter().map(|host| (host, query_old_data(context, observations, &self.found, host))).collect();

        if let Err(reason) = self.check_destination(context, stat?) {
            return refuse(reason, destination_hint);
        }

        let mut sizes = Vec::new();
        let mut refused = Vec::new();
        for (host, old) in leaving {
            let Some(old) = old.transpose()? else {
                refused.push(format!("{host}: its data directory is unknown"));
                continue;
            };
            match &old.refusal {
                Some(reason) => refused.push(format!("{host}: {reason}")),
                None => sizes.push(format!("{host}: {}", format_bytes(old.archive_size))),
            }
        }

        if !refused.is_empty() {
            return refuse(refused.join("; "), Hint::repair("free up disk space manually, and omit --old-data-to"));
        }
        Ok(sizes.join(", "))
    }
}

/// The directories of a host's data, WAL and binaries.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct HostPaths {
    pub host: String,
    #[serde(default)]
    pub data_dir: Option<String>,
    #[serde(default)]
    pub wal_dir: Option<String>,
    #[serde(default)]
    pub program_dir: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op::Observation;
    use crate::op::host::HostResponse;
    use crate::step::condition::Unmet;
    use crate::step::condition::tests::ConditionTestExt;
    use crate::step::membership::tests::with_context;

    fn stat(kind: &str) -> Observation {
        Observation::Host(HostResponse::Stat(PathState {
            kind: Some(kind.to_owned()).filter(|kind| !kind.is_empty()),
            ..PathState::default()
        }))
    }

    fn holds(refused: Option<&str>) -> Observation {
        Observation::Host(HostResponse::OldData(OldDataState {
            has_data: true,
            archive_size: 10_240,
            refusal: refused.map(str::to_owned),
            ..OldDataState::default()
        }))
    }

    #[test]
    fn unsuitable_dirs_and_data_are_refused() {
        let found = |host: &str| HostPaths {
            host: host.to_owned(),
            data_dir: Some("/var/lib/etcd".to_owned()),
            ..HostPaths::default()
        };
        let condition = OldDataMovable {
            of: vec!["etcd-1".to_owned(), "etcd-2".to_owned()],
            found: ["etcd-1", "etcd-2", "etcd-4"].map(found).to_vec(),
            on: "etcd-4".to_owned(),
            dir: Some("/srv/old".to_owned()),
        };
        let at = |dir: &str| OldDataMovable { dir: Some(dir.to_owned()), ..condition.clone() };
        let good = [stat("dir"), holds(None), holds(None)];
        with_context(|context| {
            assert_eq!(condition.queries(context).len(), 3);
            let Ok(saw) = condition.evaluate_with(context, &good) else {
                panic!("it can be moved");
            };
            assert_eq!(saw, "etcd-1: 10 KiB, etcd-2: 10 KiB");
            let linked = [stat("dir"), holds(Some("/var/lib/etcd is a symbolic link")), holds(None)];
            let dead = ["etcd-4".to_owned()];
            let without = &StepContext { dead_hosts: &dead, ..*context };
            for (context, condition, responses, fragment) in [
                (context, &condition, &[stat("")][..], "etcd-4:/srv/old does not exist"),
                (context, &condition, &[stat("file")][..], "is not a directory"),
                (context, &condition, &[stat("link")][..], "is a symbolic link"),
                (context, &condition, &linked, "etcd-1: /var/lib/etcd is a symbolic link"),
                (without, &condition, &good, "etcd-4 is declared dead"),
                (context, &at("srv/old"), &good, "not an absolute path"),
                (context, &at("/srv/../var"), &good, "not an absolute path"),
                (context, &at("/var/lib/etcd/old"), &good, "etcd's own directory"),
            ] {
                let Err(Unmet::Failed { detail, .. }) = condition.evaluate_with(context, responses) else {
                    panic!("{fragment}: it passed");
                };
                assert!(detail.contains(fragment), "{detail}");
            }
            assert!(at("/var/lib/etcd-old").evaluate_with(context, &good).is_ok());
        });
    }
}
