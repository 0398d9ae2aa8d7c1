//! Checks the templates and expressions of a runbook, and reports each error at its column.

use std::ops::Range;

use super::resolve::{VisibleNames, is_path, single};
use crate::base::expr::{Expr, ExprError, Template, strip_delimiters};
use crate::base::yaml::Diagnostic;
use crate::engine::runbook::scope::Type;
use crate::engine::runbook::shape::Given;

const SECRET: &str =
    "pass it to a command as an environment variable: `secrets: {NAME: \"${{ … }}\"}`, then `$NAME` in its script";

/// When a value must be known.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Timing {
    /// It must be known when the plan is made.
    Early,
    /// It may be an output of an earlier step.
    Deferred,
}

impl VisibleNames<'_> {
    /// Checks a string that may contain `${{ … }}`, and returns what it evaluates to.
    pub(super) fn template(&self, pointer: &str, text: &str, known: Timing, found: &mut Vec<Diagnostic>) -> Given {
        let template = match Template::parse(text) {
            Ok(template) => template,
            Err(error) => {
                found.push(self.no_expression(pointer, text, error));
                return Given::Unknown;
            }
        };
        if template.is_literal() {
            return Given::Literal;
        }
        let whole = single(text, &template);
        let before = found.len();
        for (expr, start) in template.expressions() {
            found.extend(self.references(pointer, text, (expr, start), known));
        }
        if found.len() > before {
            return Given::Unknown;
        }
        let Some(expr) = whole else {
            self.objects_in_text(pointer, text, &template, found);
            return Given::Typed(Type::Text);
        };
        match self.infer(expr.as_str()) {
            Type::Any => Given::Unknown,
            of => Given::Typed(of),
        }
    }

    /// Checks a field such as `when`, in which the braces are optional, and returns its type.
    pub(super) fn bare(&self, pointer: &str, text: &str, found: &mut Vec<Diagnostic>) -> Type {
        let (inner, start) = strip_delimiters(text);
        if inner.trim_start().starts_with("${{") {
            let one = self.place.within(pointer, text, 0..text.len(), "expected a single expression");
            found.push(one.hint("put the whole value inside one `${{ }}`, and concatenate text with `~`"));
            return Type::Any;
        }
        match Expr::parse(inner) {
            Ok(expr) => {
                let wrong = self.references(pointer, text, (&expr, start), Timing::Early);
                let of = if wrong.is_empty() { self.infer(inner) } else { Type::Any };
                found.extend(wrong);
                of
            }
            Err(error) => {
                let range = start + error.range.start..start + error.range.end;
                found.push(self.no_expression(pointer, text, ExprError { range, ..error }));
                Type::Any
            }
        }
    }

    fn no_expression(&self, pointer: &str, text: &str, error: ExprError) -> Diagnostic {
        Diagnostic { hint: error.hint, ..self.place.within(pointer, text, error.range, error.message) }
    }

    /// `start` is the offset of `expr` in `text`.
    fn references(&self, pointer: &str, text: &str, (expr, start): (&Expr, usize), known: Timing) -> Vec<Diagnostic> {
        let mut found = Vec::new();
        let written = expr.as_str().trim();
        for path in expr.references() {
            let resolved = self.resolve(path);
            let hint_is_generic = resolved.as_ref().is_err_and(|error| error.hint_is_generic);
            let (message, hint) = match resolved {
                Err(error) => (error.message, error.hint),
                Ok(resolved) if resolved.late && known == Timing::Early => {
                    let hint =
                        "step output is allowed only in parameters that the reference marks `accepts step output`";
                    (format!("`{path}` is not available during planning"), Some(hint.to_owned()))
                }
                Ok(resolved) if resolved.late && !is_path(written) => {
                    let hint = "write `${{ steps.ID.FIELD }}` with nothing else between the braces";
                    (
                        format!("`{path}` is step output and cannot be part of a larger expression"),
                        Some(hint.to_owned()),
                    )
                }
                Ok(resolved) if resolved.of == Type::Secret && written != path => {
                    let message = format!("`{path}` is a secret and cannot be part of a larger expression");
                    (message, Some(SECRET.to_owned()))
                }
                Ok(_) => continue,
            };
            let range = range_of(expr.as_str(), path);
            let range = start + range.start..start + range.end;
            found.push(Diagnostic { hint, hint_is_generic, ..self.place.within(pointer, text, range, message) });
        }
        if found.is_empty()
            && let Err(error) = self.type_of(expr.as_str())
        {
            let range = start..start + expr.as_str().len();
            found.push(Diagnostic {
                hint: error.hint,
                hint_is_generic: error.hint_is_generic,
                ..self.place.within(pointer, text, range, error.message)
            });
        }
        found
    }

    /// Only plain values can be part of a longer text.
    fn objects_in_text(&self, pointer: &str, text: &str, template: &Template, found: &mut Vec<Diagnostic>) {
        for (expr, start) in template.expressions() {
            let of = self.infer(expr.as_str());
            let hint = match of {
                Type::List(Type::Text) => "join its items: `… | join(', ')`".to_owned(),
                Type::List(_) => "join its items: `… | map(attribute='name') | join(', ')`".to_owned(),
                Type::Fields(_) => "name one of its fields".to_owned(),
                Type::Secret => SECRET.to_owned(),
                _ => continue,
            };
            let message = format!("`{}` is {}, which cannot be used in text", expr.as_str().trim(), of.description());
            let range = start..start + expr.as_str().len();
            found.push(self.place.within(pointer, text, range, message).hint(hint));
        }
    }
}

/// The position of a dotted path in an expression.
fn range_of(text: &str, path: &str) -> Range<usize> {
    let is_word =
        |letter: Option<char>| letter.is_some_and(|letter| letter.is_alphanumeric() || letter == '_' || letter == '.');
    let at = text.match_indices(path).find(|(start, _)| {
        !is_word(text[..*start].chars().next_back()) && !is_word(text[start + path.len()..].chars().next())
    });
    if let Some((start, _)) = at {
        return start..start + path.len();
    }
    let trimmed = text.trim_start();
    let start = text.len() - trimmed.len();
    start..start + trimmed.trim_end().len()
}
