//! The procedure for a lost quorum: save the remaining data, start an empty cluster, and write the keys into it.
//!
//! An empty cluster is the one state from which every chart can start. Its scripts may erase restored volumes.

use std::path::Path;

use serde_json::{Value, json};

use super::pod_commands::{Bootstrap, PodCommands, describe_file_edit};
use super::procedure::{Obstacle, Procedure};
use super::source::{Choice, Source, Sources};
use crate::base::hint::{Hint, etcdops};
use crate::base::quote::{join, quote};
use crate::cluster::host::ClusterConfig;
use crate::cluster::statefulset::MANUAL;
use crate::host::settings::pod_template::progress::{BACKUP, Goal, Progress, Record, Stage};
use crate::host::settings::pod_template::{PodTemplate, keep_update_strategy};
use crate::op::comparison::host_or_endpoint;
use crate::procedures::health::verdict::ClusterVerdict;

/// etcd's own image has no tool that can print a file.
const COPY_IMAGE: &str = "busybox:1.37";
const WAIT: &str = "--timeout=10m";

pub(crate) struct Recovery<'a> {
    cluster: &'a ClusterConfig,
    sources: &'a Sources<'a>,
    commands: PodCommands<'a>,
}

/// The part of the procedure that is printed.
struct Remainder<'a> {
    source: Source<'a>,
    /// The name of the backup to restore. `None`: the snapshot of the survivor has no name yet.
    backup: Option<String>,
    /// The next step, if the first one has already run.
    resumed: Option<Stage>,
}

impl<'a> Recovery<'a> {
    /// `flags` select the cluster in etcdops.
    pub(crate) fn new(
        cluster: &'a ClusterConfig,
        sources: &'a Sources<'a>,
        template: &'a PodTemplate,
        flags: &'a [String],
    ) -> Result<Self, Obstacle> {
        Ok(Self { cluster, sources, commands: PodCommands::new(template, flags)? })
    }

    /// `id` makes the name of a copied database unique.
    pub(crate) fn write_procedure(
        &self,
        choice: &Choice<'a>,
        verdict: ClusterVerdict,
        id: &str,
    ) -> Result<Procedure, Obstacle> {
        let commands = &self.commands;
        let set = &commands.set;
        let has_quorum = matches!(verdict, ClusterVerdict::Healthy | ClusterVerdict::Degraded);
        if has_quorum && self.begun().is_some_and(|progress| progress.stage <= Stage::Empty) {
            return Ok(self.write_abandonment());
        }

        let Remainder { source, backup, resumed } = match self.resume(choice)? {
            Some(remainder) => remainder,
            None => self.begin(choice, verdict, id)?,
        };

        let verb = if resumed.is_some() { "Finish recovering" } else { "Recover" };
        let mut procedure = Procedure::new(format!("{verb} {set} in context {}, as a new cluster.", set.context));
        if resumed <= Some(Stage::Empty) {
            procedure.note("If enough pods can start again with their data, start them instead. That loses nothing.");
            procedure.note("If a node is lost, power it off before you force the deletion of its pod.");
        }
        self.sources.describe_losses(&source, &mut procedure);
        commands.warn_of_controllers(&mut procedure);

        let backup_word = backup.as_deref().map_or_else(|| commands.read_annotation(BACKUP), quote);
        let revert = self.list_revert(&source);
        let stage = resumed.unwrap_or(if matches!(source, Source::Volume(_)) { Stage::Copy } else { Stage::Empty });
        if resumed.is_none() {
            self.record(&source, backup.as_deref(), stage, &revert, &mut procedure);
        }
        if let (Source::Volume(pod), Some(name), Stage::Copy) = (&source, &backup, stage) {
            self.copy_database(pod, name, &mut procedure)?;
        }
        if stage <= Stage::Empty {
            self.empty_pods(&backup_word, &source, stage, &mut procedure);
        }
        if stage <= Stage::Start {
            self.start_pods(&mut procedure);
        }
        if stage <= Stage::Restore {
            self.write_keys(&backup_word, &mut procedure);
        }

        let mut last =
            vec![commands.etcdops(&etcdops("health").arg("--accept-state")), commands.etcdops(&etcdops("backup"))];
        last.extend(commands.finish(&revert));
        procedure.step("Accept the lower revision, and back up the new cluster. Then start the clients.", last);
        Ok(procedure)
    }

    /// The unfinished recovery, if there is one.
    fn begun(&self) -> Option<&Progress> {
        self.commands.progress.as_ref().filter(|progress| matches!(progress.record.goal, Goal::Recover { .. }))
    }

    fn begin(&self, choice: &Choice<'a>, verdict: ClusterVerdict, id: &str) -> Result<Remainder<'a>, Obstacle> {
        if !self.commands.template.is_scaled_to_zero() {
            require_lost_quorum(verdict, choice)?;
        }

        let source = self.sources.choose(choice)?;
        let backup = match source {
            Source::Survivor(_) => None,
            Source::Volume(pod) => Some(format!("{id}-{pod}")),
            Source::Backup(backup) => Some(backup.name.clone()),
            Source::Recorded(name) => Some(name.to_owned()),
        };
        Ok(Remainder { source, backup, resumed: None })
    }

    /// `None`: no data is gone yet, and the recovery begins again with the source that is best or chosen now.
    fn resume(&self, choice: &Choice<'a>) -> Result<Option<Remainder<'_>>, Obstacle> {
        let Some(Progress { record, stage, backup: Some(name) }) = self.begun() else { return Ok(None) };
        let are_pods_emptied = *stage > Stage::Empty;
        let stored = self.sources.store.find(name).map(|backup| &backup.manifest);

        let source = match (choice, stored, &record.goal) {
            (Choice::Automatic, Some(backup), _) => Source::Backup(backup),
            (Choice::Automatic, None, Goal::Recover { copy_of: Some(pod), .. }) if *stage == Stage::Copy => {
                Source::Volume(pod)
            }
            (Choice::Automatic, None, _) => Source::Recorded(name),
            _ if !are_pods_emptied => return Ok(None),
            (Choice::Backup(backup), ..) => Source::Backup(backup),
            (Choice::Volume(_), ..) => {
                return Err(Obstacle {
                    reason: "an unfinished recovery has already emptied the pods".to_owned(),
                    hint: Hint::when("To print its remaining steps", etcdops("recover").arg("--manual")),
                });
            }
        };

        // Quorum may have come back for a while since the backup.
        let saved = stored.map(|backup| backup.content.store_revision());
        if !are_pods_emptied && self.sources.survivor().is_some_and(|survivor| survivor.revision > saved) {
            return Ok(None);
        }

        let backup = if let Source::Backup(backup) = source { backup.name.clone() } else { name.clone() };
        Ok(Some(Remainder { source, backup: Some(backup), resumed: Some(*stage) }))
    }

    /// For a recovery that was begun, but has not emptied the pods.
    fn write_abandonment(&self) -> Procedure {
        let commands = &self.commands;
        let set = &commands.set;
        let mut procedure = Procedure::new(format!("End the recovery of {set} in context {}.", set.context));
        procedure.note("The cluster has quorum again, so no pod is emptied.");
        if let Some(backup) = self.begun().and_then(|progress| progress.backup.as_ref()) {
            procedure
                .note(format!("The recovery would have restored backup {backup}. Check that no keys are missing."));
        }
        procedure.step("Remove the record of this procedure.", commands.finish(&commands.list_pending_revert()));
        procedure
    }

    /// What the last step reverts. The template of an unfinished replacement is corrected before the pods start.
    fn list_revert(&self, source: &Source<'_>) -> Vec<Value> {
        let commands = &self.commands;
        let pending = commands.list_pending_revert();
        let mut revert = if self.begun().is_some() { pending } else { keep_update_strategy(&pending) };

        let retention = commands.template.revert_claim_retention();
        if matches!(source, Source::Volume(_)) && !revert.ends_with(&retention) {
            revert.extend(retention);
        }
        revert
    }

    /// The first step. It also saves a survivor that is not the source.
    fn record(
        &self,
        source: &Source<'_>,
        backup: Option<&str>,
        stage: Stage,
        revert: &[Value],
        procedure: &mut Procedure,
    ) {
        let commands = &self.commands;
        let save = commands.etcdops(&etcdops("backup").args(["--yes", "--quiet"]));
        let survivor = self.sources.survivor().map(host_or_endpoint);

        let mut lines = Vec::from_iter(self.check_quorum_is_lost());
        if survivor.is_some() && backup.is_some() {
            lines.push(format!("{{ {save} || [ $? -eq 11 ]; }}"));
        }

        let copy_of = if let Source::Volume(pod) = source { Some((*pod).to_owned()) } else { None };
        let goal = Goal::Recover { replicas: self.cluster.hosts.len() as u64, copy_of };
        let name = backup.map_or_else(|| format!("\"$({save})\""), quote);
        lines.push(commands.write_record(&Record::new(goal, revert.to_vec()), stage, Some(&name)));
        if backup.is_none() {
            lines.push(format!("test -n {}", commands.read_annotation(BACKUP)));
        }

        let description = match survivor {
            Some(survivor) => format!("Save the data of {survivor}, and record this procedure in the StatefulSet."),
            None => "Record this procedure in the StatefulSet.".to_owned(),
        };
        procedure.step(description, lines);
    }

    /// Fails if quorum has returned since the procedure was printed. `None`: all pods are stopped.
    fn check_quorum_is_lost(&self) -> Option<String> {
        let health = self.commands.etcdops(&etcdops("health").args(["-o", "json"]));
        (!self.commands.template.is_scaled_to_zero()).then(|| format!("{health} | grep '\"no-quorum\"'"))
    }

    fn stop_pods(&self, procedure: &mut Procedure) {
        let commands = &self.commands;
        let mut lines = vec![commands.require_stage(Stage::Copy)];
        lines.extend(self.check_quorum_is_lost());
        if commands.template.deletes_claims_when_scaled() {
            lines.push(
                commands.patch("merge", r#"{"spec":{"persistentVolumeClaimRetentionPolicy":{"whenScaled":"Retain"}}}"#),
            );
        }
        lines.push(scale(commands, 0));
        procedure.step("Stop all pods, and keep their claims.", lines);
    }

    fn copy_database(&self, pod: &str, name: &str, procedure: &mut Procedure) -> Result<(), Obstacle> {
        let commands = &self.commands;
        let claim = commands.list_claims(pod).into_iter().next();
        let Some((claim, database)) = claim.zip(commands.template.find_database(pod)) else {
            return Err(Obstacle {
                reason: format!("the pod template does not show a claim with the database of {pod}"),
                hint: Hint::text(format!("Copy member/snap/db by hand, as {MANUAL} describes.")),
            });
        };

        if !commands.template.is_scaled_to_zero() {
            self.stop_pods(procedure);
        }

        let file = quote(&format!("{name}.db"));
        let reader = format!("copy-{pod}");
        let overrides = format!("--overrides={}", define_reader(commands.template, &reader, &claim));
        let path = Path::new("/volume").join(database).display().to_string();
        let delete_reader = commands.kubectl(["delete", "pod", &reader, "--now", "--ignore-not-found"]);
        let lines = vec![
            self.wait_for_deletion(&[]),
            delete_reader.clone(),
            commands.kubectl(["run", &reader, &format!("--image={COPY_IMAGE}"), "--restart=Never", &overrides]),
            commands.kubectl(["wait", "--for=condition=Ready", &format!("pod/{reader}"), WAIT]),
            format!("(umask 077 && {} >{file})", commands.kubectl(["exec", &reader, "--", "cat", &path])),
            delete_reader,
            commands.etcdops(&etcdops("backups add").args([&format!("{name}.db"), "--name", name])),
            format!("rm {file}"),
            commands.set_stage(Stage::Empty),
        ];
        procedure.step(format!("Save the database of {pod}. Any image with `sleep` and `cat` works."), lines);
        Ok(())
    }

    /// The pods are stopped before any claim is deleted, so that the step is harmless until quorum cannot return.
    fn empty_pods(&self, backup: &str, source: &Source<'_>, stage: Stage, procedure: &mut Procedure) {
        let commands = &self.commands;
        let claims: Vec<String> = self.cluster.hosts.iter().flat_map(|pod| commands.list_claims(&pod.name)).collect();

        // Otherwise a copy may have been interrupted after its import, before it set the next stage.
        let follows_copy = matches!(source, Source::Volume(_));
        let mut lines = vec![commands.require_stage(if follows_copy { Stage::Empty } else { stage })];
        if !follows_copy {
            lines.extend(self.check_quorum_is_lost());
        }
        // This also fails without the private key of an encrypted backup.
        lines.push(format!("{} {backup} >/dev/null", commands.etcdops(&etcdops("backups keys"))));
        lines.extend(commands.retain_volumes(&claims));
        lines.push(scale(commands, 0));
        lines.extend(commands.delete_claims(&claims));
        lines.push(self.wait_for_deletion(&claims));
        lines.push(commands.set_stage(Stage::Start));

        let kept = if claims.is_empty() { "" } else { " Their old volumes are kept, in the state Released." };
        procedure.step(format!("Verify that the backup is readable, and empty all pods.{kept}"), lines);
    }

    fn start_pods(&self, procedure: &mut Procedure) {
        let commands = &self.commands;
        let pods = &self.cluster.hosts;
        let members = pods.iter().filter_map(|pod| Some(format!("{}={}", pod.name, pod.peer_url.as_ref()?))).collect();
        // Without the flag, the peer URLs are guesses.
        let members = commands.template.setting("initial-advertise-peer-urls").map(|_| members);
        let changes = commands.diff_bootstrap(&Bootstrap { state: "new", members });

        let mut lines = vec![commands.require_stage(Stage::Start)];
        match commands.build_patch(&changes) {
            _ if changes.is_empty() => {}
            Some(patch) => lines.push(commands.patch("json", &patch.to_apply())),
            None => procedure.step(describe_file_edit(&changes), Vec::new()),
        }

        let ready = format!("--for=jsonpath={{.status.readyReplicas}}={}", pods.len());
        lines.push(scale(commands, pods.len()));
        lines.push(commands.kubectl(["wait", &ready, &format!("statefulset/{}", commands.set.name), WAIT]));
        lines.push(commands.set_stage(Stage::Restore));
        procedure.step("Start an empty cluster.", lines);
    }

    fn write_keys(&self, backup: &str, procedure: &mut Procedure) {
        let commands = &self.commands;
        let restore = format!("{} --from {backup} --prefix ''", commands.etcdops(&etcdops("restore-keys")));
        procedure.step(
            "Write the keys.",
            vec![commands.require_stage(Stage::Restore), restore, commands.set_stage(Stage::Finish)],
        );
    }

    fn wait_for_deletion(&self, claims: &[String]) -> String {
        let pods = self.cluster.hosts.iter().map(|pod| format!("pod/{}", pod.name));
        let objects = pods.chain(claims.iter().map(|claim| format!("pvc/{claim}")));
        self.commands.set.format_pinned_kubectl(&format!("wait --for=delete {} {WAIT}", join(objects)))
    }
}

/// The procedure empties every pod, so it begins only if the loss of quorum is certain.
fn require_lost_quorum(verdict: ClusterVerdict, choice: &Choice<'_>) -> Result<(), Obstacle> {
    match verdict {
        ClusterVerdict::NoQuorum => Ok(()),
        ClusterVerdict::Unknown => {
            Err(Obstacle { reason: "it is unknown whether it has quorum".to_owned(), hint: etcdops("health").into() })
        }
        ClusterVerdict::Healthy | ClusterVerdict::Degraded => {
            let replace = etcdops("replace-member").placeholder("POD").arg("--manual");
            let restore = etcdops("restore-keys").args(["--prefix", "", "--from"]);
            let restore = match choice {
                Choice::Backup(backup) => restore.arg(&backup.name),
                Choice::Automatic | Choice::Volume(_) => restore.placeholder("BACKUP"),
            };
            Err(Obstacle {
                reason: "it has quorum".to_owned(),
                hint: Hint::when("To repair a pod", replace).otherwise(Hint::when("To restore keys", restore)),
            })
        }
    }
}

fn scale(commands: &PodCommands<'_>, replicas: usize) -> String {
    commands.kubectl(["scale", "statefulset", &commands.set.name, &format!("--replicas={replicas}")])
}

/// A pod that can read the claim. It runs as etcd's user, and under the same admission and scheduling rules.
fn define_reader(template: &PodTemplate, name: &str, claim: &str) -> Value {
    let mut container = json!({
        "name": name,
        "image": COPY_IMAGE,
        "command": ["sleep", "86400"],
        "volumeMounts": [{"name": "data", "mountPath": "/volume", "readOnly": true}],
    });
    if let Some(context) = template.container().get("securityContext") {
        container["securityContext"] = context.clone();
    }

    let volume = json!({"name": "data", "persistentVolumeClaim": {"claimName": claim}});
    let mut spec = json!({"containers": [container], "volumes": [volume]});
    for key in ["automountServiceAccountToken", "hostNetwork", "imagePullSecrets", "securityContext", "tolerations"] {
        if let Some(value) = template.pod_spec().get(key) {
            spec[key] = value.clone();
        }
    }
    json!({"spec": spec})
}
