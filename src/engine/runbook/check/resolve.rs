//! Resolves the references in expressions, and infers their types.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use crate::base::expr::{Expr, Template};
use crate::base::suggest::closest_match;
use crate::base::yaml::Diagnostic;
use crate::engine::registry::list_outputs;
use crate::engine::runbook::document::CheckedFile;
use crate::engine::runbook::embedded::is_part;
use crate::engine::runbook::scope::{Field, MAX_LET_DEPTH, ROOTS, Type};
use crate::engine::runbook::types::Runbook;
use crate::step::kind::ActionKind;

/// The output of an earlier step.
#[derive(Clone, Copy)]
pub(super) enum StepOutput {
    Output(&'static ActionKind),
    /// The action is unknown, which is reported separately.
    Unknown,
    /// A group or an include.
    Nothing,
}

/// The variables in scope at one point of a runbook.
#[derive(Clone)]
pub(super) struct VisibleNames<'a> {
    pub(super) file: &'a CheckedFile<'a>,
    pub(super) runbook: &'a Runbook,
    /// Whether the step has `hosts`, which defines `host`.
    pub(super) on_hosts: bool,
    /// The item variables of the enclosing `for_each` loops.
    pub(super) items: Vec<(&'a str, Type)>,
    /// The earlier steps whose output is visible.
    pub(super) steps: Vec<(&'a str, StepOutput)>,
    pub(super) allows_facts: bool,
    pub(super) allows_let: bool,
    /// All steps of the file, to tell an out-of-scope step from an unknown one.
    pub(super) all_steps: &'a BTreeMap<&'a str, StepOutput>,
    /// Collects the uses of internal names. `None` if the caller wants only errors.
    pub(super) internal_uses: Option<&'a RefCell<Vec<Diagnostic>>>,
    /// Set only while a `let` is resolved, which may reach another one on exponentially many paths.
    pub(super) resolved_lets: Option<RefCell<BTreeMap<String, Resolved>>>,
}

/// The type of a reference.
#[derive(Clone, Copy)]
pub(super) struct Resolved {
    pub(super) ty: Type,
    /// The value depends on the output of an earlier step.
    pub(super) is_deferred: bool,
}

#[derive(Debug)]
pub(super) struct ResolveError {
    pub(super) message: String,
    pub(super) hint: Option<String>,
    /// The hint only lists the valid names.
    pub(super) hint_is_generic: bool,
}

impl ResolveError {
    fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), hint: None, hint_is_generic: false }
    }

    fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    /// Always lists the fields, because the closest spelling may have another meaning.
    fn suggest_field(self, name: &str, known: &[&str]) -> Self {
        match closest_match(name, known.iter().copied()) {
            Some(near) => self.hint(format!("did you mean `{near}`? Fields: {}", known.join(", "))),
            None => self.suggest(name, known),
        }
    }

    fn suggest(self, name: &str, known: &[&str]) -> Self {
        match closest_match(name, known.iter().copied()) {
            Some(near) => self.hint(format!("did you mean `{near}`?")),
            None if known.is_empty() => self,
            None => Self { hint_is_generic: true, ..self.hint(format!("expected one of: {}", known.join(", "))) },
        }
    }
}

impl VisibleNames<'_> {
    /// Resolves a dotted path such as `steps.add.id`.
    pub(super) fn resolve(&self, path: &str) -> Result<Resolved, ResolveError> {
        let parts: Vec<&str> = path.split('.').collect();
        let (root, below) = parts.split_first().map_or((path, &[][..]), |(root, below)| (*root, below));
        match root {
            "steps" => self.resolve_step_output(below, path),
            "facts" => self.resolve_fact(below, path),
            _ => {
                let found = self.resolve_root(root)?;
                resolve_fields(found.ty, below, format!("`{root}`"))
                    .map(|ty| Resolved { ty, is_deferred: found.is_deferred })
            }
        }
    }

    fn resolve_root(&self, name: &str) -> Result<Resolved, ResolveError> {
        let early = |ty| Ok(Resolved { ty, is_deferred: false });
        if name == "host" && self.on_hosts {
            return early(Type::Host);
        }
        if let Some((_, ty)) = self.items.iter().rev().find(|(item, _)| *item == name) {
            return early(*ty);
        }
        if let Some(root) = ROOTS.iter().find(|root| root.name == name) {
            return early(root.ty);
        }
        if let Some(parameter) = self.runbook.parameters.get(name) {
            return early(Type::from_parameter(parameter.kind, parameter.many));
        }
        if let Some(text) = self.runbook.names.get(name).filter(|_| self.allows_let) {
            return self.resolve_let(name, text);
        }

        if name == "host" {
            return Err(ResolveError::new("`host` is undefined because the step has no `hosts`")
                .hint("add `hosts:` to the step or to an enclosing group"));
        }

        let mut known: Vec<&str> = ROOTS.iter().map(|root| root.name).chain(["facts", "steps"]).collect();
        known.extend(self.runbook.parameters.keys().map(String::as_str));
        known.extend(self.items.iter().map(|(item, _)| *item));
        if self.allows_let {
            known.extend(self.runbook.names.keys().map(String::as_str));
        }
        Err(ResolveError::new(format!("unknown variable `{name}`")).suggest(name, &known))
    }

    fn resolve_let(&self, name: &str, text: &str) -> Result<Resolved, ResolveError> {
        let Some(resolved_lets) = &self.resolved_lets else {
            return Self { resolved_lets: Some(RefCell::default()), ..self.clone() }.resolve_let(name, text);
        };
        if let Some(resolved) = resolved_lets.borrow().get(name) {
            return Ok(*resolved);
        }

        let resolved = self.resolve_definition(name, text)?;
        resolved_lets.borrow_mut().insert(name.to_owned(), resolved);
        Ok(resolved)
    }

    /// A `let` is evaluated at each use, so its references must be in scope here. It is deferred if it reads step
    /// output.
    fn resolve_definition(&self, name: &str, text: &str) -> Result<Resolved, ResolveError> {
        // Syntax errors and cycles are reported at the definition.
        let unknown = Resolved { ty: Type::Any, is_deferred: false };
        let Ok(template) = Template::parse(text) else {
            return Ok(unknown);
        };
        if find_let_fault(self.runbook, name).is_some() {
            return Ok(unknown);
        }
        let mut is_deferred = false;
        for path in template.references() {
            let resolved = self.resolve(path).map_err(|error| ResolveError {
                message: format!("`{name}` cannot be used here: {}", error.message),
                ..error
            })?;
            is_deferred |= resolved.is_deferred;
        }
        let ty = as_single_expression(text, &template).map_or(Type::Text, |expr| self.infer_type(expr.as_str()));
        Ok(Resolved { ty, is_deferred })
    }

    fn resolve_step_output(&self, below: &[&str], path: &str) -> Result<Resolved, ResolveError> {
        let [id, rest @ ..] = below else {
            return Err(ResolveError::new("name a step and a field of its output").hint("write `steps.ID.FIELD`"));
        };
        let Some((_, output)) = self.steps.iter().rev().find(|(known, _)| known == id) else {
            if self.all_steps.contains_key(id) {
                return Err(ResolveError::new(format!("the output of step `{id}` is not available here"))
                    .hint("a step can read only earlier steps, and cannot read into a `for_each` from outside"));
            }
            // A part also sees the steps of the runbook that includes it, and only planning knows those.
            if is_part(&self.file.source.name) {
                return Ok(Resolved { ty: Type::Any, is_deferred: true });
            }
            let known: Vec<&str> = self.steps.iter().map(|(id, _)| *id).collect();
            return Err(ResolveError::new(format!("unknown step `{id}`")).suggest(id, &known));
        };
        let ty = match output {
            StepOutput::Output(kind) => resolve_output_field(kind, rest, path)?,
            StepOutput::Unknown => Type::Any,
            StepOutput::Nothing => {
                return Err(ResolveError::new(format!("`{id}` is not a single action and has no output"))
                    .hint("refer to a step that has `do`"));
            }
        };
        Ok(Resolved { ty, is_deferred: true })
    }

    fn resolve_fact(&self, below: &[&str], path: &str) -> Result<Resolved, ResolveError> {
        if !self.allows_facts {
            return Err(ResolveError::new("facts are not available here")
                .hint("facts are gathered after the parameters are resolved"));
        }
        let known: Vec<&str> = self.runbook.facts.keys().map(String::as_str).collect();
        let [name, rest @ ..] = below else {
            return Err(ResolveError::new("name a fact and a field of it").hint("write `facts.NAME.FIELD`"));
        };
        let Some(fact) = self.runbook.facts.get(*name) else {
            return Err(ResolveError::new(format!("unknown fact `{name}`")).suggest(name, &known));
        };
        let kind = fact.action.keys().next().and_then(|name| crate::engine::registry::action_kind(name));
        let ty = match (rest, kind) {
            ([], _) => Type::Fields(&[]),
            (["all"], _) => Type::List(&Type::Any),
            (_, Some(kind)) => resolve_output_field(kind, rest, path)?,
            (_, None) => Type::Any,
        };
        Ok(Resolved { ty, is_deferred: false })
    }

    /// The type of an expression, if it is a path with filters that keep or define the type.
    pub(super) fn infer_type(&self, text: &str) -> Type {
        self.try_infer_type(text).unwrap_or(Type::Any)
    }

    /// Like `infer_type`, but fails if a filter such as `sort(attribute='leads')` names an unknown attribute.
    pub(super) fn try_infer_type(&self, text: &str) -> Result<Type, ResolveError> {
        let mut pieces = split_pipeline(text).into_iter().map(str::trim);
        let first = pieces.next().filter(|first| is_path(first));
        let Some(Ok(start)) = first.map(|first| self.resolve(first)) else {
            return Ok(Type::Any);
        };
        let mut ty = start.ty;
        for filter in pieces {
            if let Type::List(item) = ty {
                for attribute in parse_attributes(filter) {
                    let parts: Vec<&str> = attribute.split('.').collect();
                    resolve_fields(*item, &parts, item.description().to_owned())?;
                }
            }
            ty = infer_filter_type(ty, filter);
        }
        Ok(ty)
    }
}

/// Why a `let` variable cannot be evaluated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LetFault {
    Cycle,
    TooDeep,
}

pub(super) fn find_let_fault(runbook: &Runbook, name: &str) -> Option<LetFault> {
    let mut level = BTreeSet::from([name]);
    let mut seen = BTreeSet::new();
    for _ in 0..MAX_LET_DEPTH {
        level = level.iter().flat_map(|outer| list_inner_lets(runbook, outer)).collect();
        if level.contains(name) {
            return Some(LetFault::Cycle);
        }
        seen.extend(level.iter().copied());
    }

    // With fewer names, the chain has entered a cycle, which is reported at the names that form it.
    (!level.is_empty() && seen.len() >= usize::from(MAX_LET_DEPTH)).then_some(LetFault::TooDeep)
}

/// The `let` variables that an expression reads, directly or through others.
pub(super) fn collect_lets<'r>(runbook: &'r Runbook, expr: &Expr) -> BTreeSet<&'r str> {
    let mut found = BTreeSet::new();
    let mut pending = select_lets(runbook, expr.references());
    while let Some(name) = pending.pop() {
        if !found.contains(name) && find_let_fault(runbook, name).is_none() {
            found.insert(name);
            pending.extend(list_inner_lets(runbook, name));
        }
    }
    found
}

/// The `let` variables that the definition of `name` reads.
fn list_inner_lets<'r>(runbook: &'r Runbook, name: &str) -> Vec<&'r str> {
    let Some(Ok(template)) = runbook.names.get(name).map(|text| Template::parse(text)) else { return Vec::new() };
    select_lets(runbook, template.references())
}

fn select_lets<'r>(runbook: &'r Runbook, references: &[String]) -> Vec<&'r str> {
    let roots = references.iter().filter_map(|path| path.split('.').next());
    roots.filter_map(|root| runbook.names.get_key_value(root)).map(|(inner, _)| inner.as_str()).collect()
}

/// Returns the expression if `text` consists of exactly one `${{ … }}`. `template` must be parsed from `text`.
pub(super) fn as_single_expression<'t>(text: &str, template: &'t Template) -> Option<&'t Expr> {
    let mut expressions = template.expressions();
    let (expr, _) = expressions.next()?;
    (expressions.next().is_none()
        && text.starts_with("${{")
        && text.ends_with("}}")
        && expr.as_str().len() + 5 == text.len())
    .then_some(expr)
}

fn resolve_output_field(kind: &'static ActionKind, rest: &[&str], path: &str) -> Result<Type, ResolveError> {
    let outputs = list_outputs(kind);
    let names: Vec<&str> = outputs.iter().map(|output| output.name).collect();
    let [field, below @ ..] = rest else {
        return Err(ResolveError::new(format!("`{path}` names no field")).suggest("", &names));
    };
    let Some(output) = outputs.iter().find(|output| output.name == *field) else {
        let message = if names.is_empty() {
            format!("`{}` has no output", kind.name)
        } else {
            format!("the output of `{}` has no field `{field}`", kind.name)
        };
        return Err(ResolveError::new(message).suggest(field, &names));
    };
    resolve_fields(Type::from_output(output.value_type), below, format!("`{field}`"))
}

/// Follows a path of fields and returns its type. `owner` names the starting value in errors.
fn resolve_fields(mut ty: Type, below: &[&str], mut owner: String) -> Result<Type, ResolveError> {
    for name in below {
        let Some(known) = ty.fields() else { return Ok(Type::Any) };
        let Some(field) = known.iter().find(|field: &&Field| field.name == *name) else {
            let names: Vec<&str> = known.iter().map(|field| field.name).collect();
            let message = if names.is_empty() {
                format!("{owner} is {} and has no `{name}`", ty.description())
            } else {
                format!("{owner} has no field `{name}`")
            };
            return Err(ResolveError::new(message).suggest_field(name, &names));
        };
        owner = format!("`{name}`");
        ty = field.ty;
    }
    Ok(ty)
}

pub(super) fn is_path(text: &str) -> bool {
    !text.is_empty()
        && text.split('.').all(|part| {
            part.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
                && part.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
        })
}

pub(super) fn infer_filter_type(ty: Type, filter: &str) -> Type {
    let name = filter.split('(').next().unwrap_or_default().trim();
    match (name, ty) {
        ("length" | "count", _) => Type::Number,
        ("sort" | "select" | "reject" | "selectattr" | "rejectattr" | "list" | "reverse" | "unique", Type::List(_)) => {
            ty
        }
        ("first" | "last", Type::List(item)) => *item,
        ("join" | "lower" | "upper" | "trim" | "string", _) => Type::Text,
        ("names", _) => Type::List(&Type::Text),
        ("map", Type::List(_)) => Type::List(&Type::Any),
        _ => Type::Any,
    }
}

/// The attribute names that are passed to a filter as string literals.
pub(super) fn parse_attributes(filter: &str) -> Vec<&str> {
    let (name, arguments) = filter.split_once('(').unwrap_or_default();
    let from = match name.trim() {
        "selectattr" | "rejectattr" => Some(0),
        "sort" | "map" | "min" | "max" | "sum" | "unique" => arguments.find("attribute"),
        _ => None,
    };
    // The first text in quotes, unless it belongs to a later argument.
    let quoted = from.and_then(|from| {
        let text = &arguments[from..];
        let quote = text.chars().find(|letter| matches!(letter, '\'' | '"' | ',')).filter(|letter| *letter != ',')?;
        text.split(quote).nth(1)
    });
    quoted.map_or_else(Vec::new, |names| names.split(',').map(str::trim).collect())
}

/// Splits an expression at each top-level `|`.
fn split_pipeline(text: &str) -> Vec<&str> {
    let mut found = Vec::new();
    let mut depth = 0_usize;
    let mut start = 0;
    let mut open_quote: Option<char> = None;

    for (index, letter) in text.char_indices() {
        match (open_quote, letter) {
            (Some(mark), _) if letter == mark => open_quote = None,
            (None, '\'' | '"') => open_quote = Some(letter),
            (None, '(' | '[' | '{') => depth += 1,
            (None, ')' | ']' | '}') => depth = depth.saturating_sub(1),
            (None, '|') if depth == 0 => {
                found.push(&text[start..index]);
                start = index + 1;
            }
            _ => {}
        }
    }
    found.push(&text[start..]);

    // An operator after the last filter makes it more than a pipeline.
    let has_operator = found.iter().skip(1).any(|part| {
        let after = part.rsplit_once(')').map_or(part.trim(), |(_, after)| after.trim());
        after.contains(' ') || (part.contains(')') && !after.is_empty())
    });
    if has_operator { vec![""] } else { found }
}
