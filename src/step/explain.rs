//! Explains why a member is unhealthy, from its unit and the log of its last start. A [`Sign`] is a known log message
//! pattern. [`Investigation`] also uses the recent logs of the member's peers.

mod investigation;
mod line;
mod measured;
mod peers;
pub mod pod;
mod schemes;

use crate::base::hint::{Hint, etcdops};
use crate::base::quote::quote;
use crate::cluster::host::ServiceKind;
use crate::cluster::observed::{MemberState, Symptom};
use crate::cluster::version::Version;
use crate::findings::Check;
use crate::host::service::signs::{
    self, Fact, PORT_IN_USE, READY, START_TIMED_OUT, STOP_TIMED_OUT, STOPPING, Sign, When, logs_command, start_command,
    then_start,
};
use crate::host::service::{Absence, ActiveState, DirectoryObstacle, Repair, ServiceState, SetupFailure};
use crate::host::settings::next_start::{DuplicateSettings, SharedPort};

pub use self::investigation::{Investigation, MemberEvidence};
use self::line::{extract_message, is_fatal, match_sign};
use self::measured::{describe_needed_version, describe_repaired, explain_repair};
pub use crate::host::service::signs::{HOST, MEMBER, Reason, SINGLE_HOST};

/// A reason and its remedy. `{host}` and `{member}` stay as placeholders, so that equal explanations of several hosts can be combined.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explanation {
    pub text: String,
    pub hint: Hint,
    pub reason: Reason,
    /// The fault stays until someone repairs it, so waiting does not help.
    pub is_permanent: bool,
    /// The log line or the measurement that shows the cause, as a sentence without a full stop.
    pub evidence: Option<String>,
}

/// Lines that systemd logs for any failed unit, regardless of the cause.
const GENERIC_LINES: &[&str] = &[
    "Failed to start ",
    "Main process exited, ",
    "Failed with result ",
    "Scheduled restart job, ",
    "Start request repeated too quickly",
];

/// Finds the newest log line that matches a known pattern and is still relevant.
fn find_known_sign(service: &ServiceState) -> Option<(&'static Sign, &str)> {
    let is_starting = service.unit.active == ActiveState::Activating;
    let is_alive = service.is_active() && service.process.main_pid.is_some() && !service.has_just_crashed();
    // If systemd could not run etcd, the lines in etcd's own log file are those of an earlier start.
    if let Some(SetupFailure { status_line, reason }) = service.find_setup_failure() {
        let sign = match_sign(status_line, is_starting).or_else(|| match_sign(reason, is_starting));
        if let Some(sign) = sign {
            return Some((sign, reason));
        }
    }
    let mut got_ready = false;
    let mut was_stopped = false;
    service.last_finished_log().iter().rev().find_map(|line| {
        got_ready |= line.contains(READY);
        was_stopped |= STOPPING.iter().any(|pattern| line.contains(pattern));
        let applies = |sign: &&Sign| match sign.when {
            When::Always => true,
            When::Starting => is_starting && !got_ready,
            When::Exited => !got_ready && !was_stopped && !is_alive,
            When::ExitedOrRunning => !got_ready && !was_stopped,
        };
        match_sign(line, is_starting).filter(applies).map(|sign| (sign, line.as_str()))
    })
}

/// Whether the log shows a known fault that still allows recovery from this host.
pub fn logs_recoverable_fault(service: &ServiceState) -> bool {
    find_known_sign(service).is_some_and(|(sign, _)| !sign.rules_out_host)
}

/// Whether only the log says why etcd cannot start on this host, and no measurement can confirm it.
pub fn is_cause_only_logged(service: &ServiceState) -> bool {
    let is_measured = find_repair_of_member(service).is_some() || find_cause_on_disk(service, false).is_some();
    let logged = find_known_sign(service).map(|(sign, _)| sign);
    !is_measured && logged.is_some_and(|sign| sign.reason == Reason::CannotStart && sign.fact.is_none())
}

/// Whether the fault that ended etcd is measured to be gone.
pub fn is_logged_fault_repaired(service: &ServiceState) -> bool {
    find_known_sign(service).is_some_and(|(sign, line)| describe_repaired(sign, line, service).is_some())
}

/// Whether etcd has logged that its version cannot join, and the installed one can join a cluster of this version.
pub fn is_join_version_repaired(service: &ServiceState, cluster_version: Version) -> bool {
    let was_rejected = find_known_sign(service).is_some_and(|(sign, _)| sign.fact == Some(Fact::ClusterVersion));
    was_rejected && service.software.version.is_some_and(|installed| installed.series() == cluster_version.series())
}

/// Builds the explanation for a log line that matched `sign`.
fn from_sign(sign: &Sign, line: &str, service: &ServiceState, is_new: bool) -> Explanation {
    let evidence = Some(format!("Log: {}", extract_message(line)));
    if let Some(now) = describe_repaired(sign, line, service) {
        let text = format!("{}, but {now}", sign.text.split(". ").next().unwrap_or_default());
        if !service.is_down() {
            let hint = etcdops("restart").arg(HOST).into();
            return Explanation { text, hint, reason: sign.reason, is_permanent: false, evidence };
        }
        return Explanation { evidence, ..new_explanation(Reason::Stopped, text, start_command()) };
    }
    if sign.fact == Some(Fact::FreeSpace)
        && let Some(volume) = service.list_volumes().into_iter().find(|volume| !volume.has_space_for_wal())
    {
        return explain_repair(Repair::Disk(volume));
    }

    // The log line names only one of the settings that the text lists.
    let is_listed = sign.fact == Some(Fact::DuplicateSettings) && DuplicateSettings::find(&service.config).is_some();
    let evidence = evidence.filter(|_| !is_listed);

    let (text, hint) = match sign.reason {
        // The host has a member with a new ID, but etcd runs with the old ID from its data directory or from initial-cluster.
        Reason::Removed if !is_new => {
            ("etcd starts with the ID of a member that was removed".to_owned(), signs::replace_command().into())
        }
        _ => interpret_sign(sign, line, service),
    };
    Explanation { text, hint, reason: sign.reason, is_permanent: sign.is_permanent, evidence }
}

/// What a sign means on this host, and the remedy.
fn interpret_sign(sign: &Sign, line: &str, service: &ServiceState) -> (String, Hint) {
    if sign.fact == Some(Fact::DuplicateSettings)
        && let Some(duplicates) = DuplicateSettings::find(&service.config)
    {
        return (duplicates.to_string(), then_start("Remove these variables on {host}"));
    }

    let own = SharedPort::find(|key| service.config.value(key)).filter(|_| sign.fragments == [PORT_IN_USE]);
    match own {
        Some(shared) => {
            let hint = then_start("Use a separate port for each setting on {host}");
            (format!("the configuration has a port conflict ({shared})"), hint)
        }
        None => (sign.text.to_owned(), fill_service_hint(&(sign.hint)(), line, service)),
    }
}

/// The sender of SIGKILL, if it ended etcd: systemd after a timeout, the kernel for lack of memory, or an unknown one.
pub fn describe_kill(service: &ServiceState) -> Option<&'static str> {
    let logged = |pattern: &str| service.logs.last.iter().any(|line| line.contains(pattern));
    if service.process.exit_status != Some(137) {
        return None;
    }
    Some(if logged(STOP_TIMED_OUT) {
        "systemd had to kill etcd because it did not stop in time"
    } else if logged(START_TIMED_OUT) {
        "systemd killed etcd because it was not ready in time"
    } else if logged("oom-kill") {
        "the kernel killed etcd (out of memory)"
    } else {
        "etcd was killed"
    })
}

/// The cause if SIGKILL has ended etcd under a memory limit, or repeatedly. systemd does not log an OOM kill in a container.
fn find_oom_kill(service: &ServiceState) -> Option<Explanation> {
    let logged = |pattern: &str| service.last_finished_log().iter().any(|line| line.contains(pattern));
    let was_killed = service.process.exit_status == Some(137) || service.has_just_crashed() && logged("status=137/");
    if !was_killed || STOPPING.into_iter().chain([STOP_TIMED_OUT, START_TIMED_OUT]).any(logged) {
        return None;
    }
    let text = match service.config.container.as_ref().and_then(|container| container.memory_limit.as_ref()) {
        Some(limit) => format!("etcd was killed, probably at the memory limit of its container (--memory {limit})"),
        None if service.hit_start_limit() || service.unit.restarts > 1 && service.is_active() => {
            "etcd keeps being killed, probably because it runs out of memory".to_owned()
        }
        None => return None,
    };
    let hint = then_start("Raise the memory limit of etcd on {host} or free memory there")
        .line("`journalctl -k` on {host} shows whether the OOM killer ran.");
    Some(new_explanation(Reason::CannotStart, text, hint))
}

/// Describes etcd's exit status, its last log message, and the cause if known.
pub fn describe_exit(service: &ServiceState, host: &str) -> String {
    describe_exit_template(service).replace(HOST, &quote(host))
}

/// Like [`describe_exit`], with `{host}` as a placeholder.
fn describe_exit_template(service: &ServiceState) -> String {
    let mut status = service.process.exit_status.map_or_else(String::new, |status| format!(" with status {status}"));
    if service.hit_start_limit() {
        status.push_str(" and hit systemd's start limit");
    }
    if let Some(cause) = find_oom_kill(service).filter(|_| find_known_sign(service).is_none()) {
        return format!("{status}: {}", cause.text);
    }
    let newest_first = || service.last_finished_log().iter().rev().map(|line| line.trim());
    let is_specific = |line: &&str| !line.is_empty() && !GENERIC_LINES.iter().any(|pattern| line.contains(pattern));
    // The lines after a panic are only its stack trace.
    let fatal = newest_first().find(|line| is_fatal(line));
    match (find_known_sign(service), fatal.or_else(|| newest_first().find(is_specific))) {
        (Some((sign, line)), _) => {
            format!("{status}: {}. Log: {}", interpret_sign(sign, line, service).0, extract_message(line))
        }
        (None, Some(line)) if service.process.exit_status != Some(0) => {
            format!("{status}. The cause is unknown. Last log line: {}", extract_message(line))
        }
        (None, Some(line)) => format!("{status}. Last log line: {}", extract_message(line)),
        (None, None) => status,
    }
}

/// Whether etcd is running and its port accepts connections, but it does not respond.
pub fn is_hung(state: &MemberState, service: &ServiceState) -> bool {
    state.symptom() == Some(Symptom::Silent)
        && service.unit.active == ActiveState::Active
        && service.process.main_pid.is_some()
}

/// The cause that the files on the host or the log of the last start show.
pub fn specific_cause(service: &ServiceState, is_new: bool) -> Option<Explanation> {
    let repair = find_repair_of_member(service).map(explain_repair);
    repair.or_else(|| find_cause_on_host(service, is_new)).or_else(|| find_oom_kill(service))
}

fn find_cause_on_host(service: &ServiceState, is_new: bool) -> Option<Explanation> {
    find_cause_on_disk(service, is_new).or_else(|| logged_cause(service, is_new))
}

/// The measured fault that keeps a member with data from starting. No repair of the host brings back lost data.
pub fn find_repair_of_member(service: &ServiceState) -> Option<Repair> {
    let repair = service.find_repair().filter(|_| service.describe_missing_data().is_none())?;
    let is_lost = find_cause_on_host(service, false).is_some_and(|cause| cause.reason.is_lost());
    (!is_lost).then_some(repair)
}

/// The cause that the log of the last start shows.
fn logged_cause(service: &ServiceState, is_new: bool) -> Option<Explanation> {
    find_known_sign(service).map(|(sign, line)| from_sign(sign, line, service, is_new))
}

/// The hint with the names of one member in place of its template variables.
pub fn fill_member_hint(hint: &Hint, host: &str, member: &str) -> Hint {
    hint.fill(HOST, &[host]).fill(SINGLE_HOST, &[host]).fill(MEMBER, &[member])
}

/// Replaces `{data}`, `{user}`, `{data version}` and `{previous version}`.
fn fill_service_hint(hint: &Hint, line: &str, service: &ServiceState) -> Hint {
    let data = service.storage.data_dir.as_deref().unwrap_or("/var/lib/etcd");
    let user = service.unit.user.as_deref().unwrap_or("root");
    let previous = match service.software.version {
        Some(installed) => format!("etcd {}.{}", installed.major, installed.minor.saturating_sub(1)),
        None => "the previous minor version of etcd".to_owned(),
    };

    hint.fill("{data}", &[data])
        .fill_text("{user}", user)
        .fill_text("{data version}", &describe_needed_version(line, service))
        .fill_text("{previous version}", &previous)
}

fn new_explanation(reason: Reason, text: impl Into<String>, hint: impl Into<Hint>) -> Explanation {
    Explanation { text: text.into(), hint: hint.into(), reason, is_permanent: false, evidence: None }
}

/// Why the member on this host does not work. `is_new`: the host has never had a member. `None`: etcd is running, and its last log lines have
/// no known sign.
pub fn explain(service: &ServiceState, is_new: bool) -> Option<Explanation> {
    if service.changes.fenced {
        let hint = if is_new {
            etcdops("add-member").arg(SINGLE_HOST).into()
        } else {
            Hint::when("Find the run that set the fence", etcdops("runs list"))
                .otherwise(Hint::when("If that run was abandoned", etcdops("recover").arg("--start")))
        };
        return Some(new_explanation(Reason::Fenced, "etcd is fenced and cannot start", hint));
    }

    if let Some(absence) = service.find_absence() {
        let reason = if absence == Absence::ManifestMissing { Reason::CannotStart } else { Reason::NotInstalled };
        return Some(new_explanation(reason, absence.text(), absence.hint()));
    }

    if let Some(cause) = specific_cause(service, is_new) {
        return Some(cause);
    }

    let no_container =
        service.config.missing_container_error().filter(|_| service.kind == ServiceKind::StandaloneContainer);
    if let Some(blocked) = service.config.blocked.as_ref().or(no_container.as_ref()) {
        return Some(new_explanation(
            Reason::CannotStart,
            blocked.message.clone(),
            Hint::repair(format!("On {{host}}: {}", blocked.remedy)),
        ));
    }
    if let Some(unit) = &service.unit.masked {
        return Some(new_explanation(
            Reason::CannotStart,
            "the unit is masked",
            Hint::repair(format!("On {HOST}: systemctl unmask {unit}")).line(Hint::after("Then run", start_command())),
        ));
    }
    if !service.unit.exists {
        return Some(new_explanation(
            Reason::CannotStart,
            "the etcd unit was not found on the host",
            etcdops("config check"),
        ));
    }

    let recent_logs = || Hint::from(logs_command().args(["--since", "5m"]));
    if service.start_timed_out() {
        return Some(new_explanation(
            Reason::CrashLoop,
            "etcd keeps exceeding the start timeout of systemd. Either it cannot reach the other members, or its database is large",
            recent_logs().line("For a large database, raise TimeoutStartSec= in the unit on {host}."),
        ));
    }
    if service.is_restarting() || service.has_just_crashed() {
        return Some(new_explanation(
            Reason::CrashLoop,
            format!("etcd keeps crashing{}", describe_exit_template(service)),
            recent_logs().line(Hint::text("Fix the cause").and_run(start_command())),
        ));
    }

    if service.is_active() {
        return None;
    }
    Some(explain_stopped(service, is_new))
}

/// A cause that the files on the host show more exactly than etcd's log does.
fn find_cause_on_disk(service: &ServiceState, is_new: bool) -> Option<Explanation> {
    if service.process.main_pid.is_some() || service.is_active() && !service.is_restarting() {
        return None;
    }
    if let Some(cause) = explain_missing_directory(service, is_new) {
        return Some(cause);
    }

    let unusable =
        service.find_unusable_file(Check::DataFiles).or_else(|| service.find_unusable_file(Check::Certificates));
    if let Some(fault) = unusable {
        let hint = Hint::repair(format!("On {HOST}: {}", fault.remedy)).line(Hint::after("Then run", start_command()));
        return Some(new_explanation(Reason::CannotStart, format!("etcd cannot start: {fault}"), hint));
    }
    if let Some(address) = service.lost_listen_address() {
        let text = format!("etcd is set to listen on {address}, but the host does not have that address");
        let hint = service.advise_address_change(address, None).line(Hint::after("Then run", start_command()));
        return Some(new_explanation(Reason::CannotStart, text, hint));
    }

    // Every failed start in an empty directory leaves a database, so another cause in the log comes first.
    if is_new || logged_cause(service, is_new).is_some_and(|cause| cause.reason != Reason::DataLost) {
        return None;
    }

    let directory = missing_data_dir(service, is_new)?;
    let files = service.start_environment.needs.stored.as_ref()?;
    let has = files.describe_missing().filter(|_| files.has_db || !files.wal.is_empty())?;
    let text = format!("etcd is not running, and the data directory {directory} has {has}");
    Some(new_explanation(Reason::DataLost, text, signs::advise_replacing_empty_member()))
}

/// The cause if a member's volume or its whole data directory is gone. The log only has a missing path or a denied `mkdir`.
fn explain_missing_directory(service: &ServiceState, is_new: bool) -> Option<Explanation> {
    let directory = missing_data_dir(service, is_new).filter(|_| !is_new)?;
    if let Some(obstacle @ DirectoryObstacle::NotMounted { .. }) = &service.storage.directories.obstacle {
        let remedy = obstacle.remedy(service.unit.user.as_deref().unwrap_or("root"));
        let hint = Hint::repair(format!("On {HOST}: {remedy}")).line(Hint::after("Then run", start_command()));
        return Some(new_explanation(Reason::CannotStart, obstacle.text(), hint));
    }
    let text = format!("etcd cannot start, and the data directory {directory} does not exist");
    let is_needed = service.find_setup_failure().is_some() || service.storage.directories.lacks(directory);
    (!service.storage.data_dir_exists && is_needed)
        .then(|| new_explanation(Reason::DataLost, text, signs::advise_replacing_empty_member()))
}

/// The explanation for an inactive unit without a known sign in its log.
fn explain_stopped(service: &ServiceState, is_new: bool) -> Explanation {
    if service.unit.active == ActiveState::Deactivating {
        let hint = Hint::when("Check again in a few seconds", etcdops("health"));
        return new_explanation(Reason::Stopped, "etcd is stopping or restarting", hint);
    }
    if let Some(directory) = missing_data_dir(service, is_new) {
        let text = format!("etcd is not running, and the data directory {directory} holds no data");
        return new_explanation(Reason::DataLost, text, signs::advise_replacing_empty_member());
    }
    if let Some(killed) = describe_kill(service) {
        return new_explanation(Reason::Stopped, killed, start_command());
    }

    let text = match service.process.exit_status.filter(|status| *status != 0) {
        Some(_) if service.unit.active == ActiveState::Failed => {
            format!("etcd exited{}", describe_exit_template(service))
        }
        Some(status) => format!("etcd exited with status {status}"),
        None => format!("etcd is stopped (unit {})", service.unit.active),
    };

    if service.hit_start_limit() {
        return new_explanation(
            Reason::Stopped,
            text,
            Hint::when("Find the cause", logs_command()).line(Hint::text("Fix the cause").and_run(start_command())),
        );
    }
    new_explanation(Reason::Stopped, text, start_command())
}

/// etcd is set to join an existing cluster.
pub fn is_set_to_join(service: &ServiceState) -> bool {
    service.setting("initial-cluster-state") == Some("existing")
}

/// The data directory, if it lacks the database or the WAL, and etcd is not a new member (`is_new`) that is set to join.
pub fn missing_data_dir(service: &ServiceState, is_new: bool) -> Option<&str> {
    let joins = is_new && is_set_to_join(service);
    service.storage.data_dir.as_deref().filter(|_| service.describe_missing_data().is_some() && !joins)
}

#[cfg(test)]
mod tests;
