//! The procedure that gives one pod an empty volume and a new member.

use serde_json::Value;

use super::pod_commands::{Bootstrap, PodCommands, describe_file_edit};
use super::procedure::{Obstacle, Procedure};
use crate::base::hint::{Command, Hint, etcdops};
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::member::{Id, Member};
use crate::cluster::member_lookup;
use crate::cluster::observed::Observed;
use crate::cluster::statefulset::RUNNING_POD;
use crate::host::settings::pod_template::progress::{Goal, Record, Stage};
use crate::host::settings::pod_template::{MembershipScript, PodTemplate};
use crate::step::membership::check_can_add;

/// The pod to replace, and the rest of its cluster.
pub(crate) struct Replacement<'a> {
    cluster: &'a ClusterConfig,
    commands: PodCommands<'a>,
    pod: &'a Host,
    /// The old member, or after `Stage::Empty` the new one. `None`: the pod has no member.
    member: Option<&'a Member>,
    old_member: Option<Id>,
    is_running: bool,
    others: Vec<&'a Member>,
    /// The next step, if this replacement was begun earlier.
    resumed: Option<Stage>,
}

/// Whether the replacement of this pod or member has already passed the removal, so that its checks no longer apply.
pub(crate) fn is_past_removal(
    cluster: &ClusterConfig,
    observed: &Observed,
    template: &PodTemplate,
    name: &str,
) -> bool {
    Replacement::new(cluster, observed, template, &[], name).is_ok_and(|found| found.resumed > Some(Stage::Empty))
}

impl<'a> Replacement<'a> {
    /// `name` is a pod, or the name or ID of a member. `flags` select the cluster in etcdops.
    pub(crate) fn new(
        cluster: &'a ClusterConfig,
        observed: &'a Observed,
        template: &'a PodTemplate,
        flags: &'a [String],
        name: &str,
    ) -> Result<Self, Obstacle> {
        let commands = PodCommands::new(template, flags)?;
        let begun = commands.progress.as_ref().map(|progress| (progress.record.goal.clone(), progress.stage));
        if let Some((Goal::Recover { .. }, _)) = begun {
            let hint = Hint::when("To print its remaining steps", etcdops("recover").arg("--manual"));
            return Err(Obstacle { reason: "a recovery is unfinished".to_owned(), hint });
        }
        if !observed.quorum_verified {
            return Err(Obstacle { reason: "quorum is not confirmed".to_owned(), hint: etcdops("health").into() });
        }

        // The ID that the operator named the first time is gone after the removal.
        let name = match &begun {
            Some((Goal::Replace { pod, old_member: Some(id) }, _)) if id.to_string() == name => pod,
            _ => name,
        };
        let state = member_lookup::find(&observed.members, name).ok().flatten();
        let pod = state.map_or(Some(name), |state| state.host.as_deref()).and_then(|pod| cluster.host(pod));
        let Some(pod) = pod else {
            return Err(Obstacle {
                reason: "the StatefulSet has no pod for this member".to_owned(),
                hint: Hint::when("If it was scaled down", etcdops("remove-member").arg(name)),
            });
        };
        let member = state.and_then(|state| state.member.as_ref());
        let id = member.map(|member| member.id);

        let (old_member, resumed) = match begun {
            Some((Goal::Replace { pod: recorded, old_member }, next)) if recorded == pod.name => {
                (old_member, Some(find_next_stage(member, old_member, next)))
            }
            _ => (id, None),
        };

        let mut model = observed.model();
        let is_running = model.members.iter().any(|known| known.id == id && !model.is_down(known));
        if resumed <= Some(Stage::Empty) {
            // Otherwise the procedure would remove the member, and then fail to add the new one.
            model.members.retain(|known| known.id != id);
            check_can_add(&model).map_err(|reason| Obstacle { reason, hint: etcdops("health").into() })?;
        }

        let members = observed.members.iter().filter_map(|state| state.member.as_ref());
        let others = members.filter(|other| Some(other.id) != id).collect();
        Ok(Self { cluster, commands, pod, member, old_member, is_running, others, resumed })
    }

    /// `removal` is the `remove-member` command with the operator's flags, but without a member. It must have passed its
    /// own checks.
    pub(crate) fn write_procedure(&self, removal: Command) -> Procedure {
        let commands = &self.commands;
        let script = commands.template.membership_script();
        let pod = &self.pod.name;
        let set = &commands.set;

        let verb = if self.resumed.is_some() { "Finish replacing" } else { "Replace" };
        let mut procedure =
            Procedure::new(format!("{verb} the member in pod {pod} of {set}, in context {}.", set.context));
        commands.warn_of_controllers(&mut procedure);
        if let Some(script) = &script {
            procedure.note(describe_script(script));
        }
        if let Some(Goal::Replace { pod: other, .. }) = commands.progress.as_ref().map(|found| &found.record.goal)
            && other != pod
        {
            procedure.note(format!("The replacement of {other} is unfinished. Check that pod afterwards."));
        }

        let stage = self.resumed.unwrap_or(Stage::Empty);
        let mut revert = commands.list_pending_revert();
        if stage < Stage::Finish {
            revert = self.prepare_template(script.as_ref(), stage, revert, &mut procedure);
        }
        if stage <= Stage::Empty {
            self.replace_volume(script.as_ref(), removal, &mut procedure);
        }
        if stage < Stage::Finish {
            self.join(script.is_some(), &mut procedure);
        }

        let description = if revert.is_empty() {
            "Remove the record of this procedure.".to_owned()
        } else if commands.is_ephemeral() {
            format!(
                "Revert the pod template. The StatefulSet stays on OnDelete, because a rolling update would empty {pod}."
            )
        } else {
            format!("Revert the patch of the StatefulSet. This restarts no other pod than {pod}.")
        };
        procedure.step(description, commands.finish(&revert));
        procedure
    }

    /// Adds the step that records the procedure and patches the template. Returns all that the last step must revert.
    fn prepare_template(
        &self,
        script: Option<&MembershipScript>,
        stage: Stage,
        pending: Vec<Value>,
        procedure: &mut Procedure,
    ) -> Vec<Value> {
        let commands = &self.commands;
        let members = script.is_none().then(|| self.list_initial_cluster());
        let changes = match script {
            Some(MembershipScript::Inline { .. }) => Vec::new(),
            _ => commands.diff_bootstrap(&Bootstrap { state: "existing", members }),
        };

        let mut patch = commands.build_patch(&changes).filter(|_| !changes.is_empty());
        let mut revert = pending;
        match &mut patch {
            // Resuming the updates would delete the new member with its pod.
            Some(patch) if commands.is_ephemeral() => {
                revert.splice(..0, patch.list_revert().iter().cloned());
                patch.suspend_updates();
            }
            Some(patch) => {
                patch.suspend_updates();
                revert.splice(..0, patch.list_revert().iter().cloned());
            }
            None if changes.is_empty() => {}
            None => procedure.step(describe_file_edit(&changes), Vec::new()),
        }

        let goal = Goal::Replace { pod: self.pod.name.clone(), old_member: self.old_member };
        let record = commands.write_record(&Record::new(goal, revert.clone()), stage, None);
        match patch {
            Some(patch) => procedure.step(
                "Make an empty pod join the existing cluster. The running pods are not restarted.",
                vec![record, commands.patch("json", &patch.to_apply())],
            ),
            None if self.resumed.is_none() => procedure.step("Record this procedure in the StatefulSet.", vec![record]),
            None => {}
        }
        revert
    }

    /// The member is removed first. An empty pod would otherwise start under the old ID and corrupt its new volume.
    fn replace_volume(&self, script: Option<&MembershipScript>, removal: Command, procedure: &mut Procedure) {
        let commands = &self.commands;
        let pod = &self.pod.name;
        let is_removed_by_script = matches!(script, Some(MembershipScript::Inline { removes_old_member: true, .. }));

        let (first, mut description) = match self.member.filter(|_| !is_removed_by_script) {
            Some(member) => {
                let overrides: &[&str] = if self.is_running { &["--accept", RUNNING_POD] } else { &[] };
                let description =
                    format!("Back up the cluster, remove member {}, and give {pod} an empty volume.", member.id);
                (removal.arg(member.id.to_string()).args(overrides), description)
            }
            // The backup fails without quorum, which stops the step.
            None => (etcdops("backup"), format!("Back up the cluster, and give {pod} an empty volume.")),
        };

        let claims = commands.list_claims(pod);
        if !claims.is_empty() {
            description.push_str(" If its old volume exists, it is kept in the state Released.");
        }

        let mut lines = vec![commands.require_stage(Stage::Empty), commands.etcdops(&first)];
        if !is_removed_by_script {
            // If all steps are repeated later, this keeps them from deleting the claim of the new member.
            lines.push(format!("{} >/dev/null", commands.etcdops(&self.add_command().arg("--plan"))));
        }
        lines.extend(commands.retain_volumes(&claims));
        lines.extend(commands.delete_claims(&claims));
        lines.push(commands.kubectl(["delete", "pod", pod, "--ignore-not-found"]));
        lines.push(commands.set_stage(Stage::Start));
        procedure.step(description, lines);
    }

    /// The member is added only now. The old pod would otherwise join with a volume that is about to be replaced.
    fn join(&self, is_added_by_script: bool, procedure: &mut Procedure) {
        let commands = &self.commands;
        let pod = &self.pod.name;
        if is_added_by_script {
            procedure
                .step(format!("Wait until the script has added {pod}."), vec![commands.etcdops(&self.wait_command())]);
            return;
        }

        procedure.step(
            format!("Add {pod} as a member, and promote it. The pod keeps restarting until it is added."),
            vec![commands.etcdops(&self.add_command()), commands.etcdops(&etcdops("promote-member").arg(pod))],
        );
    }

    fn wait_command(&self) -> Command {
        etcdops("run").args(["join-pod", "--set", &format!("host={}", self.pod.name)])
    }

    fn add_command(&self) -> Command {
        self.wait_command().args(["--set", &format!("peer_url={}", self.peer_urls().join(","))])
    }

    fn peer_urls(&self) -> Vec<String> {
        self.member.map_or_else(|| self.pod.peer_url.iter().cloned().collect(), |member| member.peer_urls.clone())
    }

    /// etcd joins only if its `initial-cluster` has exactly the current members.
    fn list_initial_cluster(&self) -> Vec<String> {
        let mut entries: Vec<String> = self.peer_urls().iter().map(|url| format!("{}={url}", self.pod.name)).collect();
        for member in &self.others {
            let name =
                self.cluster.host_of_member(member).map_or_else(|| member.id.to_string(), |pod| pod.name.clone());
            entries.extend(member.peer_urls.iter().map(|url| format!("{name}={url}")));
        }
        entries.sort();
        entries
    }
}

/// The member list overrules the record, because a step may have been interrupted before its last command.
fn find_next_stage(member: Option<&Member>, old_member: Option<Id>, recorded: Stage) -> Stage {
    match member {
        None => recorded,
        Some(member) if Some(member.id) == old_member => recorded,
        Some(member) if member.learner || member.name.is_empty() => Stage::Start,
        Some(_) => Stage::Finish,
    }
}

fn describe_script(script: &MembershipScript) -> String {
    match script {
        MembershipScript::Bitnami => "Bitnami's start script changes the membership itself, so these steps leave the \
            addition to it. It erases the data of a removed member that starts again, even on a volume that is kept."
            .to_owned(),
        MembershipScript::Inline { container, .. } => format!(
            "The script of container {container} changes the membership itself, so these steps leave the addition \
             to it. Read the script first."
        ),
    }
}
