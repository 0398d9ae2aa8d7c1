//! `etcdops settings`: the effective settings of all members. `set` and `unset` run the runbook `change-settings`.

use serde_json::json;

use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::base::join::join_all;
use crate::base::suggest::closest_match;
use crate::cluster::observed::Observed;
use crate::host::service::ServiceState;
use crate::observe::{Depth, observe};
use crate::op::{self, CallError};
use crate::procedures::certs::enable;
use crate::procedures::settings::change::{Change, flag_name};
use crate::procedures::settings::effective::{self, Effective, Inspected};
use crate::session::act::{non_empty_parameters, plan_and_run};
use crate::session::input::act_options::ActOptions;
use crate::session::input::hosts::select_hosts;
use crate::session::{Context, Exit, Failure};
use crate::transport::query_host;
use crate::ui::health_view::render_not_checked;
use crate::ui::settings_view;

#[derive(Clone, Debug, clap::Args)]
pub struct SettingsArgs {
    #[command(subcommand)]
    pub command: Option<SettingsCommand>,
    #[command(flatten)]
    pub list: ListArgs,
}

#[derive(Clone, Debug, clap::Args)]
pub struct ListArgs {
    /// Show only these settings
    #[arg(value_name = "SETTING")]
    pub names: Vec<String>,
    /// Also show names, URLs, paths and all defaults
    #[arg(long)]
    pub all: bool,
}

#[derive(Clone, Debug, clap::Subcommand)]
pub enum SettingsCommand {
    /// List the settings of all members (default)
    List(ListArgs),
    /// Change settings on all members with a rolling restart
    Set {
        /// Settings by their flag names, such as quota-backend-bytes=8GiB
        #[arg(value_name = "SETTING=VALUE", required = true)]
        settings: Vec<String>,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Reset settings to their defaults with a rolling restart
    Unset {
        /// Settings by their flag names
        #[arg(value_name = "SETTING", required = true)]
        names: Vec<String>,
        #[command(flatten)]
        options: ChangeOptions,
    },
}

#[derive(Clone, Debug, clap::Args)]
pub struct ChangeOptions {
    /// Roll back a member that is not healthy DURATION after its restart
    #[arg(long, value_name = "DURATION", default_value = "5m")]
    pub start_timeout: Span,
    #[command(flatten)]
    pub act: ActOptions,
}

pub async fn run(context: &Context, args: &SettingsArgs) -> Result<Exit, Failure> {
    match &args.command {
        None => show(context, &args.list).await,
        Some(SettingsCommand::List(args)) => show(context, args).await,
        Some(SettingsCommand::Set { settings, options }) => change(context, settings, &[], options).await,
        Some(SettingsCommand::Unset { names, options }) => change(context, &[], names, options).await,
    }
}

async fn change(context: &Context, set: &[String], unset: &[String], options: &ChangeOptions) -> Result<Exit, Failure> {
    if let Err(rejection) = Change::parse(set, unset) {
        let exit = if rejection.is_usage { Exit::Usage } else { Exit::Refused };
        let what = format!("cannot change the settings: {}", rejection.reason);

        // The refusal needs no inventory. One only improves the hint.
        if !rejection.is_usage
            && let Ok(settings) = context.settings().await
            && set.iter().any(|assignment| enable::is_enabling_tls(assignment, &settings.cluster))
        {
            return Err(Failure::new(exit, what).hint(etcdops("certs enable")));
        }
        return Err(Failure::new(exit, what).maybe_hint(rejection.hint));
    }
    let parameters = [("set", json!(set)), ("unset", json!(unset)), ("start_timeout", json!(options.start_timeout))];
    plan_and_run(context, &options.act, "change-settings", non_empty_parameters(parameters)).await
}

async fn show(context: &Context, args: &ListArgs) -> Result<Exit, Failure> {
    let (settings, transport, timeout) = context.load_and_connect_timed().await?;
    let hosts = select_hosts(&settings, &[])?;
    let ui = &context.ui;

    ui.set_status(Some("Reading settings"));
    let inspections = hosts
        .iter()
        .map(async |host| (host.name.as_str(), query_host(&host.name, op::InspectService, &transport, timeout).await));
    let (observed, services) =
        tokio::join!(observe(&settings.cluster, &transport, timeout, Depth::Brief), join_all(inspections));
    ui.set_status(None);
    let (members, not_checked) = collect_inspected(&observed, &services);
    if members.is_empty() {
        let causes = not_checked.iter().map(|(host, reason)| format!("{host}: {reason}")).collect();
        let failure = Failure::new(Exit::Unknown, "cannot read the settings of any member");
        return Err(Failure { causes, ..failure }.hint(etcdops("config check")));
    }

    let shown = select(effective::of(&members), &args.names, args.all || ui.is_json())?;
    if ui.is_json() {
        ui.json(&settings_view::build_document(&settings.cluster.name, &shown, &not_checked));
        return Ok(Exit::Done);
    }

    ui.data(&settings_view::build_table(&shown).render(ui.paint(), ui.screen.stdout_columns));
    let gaps: Vec<String> = not_checked.iter().map(|(host, reason)| format!("settings of {host} ({reason})")).collect();
    if let Some(lines) = render_not_checked(ui, &gaps) {
        ui.data(&format!("\n{lines}"));
    }

    if args.names.is_empty() && !args.all {
        ui.info("\nFor names, URLs, paths and all defaults, add --all.");
    }
    for warning in settings_view::list_warnings(&shown) {
        ui.warn(&warning);
    }
    if shown.iter().any(|setting| setting.differs) {
        ui.hint(Hint::when("to give all members the same value", etcdops("settings set").placeholder("NAME=VALUE")));
    }
    Ok(Exit::Done)
}

/// The members whose settings were read, and the reasons for everything that is missing. Spare hosts are left out.
fn collect_inspected<'a>(
    observed: &Observed,
    services: &'a [(&'a str, Result<ServiceState, CallError>)],
) -> (Vec<Inspected<'a>>, Vec<(String, String)>) {
    let mut members = Vec::new();
    let mut not_checked = Vec::new();
    for (host, service) in services {
        let row = observed.on_host(host).filter(|row| row.member.is_some());
        if row.is_none() && observed.member_list_known {
            continue;
        }

        let gap = match service {
            Err(error) => Some(error.message.clone()),
            Ok(service) if !service.unit.exists => service.missing_unit_error(),
            Ok(service) => {
                members.push(Inspected {
                    host,
                    service,
                    version: row.and_then(|row| row.version).or(service.software.version),
                });
                service
                    .process
                    .read_error
                    .clone()
                    .or_else(|| service.config.find_doubt_about_start().map(ToString::to_string))
            }
        };
        if let Some(reason) = gap {
            not_checked.push(((*host).to_owned(), reason));
        }
    }

    let unknown_members =
        observed.members.iter().filter(|row| row.host.is_none()).filter_map(|row| row.member.as_ref());
    not_checked.extend(unknown_members.map(|member| (member.name.clone(), "not in the inventory".to_owned())));
    (members, not_checked)
}

fn select(mut settings: Vec<Effective>, names: &[String], all: bool) -> Result<Vec<Effective>, Failure> {
    let names: Vec<String> = names.iter().map(|name| flag_name(name)).collect();
    if let Some(missing) = names.iter().find(|name| settings.iter().all(|setting| setting.name != **name)) {
        let known = settings.iter().map(|setting| setting.name.as_str()).chain(["set", "unset"]);
        let hint = closest_match(missing, known).map(|near| Hint::text(format!("did you mean `{near}`?")));
        let hint = hint.unwrap_or_else(|| etcdops("settings").arg("--all").into());
        return Err(Failure::usage(format!("no member has a setting `{missing}`")).hint(hint));
    }
    settings.retain(|one| if names.is_empty() { all || one.is_notable() } else { names.contains(&one.name) });
    Ok(settings)
}
