//! The procedure for a lost quorum: save the remaining data, start an empty cluster, and write the keys into it.
//!
//! An empty cluster is the one state from which every chart can start. Its scripts may erase restored volumes.

use std::path::Path;

use serde_json::{Value, json};

use super::pod_commands::{Bootstrap, PodCommands, describe_file_edit};
use super::procedure::{Obstacle, Procedure};
use crate::base::hint::{Hint, etcdops};
use crate::base::quote::{join, quote};
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::MemberState;
use crate::cluster::statefulset::MANUAL;
use crate::etcd_files::Manifest;
use crate::host::settings::pod_template::PodTemplate;
use crate::observe::Evidence;
use crate::op::comparison::host_or_endpoint;
use crate::op::host::PodState;
use crate::procedures::backup::steps::backup_take::rank_survivors;

/// etcd's own image has no tool that can print a file.
const COPY_IMAGE: &str = "busybox:1.37";
const WAIT: &str = "--timeout=10m";

/// The source that the operator has asked for.
pub(crate) enum Choice<'a> {
    Automatic,
    Backup(&'a Manifest),
    /// The volume of this pod, or of the only one that runs.
    Volume(Option<&'a str>),
}

enum Source<'a> {
    /// A snapshot of the member without a leader.
    Survivor(&'a MemberState),
    Volume(&'a str),
    Backup(&'a Manifest),
}

pub(crate) struct Recovery<'a> {
    pub(crate) cluster: &'a ClusterConfig,
    pub(crate) evidence: &'a Evidence,
    pub(crate) newest_backup: Option<&'a Manifest>,
    /// Makes the name of a copied database unique.
    pub(crate) id: String,
}

impl<'a> Recovery<'a> {
    pub(crate) fn write_procedure(
        &self,
        choice: &Choice<'a>,
        template: &PodTemplate,
        flags: &[String],
    ) -> Result<Procedure, Obstacle> {
        let commands = PodCommands::new(template, flags)?;
        let source = self.choose_source(choice)?;
        let set = &commands.set;

        let mut procedure = Procedure::new(format!("Recover {set} in context {}, as a new cluster.", set.context));
        procedure.note("If enough pods can start again with their data, start them instead. That loses nothing.");
        self.describe_losses(&source, &mut procedure);
        procedure.note("If a node is lost, power it off before you force the deletion of its pod.");
        commands.warn_of_controllers(&mut procedure);

        let backup = self.save_data(&commands, &source, &mut procedure)?;
        self.empty_pods(&commands, &source, &backup, &mut procedure);
        self.start_pods(&commands, &mut procedure);

        let restore = format!("{} --from {backup} --prefix ''", commands.etcdops(&etcdops("restore-keys")));
        procedure.step("Write the keys.", vec![restore]);
        procedure.step(
            "Accept the lower revision, and back up the new cluster. Then start the clients.",
            vec![commands.etcdops(&etcdops("health").arg("--accept-state")), commands.etcdops(&etcdops("backup"))],
        );
        Ok(procedure)
    }

    fn survivor(&self) -> Option<&'a MemberState> {
        rank_survivors(&self.evidence.observed).into_iter().next()
    }

    fn choose_source(&self, choice: &Choice<'a>) -> Result<Source<'a>, Obstacle> {
        match (choice, self.survivor()) {
            (Choice::Backup(backup), _) => Ok(Source::Backup(backup)),
            (Choice::Volume(Some(pod)), _) => Ok(Source::Volume(pod)),
            (Choice::Automatic, Some(survivor)) => {
                // The pod that responds may be the one with an empty volume, while a stopped pod has all the data.
                let is_ahead = |backup: &Manifest| Some(backup.content.store_revision()) > survivor.revision;
                if self.newest_backup.is_some_and(is_ahead) || survivor.revision <= Some(1) {
                    let name = host_or_endpoint(survivor);
                    return Err(
                        self.ask_for_source(format!("{name} responds, but its data is empty or behind a backup"))
                    );
                }
                Ok(Source::Survivor(survivor))
            }
            (Choice::Automatic | Choice::Volume(None), _) => {
                let running = self.evidence.pods.iter().filter(|(_, state)| **state == PodState::Running);
                match running.collect::<Vec<_>>().as_slice() {
                    [(pod, _)] => Ok(Source::Volume(pod)),
                    _ => Err(self.ask_for_source("it is unknown which pod has the newest data".to_owned())),
                }
            }
        }
    }

    fn ask_for_source(&self, reason: String) -> Obstacle {
        let recover = || etcdops("recover").arg("--manual");
        let mut hint = Hint::when("To use the volume of a pod", recover().arg("--from-copy").placeholder("POD"));
        if let Some(backup) = self.newest_backup {
            hint = hint.line(Hint::when("To use the newest backup", recover().args(["--from-backup", &backup.name])));
        }
        Obstacle { reason, hint }
    }

    fn describe_losses(&self, source: &Source<'_>, procedure: &mut Procedure) {
        procedure.note(match source {
            Source::Survivor(state) => format!(
                "The keys come from {}, at revision {}. Writes that only the other members had are lost.",
                host_or_endpoint(state),
                state.revision.unwrap_or_default()
            ),
            Source::Volume(pod) => format!(
                "The keys come from the database of {pod}, whose revision is unknown. Writes that are only in its WAL \
                 or on other members are lost."
            ),
            Source::Backup(backup) => format!(
                "The keys come from backup {}, at revision {}. All later writes are lost.",
                backup.name,
                backup.content.store_revision()
            ),
        });

        if let Source::Backup(backup) = source {
            if let Some(flaw) = backup.lacks() {
                procedure.note(format!("Check the backup: {flaw}."));
            }
        } else if let Some(newest) = self.newest_backup {
            let revision = newest.content.store_revision();
            procedure.note(format!("The newest backup, {}, has revision {revision}.", newest.name));
        }

        procedure.note(
            "Not restored: users, roles, leases, keys with a lease, v2 data, and the history and revisions of keys. \
             Authentication stays disabled until you or the chart enable it.",
        );
        procedure.note("Stop the clients first. They would see an empty cluster, and then lower revisions.");
    }

    /// Returns the name of the backup to restore, as a word for the shell.
    fn save_data(
        &self,
        commands: &PodCommands<'_>,
        source: &Source<'_>,
        procedure: &mut Procedure,
    ) -> Result<String, Obstacle> {
        if let Some(survivor) = self.survivor() {
            let backup = commands.etcdops(&etcdops("backup").args(["--yes", "--quiet"]));
            procedure.step(
                format!("Save the data of {}. The exit code 11 reports the lost quorum.", host_or_endpoint(survivor)),
                vec![format!("backup=$({backup}) || [ $? -eq 11 ]")],
            );
        }

        match source {
            Source::Survivor(_) => Ok("\"$backup\"".to_owned()),
            Source::Backup(backup) => Ok(quote(&backup.name)),
            Source::Volume(pod) => self.copy_database(commands, pod, procedure),
        }
    }

    fn copy_database(
        &self,
        commands: &PodCommands<'_>,
        pod: &str,
        procedure: &mut Procedure,
    ) -> Result<String, Obstacle> {
        let claim = commands.list_claims(pod).into_iter().next();
        let Some((claim, database)) = claim.zip(commands.template.find_database(pod)) else {
            return Err(Obstacle {
                reason: format!("the pod template does not show a claim with the database of {pod}"),
                hint: Hint::text(format!("Copy member/snap/db by hand, as {MANUAL} describes.")),
            });
        };

        let mut stop = vec![check_quorum_is_lost(commands)];
        if commands.template.deletes_claims_when_scaled() {
            stop.push(
                commands.patch("merge", r#"{"spec":{"persistentVolumeClaimRetentionPolicy":{"whenScaled":"Retain"}}}"#),
            );
        }
        stop.push(scale(commands, 0));
        procedure.step("Stop all pods, and keep their claims.", stop);

        let name = format!("{}-{pod}", self.id);
        let file = quote(&format!("{name}.db"));
        let reader = format!("copy-{pod}");
        let overrides = format!("--overrides={}", define_reader(commands.template, &reader, &claim));
        let path = Path::new("/volume").join(database).display().to_string();
        let lines = vec![
            self.wait_for_deletion(commands, &[]),
            commands.kubectl(["run", &reader, &format!("--image={COPY_IMAGE}"), "--restart=Never", &overrides]),
            commands.kubectl(["wait", "--for=condition=Ready", &format!("pod/{reader}"), WAIT]),
            format!("(umask 077 && {} >{file})", commands.kubectl(["exec", &reader, "--", "cat", &path])),
            commands.kubectl(["delete", "pod", &reader, "--now"]),
            commands.etcdops(&etcdops("backups add").args([&format!("{name}.db"), "--name", &name])),
            format!("rm {file}"),
        ];
        procedure.step(format!("Save the database of {pod}. Any image with `sleep` and `cat` works."), lines);
        Ok(quote(&name))
    }

    fn empty_pods(&self, commands: &PodCommands<'_>, source: &Source<'_>, backup: &str, procedure: &mut Procedure) {
        let claims: Vec<String> = self.cluster.hosts.iter().flat_map(|pod| commands.list_claims(&pod.name)).collect();
        let are_stopped = matches!(source, Source::Volume(_));

        let mut lines = Vec::new();
        if !are_stopped {
            lines.push(check_quorum_is_lost(commands));
        }
        // This also fails without the private key of an encrypted backup.
        lines.push(format!("{} {backup} >/dev/null", commands.etcdops(&etcdops("backups keys"))));
        lines.extend(commands.release_claims(&claims));
        if !are_stopped {
            lines.push(scale(commands, 0));
        }
        lines.push(self.wait_for_deletion(commands, &claims));

        let kept = if claims.is_empty() { "" } else { " Their old volumes are kept, in the state Released." };
        procedure.step(format!("Verify that the backup is readable, and empty all pods.{kept}"), lines);
    }

    fn start_pods(&self, commands: &PodCommands<'_>, procedure: &mut Procedure) {
        let pods = &self.cluster.hosts;
        let members = pods.iter().filter_map(|pod| Some(format!("{}={}", pod.name, pod.peer_url.as_ref()?))).collect();
        // Without the flag, the peer URLs are guesses.
        let members = commands.template.setting("initial-advertise-peer-urls").map(|_| members);
        let changes = commands.diff_bootstrap(&Bootstrap { state: "new", members });

        let mut lines = Vec::new();
        match commands.build_patch(&changes) {
            _ if changes.is_empty() => {}
            Some(patch) => {
                lines.extend([self.wait_for_deletion(commands, &[]), commands.patch("json", &patch.to_apply())]);
            }
            None => procedure.step(describe_file_edit(&changes), Vec::new()),
        }

        let ready = format!("--for=jsonpath={{.status.readyReplicas}}={}", pods.len());
        lines.push(scale(commands, pods.len()));
        lines.push(commands.kubectl(["wait", &ready, &format!("statefulset/{}", commands.set.name), WAIT]));
        procedure.step("Start an empty cluster.", lines);
    }

    fn wait_for_deletion(&self, commands: &PodCommands<'_>, claims: &[String]) -> String {
        let pods = self.cluster.hosts.iter().map(|pod| format!("pod/{}", pod.name));
        let objects = pods.chain(claims.iter().map(|claim| format!("pvc/{claim}")));
        commands.set.format_pinned_kubectl(&format!("wait --for=delete {} {WAIT}", join(objects)))
    }
}

/// Fails if quorum has returned since the procedure was printed.
fn check_quorum_is_lost(commands: &PodCommands<'_>) -> String {
    format!("{} | grep '\"no-quorum\"'", commands.etcdops(&etcdops("health").args(["-o", "json"])))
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
