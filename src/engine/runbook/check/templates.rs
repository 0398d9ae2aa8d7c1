//! Checks the templates and expressions of a runbook, and reports each error at its column.

use std::ops::Range;

use super::resolve::{VisibleNames, as_single_expression, is_path};
use crate::base::expr::{Expr, ExprError, Template, strip_delimiters};
use crate::base::yaml::Diagnostic;
use crate::engine::runbook::scope::Type;
use crate::engine::runbook::shape::TemplateType;

const SECRET_HINT: &str =
    "pass it to a command as an environment variable: `secrets: {NAME: \"${{ … }}\"}`, then `$NAME` in its script";

/// When a value must be known.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Timing {
    /// It must be known when the plan is made.
    PlanTime,
    /// It may be an output of an earlier step.
    Deferred,
}

impl VisibleNames<'_> {
    /// Checks a string that may contain `${{ … }}`, and returns what it evaluates to.
    pub(super) fn check_template(
        &self,
        pointer: &str,
        text: &str,
        timing: Timing,
        diagnostics: &mut Vec<Diagnostic>,
    ) -> TemplateType {
        let template = match Template::parse(text) {
            Ok(template) => template,
            Err(error) => {
                diagnostics.push(self.to_diagnostic(pointer, text, error));
                return TemplateType::Unknown;
            }
        };
        if template.is_literal() {
            return TemplateType::Literal;
        }

        let before = diagnostics.len();
        for (expr, start) in template.expressions() {
            diagnostics.extend(self.check_references(pointer, text, expr, start, timing));
        }
        if diagnostics.len() > before {
            return TemplateType::Unknown;
        }

        let Some(expr) = as_single_expression(text, &template) else {
            self.check_interpolated_types(pointer, text, &template, diagnostics);
            return TemplateType::Typed(Type::Text);
        };
        match self.infer_type(expr.as_str()) {
            Type::Any => TemplateType::Unknown,
            ty => TemplateType::Typed(ty),
        }
    }

    /// Checks a field such as `when`, in which the braces are optional, and returns its type.
    pub(super) fn check_expression(&self, pointer: &str, text: &str, diagnostics: &mut Vec<Diagnostic>) -> Type {
        let (inner, start) = strip_delimiters(text);
        if inner.trim_start().starts_with("${{") {
            let one = self.file.at_substring(pointer, text, 0..text.len(), "expected a single expression");
            diagnostics.push(one.hint("put the whole value inside one `${{ }}`, and concatenate text with `~`"));
            return Type::Any;
        }
        match Expr::parse(inner) {
            Ok(expr) => {
                let errors = self.check_references(pointer, text, &expr, start, Timing::PlanTime);
                let ty = if errors.is_empty() { self.infer_type(inner) } else { Type::Any };
                diagnostics.extend(errors);
                ty
            }
            Err(error) => {
                let range = start + error.range.start..start + error.range.end;
                diagnostics.push(self.to_diagnostic(pointer, text, ExprError { range, ..error }));
                Type::Any
            }
        }
    }

    fn to_diagnostic(&self, pointer: &str, text: &str, error: ExprError) -> Diagnostic {
        Diagnostic { hint: error.hint, ..self.file.at_substring(pointer, text, error.range, error.message) }
    }

    /// `start` is the offset of `expr` in `text`.
    fn check_references(
        &self,
        pointer: &str,
        text: &str,
        expr: &Expr,
        start: usize,
        timing: Timing,
    ) -> Vec<Diagnostic> {
        self.record_expression(pointer, text, expr, start);

        let mut diagnostics = Vec::new();
        let written = expr.as_str().trim();
        for path in expr.references() {
            let resolved = self.resolve(path);
            let hint_is_generic = resolved.as_ref().is_err_and(|error| error.hint_is_generic);
            let (message, hint) = match resolved {
                Err(error) => (error.message, error.hint),
                Ok(resolved) if resolved.is_deferred && timing == Timing::PlanTime => {
                    let hint =
                        "step output is allowed only in parameters that the reference marks `accepts step output`";
                    (format!("`{path}` is not available during planning"), Some(hint.to_owned()))
                }
                Ok(resolved) if resolved.is_deferred && !is_path(written) => {
                    let hint = "write `${{ steps.ID.FIELD }}` with nothing else between the braces";
                    (
                        format!("`{path}` is step output and cannot be part of a larger expression"),
                        Some(hint.to_owned()),
                    )
                }
                Ok(resolved) if resolved.ty == Type::Secret && written != path => {
                    let message = format!("`{path}` is a secret and cannot be part of a larger expression");
                    (message, Some(SECRET_HINT.to_owned()))
                }
                Ok(_) => continue,
            };

            let range = find_path_range(expr.as_str(), path);
            let range = start + range.start..start + range.end;
            diagnostics.push(Diagnostic {
                hint,
                hint_is_generic,
                ..self.file.at_substring(pointer, text, range, message)
            });
        }

        if diagnostics.is_empty()
            && let Err(error) = self.try_infer_type(expr.as_str())
        {
            let range = start..start + expr.as_str().len();
            diagnostics.push(Diagnostic {
                hint: error.hint,
                hint_is_generic: error.hint_is_generic,
                ..self.file.at_substring(pointer, text, range, error.message)
            });
        }
        diagnostics
    }

    /// Only plain values can be part of a longer text.
    fn check_interpolated_types(
        &self,
        pointer: &str,
        text: &str,
        template: &Template,
        diagnostics: &mut Vec<Diagnostic>,
    ) {
        for (expr, start) in template.expressions() {
            let ty = self.infer_type(expr.as_str());
            let hint = match ty {
                Type::List(Type::Text) => "join its items: `… | join(', ')`".to_owned(),
                Type::List(_) => "join its items: `… | names | join(', ')`".to_owned(),
                Type::Fields(_) => "name one of its fields".to_owned(),
                Type::Secret => SECRET_HINT.to_owned(),
                _ => continue,
            };
            let message = format!("`{}` is {}, which cannot be used in text", expr.as_str().trim(), ty.description());
            let range = start..start + expr.as_str().len();
            diagnostics.push(self.file.at_substring(pointer, text, range, message).hint(hint));
        }
    }
}

/// The offset of each occurrence of a dotted path in an expression, except as part of a longer path.
pub(super) fn find_path_starts(text: &str, path: &str) -> Vec<usize> {
    let is_word =
        |letter: Option<char>| letter.is_some_and(|letter| letter.is_alphanumeric() || letter == '_' || letter == '.');

    let mut starts = Vec::new();
    for (start, _) in text.match_indices(path) {
        if !is_word(text[..start].chars().next_back()) && !is_word(text[start + path.len()..].chars().next()) {
            starts.push(start);
        }
    }
    starts
}

/// The position of a dotted path in an expression, or else that of the whole expression.
fn find_path_range(text: &str, path: &str) -> Range<usize> {
    if let Some(&start) = find_path_starts(text, path).first() {
        return start..start + path.len();
    }
    let trimmed = text.trim_start();
    let start = text.len() - trimmed.len();
    start..start + trimmed.trim_end().len()
}
