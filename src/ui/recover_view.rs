//! The ways to recover a cluster, and the copies of its data: for people, and as JSON.

use serde_json::{Value, json};

use super::Ui;
use super::paint::Tone;
use super::table::{Cell, Column, Table};
use super::text;
use crate::cluster::host::ClusterConfig;
use crate::op::CallError;
use crate::op::copy::{CopySeen, MemberRole};
use crate::procedures::health::verdict::{ClusterVerdict, Quorum};
use crate::procedures::recovery::menu::{Choice, Choices, Findings};

fn state(copy: &CopySeen) -> &'static str {
    if !copy.there {
        "empty"
    } else if copy.intact() {
        "intact"
    } else {
        "damaged"
    }
}

fn copy_document((host, copy): &(String, Result<CopySeen, CallError>)) -> Value {
    let read = copy.as_ref().ok();
    let data = read.filter(|copy| copy.there);
    let lines = |pick: fn(&CopySeen) -> &Vec<String>| read.map_or(&[][..], |copy| pick(copy).as_slice());
    json!({
        "host": host,
        "state": read.map_or("unreachable", state),
        "member_id": data.map(|copy| copy.member),
        "cluster_id": data.map(|copy| copy.cluster),
        "part": data.map(|copy| copy.part),
        "running": read.map(|copy| copy.running),
        "fenced": read.map(|copy| copy.fenced),
        "data_dir": read.map(|copy| &copy.data_dir),
        "term": data.map(|copy| copy.term),
        "commit": data.map(|copy| copy.commit),
        "consistent_index": data.map(|copy| copy.consistent_index),
        "last_term": data.map(|copy| copy.last_term),
        "last_index": data.map(|copy| copy.last_index),
        "uncommitted": data.map(CopySeen::uncommitted),
        "revision": data.map(|copy| copy.revision),
        "db_size": data.map(|copy| copy.db_size),
        "v2_data": data.map(|copy| copy.v2_data),
        "alarms": lines(|copy| &copy.alarms),
        "damage": lines(|copy| &copy.damage),
        "notes": lines(|copy| &copy.notes),
        "cause": copy.as_ref().err().map(|error| &error.message),
    })
}

/// The document of `recover -o json`. `better`: an action of the operator that is better than all choices.
pub fn json(
    ui: &Ui,
    cluster: &ClusterConfig,
    (verdict, quorum): (ClusterVerdict, Quorum),
    found: &Findings,
    choices: &Choices,
) {
    ui.json(&json!({
        "schema": "etcdops/recover/v1",
        "cluster": cluster.name,
        "verdict": verdict,
        "quorum": quorum,
        "copies": found.copies.iter().map(copy_document).collect::<Vec<_>>(),
        "choices": choices.all,
        "recommended": choices.recommended.map(|at| choices.all[at].way),
        "better": choices.better,
    }));
}

/// Every copy, then what can be done.
pub fn render(ui: &Ui, found: &Findings, choices: &Choices) -> String {
    let width = ui.screen.prose_width();
    let mut table = Table::new([
        Column::Name("HOST"),
        Column::Name("COPY"),
        Column::Name("MEMBER"),
        Column::Number("COMMITTED"),
        Column::Number("AFTER THAT"),
        Column::Number("LAST TERM"),
        Column::Number("REVISION"),
    ]);
    let mut notes = Vec::new();
    for (host, copy) in &found.copies {
        let host = text::one_line(host);
        let mut note = |line: &str| notes.push(text::wrap(&format!("{host}: "), line, width));
        let copy = match copy {
            Ok(copy) => copy,
            Err(error) => {
                let word = if error.is_removable_obstacle() { "not read" } else { "unreachable" };
                table.row([Cell::new(host.as_str()), Cell::toned(word, Tone::Bad)]);
                note(&error.message);
                continue;
            }
        };
        table.row(row(&host, copy));
        for line in copy.damage.iter().chain(&copy.unread).chain(&copy.notes).chain(&copy.alarms) {
            note(line);
        }
        if copy.v2_data {
            note("holds data of the v2 API: no snapshot has any of it");
        }
        if copy.is_blank() {
            note("its database has no key: etcd may have begun again there without its data");
        }
    }
    let mut parts = vec![table.render(ui.paint(), ui.screen.data_columns)];
    if !notes.is_empty() {
        parts.push(notes.join("\n"));
    }
    if let Some(better) = &choices.better {
        parts.push(text::wrap("Best of all: ", better, width));
    }
    let mut ways = vec!["What can be done, and what it would lose:".to_owned()];
    let mut number = 0;
    for (place, choice) in choices.all.iter().enumerate() {
        number += usize::from(choice.refused.is_none());
        ways.push(way(number, choice, choices.recommended == Some(place), width));
    }
    parts.push(ways.join("\n"));
    if choices.without_loss().is_none() {
        let file = "A snapshot that is not in the library can be used too: etcdops recover --from-backup FILE";
        parts.push(text::wrap("", &ui.with_cluster_flags(file), width));
    }
    if number == 0 {
        let nothing = if choices.all.is_empty() {
            "No host that can be read and no backup has the old data."
        } else {
            "None of these can be done now; each shows its obstacle."
        };
        parts.push(text::wrap("", nothing, width));
    }
    parts.join("\n\n")
}

fn row(host: &str, copy: &CopySeen) -> Vec<Cell> {
    let tone = if copy.intact() { Tone::Good } else { Tone::Bad };
    let mut what = state(copy).to_owned();
    if copy.running {
        what.push_str(", running");
    }
    if copy.fenced {
        what.push_str(", fenced");
    }
    if !copy.there {
        return vec![Cell::new(host), Cell::toned(what, tone)];
    }
    let part = match copy.part {
        MemberRole::Voter => "",
        MemberRole::Learner => " (learner)",
        MemberRole::Removed => " (removed)",
        MemberRole::Unknown => " (unknown)",
    };
    let member = copy.member.map(|id| id.to_string()).unwrap_or_default();
    vec![
        Cell::new(host),
        Cell::toned(what, tone),
        Cell::new(format!("{member}{part}")),
        Cell::new(copy.committed().to_string()),
        Cell::new(copy.uncommitted().to_string()),
        Cell::new(copy.last_term.to_string()),
        Cell::new(copy.reaches().to_string()),
    ]
}

/// Only ways that can be taken have a number, with which the next question is answered.
fn way(number: usize, choice: &Choice, recommended: bool, width: usize) -> String {
    let head = match choice.refused {
        None => format!("  {number}. "),
        Some(_) => "  -  ".to_owned(),
    };
    let mark = if recommended { "   (recommended)" } else { "" };
    let mut lines = vec![text::wrap(&head, &format!("{}{mark}", choice.what), width)];
    lines.push(match &choice.refused {
        Some(why) => text::wrap("     cannot be done: ", &why.to_string(), width),
        None => text::wrap("     loses: ", &choice.loss.to_string(), width),
    });
    if let Some(failed) = choice.failed.as_ref().filter(|_| choice.refused.is_none()) {
        lines.push(text::wrap("     beware: ", failed, width));
    }
    if choice.refused.is_none() {
        lines.push(format!("     {}", text::one_line(&choice.command)));
    }
    if let Some(anyway) = &choice.anyway {
        lines.push(format!("     if you know that it is right:\n     {}", text::one_line(anyway)));
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ui::OutputOptions;
    use crate::ui::cluster_flags::ClusterFlags;

    #[test]
    fn the_command_for_another_file_has_the_flags_of_the_cluster() {
        let flags = ClusterFlags { subcommands: vec!["recover".to_owned()], ..ClusterFlags::default() }.of_cluster("b");
        let ui = Ui::about(OutputOptions::default(), flags);
        let shown = render(&ui, &Findings::default(), &Choices::default());
        let words: Vec<&str> = shown.split_whitespace().collect();
        assert!(words.join(" ").contains("etcdops --cluster b recover --from-backup FILE"), "{shown}");
    }
}
