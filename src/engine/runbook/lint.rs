//! Warnings about valid runbooks that probably do not do what their author intends, or that may break in a later
//! release.

use std::ops::Range;

use serde_json::{Value, json};

use super::catalogue::Catalogue;
use super::check::list_internal_uses;
use super::document::{CheckedFile, Document, child_pointer};
use super::public::PUBLIC;
use super::scope::ROOTS;
use super::types::{Allow, Runbook, Step};
use crate::base::hint::{Hint, etcdops};
use crate::base::sort::StableSort;
use crate::base::yaml::Diagnostic;
use crate::engine::registry::build_unbound_action;
use crate::step::Risk;
use crate::step::effects::Message;

/// The advice for Ansible's `hosts: all`.
pub const ALL_HOSTS_HINT: &str = "for the hosts of all members, write `hosts: ${{ cluster.hosts }}`";

/// Returns the likely mistakes in file order.
pub fn lint_runbook(document: &Document) -> Vec<Diagnostic> {
    let mut linter = Linter::new(document);
    linter.check_steps(&document.runbook.steps, "/steps");
    linter.warnings.extend(find_unevaluated_expressions(document));
    linter.warnings.stable_sort_by_key(|warning| warning.span.start);
    linter.warnings
}

/// Finds Ansible's `{{ … }}` around a known variable. Unlike the other mistakes, this one does not make planning fail.
pub fn find_unevaluated_expressions(document: &Document) -> Vec<Diagnostic> {
    let mut linter = Linter::new(document);
    linter.check_braces(&json!(document.runbook), "");
    linter.warnings
}

/// Returns each use of a name that is not in `public.yaml`, in file order. The warnings have no hint, because
/// [`advise_on_internal_names`] applies to all of them.
pub fn find_internal_uses(document: &Document, catalogue: &Catalogue) -> Vec<Diagnostic> {
    let mut uses = list_internal_uses(document, catalogue);

    // An override depends on the name of the built-in runbook, and on the parameters that its callers pass.
    let own_entry = catalogue.entries().find(|entry| entry.source.name == document.source.name);
    if let Some(entry) = own_entry
        && entry.is_override
        && !PUBLIC.has_runbook(&entry.name)
    {
        let message = format!("the overridden runbook `{}` is internal", entry.name);
        uses.insert(0, Diagnostic::at(&document.source, 0..0, message));
    }
    uses
}

/// What to print once after the warnings of [`find_internal_uses`].
pub fn advise_on_internal_names() -> Hint {
    Hint::text("Internal names can change in any release.")
        .line("Replace them, or repeat this check after each upgrade.")
        .line(Hint::when("To list the public names", etcdops("runbooks reference")))
}

struct Linter<'a> {
    runbook: &'a Runbook,
    file: CheckedFile<'a>,
    warnings: Vec<Diagnostic>,
    /// An earlier step moves leadership or allows the loss of quorum.
    may_stop: bool,
    /// An earlier step may have changed something.
    has_changed: bool,
}

impl<'a> Linter<'a> {
    fn new(document: &'a Document) -> Self {
        let file = CheckedFile { source: &document.source, positions: &document.positions };
        Self { runbook: &document.runbook, file, warnings: Vec::new(), may_stop: false, has_changed: false }
    }

    fn check_steps(&mut self, steps: &[Step], parent: &str) {
        for (index, step) in steps.iter().enumerate() {
            let pointer = child_pointer(parent, &index.to_string());
            if step.hosts == Some(json!("all")) {
                let warning = self.file.at_value(&child_pointer(&pointer, "hosts"), "`all` is read as a host name");
                self.warnings.push(warning.hint(ALL_HOSTS_HINT));
            }

            self.may_stop |= step.allow.contains(&Allow::QuorumLoss);
            self.has_changed |= step.include.is_some() || step.also.is_some();
            for (key, action) in [("hold", &step.hold), ("do", &step.action)] {
                if let Some((name, with)) = action.iter().flatten().next() {
                    self.check_action(step, name, with, &child_pointer(&pointer, key));
                }
            }
            self.check_steps(&step.steps, &child_pointer(&pointer, "steps"));
        }
    }

    fn check_action(&mut self, step: &Step, name: &str, with: &Value, pointer: &str) {
        let Some(action) = build_unbound_action(name, with) else {
            self.has_changed = true;
            return;
        };
        let effects = action.effects();

        self.may_stop |= effects.former_leader().is_some();
        if !self.may_stop && step.at_once.is_none() && effects.takes_member_down() {
            let message = format!("`{name}` stops a member without a `leader.move` before it");
            let hint = "for one running voter, first add `do: {leader.move: {away_from: HOST}}`\n\
                        for several, do that in a `for_each` loop, or set `at_once: 1`";
            self.warnings.push(self.file.at_value(pointer, message).hint(hint));
        }

        if self.has_changed && matches!(effects.message, Some(Message::Question { .. })) {
            let message = format!("`{name}` is asked before the run starts, not at this point");
            let hint = "to wait here for a person, write `do: {pause: {instruction: TEXT}}`\n\
                        otherwise, move this step to the top";
            self.warnings.push(self.file.at_value(pointer, message).hint(hint));
        }
        self.has_changed |= action.risk() > Risk::ReadOnly;
    }

    fn check_braces(&mut self, value: &Value, pointer: &str) {
        match value {
            Value::String(text) => {
                for range in find_bare_braces(text) {
                    let written = &text[range.clone()];
                    if self.starts_with_variable(written.trim_start_matches(['{', ' '])) {
                        let message = format!("`{written}` is not evaluated, and is used as literal text");
                        let warning = self.file.at_substring(pointer, text, range, message);
                        self.warnings.push(warning.hint(format!("write `${written}`")));
                    }
                }
            }
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate() {
                    self.check_braces(item, &child_pointer(pointer, &index.to_string()));
                }
            }
            Value::Object(fields) => {
                for (key, field) in fields.iter().filter(|(key, _)| !matches!(key.as_str(), "description" | "help")) {
                    self.check_braces(field, &child_pointer(pointer, key));
                }
            }
            _ => {}
        }
    }

    fn starts_with_variable(&self, expression: &str) -> bool {
        let name =
            expression.split(|letter: char| !letter.is_alphanumeric() && letter != '_').next().unwrap_or_default();
        matches!(name, "host" | "item" | "facts" | "steps")
            || ROOTS.iter().any(|root| root.name == name)
            || self.runbook.parameters.contains_key(name)
            || self.runbook.names.contains_key(name)
            || self.runbook.all_steps().iter().any(|step| step.item.as_deref() == Some(name))
    }
}

/// The positions of each `{{ … }}` without a `$` before it.
fn find_bare_braces(text: &str) -> Vec<Range<usize>> {
    let mut ranges = Vec::new();
    let mut end = 0;
    while let Some(start) = text[end..].find("{{").map(|offset| end + offset)
        && let Some(length) = text[start..].find("}}")
    {
        end = start + length + 2;
        if !text[..start].ends_with('$') {
            ranges.push(start..end);
        }
    }
    ranges
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::yaml::SourceFile;
    use crate::engine::runbook::parse::parse_runbook;

    /// The internal names in a runbook with these keys after its title.
    fn list_subjects(text: &str) -> Vec<String> {
        let document = parse_runbook(SourceFile::new("mine.yaml", format!("title: Mine\n{text}"))).unwrap();
        let uses = find_internal_uses(&document, &Catalogue::embedded());
        uses.iter().map(|one| one.message.strip_suffix(" is internal").unwrap().to_owned()).collect()
    }

    fn list_subjects_in_expression(expression: &str) -> Vec<String> {
        list_subjects(&format!("steps:\n  - id: a\n    do: {{wait: {{}}}}\n    when: >-\n      {expression}\n"))
    }

    #[test]
    fn a_field_is_found_however_it_is_read() {
        for expression in [
            "cluster.members | selectattr('down')",
            "cluster.members | rejectattr('leads') | selectattr('down') | list | length > 0",
            "cluster.members | sort(attribute='name, down')",
            "1 + (cluster.members | map(attribute='down') | list | length)",
            "(cluster.members | first).down",
            "cluster.members[0].down",
            "cluster.members[1:][0]['down']",
            "cluster.members | rejectattr('name', 'in', ['a)', 'b']) | selectattr('down')",
        ] {
            assert_eq!(list_subjects_in_expression(expression), ["field `down` of `member`"], "{expression}");
        }
    }

    #[test]
    fn a_field_is_judged_by_its_owner() {
        assert_eq!(list_subjects_in_expression("cluster.hosts | selectattr('is_member')"), [""; 0]);
        assert_eq!(list_subjects_in_expression("cluster.known is none"), ["field `known` of `cluster`"]);

        // The last filter applies to the hosts, and not to the members in the argument before it.
        let nested = "cluster.hosts | rejectattr('name', 'in', cluster.members) | selectattr('is_member')";
        assert_eq!(list_subjects_in_expression(nested), [""; 0]);
    }

    #[test]
    fn a_let_is_named_once_and_knows_the_item_of_its_loop() {
        let text = "let: {lost: '${{ item.down }}', seen: '${{ cluster.known_id }}'}
steps:
  - id: each
    for_each: cluster.members
    steps:
      - {id: a, when: lost, do: {note: {text: '${{ seen }}'}}}
      - {id: b, when: lost, do: {note: {text: '${{ seen }}'}}}";
        assert_eq!(list_subjects(text), ["field `down` of `member`", "field `known_id` of `cluster`"]);
    }

    #[test]
    fn an_internal_action_is_not_named_again_for_its_parameters_and_outputs() {
        let text = "facts: {dead: {do: {recovery.dead: {backup: nightly}}}}
steps: [{id: a, do: {note: {text: '${{ facts.dead.says }}'}}}]";
        assert_eq!(list_subjects(text), ["action `recovery.dead`"]);
    }

    #[test]
    fn an_unknown_name_is_not_called_internal() {
        let text = "let: {one: '${{ other }}', other: '${{ one }}'}
steps:
  - {id: a, when: cluster.hsts, do: {service.stopp: {}}}
  - {id: b, when: one, do: {note: {txet: hello}}}
  - {id: c, include: backup, with: {bot: true}}";
        assert_eq!(list_subjects(text), [""; 0]);
    }
}
