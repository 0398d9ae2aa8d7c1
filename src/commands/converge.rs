//! `converge`: brings a cluster to the version and the size that the inventory declares, through the runbooks `upgrade` and `converge`.

mod repair;

use serde_json::json;

use self::repair::RepairArgs;
use crate::base::humanize::format_count;
use crate::cluster::observed::{MemberState, Observed};
use crate::cluster::upgrade::WantedVersion;
use crate::cluster::version::Version;
use crate::observe::{Depth, observe};
use crate::session::act::{non_empty_parameters, plan_and_run_on};
use crate::session::input::act_options::ActOptions;
use crate::session::input::act_options::old_data_to::OldDataOptions;
use crate::session::input::choose;
use crate::session::input::install_options::InstallOptions;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};
use crate::transport::Transport;
use crate::ui::can_prompt;

#[derive(Clone, Debug, clap::Args)]
pub struct ConvergeArgs {
    /// Grow or shrink to this many members (default: want.members in the inventory)
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub members: Option<u32>,
    /// Move to this etcd version, such as 3.6 or 3.6.16 (default: want.version in the inventory)
    #[arg(long, value_name = "VERSION")]
    pub to: Option<WantedVersion>,
    #[command(flatten)]
    pub install: InstallOptions,
    #[command(flatten)]
    pub old_data: OldDataOptions,
    /// Skip the initial backup
    #[arg(long)]
    pub no_backup: bool,
    #[command(flatten)]
    pub repair: RepairArgs,
    #[command(flatten)]
    pub act: ActOptions,
}

pub async fn run(context: &Context, args: &ConvergeArgs) -> Result<Exit, Failure> {
    if args.repair.repair {
        return Box::pin(repair::run(context, &args.repair, &args.act)).await;
    }

    let settings = context.settings().await?;
    let version = args.to.or(settings.want_version);
    let mut members = args.members.or(settings.want_members);
    let is_declared = members.is_some() || version.is_some();
    if !is_declared && (args.act.is_dry_run() || args.act.yes || !can_prompt()) {
        return Err(undeclared(&settings));
    }

    let mut resize = args.old_data.parameters();
    let install = args.install.parameters()?;
    if version.is_none()
        && let Some(flag) = install.keys().next()
    {
        let what = format!("--{flag} needs a target version");
        return Err(
            Failure::usage(what).hint("give --to as well, such as --to 3.6, or write `want: {version: \"3.6\"}`")
        );
    }

    let transport = context.connect(&settings).await?;
    if !is_declared {
        let now = choose::observe_members(&settings, &transport).await.model().voter_count();
        members = Some(size(context, args, &settings, now).await?);
    }

    let take_backup = ("take_backup", json!(!args.no_backup));
    let mut todo = Vec::new();
    // First the version: releases before 3.5.26 may forget changes of members in an upgrade.
    if let Some(wanted) = version
        && let Some(down) = direction(&settings, &transport, wanted).await
    {
        let mut parameters =
            non_empty_parameters([("to", json!(wanted.to_string())), ("down", json!(down)), take_backup.clone()]);
        parameters.extend(install);
        todo.push(("upgrade", parameters));
    }
    if let Some(members) = members {
        resize.extend(non_empty_parameters([("members", json!(members)), take_backup]));
        todo.push(("converge", resize));
    }
    if todo.is_empty() {
        context.ui.info("All members already run this version; nothing to do.");
    }

    // With `--plan`, the exit code also reports whether the cluster differs from the declaration.
    let is_drift_check = args.act.plan && !args.act.manual;
    let mut todo = todo.into_iter().peekable();
    while let Some((runbook, parameters)) = todo.next() {
        let plan = match plan_and_run_on(context, &args.act, &settings, &transport, runbook, &parameters).await {
            Err(refused) if is_drift_check && refused.exit == Exit::Refused => {
                let observed = choose::observe_members(&settings, &transport).await;
                let found = differences(&observed, members, version);
                return Err(not_as_declared(&settings.cluster.name, &found, refused));
            }
            ended => ended?,
        };
        if args.act.is_dry_run() && plan.changes_anything() {
            // What would follow depends on this plan.
            if todo.peek().is_some() {
                context.ui.info("The cluster is resized in a separate plan after the version change.");
            }
            return Ok(if is_drift_check { Exit::Differs } else { Exit::Done });
        }
    }
    Ok(Exit::Done)
}

fn undeclared(settings: &Settings) -> Failure {
    let what = format!("the inventory declares no size or version for {}", settings.cluster.name);
    Failure::usage(what)
        .hint("write `want: {members: 3, version: \"3.6\"}` under the cluster, or give --members or --to")
}

/// The largest cluster that etcd's documentation recommends.
const MOST: usize = 7;

/// Asks for the number of members. `now`: the present one.
async fn size(context: &Context, args: &ConvergeArgs, settings: &Settings, now: usize) -> Result<u32, Failure> {
    let cluster = &settings.cluster;
    let most = cluster.hosts.len().max(now).min(MOST);
    // An even number tolerates no more failures than the odd one below it.
    let sizes: Vec<usize> = (1..=most).filter(|size| size % 2 == 1 || *size == now).collect();
    let shown: Vec<(String, String)> = sizes
        .iter()
        .map(|size| {
            let mark = if *size == now { "current size; " } else { "" };
            (size.to_string(), format!("{mark}can lose {}", (size - 1) / 2))
        })
        .collect();
    let question = format!("How many members should {} have?", cluster.name);
    let place = choose::select_one(context, &args.act, &question, &shown, undeclared(settings)).await?;
    Ok(u32::try_from(sizes[place]).unwrap_or_default())
}

/// How the cluster differs from what is declared. Empty: it does not, or its members are not known.
fn differences(observed: &Observed, members: Option<u32>, version: Option<WantedVersion>) -> Vec<String> {
    if !observed.member_list_known {
        return Vec::new();
    }

    let mut found = Vec::new();
    let name = |state: &MemberState| {
        let member = state.member.as_ref()?;
        let own = Some(&member.name).filter(|name| !name.is_empty()).or(state.host.as_ref());
        Some(own.cloned().unwrap_or_else(|| member.id.to_string()))
    };

    if let Some(wanted) = version {
        let versions = observed.members.iter().filter_map(|state| Some((name(state)?, state.version?)));
        let others = versions.filter(|(_, version)| !wanted.is_satisfied_by(*version));
        let others: Vec<String> = others.map(|(name, version)| format!("{version} on {name}")).collect();
        if !others.is_empty() {
            found.push(format!("declared: etcd {wanted}; found: {}", others.join(", ")));
        }
    }

    if let Some(members) = members {
        let voters = observed.model().voter_count();
        let learners =
            observed.members.iter().filter(|state| state.member.as_ref().is_some_and(|member| member.learner));
        let learners: Vec<String> = learners.filter_map(name).collect();
        if voters != members as usize || !learners.is_empty() {
            let learners: Vec<String> = learners.iter().map(|name| format!(", and the learner {name}")).collect();
            let wanted = format_count(members.into(), "member", "members");
            let voters = format_count(voters as u64, "voter", "voters");
            found.push(format!("declared: {wanted}; found: {voters}{}", learners.concat()));
        }
    }
    found
}

/// A refused plan is no answer to the question whether anything differs.
fn not_as_declared(cluster: &str, found: &[String], refused: Failure) -> Failure {
    if found.is_empty() {
        return refused;
    }
    let message = format!("{cluster} differs from the declared state and cannot converge now");
    let causes = found.iter().cloned().chain([refused.message]).chain(refused.causes).collect();
    Failure { exit: Exit::Differs, message, causes, ..refused }
}

/// Whether the version is older than that of a member. `None`: all have it.
async fn direction(settings: &Settings, transport: &dyn Transport, wanted: WantedVersion) -> Option<bool> {
    let observed = observe(&settings.cluster, transport, settings.query_timeout(), Depth::Brief).await;
    let versions: Vec<Version> = observed.members.iter().filter_map(|member| member.version).collect();
    if !versions.is_empty() && versions.iter().all(|version| wanted.is_satisfied_by(*version)) {
        return None;
    }
    Some(versions.into_iter().map(Version::series).max() > Some((wanted.major, wanted.minor)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::step::membership::tests::{member, observed, three_voters};

    #[test]
    fn only_voters_count_and_a_learner_differs() {
        let with = |rows: Vec<MemberState>, members| differences(&observed(rows), Some(members), None).concat();
        assert_eq!(with(three_voters(), 3), "");
        assert_eq!(with(three_voters(), 5), "declared: 5 members; found: 3 voters");
        let learner = || three_voters().into_iter().chain([member(4, "etcd-4", true)]).collect();
        assert_eq!(with(learner(), 3), "declared: 3 members; found: 3 voters, and the learner etcd-4");
        assert_eq!(with(learner(), 4), "declared: 4 members; found: 3 voters, and the learner etcd-4");
    }

    #[test]
    fn a_refused_plan_tells_whether_the_cluster_differs() {
        let refused = || Failure::refused("refused").cause("no host is free").hint("add one");
        let observed_state = observed(three_voters());
        let judged = |found: &[String]| not_as_declared("c", found, refused());
        assert_eq!(judged(&differences(&observed_state, Some(3), None)), refused());
        let wanted: WantedVersion = "3.9".parse().unwrap();
        let failure = judged(&differences(&observed_state, Some(3), Some(wanted)));
        assert_eq!(failure.exit, Exit::Differs);
        let causes = failure.causes.join("\n");
        assert!(causes.starts_with("declared: etcd 3.9; found: ") && causes.ends_with("\nno host is free"), "{causes}");
        assert_eq!(failure.hint_text().as_deref(), Some("add one"));
        // Who did not give the member list says nothing about its size.
        let blind = Observed { member_list_known: false, ..observed(three_voters()) };
        assert_eq!(differences(&blind, Some(5), None), Vec::<String>::new());
    }
}
