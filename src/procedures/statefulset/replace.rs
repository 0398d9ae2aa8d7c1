//! The procedure that gives one pod an empty volume and a new member.

use super::pod_commands::{Bootstrap, PodCommands, describe_file_edit};
use super::procedure::{Obstacle, Procedure};
use crate::base::hint::{Command, Hint, etcdops};
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::member::Member;
use crate::cluster::member_lookup;
use crate::cluster::observed::Observed;
use crate::cluster::statefulset::RUNNING_POD;
use crate::host::settings::pod_template::{MembershipScript, PodTemplate, TemplatePatch};
use crate::step::membership::check_can_add;

/// The pod to replace, and the rest of its cluster.
pub(crate) struct Replacement<'a> {
    cluster: &'a ClusterConfig,
    pod: &'a Host,
    /// `None`: the member was already removed.
    member: Option<&'a Member>,
    is_running: bool,
    others: Vec<&'a Member>,
}

impl<'a> Replacement<'a> {
    /// `name` is a pod, or the name or ID of a member. The removal must have passed its own checks.
    pub(crate) fn new(cluster: &'a ClusterConfig, observed: &'a Observed, name: &str) -> Result<Self, Obstacle> {
        if !observed.quorum_verified {
            return Err(Obstacle { reason: "quorum is not confirmed".to_owned(), hint: etcdops("health").into() });
        }

        let state = member_lookup::find(&observed.members, name).ok().flatten();
        let pod = state.map_or(Some(name), |state| state.host.as_deref()).and_then(|pod| cluster.host(pod));
        let Some(pod) = pod else {
            return Err(Obstacle {
                reason: "the StatefulSet has no pod for this member".to_owned(),
                hint: Hint::when("If it was scaled down", etcdops("remove-member").arg(name)),
            });
        };
        let member = state.and_then(|state| state.member.as_ref());

        let mut model = observed.model();
        let id = member.map(|member| member.id);
        let is_running = model.members.iter().any(|known| known.id == id && !model.is_down(known));

        // Otherwise the procedure would remove the member, and then fail to add the new one.
        model.members.retain(|known| known.id != id);
        check_can_add(&model).map_err(|reason| Obstacle { reason, hint: etcdops("health").into() })?;

        let members = observed.members.iter().filter_map(|state| state.member.as_ref());
        let others = members.filter(|other| Some(other.id) != id).collect();
        Ok(Self { cluster, pod, member, is_running, others })
    }

    /// `removal` is the `remove-member` command with the operator's flags, but without a member.
    pub(crate) fn write_procedure(
        &self,
        template: &PodTemplate,
        flags: &[String],
        removal: Command,
    ) -> Result<Procedure, Obstacle> {
        let commands = PodCommands::new(template, flags)?;
        let script = template.membership_script();
        let pod = &self.pod.name;
        let set = &commands.set;

        let mut procedure =
            Procedure::new(format!("Replace the member in pod {pod} of {set}, in context {}.", set.context));
        commands.warn_of_controllers(&mut procedure);
        if let Some(script) = &script {
            procedure.note(describe_script(script));
        }

        let patch = self.prepare_template(&commands, script.as_ref(), &mut procedure);
        self.replace_volume(&commands, script.as_ref(), removal, &mut procedure);
        self.join(&commands, script.is_some(), &mut procedure);

        if let Some(patch) = patch {
            let description = format!("Revert step 1. This restarts no other pod than {pod}.");
            procedure.step(description, vec![commands.patch("json", &patch.to_revert())]);
        }
        Ok(procedure)
    }

    /// Returns the patch that must be reverted.
    fn prepare_template(
        &self,
        commands: &PodCommands<'_>,
        script: Option<&MembershipScript>,
        procedure: &mut Procedure,
    ) -> Option<TemplatePatch> {
        let bootstrap = match script {
            None => Bootstrap { state: "existing", members: Some(self.list_initial_cluster()) },
            Some(MembershipScript::Bitnami) => Bootstrap { state: "existing", members: None },
            Some(MembershipScript::Inline { .. }) => return None,
        };
        let changes = commands.diff_bootstrap(&bootstrap);
        if changes.is_empty() {
            return None;
        }

        let Some(mut patch) = commands.build_patch(&changes) else {
            procedure.step(describe_file_edit(&changes), Vec::new());
            return None;
        };
        patch.suspend_updates();
        procedure.step(
            "Make an empty pod join the existing cluster. The running pods are not restarted.",
            vec![commands.patch("json", &patch.to_apply())],
        );
        Some(patch)
    }

    /// The member is removed first. An empty pod would otherwise start under the old ID and corrupt its new volume.
    fn replace_volume(
        &self,
        commands: &PodCommands<'_>,
        script: Option<&MembershipScript>,
        removal: Command,
        procedure: &mut Procedure,
    ) {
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
            description.push_str(" Its old volume is kept, in the state Released.");
        }

        let mut lines = vec![commands.etcdops(&first)];
        if !is_removed_by_script {
            // If the step is repeated later, this keeps it from deleting the claim of the new member.
            lines.push(format!("{} >/dev/null", commands.etcdops(&self.add_command().arg("--plan"))));
        }
        lines.extend(commands.release_claims(&claims));
        lines.push(commands.kubectl(["delete", "pod", pod]));
        procedure.step(description, lines);
    }

    /// The member is added only now. The old pod would otherwise join with a volume that is about to be replaced.
    fn join(&self, commands: &PodCommands<'_>, is_added_by_script: bool, procedure: &mut Procedure) {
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
