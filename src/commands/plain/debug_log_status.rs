//! `etcdops debug-log status` as a table. It only reads, so it records no run.

use crate::base::hint::etcdops;
use crate::observe::{Depth, observe};
use crate::op::query::HOST_QUERY_TIMEOUT;
use crate::procedures::health::log_levels::{self, Until};
use crate::session::connection::misplaced;
use crate::session::input::hosts::select_hosts;
use crate::session::{Context, Exit, Failure};
use crate::ui::health_view;

/// The runbook that provides the command's arguments and its JSON output.
pub(super) const RUNBOOK: &str = "debug-log-status";

const GOAL: &str = "read the log level";

/// Refuses hosts whose service is unknown. The runbook would report that etcd does not run there.
pub(super) async fn require_services(context: &Context, named: &[String]) -> Result<(), Failure> {
    let (settings, transport) = context.load_and_connect().await?;
    let hosts = select_hosts(&settings, named)?;
    let unknown = misplaced::find_unknown_services(context, &settings, &transport, &hosts, !named.is_empty()).await;
    misplaced::require_known_services(GOAL, &unknown)
}

/// Shows the named hosts, or all hosts that have a member.
pub(super) async fn run(context: &Context, named: &[String]) -> Result<Exit, Failure> {
    let (settings, transport) = context.load_and_connect().await?;
    let mut hosts = select_hosts(&settings, named)?;
    let observed = observe(&settings.cluster, &transport, settings.query_timeout(), Depth::Brief).await;
    let has_member = |host: &str| observed.on_host(host).is_some_and(|state| state.member.is_some());
    if named.is_empty() && hosts.iter().any(|host| has_member(&host.name)) {
        hosts.retain(|host| has_member(&host.name));
    }

    let asked: Vec<&str> = hosts.iter().map(|host| host.name.as_str()).collect();
    let (mut found, unknown) = tokio::join!(
        log_levels::ask(&asked, &transport, settings.timeout.unwrap_or(HOST_QUERY_TIMEOUT)),
        misplaced::find_unknown_services(context, &settings, &transport, &hosts, !named.is_empty())
    );
    found.retain(|(host, _)| unknown.iter().all(|one| one.host != *host));

    let ui = &context.ui;
    if !found.is_empty() {
        ui.data(&health_view::log_levels::render(ui, &found, context.now()));
    }

    let mut exit = Exit::Done;
    for (host, logging) in &found {
        match logging {
            Ok(logging) if logging.until == Some(Until::RevertFailed) => {
                ui.hint(etcdops("debug-log off").arg(host));
            }
            Ok(_) => {}
            Err(error) => {
                ui.warn(&error.to_string());
                if !error.is_unreachable() {
                    exit = Exit::Refused;
                }
            }
        }
    }

    misplaced::require_known_services(GOAL, &unknown)?;
    Ok(exit)
}
