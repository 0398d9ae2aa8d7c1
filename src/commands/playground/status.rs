//! `etcdops playground status`.

use std::path::Path;

use serde_json::{Value, json};

use super::{Launcher, failure};
use crate::base::clock::rfc3339;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::observed::Observed;
use crate::playground::{self, MemberResponse, Status, layout};
use crate::session::last_known::remembered;
use crate::session::{Exit, Failure};
use crate::ui::paint::Tone;
use crate::ui::table::{Cell, Column, Table};

pub(super) async fn run(launcher: &Launcher<'_>) -> Result<Exit, Failure> {
    let ui = &launcher.context.ui;
    let root = launcher.root;
    let Some(mut status) = playground::status(root).map_err(|error| failure(&error))? else {
        return Err(Failure::refused("no playground found").hint(etcdops("playground up")));
    };
    status.state = status.state.with_last_members(&remembered::read_last_known_state(layout::CLUSTER).members);
    let transport = playground::connect(root, &status.state);
    let observed = playground::query_members(root, &status.state, &transport).await;
    let responses = playground::member_responses(root, &status.state, &observed);
    if ui.is_json() {
        ui.json(&status_json(root, &status, &responses));
    } else {
        ui.data(&status_table(&status, &responses).render(ui.paint(), ui.screen.stdout_columns));
    }
    let exit = verdict(&observed, &responses);
    if exit != Exit::Done {
        let health = launcher.describe("health");
        ui.hint(
            Hint::when("to bring hosts and members back", etcdops("playground up"))
                .line(format!("for details: {health}")),
        );
    }
    Ok(exit)
}

fn verdict(observed: &Observed, responses: &[(String, MemberResponse)]) -> Exit {
    let all_healthy = responses
        .iter()
        .all(|(_, response)| matches!(response, MemberResponse::Healthy { .. } | MemberResponse::NoMember));
    match (observed.quorum_verified, all_healthy) {
        (true, true) => Exit::Done,
        (true, false) => Exit::Degraded,
        (false, _) => Exit::NoQuorum,
    }
}

fn status_table(status: &Status, responses: &[(String, MemberResponse)]) -> Table {
    let mut table = Table::new([
        Column::Name("HOST"),
        Column::Name("PROCESS"),
        Column::Number("PID"),
        Column::Name("ENDPOINT"),
        Column::Name("VERSION"),
        Column::Prose("MEMBER"),
    ]);

    for (host, (_, response)) in status.hosts.iter().zip(responses) {
        let (member, version, tone) = match response {
            MemberResponse::Healthy { role, version } => (format!("healthy, {role}"), version.as_str(), Tone::Good),
            MemberResponse::Unhealthy(reason) => (reason.clone(), "", Tone::Bad),
            MemberResponse::NoProcess => ("not running".to_owned(), "", Tone::Bad),
            MemberResponse::PoweredOff => ("host is powered off".to_owned(), "", Tone::Bad),
            MemberResponse::NoMember if host.is_powered_off => {
                ("none, host is powered off".to_owned(), "", Tone::Plain)
            }
            MemberResponse::NoMember => ("none (spare)".to_owned(), "", Tone::Plain),
        };
        table.row([
            Cell::new(&host.host),
            Cell::new(host.process.to_string()),
            Cell::new(host.pid.map_or_else(String::new, |pid| pid.to_string())),
            Cell::new(&host.client_url),
            Cell::new(version),
            Cell::toned(member, tone),
        ]);
    }
    table
}

fn status_json(root: &Path, status: &Status, responses: &[(String, MemberResponse)]) -> Value {
    let hosts = status.hosts.iter().zip(responses).map(|(host, (_, response))| {
        let (healthy, role, cause) = match response {
            MemberResponse::Healthy { role, .. } => (Some(true), Some(role), None),
            MemberResponse::Unhealthy(reason) => (Some(false), None, Some(reason.as_str())),
            MemberResponse::NoProcess => (Some(false), None, Some("its process does not run")),
            MemberResponse::PoweredOff => (Some(false), None, Some("its host is powered off")),
            MemberResponse::NoMember => (None, None, None),
        };
        json!({
            "host": host.host, "process": host.process, "pid": host.pid, "endpoint": host.client_url,
            "healthy": healthy, "role": role, "cause": cause, "powered_off": host.is_powered_off,
        })
    });
    json!({
        "schema": "etcdops/playground-status/v1",
        "cluster": layout::CLUSTER,
        "folder": root,
        "etcd": status.state.etcd,
        "version": status.state.version,
        "created": rfc3339(status.state.created),
        "hosts": hosts.collect::<Vec<_>>(),
    })
}
