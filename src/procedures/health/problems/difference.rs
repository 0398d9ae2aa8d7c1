//! Members that hold different data, and the alarm CORRUPT. The majority shows which member is wrong; the alarm may name a good one.

use super::space::disarm;
use super::{Evidence, sides};
use crate::backup_list::BackupList;
use crate::base::clock::rfc3339;
use crate::base::hint::{Command, Hint, etcdops};
use crate::base::humanize::and_list;
use crate::base::humanize::format_count;
use crate::findings::problem::{Code, Problem, critical, notice, warning};
use crate::observe::compare::{Comparison, EqualMembers};
use crate::observe::hashes::voter_names;
use crate::observe::losses::UnexplainedLoss;

/// `raised_by`: the members that raised the alarm CORRUPT, if there is one.
pub(super) fn problem(evidence: &Evidence, raised_by: Option<&str>) -> Option<Problem> {
    let differs = evidence.comparison.as_ref().is_some_and(Comparison::differs);
    // A lost revision is a problem of its own, which describes the difference.
    if raised_by.is_none() && evidence.unexplained_losses().any(UnexplainedLoss::is_revision_drop) {
        return None;
    }
    if raised_by.is_none() && !differs {
        return earlier(evidence);
    }
    let mut problem = current(evidence, raised_by)?;
    if let Some(hint) = sides::hint(evidence, &BackupList::default()) {
        problem.text.push_str(if sides::is_leader_rolled_back(evidence) {
            " The leader was rolled back, and its followers have newer data."
        } else {
            " The cluster has lost data before, so the majority may be wrong."
        });
        problem.hint = hint;
    }
    Some(problem)
}

/// A difference that an earlier command found, and that this comparison has neither confirmed nor ruled out.
fn earlier(evidence: &Evidence) -> Option<Problem> {
    let known = evidence.observed.doubt.difference.as_ref()?;
    let text = format!("The members had different data at revision {} on {}.", known.revision, rfc3339(known.found));
    let deep = etcdops("health").arg("--deep");
    if known.accepted {
        return Some(notice(
            Code::DataDiffers,
            format!("{text} This was accepted."),
            Hint::when("To compare them again", deep),
        ));
    }
    let found = evidence.comparison.clone().unwrap_or_default().verified_among(&voter_names(&evidence.observed));
    let found = with_names(evidence, &found);
    let missing: Vec<&str> = found.unknown.iter().map(|(place, _)| place.as_str()).collect();
    let reason = match found.unknown.first() {
        Some((_, reason)) => format!("{} could not be compared again: {reason}", and_list(&missing)),
        None => "A member has not reached that revision yet".to_owned(),
    };
    let hint = Hint::text("This clears when all voters have the same hash.")
        .line(Hint::when("To clear it without a comparison", etcdops("health").arg("--accept-state")));
    Some(warning(Code::DataDiffers, format!("{text} {reason}."), hint))
}

/// The sentence that describes the current difference, without calling any side correct.
pub(super) fn described(evidence: &Evidence) -> Option<String> {
    let found = with_names(evidence, evidence.comparison.as_ref().filter(|found| found.differs())?);
    let all: Vec<String> = found.groups.iter().map(|group| held(&found, group)).collect();
    Some(format!("The members have different data {}: {}.", point(&found), all.join("; ")))
}

fn point(found: &Comparison) -> String {
    if found.grouped_by_revision {
        "after the same changes".to_owned()
    } else {
        format!("at revision {}", found.revision)
    }
}

fn held(found: &Comparison, group: &EqualMembers) -> String {
    let keys = format_count(group.store.keys, "key", "keys");
    let places = group.names.join(", ");
    if found.grouped_by_revision {
        return format!("{places} ({keys}, revision {})", group.store.revision);
    }
    format!("{places} ({keys}, hash {:08x})", group.store.hash)
}

fn current(evidence: &Evidence, raised_by: Option<&str>) -> Option<Problem> {
    let alarm = raised_by.map(|by| format!("The cluster refuses all writes because of a CORRUPT alarm ({by})"));
    let found = evidence.comparison.as_ref().filter(|found| !found.groups.is_empty());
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

    let before = alarm.map_or_else(String::new, |alarm| format!("{alarm}. "));
    let (text, mut hint) = difference(&found);
    // Without a majority, the alarm cannot be disarmed until a person has chosen the correct data.
    if raised_by.is_some() && found.majority().is_some() {
        hint = hint.line(disarm());
    }
    Some(critical(Code::DataDiffers, format!("{before}{text}"), hint))
}

fn why_not(evidence: &Evidence) -> String {
    let unknown = evidence.comparison.iter().flat_map(|found| &found.unknown).next();
    unknown.map_or_else(String::new, |(place, reason)| format!(" ({place}: {reason})"))
}

/// The comparison with the names that commands take: hosts, or member names if the inventory has no host for them.
fn with_names(evidence: &Evidence, found: &Comparison) -> Comparison {
    let mut named = found.clone();
    let compared = named.groups.iter_mut().flat_map(|group| &mut group.names);
    for place in compared.chain(named.unknown.iter_mut().map(|(place, _)| place)) {
        let mut rows = evidence.observed.members.iter().filter(|state| state.host.is_none());
        let member = rows.find(|state| state.endpoint == *place).and_then(|state| state.member.as_ref());
        if let Some(member) = member.filter(|member| member.has_started()) {
            place.clone_from(&member.name);
        }
    }
    named
}

fn difference(found: &Comparison) -> (String, Hint) {
    let cold_backup = etcdops("backup").arg("--offline");
    let restore = etcdops("recover").arg("--from-backup");
    let at = point(found);
    let held = |group: &EqualMembers| held(found, group);

    let Some((most, others)) = found.majority() else {
        let all: Vec<String> = found.groups.iter().map(held).collect();
        let places = found.groups.iter().flat_map(|group| &group.names);
        return (
            format!("The members have different data {at}, and no majority agrees: {}.", all.join("; ")),
            Hint::text("Back up every member first.")
                .line(each(&cold_backup, places))
                .line(Hint::when("Find the backup with the correct data", etcdops("backups list")))
                .line(Hint::when("Restore that backup", restore.placeholder("NAME"))),
        );
    };

    let odd: Vec<String> = others.iter().map(held).collect();
    let places = others.iter().flat_map(|group| &group.names);
    let text =
        format!("The data of {} differs from the majority {at}. The majority is {}.", and_list(&odd), held(most));
    let replace = each(&etcdops("replace-member"), places);
    let more = found.members_with_extra_keys();
    if more.is_empty() {
        return (text, replace);
    }

    // A backup of the minority is suspect, so a recovery does not select it by default.
    let restore = etcdops("recover").arg("--from-copy").args(more.first());
    (
        format!("{text} The majority lacks keys that the minority has."),
        Hint::text("Stop and back up the minority first. It may have the only copy of these keys.")
            .line(each(&etcdops("stop"), &more))
            .line(each(&cold_backup, more))
            .line(Hint::when("To keep the data of the minority", restore))
            .line(Hint::when("To keep the data of the majority instead", replace)),
    )
}

/// The command for each of these members, one on each line: it takes only one.
fn each(command: &Command, places: impl IntoIterator<Item = impl AsRef<str>>) -> Hint {
    places.into_iter().map(|place| command.clone().arg(place.as_ref())).collect()
}
