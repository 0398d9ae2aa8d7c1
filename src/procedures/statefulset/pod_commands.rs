//! The commands and warnings that the procedures for a StatefulSet share.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::procedure::{Obstacle, Procedure};
use crate::base::hint::{Command, Hint};
use crate::base::quote::{join, quote};
use crate::cluster::statefulset::{MANUAL, StatefulSet};
use crate::host::settings::pod_template::progress::{BACKUP, Progress, RECORD, Record, STAGE, Stage};
use crate::host::settings::pod_template::{PodTemplate, Storage, TemplatePatch};

const RETAIN_VOLUME: &str = r#"{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}"#;
/// A claim that is lost or pending has no volume to keep.
const BOUND_VOLUME: &str = r#"go-template={{if eq .status.phase "Bound"}}{{.spec.volumeName}}{{end}}"#;

pub(super) struct PodCommands<'a> {
    pub(super) template: &'a PodTemplate,
    /// The procedure that was begun and not finished.
    pub(super) progress: Option<Progress>,
    pub(super) set: StatefulSet,
    /// The names of the claim templates with etcd's data. Empty if the data is deleted with the pod.
    claim_templates: Vec<String>,
    /// The flags that select this cluster in etcdops.
    flags: &'a [String],
}

/// The settings with which a pod starts on an empty volume.
pub(super) struct Bootstrap {
    /// `new` or `existing`.
    pub(super) state: &'static str,
    /// `NAME=URL` for each peer URL. `None`: a script computes the list.
    pub(super) members: Option<Vec<String>>,
}

impl<'a> PodCommands<'a> {
    pub(super) fn new(template: &'a PodTemplate, flags: &'a [String]) -> Result<Self, Obstacle> {
        let claim_templates = match template.storage() {
            Storage::Claims(names) => names,
            Storage::Ephemeral => Vec::new(),
            Storage::Other => {
                return Err(Obstacle {
                    reason: "etcd's data is not known to be in a claim of each pod, or in an emptyDir".to_owned(),
                    hint: Hint::text(format!("For other volumes, see {MANUAL}.")),
                });
            }
        };

        let commands = Self { template, progress: None, set: template.statefulset(), claim_templates, flags };
        match template.read_progress() {
            Ok(progress) => Ok(Self { progress, ..commands }),
            Err(reason) => {
                Err(Obstacle { reason, hint: Hint::text(format!("To start over: {}", commands.remove_record())) })
            }
        }
    }

    pub(super) fn is_ephemeral(&self) -> bool {
        self.claim_templates.is_empty()
    }

    fn annotate(&self, changes: &[String]) -> String {
        self.set.format_pinned_kubectl(&format!(
            "annotate statefulset {} --overwrite {}",
            self.set.name,
            changes.join(" ")
        ))
    }

    /// `backup` is a word for the shell.
    pub(super) fn write_record(&self, record: &Record, stage: Stage, backup: Option<&str>) -> String {
        let mut changes =
            vec![format!("{RECORD}={}", quote(&json!(record).to_string())), format!("{STAGE}={}", stage.name())];
        changes.extend(backup.map(|backup| format!("{BACKUP}={backup}")));
        self.annotate(&changes)
    }

    pub(super) fn set_stage(&self, stage: Stage) -> String {
        self.annotate(&[format!("{STAGE}={}", stage.name())])
    }

    /// Fails for a step that is out of order, or is pasted again after it has succeeded.
    pub(super) fn require_stage(&self, stage: Stage) -> String {
        format!("test {} = {}", self.read_annotation(STAGE), stage.name())
    }

    /// The value of an annotation, as a word for the shell.
    pub(super) fn read_annotation(&self, key: &str) -> String {
        let path = format!("jsonpath={{.metadata.annotations.{key}}}");
        format!("\"$({})\"", self.kubectl(["get", "statefulset", &self.set.name, "-o", &path]))
    }

    pub(super) fn remove_record(&self) -> String {
        self.annotate(&[RECORD, STAGE, BACKUP].map(|key| format!("{key}-")))
    }

    /// What the unfinished procedure has changed in the StatefulSet, as the operations that revert it.
    pub(super) fn list_pending_revert(&self) -> Vec<Value> {
        let revert = self.progress.as_ref().map(|progress| progress.record.revert.clone());
        revert.filter(|revert| self.template.needs_revert(revert)).unwrap_or_default()
    }

    /// The last commands of each procedure.
    pub(super) fn finish(&self, revert: &[Value]) -> Vec<String> {
        let mut commands = Vec::new();
        if !revert.is_empty() {
            commands.push(self.patch("json", &json!(revert).to_string()));
        }
        commands.push(self.remove_record());
        commands
    }

    pub(super) fn etcdops(&self, command: &Command) -> String {
        command.with_global_flags(self.flags).to_string()
    }

    pub(super) fn kubectl<S: AsRef<str>>(&self, arguments: impl IntoIterator<Item = S>) -> String {
        self.set.format_pinned_kubectl(&join(arguments))
    }

    pub(super) fn patch(&self, kind: &str, patch: &str) -> String {
        self.kubectl(["patch", "statefulset", &self.set.name, &format!("--type={kind}"), "-p", patch])
    }

    /// The claims of a pod. The first has the data directory.
    pub(super) fn list_claims(&self, pod: &str) -> Vec<String> {
        self.claim_templates.iter().map(|template| format!("{template}-{pod}")).collect()
    }

    /// Keeps the volumes of these claims when the claims are deleted. The state of a claim may change until then.
    pub(super) fn retain_volumes(&self, claims: &[String]) -> Vec<String> {
        let retain = self.kubectl(["patch", "pv", "-p", RETAIN_VOLUME]);
        let retain_volume = |claim: &String| {
            let volume = self.kubectl(["get", "pvc", claim, "--ignore-not-found", "-o", BOUND_VOLUME]);
            // A pipe hides the failure of its first command, so that failure becomes a name which no volume can have.
            format!("{{ {volume} || echo UNKNOWN; }} |\n    xargs -r env {retain}")
        };
        claims.iter().map(retain_volume).collect()
    }

    /// A claim lasts until its pod is gone.
    pub(super) fn delete_claims(&self, claims: &[String]) -> Option<String> {
        let arguments = format!("delete pvc {} --ignore-not-found --wait=false", join(claims));
        (!claims.is_empty()).then(|| self.set.format_pinned_kubectl(&arguments))
    }

    /// The settings that differ from those in the pod template, as flags with their values.
    pub(super) fn diff_bootstrap(&self, wanted: &Bootstrap) -> Vec<(&'static str, String)> {
        let mut changes = Vec::new();
        if self.template.setting("initial-cluster-state").unwrap_or("new") != wanted.state {
            changes.push(("initial-cluster-state", wanted.state.to_owned()));
        }

        // A list with an unknown variable is computed in the pod.
        let listed = self.template.setting("initial-cluster").filter(|list| !list.contains('$'));
        if let Some((listed, members)) = listed.zip(wanted.members.as_ref()) {
            let listed: BTreeSet<&str> = listed.split(',').filter_map(peer_url_of).collect();
            if listed != members.iter().filter_map(|entry| peer_url_of(entry)).collect() {
                changes.push(("initial-cluster", members.join(",")));
            }
        }
        changes
    }

    /// Returns `None` if the settings are in a configuration file.
    pub(super) fn build_patch(&self, changes: &[(&str, String)]) -> Option<TemplatePatch> {
        let mut patch = self.template.start_patch()?;
        for (flag, value) in changes {
            patch.set(flag, value);
        }
        Some(patch)
    }

    /// Adds what could undo the procedure, or delete data during it.
    pub(super) fn warn_of_controllers(&self, procedure: &mut Procedure) {
        match self.template.owner() {
            Some(owner) => procedure.note(format!(
                "The StatefulSet is owned by {owner}. Its operator may revert these steps, or change members and \
                 data itself. Prefer that operator's own procedure. Otherwise suspend it first."
            )),
            None => procedure.note("If a GitOps controller manages the StatefulSet, suspend it first."),
        }

        if self.template.has_stop_hook() {
            procedure.note("The pods have a preStop hook. Charts use it to remove the member, and may erase its data.");
        }
        if self.is_ephemeral() {
            procedure.note("The pods have no claim. The old data is deleted with each pod.");
        }
        for variable in ["ETCD_DISASTER_RECOVERY", "ETCD_START_FROM_SNAPSHOT"] {
            if self.template.variable(variable) == Some("yes") {
                procedure.note(format!(
                    "{variable} is set, so a pod that starts may restore the chart's own snapshot. Disable it first."
                ));
            }
        }
    }
}

fn peer_url_of(entry: &str) -> Option<&str> {
    Some(entry.split_once('=')?.1.trim_end_matches('/'))
}

/// The instruction for settings that no patch can change.
pub(super) fn describe_file_edit(changes: &[(&str, String)]) -> String {
    let lines: Vec<String> = changes.iter().map(|(flag, value)| format!("`{flag}: {value}`")).collect();
    format!("Set {} in etcd's configuration file, without restarting a pod.", lines.join(" and "))
}
