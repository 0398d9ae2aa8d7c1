//! Quota problems: the database is full, nearly full, or below its quota with the alarm still raised.

use super::name;
use crate::base::hint::{Command, Hint, etcdops};
use crate::base::humanize::and_list;
use crate::base::size::format_bytes;
use crate::cluster::observed::MemberState;
use crate::findings::problem::{Code, Problem, critical, warning};
use crate::host::settings::quota::{self, DEFAULT_QUOTA};
use crate::observe::Evidence;

/// From this part of the quota on, in percent, a database is nearly full.
const NEARLY: u64 = 80;

/// The default size limit of a request. etcd refuses a write that would exceed the quota, so a full database can be this much smaller.
const LARGEST_REQUEST: u64 = 1536 << 10;

/// Compacts, defragments, and disarms the alarm.
fn free_space_hint() -> Hint {
    etcdops("defrag").arg("--compact").into()
}

/// Disarms alarms whose cause is gone.
pub(super) fn disarm() -> Command {
    etcdops("alarms disarm")
}

/// One member's database compared with its quota.
struct QuotaUse<'a> {
    member: &'a MemberState,
    size: u64,
    /// The size in bytes after a defragmentation; the present size if a version does not report it.
    in_use: u64,
    quota: u64,
    /// The member did not report its quota.
    assumed: bool,
}

impl<'a> QuotaUse<'a> {
    fn of(evidence: &Evidence, member: &'a MemberState) -> Option<Self> {
        let size = member.db_size?;
        let known = quota(evidence, member);
        Some(Self {
            member,
            size,
            in_use: member.db_size_in_use.unwrap_or(size),
            quota: known.unwrap_or(DEFAULT_QUOTA).max(1),
            assumed: known.is_none(),
        })
    }

    fn percent(&self, part: u64) -> u64 {
        u64::try_from(u128::from(part) * 100 / u128::from(self.quota)).unwrap_or(u64::MAX)
    }

    fn describe_quota(&self) -> String {
        let quota = format_bytes(self.quota);
        if self.assumed { format!("an assumed default quota of {quota}") } else { format!("the quota of {quota}") }
    }
}

/// The member's quota, if known. That of another member is taken if need be, because members are usually configured alike.
fn quota(evidence: &Evidence, state: &MemberState) -> Option<u64> {
    if state.db_quota.is_some() {
        return state.db_quota;
    }
    if let Some(service) = evidence.service_of(state) {
        return Some(quota::parse_effective_quota(service.setting(quota::SETTING)));
    }
    evidence.observed.members.iter().find_map(|other| other.db_quota)
}

fn list_quota_usage(evidence: &Evidence) -> impl Iterator<Item = QuotaUse<'_>> {
    let members = evidence.observed.members.iter().filter(|state| state.member.is_some());
    members.filter_map(|state| QuotaUse::of(evidence, state))
}

/// Whether the next write is refused, even if no alarm is raised yet.
pub(crate) fn is_full(evidence: &Evidence) -> bool {
    // Only for members that do not report their alarms.
    let has_refused = |usage: &QuotaUse<'_>| {
        let is_close = usage.size.saturating_add(LARGEST_REQUEST.min(usage.quota / 2)) >= usage.quota;
        usage.member.alarms.is_none() && is_close && evidence.refused_writes.contains(&usage.member.endpoint)
    };
    list_quota_usage(evidence).any(|usage| !usage.assumed && (usage.size >= usage.quota || has_refused(&usage)))
}

pub(super) fn is_nearly_full(evidence: &Evidence, state: &MemberState) -> bool {
    QuotaUse::of(evidence, state).is_some_and(|usage| usage.percent(usage.size) > NEARLY)
}

/// The alarm NOSPACE, or a database that raises it at the next write.
pub(super) fn full(evidence: &Evidence, raised_by: Option<&str>) -> Option<Problem> {
    if raised_by.is_none() && !is_full(evidence) {
        return None;
    }

    let by = raised_by.map_or_else(String::new, |by| format!(" The NOSPACE alarm was {by}."));
    let fullest = list_quota_usage(evidence).max_by_key(|usage| usage.percent(usage.size));
    let Some(usage) = fullest else {
        return Some(critical(
            Code::DatabaseFull,
            format!("The cluster refuses all writes because the database is full.{by}"),
            free_space_hint(),
        ));
    };

    let sizes = format!("{} of {}", format_bytes(usage.size), usage.describe_quota());
    if raised_by.is_some() && !usage.assumed && usage.percent(usage.size) <= NEARLY {
        return Some(critical(
            Code::AlarmStale,
            format!(
                "The cluster refuses all writes until its alarm is disarmed. The database is no longer full ({sizes}).{by}"
            ),
            disarm(),
        ));
    }

    if let Some(problem) = report_lower_quota(evidence, &usage, &by) {
        return Some(problem);
    }

    let mut steps = free_space_hint();
    if usage.percent(usage.in_use) > NEARLY {
        steps = steps.line(more_quota(&usage));
    }
    Some(critical(
        Code::DatabaseFull,
        format!("The cluster refuses all writes because the database is full. It uses {sizes}.{by}"),
        steps,
    ))
}

/// The problem if the database is full only because this member has a lower quota than another one.
fn report_lower_quota(evidence: &Evidence, usage: &QuotaUse<'_>, raised_by: &str) -> Option<Problem> {
    let roomiest = list_quota_usage(evidence).filter(|other| !other.assumed).max_by_key(|other| other.quota)?;
    if usage.assumed || roomiest.quota == u64::MAX || roomiest.percent(usage.size) > NEARLY {
        return None;
    }

    let [size, own, other] = [usage.size, usage.quota, roomiest.quota].map(format_bytes);
    let text = format!(
        "The cluster refuses all writes because the database is full on {}. It uses {size} of a quota of {own} there, and the quota of {} is {other}.{raised_by}",
        name(usage.member),
        name(roomiest.member),
    );
    let raise = etcdops("settings set").arg(quota::format_argument(roomiest.quota));
    Some(critical(Code::DatabaseFull, text, raise))
}

fn more_quota(usage: &QuotaUse<'_>) -> Hint {
    let raise = etcdops("settings set").arg(quota::format_doubled_argument(usage.quota.max(usage.size / 4 * 3)));
    Hint::text("If that frees too little, delete keys or raise the quota.").otherwise(Hint::when("To raise it", raise))
}

/// Members whose database is nearly full, in one line with the fullest one's numbers.
pub(super) fn nearly_full(evidence: &Evidence) -> Option<Problem> {
    let near: Vec<QuotaUse<'_>> =
        list_quota_usage(evidence).filter(|usage| usage.percent(usage.size) > NEARLY).collect();
    let fullest = near.iter().max_by_key(|usage| (usage.percent(usage.in_use), usage.size))?;
    let names: Vec<String> = near.iter().map(|usage| name(usage.member)).collect();
    let percent = fullest.percent(fullest.size);
    let in_use = fullest.percent(fullest.in_use);
    let mut hint = free_space_hint();
    if in_use > NEARLY {
        hint = hint.line(more_quota(fullest));
    }
    Some(warning(
        Code::DatabaseNearlyFull,
        format!(
            "The database of {} is {percent}% full. It takes {} ({} in use) of {}. A full database refuses all writes.",
            and_list(&names),
            format_bytes(fullest.size),
            format_bytes(fullest.in_use),
            fullest.describe_quota(),
        ),
        hint,
    ))
}
