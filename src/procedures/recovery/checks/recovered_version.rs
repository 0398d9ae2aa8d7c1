//! The condition `recovered_version`.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::base::humanize::and_list;
use crate::cluster::version::Version;
use crate::op::Observations;
use crate::op::http::HttpRequest;
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Verdict};

/// Always holds. The plan warns if the cluster version rises because only these hosts remain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecoveredVersion {
    /// The hosts that form the cluster before any other joins.
    #[schemars(extend("x-host" = true))]
    pub on: Vec<String>,
    /// The backup that they start from. Default: their own data.
    #[serde(default)]
    pub backup: Option<String>,
}

pub const KIND: ConditionKind = ConditionKind::new::<RecoveredVersion>("recovered_version");

impl RecoveredVersion {
    /// The lowest installed version, which becomes the cluster version. Other checks report a host whose version is
    /// unknown.
    fn find_new_version(&self, observations: &Observations) -> Option<Version> {
        let versions: Vec<Option<Version>> =
            self.on.iter().map(|host| observations.service(host).ok()?.software.version).collect();
        versions.into_iter().min()?
    }

    /// The cluster version in the data that the hosts start from.
    fn find_old_version(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Version> {
        if let Some(name) = &self.backup {
            let backup = observations.backup_list().ok()?.find(name)?;
            return backup.manifest.content.cluster_version.as_deref()?.parse().ok().and_then(keep_if_decided);
        }

        self.on
            .iter()
            .filter_map(|host| read_cluster_version(context, observations, host))
            .filter_map(keep_if_decided)
            .max()
    }
}

/// Asks a running member, and reads the disk of a stopped one.
fn read_cluster_version(context: &StepContext<'_>, observations: &Observations, host: &str) -> Option<Version> {
    let service = observations.service(host).ok()?;
    if service.start_environment.data_version.is_some() || !service.is_active() {
        return service.start_environment.data_version;
    }

    let url = context.cluster.host(host)?.client_url.as_deref()?;
    let body: Value = serde_json::from_str(&observations.http(HttpRequest::get(url, "/version")).ok()?.body).ok()?;
    body.get("etcdcluster")?.as_str()?.parse().ok()
}

/// The cluster version of a new or restored cluster is 3.0 until its leader has seen every member.
fn keep_if_decided(cluster_version: Version) -> Option<Version> {
    (cluster_version.series() > (3, 0)).then_some(cluster_version)
}

fn format_series(version: Version) -> String {
    format!("{}.{}", version.major, version.minor)
}

impl Condition for RecoveredVersion {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!("the cluster version follows the etcd on {}", self.on.join(", "))
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let describe = |version: Option<Version>| version.map_or_else(|| "unknown".to_owned(), format_series);
        let old = describe(self.find_old_version(context, observations));
        let new = describe(self.find_new_version(observations));
        Ok(format!("{old} before, {new} afterwards"))
    }

    fn warning(&self, context: &StepContext<'_>, observations: &Observations) -> Option<String> {
        let old = self.find_old_version(context, observations)?;
        let new = self.find_new_version(observations).filter(|new| new.series() > old.series())?;

        let (old, new) = (format_series(old), format_series(new));
        let hosts = and_list(&self.on);
        Some(format!(
            "The cluster version rises from {old} to {new}, the version on {hosts}. etcd {old} cannot join afterwards."
        ))
    }
}
