//! `replace-member --manual` for a StatefulSet: prints the procedure.

use serde_json::json;

use super::{ConnectedCluster, ReplaceMemberArgs};
use crate::base::hint::etcdops;
use crate::cluster::statefulset::{RUNNING_POD, StatefulSet};
use crate::procedures::statefulset::replace::{Replacement, is_past_removal};
use crate::session::act::{make_plan, non_empty_parameters};
use crate::session::connection::statefulset::{print_procedure, read_template_for_shell, refuse_unless_manual};
use crate::session::runs::LockPolicy;
use crate::session::{Exit, Failure, runs};

pub(super) async fn print_replacement(
    cluster: &ConnectedCluster<'_>,
    args: &ReplaceMemberArgs,
    set: &StatefulSet,
) -> Result<Exit, Failure> {
    let ConnectedCluster { context, options, settings, transport } = cluster;
    let command = match &args.member {
        Some(member) => etcdops("replace-member").arg(member),
        None => etcdops("replace-member").placeholder("POD"),
    };

    refuse_unless_manual(set, &options.act, command.clone())?;
    if args.host.is_some() {
        return Err(Failure::usage("cannot use --host with a StatefulSet").hint(command.arg("--manual")));
    }
    let member = cluster.member_or_ask(args.member.as_ref(), "Member to replace", |_| true).await?;

    let template = read_template_for_shell(context, set, settings.query_timeout().0).await?;
    let observed = cluster.members().await;

    if !template.is_scaled_to_zero() && !is_past_removal(&settings.cluster, &observed, &template, &member) {
        // The plan of the removal makes the usual checks. The procedure deletes the pod, which stands in for the fence.
        let mut act = options.act.clone();
        act.accept.push(RUNNING_POD.to_owned());
        let parameters = non_empty_parameters([("member", json!(member)), ("take_backup", json!(!options.no_backup))]);
        let plan = make_plan(context, &act, settings, transport, "remove-member", &parameters).await?;
        runs::check_lock(context, &plan, LockPolicy::Strict, transport).await?;
    }

    let mut removal = etcdops("remove-member").args(options.no_backup.then_some("--no-backup"));
    for check in options.act.accept.iter().filter(|check| *check != RUNNING_POD) {
        removal = removal.args(["--accept", check]);
    }

    let flags = context.ui.cluster_flags().all;
    let replacement = Replacement::new(&settings.cluster, &observed, &template, &flags, &member);
    let procedure = replacement.map(|replacement| replacement.write_procedure(removal));
    print_procedure(context, &format!("replace {member}"), procedure)
}
