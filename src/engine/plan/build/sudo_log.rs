//! Warns if sudo's I/O log will store a secret or a database. Sites enable that log deliberately, so nothing avoids it.

use std::collections::BTreeSet;

use serde_json::Value;

use super::Builder;
use crate::base::humanize::and_list;
use crate::cluster::host::{Become, Shell};
use crate::engine::plan::types::PlannedCall;
use crate::op;
use crate::op::host::SudoIoLog;
use crate::step::Invocation;
use crate::step::effects::{BackupEffect, DataEffect, FileEffect, SettingsEffect};

const DATABASE: &str = "the whole database";
const SECRETS: &str = "the runbook's secrets";
const PRIVATE_KEYS: &str = "new private keys";

#[derive(Clone, Copy)]
enum Direction {
    ToHost,
    FromHost,
}

/// Confidential content that passes through sudo.
struct Transfer {
    host: String,
    direction: Direction,
    content: &'static str,
}

impl Transfer {
    fn is_stored_in(&self, log: SudoIoLog) -> bool {
        match self.direction {
            Direction::ToHost => log.has_input,
            Direction::FromHost => log.has_output,
        }
    }
}

impl Builder<'_> {
    pub(super) fn warn_of_sudo_log(&mut self) {
        if !self.refusals.is_empty() {
            return;
        }

        let mut hosts = BTreeSet::new();
        let mut contents = BTreeSet::new();
        for transfer in self.planned_calls().flat_map(list_transfers) {
            // A failed query gets a warning of its own.
            if self.uses_sudo(&transfer.host)
                && let Ok(log) = self.observations.query_host(&transfer.host, op::InspectSudo)
                && transfer.is_stored_in(*log)
            {
                hosts.insert(transfer.host);
                contents.insert(transfer.content);
            }
        }

        if !hosts.is_empty() {
            let hosts = and_list(&Vec::from_iter(hosts));
            let contents = and_list(&Vec::from_iter(contents));
            self.warn_once(format!("The I/O log of sudo on {hosts} will store {contents}, unencrypted."));
        }
    }

    fn uses_sudo(&self, name: &str) -> bool {
        let host = self.request.cluster.host(name).filter(|_| !self.request.is_dead(name));
        host.is_some_and(|host| host.elevate == Become::Sudo && host.shell != Shell::Pod)
    }
}

fn list_transfers(call: &PlannedCall) -> Vec<Transfer> {
    let effects = call.effects();
    let mut transfers = Vec::new();
    let mut add =
        |host: &str, direction, content| transfers.push(Transfer { host: host.to_owned(), direction, content });

    if let Some(BackupEffect::Salvages { from }) = &effects.backups {
        for host in from {
            add(host, Direction::FromHost, DATABASE);
        }
    }
    let Some(host) = &call.host else { return transfers };

    let is_upload = matches!(effects.files, Some(FileEffect::Uploads(_)));
    match &effects.backups {
        Some(BackupEffect::Decrypts(_)) if is_upload => add(host, Direction::ToHost, DATABASE),
        Some(BackupEffect::CopiesDataDir | BackupEffect::Fetches | BackupEffect::MovesOldData) => {
            add(host, Direction::FromHost, DATABASE);
        }
        _ => {}
    }
    match &effects.data {
        Some(DataEffect::Stages { into: Some(_), .. }) => add(host, Direction::ToHost, DATABASE),
        Some(DataEffect::Stages { into: None, .. }) => add(host, Direction::FromHost, DATABASE),
        Some(DataEffect::SendsDataDir { to }) => {
            add(host, Direction::FromHost, DATABASE);
            add(to, Direction::ToHost, DATABASE);
        }
        _ => {}
    }

    if matches!(effects.settings, Some(SettingsEffect::WritesTlsFiles { has_key: true })) {
        add(host, Direction::ToHost, PRIVATE_KEYS);
    }
    if call.guard.iter().chain(&call.done_when).chain(&call.expect).chain([&*call.action]).any(has_secrets) {
        add(host, Direction::ToHost, SECRETS);
    }
    transfers
}

fn has_secrets(invocation: &Invocation) -> bool {
    invocation.with.get("secrets").and_then(Value::as_object).is_some_and(|secrets| !secrets.is_empty())
}
