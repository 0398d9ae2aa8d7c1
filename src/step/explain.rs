//! Explains why a member does not work, from its unit and its last log lines.

mod signs;

use crate::base::hint::{Command, Hint, etcdops};
use crate::base::quote::quote;
use crate::host::service::ServiceSeen;
use crate::host::settings::next_start::SharedPort;

use self::signs::{ID_MISMATCH, PORT_IN_USE, REFUSED, SIGNS, Sign};

/// The template variable for the host of a member. It stands for all hosts that share an explanation.
pub const HOST: &str = "{host}";
/// The template variable for the host in a command that takes only one.
pub const SINGLE_HOST: &str = "{single host}";
/// The template variable for the name of a member.
pub const MEMBER: &str = "{member}";

/// Why a member does not work, as far as its host shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    Stopped,
    Fenced,
    /// The data is intact, but a fault on the host stops etcd.
    CannotStart,
    CrashLoop,
    PeersUnreachable,
    DatabaseCorrupt,
    /// The data directory is empty, or unusable for another reason than a corrupt database.
    DataLost,
    Removed,
}

impl Reason {
    /// Whether a restart cannot help, because the data or the membership is lost.
    pub fn is_lost(self) -> bool {
        matches!(self, Self::DatabaseCorrupt | Self::DataLost | Self::Removed)
    }
}

/// A reason and its remedy. `{host}` and `{member}` stay as placeholders, so that equal explanations of several hosts can be combined.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explanation {
    pub text: String,
    pub hint: Hint,
    pub reason: Reason,
}

/// Lines that systemd logs for every unit, whatever the reason for its end.
const GENERIC_LINES: &[&str] = &[
    "Failed to start ",
    "Main process exited, ",
    "Failed with result ",
    "Scheduled restart job, ",
    "Start request repeated too quickly",
];

/// Logged when a client asks for more than its role allows.
const DENIED_TO_CLIENTS: [&str; 2] = ["auth: permission denied", "etcdserver: permission denied"];

/// The newest log line with a known sign, and the sign.
fn known_sign(service: &ServiceSeen) -> Option<(&'static Sign, &str)> {
    // Faults of other members, such as a refused certificate or a foreign cluster ID, do not end etcd. But they can block its start for ever.
    let is_starting = service.active == "activating";
    // Only members connect to an etcd that is starting, not clients.
    let is_refused = |line: &str| is_starting && line.contains(REFUSED);
    let of_others = |line: &str| {
        line.contains("rejected connection") && !is_refused(line)
            || line.contains(ID_MISMATCH) && !is_starting
            || DENIED_TO_CLIENTS.iter().any(|words| line.contains(words))
    };
    let mut own = service.last_log.iter().rev().filter(|line| !of_others(line));
    own.find_map(|line| {
        let matches = |sign: &&Sign| sign.words.iter().all(|word| line.contains(word));
        SIGNS.iter().find(matches).map(|sign| (sign, line.as_str()))
    })
}

/// What a sign means on this host, and the remedy.
fn meaning(sign: &Sign, service: &ServiceSeen) -> (String, Hint) {
    let own = SharedPort::find(|key| service.config.value(key)).filter(|_| sign.words == [PORT_IN_USE]);
    match own {
        Some(shared) => {
            let hint = then_start("Use a separate port for each setting on {host}");
            (format!("the configuration has a port conflict ({shared})"), hint)
        }
        None => (sign.text.to_owned(), filled(&(sign.hint)(), service)),
    }
}

/// The sender of SIGKILL, if it ended etcd: systemd after a timeout, the kernel for lack of memory, or an unknown one.
pub fn killed(service: &ServiceSeen) -> Option<&'static str> {
    let logged = |words: &str| service.last_log.iter().any(|line| line.contains(words));
    if service.exit_status != Some(137) {
        return None;
    }
    Some(if logged("State 'stop-sigterm' timed out. Killing.") {
        "systemd had to kill etcd because it did not stop in time"
    } else if logged("start operation timed out") {
        "systemd killed etcd because it was not ready in time"
    } else if logged("oom-kill") {
        "the kernel killed etcd (out of memory)"
    } else {
        "etcd was killed"
    })
}

/// How etcd ended: its exit status, its last message, and the meaning if known.
pub fn how_it_ended(service: &ServiceSeen, host: &str) -> String {
    ending(service).replace(HOST, &quote(host))
}

/// [`how_it_ended`], with `{host}` as a placeholder.
fn ending(service: &ServiceSeen) -> String {
    let status = service.exit_status.map_or_else(String::new, |status| format!(" with status {status}"));
    let plain = |line: &str| message_in_json(line).unwrap_or_else(|| line.to_owned());
    let newest_first = || service.last_log.iter().rev().map(|line| line.trim());
    let is_specific = |line: &&str| !line.is_empty() && !GENERIC_LINES.iter().any(|words| line.contains(words));
    // The lines after a panic are only its stack trace.
    let fatal = newest_first().find(|line| is_fatal(line));
    match (known_sign(service), fatal.or_else(|| newest_first().find(is_specific))) {
        (Some((sign, line)), _) => {
            format!("{status}: {}. Log: {}", meaning(sign, service).0, plain(line))
        }
        (None, Some(line)) => format!("{status}. Last log line: {}", plain(line)),
        (None, None) => status,
    }
}

/// Whether the program ended itself with this message.
fn is_fatal(line: &str) -> bool {
    let marks = ["panic: ", "fatal error: "];
    marks.iter().any(|mark| line.starts_with(mark))
        || line.contains(r#""level":"fatal""#)
        || line.contains(r#""level":"panic""#)
}

/// The message in a log line of etcd 3.5 or later, which are JSON.
fn message_in_json(line: &str) -> Option<String> {
    let line: serde_json::Value = serde_json::from_str(line).ok()?;
    let part = |name: &str| line.get(name)?.as_str();
    let message = part("msg")?;
    Some(part("error").map_or_else(|| message.to_owned(), |error| format!("{message}: {error}")))
}

/// The data is intact, but an obstacle on the host prevents a start, such as a full disk or a missing file.
pub fn is_hindered(service: &ServiceSeen) -> bool {
    known_sign(service).is_some_and(|(sign, _)| !sign.reason.is_lost())
}

/// etcd has ended because of damaged pages in its database.
pub fn has_damaged_database(service: &ServiceSeen) -> bool {
    known_sign(service).is_some_and(|(sign, _)| sign.reason == Reason::DatabaseCorrupt)
}

/// The remedy for the newest known line of its log.
pub fn cure(service: &ServiceSeen, host: &str) -> Option<String> {
    let hint = meaning(known_sign(service)?.0, service).1;
    Some(for_member(&hint, host, host).to_string())
}

/// The hint with the names of one member in place of its template variables.
pub fn for_member(hint: &Hint, host: &str, member: &str) -> Hint {
    hint.fill(HOST, &[host]).fill(SINGLE_HOST, &[host]).fill(MEMBER, &[member])
}

/// Replaces `{data}` and `{user}`.
fn filled(hint: &Hint, service: &ServiceSeen) -> Hint {
    let data = service.data_dir.as_deref().unwrap_or("/var/lib/etcd");
    let user = service.user.as_deref().unwrap_or("root");
    hint.fill("{data}", &[data]).fill_text("{user}", user)
}

fn start() -> Command {
    etcdops("start").arg(HOST)
}

fn logs() -> Command {
    etcdops("logs").arg(HOST)
}

/// A manual repair, followed by the start of etcd.
fn then_start(repair: impl Into<Hint>) -> Hint {
    Hint::when(repair.into() + ", then run", start())
}

fn because(reason: Reason, text: impl Into<String>, hint: impl Into<Hint>) -> Explanation {
    Explanation { text: text.into(), hint: hint.into(), reason }
}

/// Why the member on this host does not work. `is_new`: the host has never had a member. `None`: etcd is running, and its last log lines have
/// no known sign.
pub fn explain(service: &ServiceSeen, is_new: bool) -> Option<Explanation> {
    if service.fenced {
        let hint = if is_new {
            etcdops("add-member").arg(SINGLE_HOST).into()
        } else {
            Hint::when("Find the run that set the fence", etcdops("runs list"))
                .line(Hint::when("If that run was abandoned", etcdops("recover").arg("--start")))
        };
        return Some(because(Reason::Fenced, "etcd is fenced and cannot start", hint));
    }
    if let Some((sign, _)) = known_sign(service) {
        let (text, hint) = meaning(sign, service);
        return Some(Explanation { text, hint, reason: sign.reason });
    }
    if let Some(blocked) = &service.config.blocked {
        return Some(because(Reason::CannotStart, blocked.says.clone(), format!("On {{host}}: {}", blocked.remedy)));
    }
    if let Some(unit) = &service.masked {
        return Some(because(
            Reason::CannotStart,
            "the unit is masked",
            Hint::text(format!("On {HOST}: systemctl unmask {unit}")).line(Hint::when("Then run", start())),
        ));
    }
    if !service.exists {
        return Some(because(Reason::CannotStart, "the etcd unit was not found on the host", etcdops("config check")));
    }
    let recent_logs = || Hint::from(logs().args(["--since", "5m"]));
    if service.start_timed_out() {
        return Some(because(
            Reason::CrashLoop,
            "etcd keeps exceeding the start timeout of systemd. Either it cannot reach the other members, or its database is large",
            recent_logs().line("For a large database, raise TimeoutStartSec= in the unit on {host}."),
        ));
    }
    if service.is_restarting() {
        return Some(because(
            Reason::CrashLoop,
            format!("etcd keeps crashing{}", ending(service)),
            recent_logs().line(then_start("Fix the cause")),
        ));
    }
    if service.is_active() {
        return None;
    }
    Some(stopped(service, is_new))
}

/// The explanation for an inactive unit without a known sign in its log.
fn stopped(service: &ServiceSeen, is_new: bool) -> Explanation {
    if service.active == "deactivating" {
        let hint = Hint::when("Check again in a few seconds", etcdops("health"));
        return because(Reason::Stopped, "etcd is stopping or restarting", hint);
    }
    if let Some(directory) = missing_data_dir(service, is_new) {
        return Explanation {
            text: format!("etcd is not running, and the data directory {directory} holds no data"),
            hint: signs::replace_empty(),
            reason: Reason::DataLost,
        };
    }
    if let Some(killed) = killed(service) {
        return because(Reason::Stopped, killed, start());
    }
    let text = match service.exit_status.filter(|status| *status != 0) {
        Some(_) if service.active == "failed" => format!("etcd exited{}", ending(service)),
        Some(status) => format!("etcd exited with status {status}"),
        None => format!("etcd is stopped (unit {})", service.active),
    };
    because(Reason::Stopped, text, start())
}

/// etcd is set to join an existing cluster.
pub fn is_to_join(service: &ServiceSeen) -> bool {
    service.setting("initial-cluster-state") == Some("existing")
}

/// The data directory, if its data is missing: it is empty, and etcd is not a new member (`is_new`) that is set to join.
pub fn missing_data_dir(service: &ServiceSeen, is_new: bool) -> Option<&str> {
    let empty = service.data_dir_empty || !service.data_dir_exists;
    let joins = is_new && is_to_join(service);
    service.data_dir.as_deref().filter(|_| empty && !joins)
}

#[cfg(test)]
mod tests;
