//! The action `etcd.swap`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::duration::Span;
use crate::cluster::model::{Model, ModelMember};
use crate::host::service::strip_dir_prefix;
use crate::op::host::HostOp;
use crate::op::{self, Call, Observations};
use crate::step::effects::DataEffect;
use crate::step::membership::unstarted_member;
use crate::step::snapshot_restore::{parse_initial_cluster, restore_marker_path};
use crate::step::{
    Action, ActionKind, Brief, Effects, NotDone, Output, Probe, StepContext, conflict, not_yet, observation,
};

/// Replaces the data directory with a restored one, which starts a new cluster. The old directory is renamed. For a
/// mount point, its contents are moved.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EtcdSwap {
    /// The data directory.
    pub data_dir: String,
    /// The output of `etcd.restore`.
    pub new: String,
    /// The WAL directory, if the unit has a separate one.
    #[serde(default)]
    pub wal_dir: Option<String>,
    /// The restored WAL directory from `etcd.restore`.
    #[serde(default)]
    pub new_wal: Option<String>,
    /// The members of the new cluster, as given to `etcd.restore`.
    pub initial_cluster: String,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<EtcdSwap>("etcd.swap").with_outputs(OUTPUT);

const OUTPUT: &[Output] =
    &[Output::text("path", "The data directory."), Output::text("old", "The new path of the old data.")];

/// The replacement of one directory by another.
pub(super) struct DirectorySwap<'a> {
    path: &'a str,
    new: &'a str,
    pub(super) old: String,
}

impl<'a> DirectorySwap<'a> {
    pub(super) fn new(context: &StepContext<'_>, path: &'a str, new: &'a str) -> Self {
        let old = format!("{}.etcdops-{}.old", path.trim_end_matches('/'), context.run);
        Self { path, new, old }
    }

    /// Whether the new directory is in its place.
    pub(super) fn is_swapped(&self, context: &StepContext<'_>, observations: &Observations) -> Result<bool, NotDone> {
        // The swap script stages the contents for a mount point under this name.
        let temporary = format!("{}.in", self.new);
        let [new, temporary, path] =
            [self.new, &temporary, self.path].map(|path| observations.stat(context.host_name(), path));
        let new = new?;
        let temporary = temporary?;
        let path = path?;
        if new.kind.is_some() || temporary.kind.is_some() {
            return Ok(false);
        }
        match path.kind {
            Some(_) => Ok(true),
            None => Err(NotDone::Conflict(format!("neither {} nor {} exists", self.new, self.path))),
        }
    }

    pub(super) fn swap(&self) -> HostOp {
        op::Swap { path: self.path.to_owned(), new: self.new.to_owned(), old: self.old.clone() }.into()
    }
}

impl EtcdSwap {
    /// The WAL is swapped first, so the step is done once the data directory is in place.
    fn swaps<'a>(&'a self, context: &StepContext<'_>) -> Vec<DirectorySwap<'a>> {
        let wal = self.wal_dir.as_deref().zip(self.new_wal.as_deref());
        // A WAL inside the data directory moves with it.
        let wal = wal.filter(|(path, _)| strip_dir_prefix(path, self.data_dir.trim_end_matches('/')).is_none());
        let data = (self.data_dir.as_str(), self.new.as_str());
        wal.into_iter().chain([data]).map(|(path, new)| DirectorySwap::new(context, path, new)).collect()
    }
}

/// Shortens `other` to its file name if it is in the same directory as `path`.
fn relative_to<'a>(path: &str, other: &'a str) -> &'a str {
    let dir = |path: &str| path.rfind('/');
    match (dir(path), dir(other)) {
        (Some(own), Some(its)) if path[..own] == other[..its] => &other[its + 1..],
        _ => other,
    }
}

/// Replaces the members in the model by those of a new cluster on these hosts.
pub(super) fn replace_cluster(
    context: &StepContext<'_>,
    model: &mut Model,
    initial_cluster: &str,
) -> Result<(), String> {
    let versions: Vec<_> = model.members.iter().map(|member| (member.host.clone(), member.version)).collect();
    model.cluster_id = None;
    model.members = parse_initial_cluster(initial_cluster)?
        .into_iter()
        .map(|(name, peer_urls)| {
            let host = peer_urls.iter().find_map(|url| context.cluster.host_of_url(url));
            let host = host.or_else(|| context.cluster.host(&name)).map(|host| host.name.clone());
            let version = versions.iter().find(|(known, _)| *known == host).and_then(|(_, version)| *version);
            ModelMember { name, host, peer_urls, version, ..unstarted_member(false) }
        })
        .collect();
    Ok(())
}

impl Action for EtcdSwap {
    fn effects(&self) -> Effects {
        DataEffect::Restores { staged: self.new.clone(), initial_cluster: self.initial_cluster.clone() }.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("switch to the restored data")
    }

    fn describe(&self, context: &StepContext<'_>) -> String {
        let descriptions: Vec<String> = self
            .swaps(context)
            .iter()
            .map(|swap| {
                let old = relative_to(swap.path, &swap.old);
                let new = relative_to(swap.path, swap.new);
                format!("keep {} as {old}, put {new} in its place", swap.path)
            })
            .collect();
        format!("{} (of a mount point: its contents)", descriptions.join("; "))
    }

    fn apply_to_model(&self, context: &StepContext<'_>, model: &mut Model) -> Result<(), String> {
        replace_cluster(context, model, &self.initial_cluster)
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let swaps = self.swaps(context);
        let marker = observations.stat(context.host_name(), &restore_marker_path(context, &self.new));
        let swapped: Vec<_> = swaps.iter().map(|swap| swap.is_swapped(context, observations)).collect();
        let marker = marker?;
        if let Some(Err(unknown)) = swapped.iter().find(|one| matches!(one, Err(NotDone::Unknown(_)))) {
            return Err(unknown.clone());
        }
        let swapped: Result<Vec<bool>, NotDone> = swapped.into_iter().collect();
        // Require the marker of a complete restore, unless this step has already finished the swap. Version 1 markers
        // are not accepted.
        let begun = context.attempts > 0 && swapped.as_ref().is_ok_and(|all| all.iter().all(|done| *done));
        if marker.kind.is_none() && !begun {
            return conflict(format!("{} is not the result of a complete restore", self.new));
        }
        if !swapped?.iter().all(|done| *done) {
            return not_yet("the restored directory is not in its place yet");
        }
        Ok(json!({ "path": self.data_dir, "old": swaps.last().map(|swap| &swap.old) }))
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let swaps = self.swaps(context);
        let open = swaps.iter().find(|swap| swap.is_swapped(context, observations) == Ok(false));
        open.map(|swap| observation::slow_host_call(context, swap.swap(), Span::seconds(120)))
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        let swaps = self.swaps(context);
        swaps.iter().map(|swap| observation::host_call(context, swap.swap())).collect()
    }

    fn is_repeatable(&self) -> bool {
        true
    }
}
