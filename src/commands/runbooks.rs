//! `etcdops runbooks list|show|check|new|schema|reference`: the runbooks, and what their authors need.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::json;

use crate::base::files::{create_private_dir, replace, write_private};
use crate::base::hint::{Hint, etcdops};
use crate::base::sort::StableSort;
use crate::base::suggest::closest_match;
use crate::base::yaml::{Diagnostic, SourceFile, render};
use crate::cluster::hooks::HookPoint;
use crate::engine::runbook::catalogue::{Catalogue, CatalogueEntry, CatalogueError};
use crate::engine::runbook::check::hooks::check_hook;
use crate::engine::runbook::command::strip_header;
use crate::engine::runbook::lint::{advise_on_internal_names, find_internal_uses, lint_runbook};
use crate::engine::runbook::parse::parse_runbook;
use crate::engine::runbook::schema::json_schema;
use crate::engine::runbook::types::ParameterType;
use crate::engine::runbook::{reference, topics};
use crate::session::act::catalogue::{open_catalogue, open_catalogue_for_browsing};
use crate::session::bastion::dirs;
use crate::session::settings::{find_hooks, find_team_directory};
use crate::session::{Context, Exit, Failure};
use crate::ui::runbook_view::RunbookRow;
use crate::ui::text;

#[derive(Clone, Debug, clap::Subcommand)]
pub enum RunbooksCommand {
    /// List built-in, team and personal runbooks (-v adds internal ones)
    List,
    /// Show a runbook's description, parameters and source
    Show {
        /// Runbook name or file
        runbook: String,
    },
    /// Validate runbooks without contacting a cluster
    Check {
        /// Runbook names or files (default: all)
        runbooks: Vec<String>,
    },
    /// Create a custom runbook
    New {
        /// Name of the runbook (lowercase letters, digits and hyphens)
        name: String,
        /// Start from a copy of this runbook
        #[arg(long, value_name = "RUNBOOK")]
        from: Option<String>,
    },
    /// Print the JSON Schema for runbooks
    Schema,
    /// Show the reference for actions, conditions and step keys
    Reference {
        /// Actions, conditions, keys or topics to show (default: all)
        names: Vec<String>,
    },
}

pub fn run(context: &Context, what: &RunbooksCommand) -> Result<Exit, Failure> {
    match what {
        RunbooksCommand::List => {
            let rows: Vec<RunbookRow> = open_catalogue_for_browsing(context)?.entries().map(RunbookRow::of).collect();
            context.ui.print_runbook_list(&rows);
            Ok(Exit::Done)
        }
        RunbooksCommand::Show { runbook } => show(context, runbook),
        RunbooksCommand::Check { runbooks } => check_all(context, runbooks),
        RunbooksCommand::New { name, from } => new(context, name, from.as_deref()),
        RunbooksCommand::Schema => {
            context.ui.json(&json_schema());
            Ok(Exit::Done)
        }
        RunbooksCommand::Reference { names } => show_reference(context, names),
    }
}

impl From<CatalogueError> for Failure {
    fn from(error: CatalogueError) -> Self {
        match error {
            CatalogueError::Unknown { name, suggestion } => {
                let failure = Self::usage(format!("runbook `{name}` not found"));
                match suggestion {
                    Some(near) => failure.hint(Hint::when(
                        format!("did you mean `{near}`? List all runbooks with"),
                        etcdops("runbooks list"),
                    )),
                    None => failure.hint(Hint::when("list all runbooks with", etcdops("runbooks list"))),
                }
            }
            CatalogueError::Broken { name, text } => Self::usage(format!("runbook `{name}` is invalid")).snippet(text),
            CatalogueError::Part { ref name } => Self::usage(error.to_string())
                .hint(Hint::when("include it in a runbook. To see its parameters", etcdops("runbooks show").arg(name))),
            CatalogueError::Unreadable { .. } => Self::usage(error.to_string()),
        }
    }
}

fn show(context: &Context, name_or_path: &str) -> Result<Exit, Failure> {
    let mut catalogue = open_catalogue_for_browsing(context)?;
    let name = catalogue.find_including_parts(name_or_path)?.name.clone();
    let document = catalogue.load(&name)?;
    let entry = catalogue.entry(&name)?;
    if let Some(note) = entry.override_note() {
        context.ui.warn(&note);
    }
    context.ui.print_runbook(entry, &document.runbook);
    Ok(Exit::Done)
}

fn check_all(context: &Context, requested: &[String]) -> Result<Exit, Failure> {
    let mut catalogue = match find_team_directory(&context.global, &context.process_env()) {
        // A check of all runbooks must not succeed without the team's.
        Ok(team) if requested.is_empty() => open_catalogue(team.as_ref())?,
        _ => open_catalogue_for_browsing(context)?,
    };

    let mut names = Vec::new();
    for name_or_path in requested {
        names.push(catalogue.find_including_parts(name_or_path)?.name.clone());
    }
    if names.is_empty() {
        names = catalogue.names().map(str::to_owned).collect();
    }

    let hooks = find_hooks(&context.global, &context.process_env());
    if requested.is_empty()
        && let Some((name, points)) = hooks.iter().find(|(name, _)| catalogue.entry(name).is_err())
    {
        let keys: Vec<&str> = points.iter().map(|point| point.name()).collect();
        let failure = Failure::usage(format!("the runbook `{name}` of the hook {} was not found", keys.join(", ")));
        return Err(failure.hint(Hint::when("list all runbooks with", etcdops("runbooks list"))));
    }

    let mut checked = Vec::new();
    for name in &names {
        let entry = catalogue.entry(name)?;
        if let Some(misfit) = catalogue.describe_ignored_override(entry) {
            context.ui.warn(&misfit);
        }
        checked.push(CheckedRunbook::new(entry, &find_hook_points(&hooks, entry), &catalogue));
    }

    renew_schema(&dirs::runbooks());
    report(context, &checked);
    let is_clean = checked.iter().all(|runbook| runbook.errors.is_empty());
    Ok(if is_clean { Exit::Done } else { Exit::Usage })
}

/// A file that is given by its path is checked like the hook of the same name, which it may be about to become.
fn find_hook_points(hooks: &BTreeMap<String, BTreeSet<HookPoint>>, entry: &CatalogueEntry) -> Vec<HookPoint> {
    let stem = Path::new(&entry.name).file_stem().and_then(|stem| stem.to_str());
    let points = hooks.get(&entry.name).or_else(|| hooks.get(stem?));
    points.into_iter().flatten().copied().collect()
}

/// The schema for editors next to the operator's runbooks is that of this version. Without a right to write there it stays.
fn renew_schema(dir: &Path) {
    let path = dir.join(SCHEMA);
    let current = schema_text();
    if std::fs::read_to_string(&path).is_ok_and(|text| text != current) {
        let _ = replace(&path, current.as_bytes());
    }
}

fn schema_text() -> String {
    format!("{:#}\n", json_schema())
}

/// What `runbooks check` has found in one file. Built-in runbooks get no warnings.
struct CheckedRunbook<'a> {
    entry: &'a CatalogueEntry,
    errors: Vec<Diagnostic>,
    likely_mistakes: Vec<Diagnostic>,
    internal_uses: Vec<Diagnostic>,
}

impl<'a> CheckedRunbook<'a> {
    fn new(entry: &'a CatalogueEntry, hook_points: &[HookPoint], catalogue: &Catalogue) -> Self {
        let errors = match entry.document() {
            Ok(document) => check_hook(document, hook_points, catalogue),
            Err(errors) => errors.clone(),
        };

        let custom = entry.custom_document();
        Self {
            entry,
            errors,
            likely_mistakes: custom.map_or_default(lint_runbook),
            internal_uses: custom.map_or_default(|document| find_internal_uses(document, catalogue)),
        }
    }

    /// All warnings in file order.
    fn list_warnings(&self) -> Vec<&Diagnostic> {
        let mut warnings: Vec<&Diagnostic> = self.likely_mistakes.iter().chain(&self.internal_uses).collect();
        warnings.stable_sort_by_key(|warning| warning.span.start);
        warnings
    }

    fn to_json(&self) -> serde_json::Value {
        json!({
            "name": self.entry.name,
            "from": self.entry.origin.to_string(),
            "mistakes": self.errors,
            "warnings": self.list_warnings(),
        })
    }
}

fn report(context: &Context, checked: &[CheckedRunbook<'_>]) {
    let ui = &context.ui;
    if ui.is_json() {
        let runbooks: Vec<_> = checked.iter().map(CheckedRunbook::to_json).collect();
        ui.json(&json!({"schema": "etcdops/runbooks-check/v1", "runbooks": runbooks}));
        return;
    }

    for runbook in checked.iter().filter(|runbook| !runbook.errors.is_empty()) {
        let shown = render(&runbook.errors, &runbook.entry.source, ui.screen.color_stdout, ui.screen.stdout_columns);
        ui.data(&format!("{shown}\n"));
    }
    for warning in checked.iter().flat_map(|runbook| &runbook.likely_mistakes) {
        ui.warn(&Diagnostic { hint: None, ..warning.clone() }.to_string());
        if let Some(hint) = &warning.hint {
            ui.hint(hint);
        }
    }

    // These come last, so that their common advice follows them directly.
    for warning in checked.iter().flat_map(|runbook| &runbook.internal_uses) {
        ui.warn(&warning.to_string());
    }
    if checked.iter().any(|runbook| !runbook.internal_uses.is_empty()) {
        ui.hint(advise_on_internal_names());
    }

    let error_count: usize = checked.iter().map(|runbook| runbook.errors.len()).sum();
    let runbooks = text::count(checked.len(), "runbook");
    ui.data(&match error_count {
        0 => format!("{runbooks} checked, no errors"),
        count => format!("{runbooks} checked, {}", text::count(count, "error")),
    });
}

/// The schema for editors, next to the operator's runbooks, whose first line names it.
const SCHEMA: &str = "schema.json";

/// The initial text of a new runbook.
const TEMPLATE: &str = "\
title: Inspect etcd on ${{ host.name }}
description: |
  Describe what this runbook does and when to use it.
parameters:
  host: {type: host, help: The host to inspect.}
requires:
  - cluster: {quorum: true}
steps:
  - id: inspect
    hosts: ${{ host }}
    do: {service.inspect: {}}
";

fn new(context: &Context, name: &str, from: Option<&str>) -> Result<Exit, Failure> {
    let ui = &context.ui;
    let is_name = name.starts_with(|c: char| c.is_ascii_lowercase())
        && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-');
    if !is_name {
        return Err(Failure::usage(format!("invalid runbook name `{name}`"))
            .hint("use lower-case letters, digits and `-`, and start with a letter"));
    }

    let dir = dirs::runbooks();
    let path = dir.join(format!("{name}.yaml"));
    if path.exists() {
        return Err(
            Failure::usage(format!("{} already exists", path.display())).hint("edit it, or choose another name")
        );
    }

    let mut catalogue = open_catalogue_for_browsing(context)?;
    let body = match from {
        Some(name_or_path) => strip_header(&catalogue.find(name_or_path)?.source.text),
        None => TEMPLATE.to_owned(),
    };
    let text = format!("# yaml-language-server: $schema=./{SCHEMA}\n{}", without_schema(&body));

    create_private_dir(&dir)
        .and_then(|()| write_private(&dir.join(SCHEMA), schema_text().as_bytes()))
        .and_then(|()| write_private(&path, text.as_bytes()))
        .map_err(|error| Failure::from_error(Exit::Usage, &error))?;

    ui.data(&path.display().to_string());
    if crate::engine::runbook::embedded::EMBEDDED.iter().any(|(known, _)| *known == name) {
        ui.warn(&format!("this file overrides the built-in runbook `{name}`"));
    }
    if let Some(shared) = catalogue.entries().find(|entry| entry.name == name && entry.is_from_team()) {
        ui.warn(&format!("this file overrides the team's runbook {}", shared.origin));
    }
    let internal_count = count_internal_uses(&text, &catalogue);
    if internal_count > 0 {
        let uses = text::count(internal_count, "use");
        ui.warn(&format!("the copy has {uses} of internal names, which can change in any release"));
    }

    let check = etcdops("runbooks check").arg(name);
    let plan = etcdops("plan").arg(name).args(needed(&text));
    ui.hint(Hint::repair("edit the file, then run `") + check + "` and `" + plan + "`");
    Ok(Exit::Done)
}

fn count_internal_uses(text: &str, catalogue: &Catalogue) -> usize {
    match parse_runbook(SourceFile::new("", text)) {
        Ok(document) => find_internal_uses(&document, catalogue).len(),
        Err(_) => 0,
    }
}

/// The options needed to plan it: `--set host=HOST`.
fn needed(text: &str) -> Vec<String> {
    let Ok(document) = parse_runbook(SourceFile::new("", text)) else {
        return Vec::new();
    };
    let parameters = document.runbook.parameters.iter();
    parameters
        .filter(|(_, parameter)| parameter.default.is_none() && parameter.kind != ParameterType::Secret)
        .flat_map(|(name, _)| ["--set".to_owned(), format!("{name}={}", name.to_uppercase())])
        .collect()
}

/// A copied file's own line for editors is replaced.
fn without_schema(text: &str) -> String {
    let lines = text.split_inclusive('\n').filter(|line| !line.starts_with("# yaml-language-server:"));
    lines.collect()
}

fn show_reference(context: &Context, names: &[String]) -> Result<Exit, Failure> {
    let topics = topics::list_topics();
    let pages = reference::list_pages();
    if names.is_empty() {
        context.ui.print_reference(&topics, &pages, true);
        return Ok(Exit::Done);
    }

    let known: Vec<&str> = topics.iter().map(|topic| topic.name).chain(pages.iter().map(|page| page.name)).collect();
    let mut chosen_topics = Vec::new();
    let mut chosen_pages = Vec::new();
    for name in names {
        if !known.contains(&name.as_str()) {
            let entries = topics::find_entries(&topics, name);
            if !entries.is_empty() {
                chosen_topics.extend(entries);
                continue;
            }
            let failure = Failure::usage(format!("`{name}` not found in the runbook reference"));
            return Err(match closest_match(name, known) {
                Some(near) => failure.hint(format!("did you mean `{near}`?")),
                None => failure.hint(Hint::when("see the index", etcdops("runbooks reference"))),
            });
        }
        chosen_topics.extend(topics.iter().filter(|topic| topic.name == name).cloned());
        chosen_pages.extend(pages.iter().filter(|page| page.name == name).cloned());
    }

    context.ui.print_reference(&chosen_topics, &chosen_pages, false);
    Ok(Exit::Done)
}
