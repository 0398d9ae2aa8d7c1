//! The repair where no measurement has found the cause: what has changed on a host is put back.

use super::explain::{Explanation, Reason, explain, is_cause_only_logged};
use crate::base::hint::Hint;
use crate::base::humanize::and_list;
use crate::cluster::description::{Difference, Reference, Topic};
use crate::cluster::version::Version;
use crate::host::service::{ActiveState, ServiceState};
use crate::host::settings::catalog;

/// With more changes than this, the repair names their files instead.
const MAX_NAMED_CHANGES: usize = 3;

/// The changes on a host that probably keep its member from working.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PutBack {
    /// What to do on the host, as a clause.
    pub action: String,
    /// Otherwise the running etcd notices the repair.
    pub needs_start: bool,
    /// The data is probably still in its old place.
    pub hides_data: bool,
    /// It only differs from other hosts, which it may always have.
    pub is_guess: bool,
}

impl PutBack {
    /// `None`: nothing suspect has changed, or the host has a fault with a repair of its own.
    pub fn find(host: &str, service: &ServiceState, differences: &[Difference]) -> Option<Self> {
        let is_cause = |difference: &&Difference| {
            difference.host == host
                && difference.is_suspect
                && difference.is_in_effect
                && !is_put_back(difference, service)
                && !is_upgrade(difference)
        };
        let mut suspects: Vec<&Difference> = differences.iter().filter(is_cause).collect();
        if !service.is_down() {
            suspects.retain(|difference| !is_tuning(difference));
        }
        if suspects.is_empty() || service.changes.fenced || has_moved(&suspects) {
            return None;
        }

        // A new place of the data also changes its owner and its mode.
        let hides_data = suspects.iter().any(|difference| difference.moves_data());
        if hides_data {
            suspects.retain(|difference| difference.moves_data());
        }

        // A change since the last healthy start is more exact than a log line. A new version rejects old settings too.
        let is_guess = suspects.iter().any(|difference| matches!(difference.reference, Reference::Hosts(_)));
        let was_upgraded = differences.iter().any(|difference| difference.host == host && is_upgrade(difference));
        let outranks_log = !is_guess && !was_upgraded && is_cause_only_logged(service);

        let cause = explain(service, false).filter(|_| !outranks_log);
        let explains_loss = hides_data && cause.as_ref().is_none_or(|cause| cause.reason == Reason::DataLost);
        let has_own_repair = service.start_error().is_some() || cause.is_some_and(|cause| is_known(&cause, service));
        if has_own_repair && !explains_loss {
            return None;
        }

        Some(Self {
            action: describe_action(&suspects, service),
            needs_start: service.is_down() || suspects.iter().any(|difference| difference.topic.is_read_at_start()),
            hides_data,
            is_guess,
        })
    }

    /// The repair on hosts that all need it.
    pub fn repair(&self, hosts: &str) -> Hint {
        Hint::repair(format!("On {hosts}, {}", self.action))
    }
}

/// Whether the cause needs no guess, because it has a repair or no repair of the host can help.
fn is_known(cause: &Explanation, service: &ServiceState) -> bool {
    match cause.reason {
        Reason::CrashLoop | Reason::PeersUnreachable | Reason::LinkFails => false,
        Reason::Stopped => service.unit.active != ActiveState::Failed && service.start_not_attempted().is_none(),
        reason => reason.is_lost() || cause.hint.has_repair(),
    }
}

/// Whether a setting can only matter to the start of etcd or to its requests, but not to its connections.
fn is_tuning(difference: &Difference) -> bool {
    const OF_CONNECTIONS: [&str; 9] =
        ["auth", "cert", "cipher", "crl", "heartbeat", "streams", "timeout", "tls", "whitelist"];
    difference.topic == Topic::Setting
        && catalog::find_structural(&difference.name).is_none()
        && !OF_CONNECTIONS.iter().any(|word| difference.name.contains(word))
}

/// A host that has lost an address and has other URLs too was moved on purpose.
fn has_moved(suspects: &[&Difference]) -> bool {
    suspects.iter().any(|difference| difference.topic == Topic::Addresses)
        && suspects.iter().any(|difference| difference.topic == Topic::Setting && difference.name.ends_with("-urls"))
}

/// A newer etcd may have converted the data, so that the earlier version cannot start with it.
fn is_upgrade(difference: &Difference) -> bool {
    let [old, new] = [&difference.old, &difference.new].map(|value| value.to_string().parse::<Version>().ok());
    difference.topic == Topic::Version && new > old
}

/// Whether only the running process still has the changed setting.
fn is_put_back(difference: &Difference, service: &ServiceState) -> bool {
    let next = service.config.setting_for(&difference.name);
    let next = next.map(|setting| catalog::kind_of(&difference.name).normalize(setting));
    let is_outdated = service.at_next_start.contains_key(&service.config.key_for(&difference.name));
    difference.topic == Topic::Setting && is_outdated && next.is_none_or(|next| next == difference.old.to_string())
}

fn describe_action(suspects: &[&Difference], service: &ServiceState) -> String {
    let mut clauses = list_distinct(suspects.iter().map(|difference| difference.describe_repair()));
    let files = list_distinct(suspects.iter().filter_map(|difference| difference.file.clone()));
    if clauses.len() > MAX_NAMED_CHANGES && !files.is_empty() {
        let elsewhere = suspects.iter().filter(|difference| difference.file.is_none());
        clauses = vec![format!("revert the listed changes in {}", files.join(" and "))];
        clauses.extend(elsewhere.map(|difference| difference.describe_repair()));
    }

    // A mount over the files of a running etcd would hide them.
    if suspects.iter().any(|difference| difference.moves_data()) && service.is_active() {
        clauses.insert(0, "stop etcd".to_owned());
    }
    if files.iter().any(|file| service.unit.file.as_ref() == Some(file) || service.unit.drop_ins.contains(file)) {
        clauses.push("run `systemctl daemon-reload`".to_owned());
    }
    and_list(&clauses)
}

fn list_distinct(texts: impl Iterator<Item = String>) -> Vec<String> {
    let mut distinct = Vec::new();
    for text in texts {
        if !distinct.contains(&text) {
            distinct.push(text);
        }
    }
    distinct
}
