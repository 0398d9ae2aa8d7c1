//! `etcdops recover` without an option for the way: examines everything, shows what can be done and what it loses, asks.

use futures_util::future::join;
use serde_json::json;

use super::recent_failures::recent_failures;
use super::{ADDING, RecoverArgs, from_backup, from_copy, off_site, parameter, salvage, shelf_of};
use crate::cluster::host::Host;
use crate::cluster::proxy::USE_MEMBERS;
use crate::etcd_files::Shelf;
use crate::findings::login::lost_password_hint;
use crate::findings::problem::Severity;
use crate::host::misplaced::{SERVICE_MOVED, Wrong};
use crate::procedures::health::leftovers;
use crate::procedures::health::summary::predicate;
use crate::procedures::health::verdict::{Circumstances, ClusterVerdict, Health, verdict};
use crate::procedures::recovery::menu::{self, BackupFound, Choice, Choices, Findings, Way};
use crate::session::act::{act, act_on, given};
use crate::session::act_options::{ActOptions, Parameters};
use crate::session::calls::shelf;
use crate::session::misplaced::{UnknownService, require_known};
use crate::session::remembered::{self, last_record};
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure, marked_runs};
use crate::transport::Transport;
use crate::ui::prompt::Prompt;
use crate::ui::recover_view::{self, Listing};
use crate::ui::{Format, can_ask};

pub(super) async fn guided(context: &Context, options: &ActOptions) -> Result<Exit, Failure> {
    if context.ui.manner.format == Format::Nagios {
        return Err(Failure::usage("`recover` has no nagios output").hint("etcdops health -o nagios"));
    }
    let (settings, transport) = context.connected().await?;
    let cluster = &settings.cluster;
    announce_check(context, &cluster.name);
    let hosts: Vec<&Host> = cluster.hosts.iter().collect();
    let (mut found, left) = join(
        menu::find(cluster, &transport, settings.look_timeout()),
        leftovers::ask(&hosts, &transport, settings.look_timeout()),
    )
    .await;
    if let Some(proxy) = found.evidence.observed.hidden_by_proxy() {
        return Err(Failure::refused(format!("cannot recover {}: {proxy}", cluster.name)).hint(USE_MEMBERS));
    }
    let members = last_record(&cluster.name).map(|record| record.members).unwrap_or_default();
    let voters = found.evidence.recall(cluster, &members);
    let around = Circumstances { now: context.now(), inventory: settings.knows_hosts, voters };
    found.evidence.lost = remembered::compare(context, &settings, &found.evidence.observed, found.evidence.keys());
    let mut health = verdict(&found.evidence, &settings.cluster, around);
    let backups = backups(context, &settings, &found, &transport).await;
    context.ui.status(None);
    let record = last_record(&settings.cluster.name);
    let fallen = found.revision_drop(record.as_ref()).filter(|_| !needs_recovery(&health, &found));
    let mut choices = match fallen {
        Some(fallen) => found.ways_to_old_data(fallen, &settings.cluster, &backups),
        None => found.choices(&settings.cluster, &backups, record.as_ref()),
    };
    if fallen.is_some() || needs_recovery(&health, &found) {
        refuse_wrong_services(&found, options, &cluster.name)?;
        let least = fallen.map_or(0, |fallen| fallen.now);
        if let Some(backup) = found.upgrade_backup(&transport).await.filter(|(_, backup)| backup.copy.revision > least)
        {
            let (known, store) = (found.known(record.as_ref()), shelf_of(cluster).unwrap_or_default());
            found.offer_upgrade_backup(&mut choices, &backup, cluster, (&known, &store), context.now());
        }
    }
    choices.leave_out(&recent_failures(context, &settings.cluster.name));
    add_cluster_flags(context, &mut choices);
    if context.ui.is_json() {
        recover_view::json(&context.ui, &settings.cluster, (health.verdict, health.quorum), &found, &choices);
    }
    if let Some(fallen) = fallen {
        context.ui.warn(&format!(
            "{} is serving, but its revision fell from {} to {}. It was wiped or restored from a backup.",
            settings.cluster.name, fallen.highest, fallen.now
        ));
    } else if !needs_recovery(&health, &found) {
        health.with_library(&found.evidence, &shelf_of(cluster).unwrap_or_default(), context.now());
        return Ok(report_no_recovery(context, &cluster.name, &health, &found));
    } else if !context.ui.is_json() {
        context.ui.say(&format!("{} {}.", cluster.name, predicate(health.verdict)));
    }
    if context.ui.is_json() {
        return Ok(Exit::Refused);
    }
    // `--plan-out` and `--manual` need a choice, and `--yes` takes the one without loss.
    let only_lists = options.plan
        && options.plan_out.is_none()
        && !options.manual
        && !(options.yes && choices.without_loss().is_some());
    let listing = if can_ask() && !options.yes && !only_lists { Listing::Menu } else { Listing::Commands };
    context.ui.say("");
    context.ui.data(&recover_view::render(&context.ui, &found, &choices, listing));
    // A run that has not ended blocks every other one: it is reported before any question.
    marked_runs::refuse_if_unfinished(&marked_runs::find(context, &left, &transport).await)?;
    drop(transport);
    if only_lists {
        if choices.possible().next().is_some() {
            context.ui.say("Add --plan to one of these commands to see its plan.");
        }
        return Ok(Exit::Done);
    }
    match choose(context, options, &choices).await? {
        Some(choice) => carry_out(context, options, choice).await,
        None => Ok(Exit::Refused),
    }
}

/// The options would be based on the data directories of other services.
fn refuse_wrong_services(found: &Findings, options: &ActOptions, cluster: &str) -> Result<(), Failure> {
    let is_moved = options.accept.iter().any(|name| name == SERVICE_MOVED);
    let wrong = found.wrong_services.iter().filter(|one| !is_moved || one.wrong != Wrong::ServiceOfStopped);
    let unknown: Vec<UnknownService> = wrong.map(|one| UnknownService::of(one, cluster)).collect();
    require_known("find the data directory", &unknown)
}

/// On a terminal the state of the cluster replaces this line.
fn announce_check(context: &Context, cluster: &str) {
    let checking = recover_view::checking(cluster);
    if context.ui.screen.live {
        context.ui.status(Some(&checking));
    } else if !context.ui.is_json() {
        context.ui.say(&checking);
    }
}

fn add_cluster_flags(context: &Context, choices: &mut menu::Choices) {
    choices.better = choices.better.take().map(|text| context.ui.with_cluster_flags(&text));
    for choice in &mut choices.all {
        choice.command = context.ui.with_cluster_flags(&choice.command);
        choice.anyway = choice.anyway.as_ref().map(|command| context.ui.with_cluster_flags(command));
    }
}

/// The newest verified backups that a recovery can use. An unreadable library is reported, and does not end the search.
async fn backups(
    context: &Context,
    settings: &Settings,
    found: &Findings,
    transport: &dyn Transport,
) -> Vec<BackupFound> {
    let shelf = shelf(transport, ADDING).await.unwrap_or_else(|error| {
        context.ui.warn(&error.to_string());
        Shelf::default()
    });
    let shelf = off_site::with_copies(context, settings, transport, shelf).await;
    let known = found.known(last_record(&settings.cluster.name).as_ref());
    BackupFound::of(&shelf, &settings.cluster, &known, context.now())
}

/// A rejected login hides the leader, which is no sign that the quorum is lost.
fn needs_recovery(health: &Health, found: &Findings) -> bool {
    let is_locked_out = found.evidence.login_failure.is_some() && health.verdict == ClusterVerdict::Unknown;
    health.may_need_recovery() && !is_locked_out
}

fn report_no_recovery(context: &Context, cluster: &str, health: &Health, found: &Findings) -> Exit {
    let ui = &context.ui;
    let mut grave = health.report.problems().filter(|problem| problem.severity == Severity::Critical);
    if let Some(problem) = grave.next() {
        ui.warn(&problem.text);
        ui.hint(&problem.hint);
        return if health.verdict == ClusterVerdict::Unknown { Exit::Unknown } else { Exit::Degraded };
    }
    ui.say(&recover_view::nothing_to_recover(cluster, health.verdict));
    // Without credentials no login fails, so a lost password does not show in the verdict.
    if found.copies.iter().any(|(_, copy)| copy.as_ref().is_ok_and(|copy| copy.auth)) {
        ui.hint(&lost_password_hint());
    }
    if health.verdict == ClusterVerdict::Healthy {
        return Exit::Done;
    }
    ui.hint("etcdops health");
    Exit::Degraded
}

/// Asks for the way. With `--yes` a way that loses nothing is taken without a question.
async fn choose<'a>(
    context: &Context,
    options: &ActOptions,
    choices: &'a Choices,
) -> Result<Option<&'a Choice>, Failure> {
    let open: Vec<&Choice> = choices.possible().collect();
    if open.is_empty() {
        return Ok(None);
    }
    // If a recovery without loss is possible, no other one is proposed.
    let recommended = choices.recommended.map(|at| choices.all[at].command.clone());
    let first = recommended
        .or_else(|| {
            choices.better.as_ref().map(|_| "follow the advice above, or run one of the listed commands".to_owned())
        })
        .or_else(|| open.iter().find(|choice| choice.way == Way::Salvage).map(|choice| choice.command.clone()))
        .unwrap_or_else(|| "run one of the listed commands".to_owned());
    if options.yes {
        if let Some(choice) = choices.without_loss() {
            return Ok(Some(choice));
        }
        return Err(
            Failure::refused("--yes does not choose an option that may lose data; nothing was changed").hint(first)
        );
    }
    match Prompt::new(&context.ui).choose(recover_view::question(choices), &recover_view::menu_rows(choices)).await {
        Err(_) => Err(Failure::refused("cannot prompt: stdin is not a terminal; nothing was changed").hint(first)),
        Ok(None) => Err(Failure::new(Exit::Declined, "declined; nothing was changed")),
        Ok(Some(at)) => Ok(Some(open[at])),
    }
}

fn with_options(act: ActOptions) -> RecoverArgs {
    RecoverArgs { act, ..RecoverArgs::default() }
}

async fn carry_out(context: &Context, options: &ActOptions, choice: &Choice) -> Result<Exit, Failure> {
    let mut options = options.clone();
    let more = |given: &mut Vec<String>, wanted: &[String]| {
        let new: Vec<String> = wanted.iter().filter(|word| !given.contains(word)).cloned().collect();
        given.extend(new);
    };
    more(&mut options.dead, &choice.dead);
    more(&mut options.accept, &choice.accept);
    let from = choice.from.clone().unwrap_or_default();
    match choice.way {
        Way::Start => act(context, &options, "recover-start", Parameters::new()).await,
        Way::PutBack => {
            let parameters = given([("hosts", json!(from)), ("of_cluster", json!(choice.of_cluster))]);
            act(context, &options, "recover-put-back", parameters).await
        }
        Way::FromCopy => from_copy::run(context, &with_options(options), &from).await,
        Way::Salvage => {
            let hosts: Vec<String> = from.split(',').map(str::to_owned).collect();
            salvage::run(context, &with_options(options), &hosts).await
        }
        Way::FromSurvivor => act(context, &options, "recover-from-survivor", parameter("survivor", &from)).await,
        Way::FromBackup => {
            let parameters = given([("backup", json!(from))]);
            let runbook = if choice.v2 { "recover-from-v2-backup" } else { "recover-from-backup" };
            let (settings, transport) = context.connected().await?;
            let found = shelf_of(&settings.cluster)?;
            if found.find(&from).is_none() {
                drop(transport);
                return from_backup(context, &with_options(options), &from).await;
            }
            context.ensure_key(&settings, &transport, found.find(&from)).await?;
            act_on(context, &options, &settings, &transport, (runbook, &parameters)).await?;
            Ok(Exit::Done)
        }
    }
}
