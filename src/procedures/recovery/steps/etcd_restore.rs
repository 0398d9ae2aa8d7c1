//! The action `etcd.restore`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::duration::Span;
use crate::cluster::member::Id;
use crate::cluster::model::Model;
use crate::cluster::version::Version;
use crate::host::service::{ServiceState, strip_dir_prefix};
use crate::op::host::Restore;
use crate::op::host::restore::Build;
use crate::op::{Call, MakeDirectories, Observations};
use crate::step::actions::service_inspect;
use crate::step::effects::DataEffect;
use crate::step::snapshot_restore::{find_restore_tool, parse_initial_cluster, restore_marker_path};
use crate::step::{
    Action, ActionKind, Brief, Deferred, Effects, NotDone, Output, Probe, SUMMARY_KEY, StepContext, conflict, not_yet,
    observation,
};

/// Builds a data directory from a backup, with a new cluster token. It is created next to the old one, so etcd can
/// keep running.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EtcdRestore {
    /// The backup's file on the host.
    pub file: Deferred<String>,
    /// The SHA-256 digest, as 64 hex digits.
    pub sha256: Deferred<String>,
    /// The new data directory: next to the old one, with `.etcdops-` in its name. It must not exist yet.
    pub into: String,
    /// The new WAL directory, if the unit has a separate one.
    #[serde(default)]
    pub wal_into: Option<String>,
    /// The file is an archive from `etcdctl backup`. The result must be started with `force-new-cluster`.
    #[serde(default)]
    pub v2_backup: bool,
    /// The file is an archive of a data directory from an offline backup. It is only unpacked.
    #[serde(default)]
    pub packed: bool,
    /// The members of the new cluster, as `name=peer-url,…`; the same on every host.
    pub initial_cluster: String,
    /// The member's name in the new cluster. Default: the name in the unit.
    #[serde(default)]
    pub name: Option<String>,
    /// The name of the backup in `file`. With it, etcdops builds the data directory, and the host needs no tool.
    #[serde(default)]
    pub build: Option<String>,
    /// Bump the revision by this amount and mark older revisions as compacted, so that watch clients resync.
    #[serde(default)]
    pub bump: Option<u64>,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<EtcdRestore>("etcd.restore").with_outputs(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::text("path", "The new data directory."),
    Output::text("sha256", "The SHA-256 of the source file."),
    Output::SUMMARY,
];

/// A unique cluster token: with that of the old cluster, old members could join.
pub(crate) fn token(context: &StepContext<'_>) -> String {
    format!("etcdops-{}", context.run)
}

/// The ID of the cluster that this run restores from a snapshot.
pub fn cluster_id(context: &StepContext<'_>, initial_cluster: &str) -> Option<Id> {
    crate::etcd_files::restore::predict_cluster_id(&parse_initial_cluster(initial_cluster).ok()?, &token(context))
        .ok()
        .map(Id)
}

/// The tool for archives, which are only unpacked.
const UNPACK: &str = "tar";
/// The name in messages if no tool is used.
const BUILT_IN: &str = "etcdops";
/// The directory of the data in an archive made by `etcdctl backup`, and in an archive of a data directory.
const V2_BACKUP: &str = "./v2/member";
const PACKED: &str = "./member";

/// The tool that restores on this host. It must be able to raise the revision unless `bump` is 0.
pub fn find_fitting_tool(service: &ServiceState, host: &str, bump: u64) -> Result<(&'static str, Version), String> {
    let (tool, version) = find_restore_tool(service, host)?;
    if bump > 0 && !version.restore_can_bump() {
        return Err(format!("{tool} {version} on {host} cannot raise the revision (3.4.27, 3.5.10 and newer can)"));
    }
    Ok((tool, version))
}

/// Whether a restore is done. The digest in the output is that of the backup, or of the archive if one was made.
pub(crate) fn restore_probe(
    context: &StepContext<'_>,
    observations: &Observations,
    into: &str,
    wanted: impl FnOnce(&ServiceState) -> Result<Restore, String>,
) -> Probe {
    let host = context.host_name();
    let service = observations.service(host);
    let target = observations.stat(host, into);
    let stamp_file = observations.stat(host, &restore_marker_path(context, into));
    let legacy_stamp_file = observations.stat(host, &Restore::legacy_stamp_path(into));

    let service = service?;
    let target = target?;
    let stamp_file = stamp_file?;
    let legacy_stamp_file = legacy_stamp_file?;
    let restore = wanted(service).map_err(NotDone::Conflict)?;

    let Some(kind) = target.kind.as_deref() else { return not_yet("not restored yet") };

    // Only the stamp shows that this restore made what is there.
    let expected_kind = if restore.pack { "file" } else { "dir" };
    let is_verified = stamp_file.content.as_deref().map(str::trim) == Some(restore.stamp().as_str());
    if kind == expected_kind && is_verified {
        let sha256 = if restore.pack { target.sha256.as_deref() } else { Some(restore.sha256.as_str()) };
        return Ok(json!({ "path": restore.into, "sha256": sha256, SUMMARY_KEY: summarize(&restore, service) }));
    }

    if legacy_stamp_file.kind.is_some() {
        return not_yet(format!(
            "{} was restored by an older etcdops and cannot be verified, so it is moved aside and restored again",
            restore.into
        ));
    }
    conflict(format!("{} already exists, and no restore of this run made it", restore.into))
}

/// The call for a restore, with enough time for a large database.
pub(crate) fn restore_call(context: &StepContext<'_>, restore: Restore) -> Call {
    observation::slow_host_call(context, restore, Span::seconds(600))
}

impl EtcdRestore {
    fn bump(&self) -> u64 {
        self.bump.unwrap_or(0)
    }

    /// The directory with the data, if the file is an archive.
    fn archive_subdir(&self) -> Option<&'static str> {
        if self.packed {
            Some(PACKED)
        } else if self.v2_backup {
            Some(V2_BACKUP)
        } else {
            None
        }
    }

    /// Whether the new data directory or the new WAL is below this directory.
    fn restores_below(&self, dir: &str) -> bool {
        self.wal_into.iter().chain([&self.into]).any(|new| strip_dir_prefix(new, dir).is_some())
    }

    /// The restore without the data directory and user, which the service or the inventory decides.
    fn restore_with(&self, context: &StepContext<'_>, tool: &str, name: String, peer_urls: String) -> Restore {
        Restore {
            tool: tool.to_owned(),
            file: self.file.to_string(),
            sha256: self.sha256.to_string(),
            into: self.into.clone(),
            wal_into: self.wal_into.clone(),
            data_dir: String::new(),
            user: None,
            name,
            initial_cluster: self.initial_cluster.clone(),
            peer_urls,
            token: token(context),
            bump: self.bump(),
            pack: false,
            archive_subdir: self.archive_subdir().map(str::to_owned),
            build: self.build.clone().map(|backup| Box::new(Build { backup, archive: Vec::new() })),
        }
    }

    fn choose_tool(&self, context: &StepContext<'_>, service: &ServiceState) -> Result<String, String> {
        let host = context.host_name();
        if self.v2_backup
            && let Some(version) = service.software.version
            && !version.has_v2_api()
        {
            return Err(format!("etcd {version} on {host} has no v2 API: install the version that made the backup"));
        }

        if self.archive_subdir().is_some() {
            return Ok(UNPACK.to_owned());
        }
        if self.build.is_some() {
            return Ok(BUILT_IN.to_owned());
        }

        let (tool, _) = find_fitting_tool(service, host, self.bump())?;
        Ok(service.tool_command(tool).to_owned())
    }

    fn restore(&self, context: &StepContext<'_>, service: &ServiceState) -> Result<Restore, String> {
        let tool = self.choose_tool(context, service)?;
        self.restore_with_tool(context, service, &tool)
    }

    /// The operation that builds the data directory for this service. `tool` is the command that runs on the host.
    pub(crate) fn restore_with_tool(
        &self,
        context: &StepContext<'_>,
        service: &ServiceState,
        tool: &str,
    ) -> Result<Restore, String> {
        if self.file.known().is_none() || self.sha256.known().is_none() {
            return Err("the file is not known yet".to_owned());
        }

        let name = self.name.clone().unwrap_or_else(|| service_inspect::member_name(service, context));
        let members = parse_initial_cluster(&self.initial_cluster)?;
        let Some((_, urls)) = members.iter().find(|(member, _)| *member == name) else {
            return Err(format!("{name} of {} is not among {}", context.host_name(), self.initial_cluster));
        };

        Ok(Restore {
            data_dir: service.storage.data_dir.clone().unwrap_or_default(),
            user: service.unit.user.clone(),
            ..self.restore_with(context, tool, name, urls.join(","))
        })
    }

    /// The call that creates missing parent directories, or else the call of the restore itself.
    pub(crate) fn choose_call(&self, context: &StepContext<'_>, service: &ServiceState, restore: Restore) -> Call {
        // An etcd in a restart loop would bootstrap an empty cluster as soon as it may write there.
        let is_needed = |dir: &str| !service.is_active() && self.restores_below(dir);
        if let Some(create) = MakeDirectories::for_service(service, is_needed) {
            return observation::host_call(context, create);
        }

        restore_call(context, restore)
    }
}

/// The part of a plan's text about raised revisions.
pub(crate) fn describe_bump(bump: u64) -> String {
    if bump == 0 { String::new() } else { format!(", revisions raised by {bump}") }
}

/// The summary of a finished restore, with a warning if the tool is older than 3.5.
fn summarize(restore: &Restore, service: &ServiceState) -> String {
    if restore.tool == UNPACK {
        return "unpacked".to_owned();
    }

    let used_tool = service.software.tools.iter().find(|(name, _)| service.tool_command(name) == restore.tool);
    if let Some((_, version)) = used_tool
        && !version.has_etcdutl()
    {
        return format!(
            "restored with {} {version}, which leaves the old members in the database: harmless up to 3.5, to be restored again with a newer tool before 3.6",
            restore.tool
        );
    }
    format!("restored with {}", restore.tool.rsplit('/').next().unwrap_or_default())
}

impl Action for EtcdRestore {
    fn effects(&self) -> Effects {
        DataEffect::Stages { into: Some(self.into.clone()), is_snapshot: !self.packed && !self.v2_backup }.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("restore next to the old data")
    }

    fn describe(&self, context: &StepContext<'_>) -> String {
        if self.packed {
            return format!(
                "unpack {} into {}; nothing is stopped for it",
                self.file.describe_as("archive"),
                self.into
            );
        }
        if self.v2_backup {
            return format!(
                "unpack what `etcdctl backup` made from {} into {}; nothing is stopped for it",
                self.file, self.into
            );
        }
        format!(
            "restore {} into {} for the new cluster {} with the token {}{}; nothing is stopped for it",
            self.file,
            self.into,
            self.initial_cluster,
            token(context),
            describe_bump(self.bump())
        )
    }

    fn apply_to_model(&self, _context: &StepContext<'_>, _model: &mut Model) -> Result<(), String> {
        if !self.into.contains(".etcdops-") {
            return Err(format!("`into: {}` needs `.etcdops-` in its name", self.into));
        }
        if self.build.is_some() && self.archive_subdir().is_some() {
            return Err("`build` cannot be combined with `packed` or `v2_backup`".to_owned());
        }
        parse_initial_cluster(&self.initial_cluster).map(|_| ())
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        restore_probe(context, observations, &self.into, |service| self.restore(context, service))
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let service = observations.service(context.host_name()).ok()?;
        let restore = self.restore(context, service).ok()?;
        Some(self.choose_call(context, service, restore))
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        let tool = if self.archive_subdir().is_some() { UNPACK } else { "etcdutl" };
        let name = self.name.clone().unwrap_or_else(|| context.host_name().to_owned());
        let peer_urls = context.host.and_then(|host| host.peer_url.clone()).unwrap_or_default();
        let restore = Restore {
            data_dir: context.host.and_then(|host| host.data_dir.clone()).unwrap_or_default(),
            user: Some("etcd".to_owned()),
            ..self.restore_with(context, tool, name, peer_urls)
        };
        vec![observation::host_call(context, restore)]
    }

    fn is_repeatable(&self) -> bool {
        true
    }

    fn default_timeout(&self) -> Span {
        Span::seconds(3600)
    }
}

#[cfg(test)]
mod tests {
    use crate::step::snapshot_restore::parse_initial_cluster;

    #[test]
    fn an_initial_cluster_names_each_member_once() {
        let read = parse_initial_cluster("a=http://a:2380,a=http://a2:2380,b=http://b:2380").unwrap();
        assert_eq!(read.len(), 2);
        assert_eq!(read[0].1, ["http://a:2380", "http://a2:2380"]);
        for (text, reason) in [
            ("", "no members"),
            ("a", "is not a member"),
            ("=http://a:2380", "is not a member"),
            ("a=http://a:2380,b=http://b:2380,a=http://c:2380", "two members have the name a"),
            ("a=http://a:2380,b=http://a:2380", "two members have the peer URL"),
        ] {
            assert!(parse_initial_cluster(text).unwrap_err().contains(reason), "{text}");
        }
    }
}
