//! `recover --from-survivor --then-restore`: three runs, each planned when the one before has ended. If it is interrupted in between, the
//! operator has the command for the rest.

use serde_json::json;

use super::{Parameters, RecoverArgs, assess, client_parameters, lease_parameters, parameter, shelf_of};
use crate::base::quote::join;
use crate::cluster::host::Keep;
use crate::procedures::recovery::menu;
use crate::session::act::{act, act_on};
use crate::session::{Context, Exit, Failure};

/// What the first run has done.
const SURVIVES: &str = "the survivor is the only member, and is serving";

/// The survivor alone, a backup of it, and all members from that backup.
pub(super) async fn run(context: &Context, args: &RecoverArgs, host: &str) -> Result<Exit, Failure> {
    context.ensure_key_for_new_backups(&context.settings().await?).await?;
    let hosts = surviving_hosts(context, args, host).await?;
    // Clients may have seen revisions that the survivor lacks.
    let bump_revision = args.bump_revision.or((!args.no_bump_revision).then_some(0));
    let args = &RecoverArgs { bump_revision, ..args.clone() };
    let restore = restore_command(args, &hosts, None);
    let then = format!("etcdops backup && {restore}");
    let mut alone = parameter("survivor", host);
    alone.extend(lease_parameters(args));
    alone.insert("grow".to_owned(), json!(false));
    alone.insert("then".to_owned(), json!(then));
    let exit = act(context, &args.act, "recover-from-survivor", alone).await?;
    if args.act.only_shows() {
        show_rest(context, args, &then);
        return Ok(exit);
    }
    // The first plan announced this backup. It needs its own confirmation only if it can delete older backups.
    let backups = context.settings().await?.cluster.backups;
    let mut confirmed = args.clone();
    confirmed.act.yes |= backups.keep == Keep::default() && backups.copies.is_empty();
    let taken = take_backup(context, &confirmed, ("backup", &Parameters::new()), &hosts).await;
    match taken.map_err(|failure| stopped_between_runs(failure, SURVIVES, (&then, Some(&restore))))? {
        Some(name) => {
            restore_hosts(context, args, Restore { backup: &name, hosts: &hosts, copy_of: None }, SURVIVES).await
        }
        None => Ok(exit),
    }
}

/// Shows the command for the runs that follow. Each of them has a plan of its own.
fn show_rest(context: &Context, args: &RecoverArgs, then: &str) {
    let text = if args.act.only_shows() {
        format!("The next part has its own plan: {then}")
    } else {
        format!("\nThe restore follows. If it is interrupted, continue with: {then}\n")
    };
    context.ui.say(&context.ui.with_cluster_flags(&text));
}

/// The warning in the plan of a run that a restore follows.
pub(super) fn announce_restore(args: &RecoverArgs) -> String {
    let then = if args.act.yes { "plan" } else { "plan and confirmation" };
    format!("This run only takes a backup. The restore of all members follows, with a second {then}.")
}

/// The restore that ends a recovery of several runs.
#[derive(Clone, Copy)]
pub(super) struct Restore<'a> {
    pub(super) backup: &'a str,
    pub(super) hosts: &'a [String],
    /// The host from whose data directory the backup was made.
    pub(super) copy_of: Option<&'a str>,
}

/// The last run of a recovery that has taken a backup. `done`: what the runs before it have done.
pub(super) async fn restore_hosts(
    context: &Context,
    args: &RecoverArgs,
    Restore { backup, hosts, copy_of }: Restore<'_>,
    done: &str,
) -> Result<Exit, Failure> {
    let then = restore_command(args, hosts, Some(backup));
    show_rest(context, args, &then);
    let mut parameters = restore_parameters(args, backup, hosts);
    parameters.extend(parameter("copy_of", copy_of.unwrap_or_default()));
    let restored = act(context, &args.act, "recover-from-backup", parameters).await;
    restored.map_err(|failure| stopped_between_runs(failure, done, (&then, None)))
}

/// Without known hosts the runbook chooses them, as with the command of `restore_command`.
pub(super) fn restore_parameters(args: &RecoverArgs, backup: &str, hosts: &[String]) -> Parameters {
    let mut parameters = client_parameters(args);
    parameters.insert("backup".to_owned(), json!(backup));
    parameters.extend(parameter("members", &hosts.join(",")));
    parameters
}

/// Runs a runbook that takes the backup from which these hosts are restored. Returns its name; `None`: the plan was only shown.
pub(super) async fn take_backup(
    context: &Context,
    args: &RecoverArgs,
    what: (&str, &Parameters),
    hosts: &[String],
) -> Result<Option<String>, Failure> {
    let (settings, transport) = context.connected().await?;
    let plan = act_on(context, &args.act, &settings, &transport, what).await?;
    if args.act.only_shows() {
        show_rest(context, args, &restore_command(args, hosts, None));
        return Ok(None);
    }
    let found = shelf_of(&settings.cluster)?;
    let own = found.backups.iter().find(|kept| kept.manifest.run.as_ref() == Some(&plan.run));
    own.map(|kept| Some(kept.manifest.name.clone()))
        .ok_or_else(|| Failure::new(Exit::Failed, "the backup that was just taken is not in the backup store"))
}

/// The command that does the last run alone.
fn restore_command(args: &RecoverArgs, hosts: &[String], backup: Option<&str>) -> String {
    let mut words = vec!["etcdops".to_owned(), "recover".to_owned(), "--from-backup".to_owned()];
    words.extend(backup.map(str::to_owned));
    if !hosts.is_empty() {
        words.extend(["--members".to_owned(), hosts.join(",")]);
    }
    words.extend(args.shared_flags());
    join(words)
}

/// The failure of a later run. If that run did not begin, the command has stopped halfway, when `done` was done, and `then` continues. If it
/// was interrupted, it is resumed first, followed by `after`.
pub(super) fn stopped_between_runs(failure: Failure, done: &str, (then, after): (&str, Option<&str>)) -> Failure {
    if !matches!(failure.exit, Exit::Usage | Exit::Refused | Exit::Declined) {
        return match after {
            Some(after) => failure.cause(format!("when that run is done: {after}")),
            None => failure,
        };
    }
    let hint = match &failure.hint {
        Some(hint) => format!("{hint}; then: {then}"),
        None => then.to_owned(),
    };
    let failure = Failure { exit: Exit::Stopped, ..failure };
    failure.cause(format!("the previous run is done: {done}")).hint(hint)
}

/// The hosts of the members in the copy, without the dead. Refused if this way would lose data of the v2 API.
async fn surviving_hosts(context: &Context, args: &RecoverArgs, host: &str) -> Result<Vec<String>, Failure> {
    let (settings, transport) = context.connected().await?;
    let found = menu::find(&settings.cluster, &transport, settings.look_timeout()).await;
    let assessment = assess(context, &settings.cluster, &found);
    let copy = if host.is_empty() { assessment.survivor().map(|(_, copy)| copy) } else { assessment.copies().on(host) };
    if copy.is_some_and(|copy| copy.v2_data) && !args.act.accept.iter().any(|guard| guard == "v2_data") {
        return Err(Failure::refused(
            "refused; nothing was changed",
        )
        .cause("the survivor has data of the v2 API, which a snapshot does not contain. To discard that data, add --accept v2_data")
        .hint("to keep it, omit --then-restore: etcdops recover --from-survivor"));
    }
    let members = copy.map(|copy| copy.members.as_slice()).unwrap_or_default();
    let hosts = members.iter().filter_map(|member| settings.cluster.host_of_member(member));
    Ok(hosts.map(|host| host.name.clone()).filter(|host| !args.act.dead.contains(host)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_runbook_chooses_the_hosts_if_none_are_known() {
        let members = |hosts: &[String]| {
            let parameters = restore_parameters(&RecoverArgs::default(), "b", hosts);
            parameters.get("members").cloned()
        };
        assert_eq!(members(&[]), None);
        assert_eq!(members(&["a".to_owned(), "b".to_owned()]), Some(json!("a,b")));
    }

    #[test]
    fn a_later_run_that_did_not_begin_stops_the_command_halfway() {
        let refused = || Failure::refused("refused").cause("nothing was changed");
        let halfway = ("etcdops backup", Some("etcdops recover"));
        let told = stopped_between_runs(refused().hint("do this"), SURVIVES, halfway);
        assert_eq!(told.exit, Exit::Stopped);
        assert_eq!(told.hint.as_deref(), Some("do this; then: etcdops backup"));
        assert!(told.causes[1].contains("the survivor is the only member"), "{told:?}");
        let at_the_end = ("etcdops recover", None);
        let told = stopped_between_runs(refused(), "backup b is taken", at_the_end);
        assert_eq!(told.hint.as_deref(), Some("etcdops recover"));
        assert_eq!(told.causes[1], "the previous run is done: backup b is taken");
        let failed = || Failure::new(Exit::Failed, "a step failed").hint("etcdops resume R");
        let told = stopped_between_runs(failed(), SURVIVES, halfway);
        assert_eq!((told.exit, &told.hint), (Exit::Failed, &failed().hint));
        assert_eq!(told.causes, ["when that run is done: etcdops recover"]);
        assert_eq!(stopped_between_runs(failed(), SURVIVES, at_the_end), failed());
    }
}
