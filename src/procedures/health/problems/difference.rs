//! Members that hold different data, and the alarm CORRUPT. The majority shows which member is wrong; the alarm may name a good one.

use super::space::disarm;
use super::{Evidence, and_list};
use crate::base::counted::counted;
use crate::base::hint::{Command, Hint, etcdops};
use crate::findings::problem::{Code, Problem, critical};
use crate::observe::compare::{Comparison, EqualMembers};
use crate::observe::losses::Lost;

/// `raised_by`: the members that raised the alarm CORRUPT, if there is one.
pub(super) fn problem(evidence: &Evidence, raised_by: Option<&str>) -> Option<Problem> {
    let alarm = raised_by.map(|by| format!("The cluster refuses all writes because of a CORRUPT alarm ({by})"));
    let found = evidence.compared.as_ref().filter(|found| !found.groups.is_empty());
    let Some(found) = found else {
        return alarm.map(|alarm| {
            critical(
                Code::AlarmCorrupt,
                format!(
                    "{alarm}. The corrupt member is unknown{}. The alarm can name a healthy member.",
                    why_not(evidence)
                ),
                Hint::when("To compare the data of all members", etcdops("health").arg("--deep")),
            )
        });
    };
    let found = with_names(evidence, found);
    if !found.differs() {
        let missing: Vec<&str> = found.unknown.iter().map(|(place, _)| place.as_str()).collect();
        let alarm = alarm?;
        return Some(if missing.is_empty() {
            critical(
                Code::AlarmStale,
                format!(
                    "{alarm}. All members have the same data at revision {}, so the alarm can be disarmed.",
                    found.revision
                ),
                disarm(),
            )
        } else {
            critical(
                Code::AlarmCorrupt,
                format!(
                    "{alarm}. The reachable members have the same data, but {} could not be compared.",
                    and_list(&missing)
                ),
                each(&etcdops("replace-member"), missing).line(disarm()),
            )
        });
    }
    // A lost revision is a problem of its own, which names the members that still have the data.
    let mut findings = evidence.findings();
    if alarm.is_none() && findings.any(|finding| matches!(finding.lost, Lost::Revision { .. })) {
        return None;
    }
    let before = alarm.map_or_else(String::new, |alarm| format!("{alarm}. "));
    let (text, mut hint) = difference(&found, raised_by.is_some());
    if raised_by.is_some() {
        hint = hint.line(disarm());
    }
    Some(critical(Code::DataDiffers, format!("{before}{text}"), hint))
}

fn why_not(evidence: &Evidence) -> String {
    let unknown = evidence.compared.iter().flat_map(|found| &found.unknown).next();
    unknown.map_or_else(String::new, |(place, why)| format!(" ({place}: {why})"))
}

/// The comparison with the names that commands take: hosts, or member names if the inventory has no host for them.
fn with_names(evidence: &Evidence, found: &Comparison) -> Comparison {
    let mut named = found.clone();
    let compared = named.groups.iter_mut().flat_map(|group| &mut group.places);
    for place in compared.chain(named.unknown.iter_mut().map(|(place, _)| place)) {
        let mut rows = evidence.observed.members.iter().filter(|seen| seen.host.is_none());
        let member = rows.find(|seen| seen.endpoint == *place).and_then(|seen| seen.member.as_ref());
        if let Some(member) = member.filter(|member| member.started()) {
            place.clone_from(&member.name);
        }
    }
    named
}

fn difference(found: &Comparison, has_alarm: bool) -> (String, Hint) {
    let cold_backup = etcdops("backup").arg("--offline");
    let restore = etcdops("recover").arg("--from-backup");
    let at =
        if found.by_revision { "after the same changes".to_owned() } else { format!("at revision {}", found.revision) };
    let held = |group: &EqualMembers| {
        let keys = counted(group.store.keys, "key", "keys");
        let places = group.places.join(", ");
        if found.by_revision {
            return format!("{places} ({keys}, revision {})", group.store.revision);
        }
        format!("{places} ({keys}, hash {:08x})", group.store.hash)
    };
    let Some((most, others)) = found.majority() else {
        let all: Vec<String> = found.groups.iter().map(held).collect();
        let places = found.groups.iter().flat_map(|group| &group.places);
        return (
            format!("The members have different data {at}, and no majority agrees: {}.", all.join("; ")),
            Hint::text("Back up every member first.")
                .line(each(&cold_backup, places))
                .line(Hint::when("Find the backup with the correct data", etcdops("backups list")))
                .line(Hint::when("Restore that backup", restore.placeholder("NAME"))),
        );
    };
    let odd: Vec<String> = others.iter().map(held).collect();
    let places = others.iter().flat_map(|group| &group.places);
    let text =
        format!("The data of {} differs from the majority {at}. The majority is {}.", and_list(&odd), held(most));
    let replace = each(&etcdops("replace-member"), places);
    let more = found.with_more();
    if more.is_empty() {
        return (text, replace);
    }
    // A copy of the minority is suspect during an alarm, so a recovery does not select it by default.
    let restore = if has_alarm { restore.placeholder("NAME") } else { restore };
    (
        format!("{text} The majority lacks keys that the minority has."),
        Hint::text("Back up the minority first. It may have the only copy of these keys.")
            .line(each(&cold_backup, more))
            .line(Hint::when("To restore that backup", restore))
            .line(Hint::when("To keep the data of the majority instead", replace)),
    )
}

/// The command for each of these members, one on each line: it takes only one.
fn each(command: &Command, places: impl IntoIterator<Item = impl AsRef<str>>) -> Hint {
    places.into_iter().map(|place| command.clone().arg(place)).collect()
}
