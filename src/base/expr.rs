//! The expression language of runbooks and inventories, built on minijinja.
//!
//! Expressions are embedded in text as `${{ … }}`, and some fields accept them without delimiters. They have no access
//! to the clock, randomness, the environment or files. Undefined names are errors, and evaluation cost is limited.

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use minijinja::value::{Serde, ValueKind};
use minijinja::{Environment, Error, ErrorKind, Expression, UndefinedBehavior, Value as Computed};
use serde_json::Value;

use cache::ParseCache;
pub use filters::FILTERS;
pub use names::{FUNCTIONS, TESTS};

mod cache;
mod filters;
mod names;

/// The budget for one evaluation. Each instruction counts, and each item that a filter handles.
const FUEL: u64 = 1_000_000;
/// In bytes. The limit is needed because minijinja's parser recurses on long chains.
const MAX_EXPRESSION_LEN: usize = 2000;
const OPEN: &str = "${{";
const CLOSE: &str = "}}";

/// An error in an expression.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{message}")]
pub struct ExprError {
    pub message: String,
    /// The byte range of the error in the source text.
    pub range: Range<usize>,
    /// The correction, if known.
    pub hint: Option<String>,
}

impl ExprError {
    fn new(message: impl Into<String>, range: Range<usize>) -> Self {
        Self { message: message.into(), range, hint: None }
    }

    fn shifted(mut self, by: usize) -> Self {
        self.range = self.range.start + by..self.range.end + by;
        self
    }
}

/// A JSON value that caches its conversion to a minijinja value. Cheap to clone.
#[derive(Clone, Debug)]
pub struct EngineValue(Arc<(Value, OnceLock<Computed>)>);

impl EngineValue {
    pub fn value(&self) -> &Value {
        &self.0.0
    }

    fn to_minijinja(&self) -> Computed {
        let (value, computed) = &*self.0;
        computed.get_or_init(|| Computed::from(Serde(value))).clone()
    }
}

impl From<Value> for EngineValue {
    fn from(value: Value) -> Self {
        Self(Arc::new((value, OnceLock::new())))
    }
}

/// A parsed expression whose function, filter and test names are validated. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Expr(Arc<Parsed>);

#[derive(Debug)]
struct Parsed {
    text: String,
    compiled: Expression<'static, 'static>,
    references: Vec<String>,
}

static EXPRESSIONS: ParseCache<Expr> = ParseCache::new();
static TEMPLATES: ParseCache<Template> = ParseCache::new();

impl Expr {
    /// Parses an expression such as `cluster.has_learners and not host.local`.
    pub fn parse(text: &str) -> Result<Self, ExprError> {
        EXPRESSIONS.get_or_parse(text, || Self::parse_uncached(text))
    }

    fn parse_uncached(text: &str) -> Result<Self, ExprError> {
        if text.trim().is_empty() {
            return Err(ExprError::new("the expression is empty", 0..text.len()));
        }
        if text.len() > MAX_EXPRESSION_LEN {
            let message = format!("the expression is longer than {MAX_EXPRESSION_LEN} bytes");
            return Err(ExprError::new(message, 0..text.len()));
        }
        let compiled =
            engine().compile_expression_owned(text.to_owned()).map_err(|error| convert_error(&error, text))?;
        names::check_names(text)?;
        // minijinja does not report the variables in a slice expression.
        let unsliced = names::replace_slices(text).and_then(|text| engine().compile_expression_owned(text).ok());
        let mut references: Vec<String> = unsliced
            .as_ref()
            .unwrap_or(&compiled)
            .undeclared_variables(true)
            .into_iter()
            .filter(|path| !FUNCTIONS.split(' ').any(|name| name == path))
            .collect();
        references.sort();
        Ok(Self(Arc::new(Parsed { text: text.to_owned(), compiled, references })))
    }

    /// The dotted paths that the expression reads, such as `steps.add.id`, sorted.
    pub fn references(&self) -> &[String] {
        &self.0.references
    }

    /// The first component of each referenced path.
    pub fn roots(&self) -> impl Iterator<Item = &str> {
        let first = |path: &String| path.find('.').unwrap_or(path.len());
        self.references().iter().map(move |path| &path[..first(path)])
    }

    /// Evaluates the expression with these variables. An undefined value is an error.
    pub fn eval_with(&self, names: &[(&str, EngineValue)]) -> Result<Value, ExprError> {
        let Parsed { text, compiled, .. } = &*self.0;
        let names = names.iter().map(|(name, variable)| (*name, variable.to_minijinja()));
        let computed = compiled.eval(Computed::from_pairs(names)).map_err(|error| convert_error(&error, text))?;
        if contains_undefined(&computed, 0) {
            let message = format!("`{}` has no value here", text.trim());
            return Err(ExprError::new(message, 0..text.len()));
        }
        serde_json::to_value(&computed).map_err(|_| {
            let message = format!("`{}` is not a plain value", text.trim());
            ExprError::new(message, 0..text.len())
        })
    }

    /// Resolves a plain path such as `host.data_dir` without evaluation. Returns `None` if the value is missing or the
    /// expression is not a plain path.
    pub fn lookup<'s>(&self, names: &'s [(&str, EngineValue)]) -> Option<&'s Value> {
        let [path] = self.references() else { return None };
        if path != self.as_str().trim() {
            return None;
        }
        let mut parts = path.split('.');
        let first = parts.next()?;
        let (_, variable) = names.iter().find(|(name, _)| *name == first)?;
        parts.try_fold(variable.value(), |value, part| value.get(part))
    }

    /// The text as it was written.
    pub fn as_str(&self) -> &str {
        &self.0.text
    }
}

/// Text with embedded `${{ … }}` expressions. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Template {
    /// Each expression, and the position of its text in the template.
    expressions: Arc<[(Expr, usize)]>,
    references: Arc<[String]>,
}

impl Template {
    /// Parses a template. Everything outside `${{ … }}` is literal.
    pub fn parse(text: &str) -> Result<Self, ExprError> {
        TEMPLATES.get_or_parse(text, || Self::parse_uncached(text))
    }

    fn parse_uncached(text: &str) -> Result<Self, ExprError> {
        let mut expressions = Vec::new();
        let mut done = 0;
        while let Some(found) = text[done..].find(OPEN) {
            let open = done + found;
            let inner = open + OPEN.len();
            let length = names::find_closing_braces(&text[inner..]).ok_or_else(|| ExprError {
                message: "`${{` is never closed".into(),
                range: open..inner,
                hint: Some("end the expression with `}}`".into()),
            })?;
            let expr = Expr::parse(&text[inner..inner + length]).map_err(|error| error.shifted(inner))?;
            expressions.push((expr, inner));
            done = inner + length + CLOSE.len();
        }
        let mut references: Vec<String> = expressions.iter().flat_map(|(expr, _)| expr.references()).cloned().collect();
        references.sort();
        references.dedup();
        Ok(Self { expressions: expressions.into(), references: references.into() })
    }

    /// The dotted paths that its expressions read, sorted, each once.
    pub fn references(&self) -> &[String] {
        &self.references
    }

    /// Each expression with its position in the text.
    pub fn expressions(&self) -> impl Iterator<Item = (&Expr, usize)> {
        self.expressions.iter().map(|(expr, start)| (expr, *start))
    }

    /// Tells whether the text holds no expression.
    pub fn is_literal(&self) -> bool {
        self.expressions.is_empty()
    }
}

/// The expression in a field where `${{ }}` is optional, and its position in the text.
pub fn strip_delimiters(text: &str) -> (&str, usize) {
    let Some(inner) = text.trim().strip_prefix(OPEN) else {
        return (text, 0);
    };
    match names::find_closing_braces(inner) {
        Some(length) if length + CLOSE.len() == inner.len() => {
            (inner[..length].trim(), text.trim_end().len() - inner.trim_start().len())
        }
        _ => (text, 0),
    }
}

fn contains_undefined(value: &Computed, depth: usize) -> bool {
    match value.kind() {
        ValueKind::Undefined => true,
        ValueKind::Seq | ValueKind::Iterable if depth < 8 => {
            value.try_iter().is_ok_and(|mut items| items.any(|item| contains_undefined(&item, depth + 1)))
        }
        ValueKind::Map if depth < 8 => value.try_iter().is_ok_and(|mut keys| {
            keys.any(|key| value.get_item(&key).is_ok_and(|item| contains_undefined(&item, depth + 1)))
        }),
        _ => false,
    }
}

fn collect_names(items: &Computed) -> Result<Vec<Computed>, Error> {
    let read_name = |item: Computed| match item.get_attr("name")? {
        name if name.is_undefined() => Err(Error::new(ErrorKind::InvalidOperation, format!("`{item}` has no name"))),
        name => Ok(name),
    };
    items.try_iter()?.map(read_name).collect()
}

fn engine() -> &'static Environment<'static> {
    static ENGINE: OnceLock<Environment<'static>> = OnceLock::new();
    ENGINE.get_or_init(|| {
        let mut engine = Environment::new();
        engine.set_undefined_behavior(UndefinedBehavior::Strict);
        engine.set_fuel(Some(FUEL));
        engine.set_debug(true);
        engine.set_recursion_limit(64);
        engine.add_filter("quote", |word: String| crate::base::quote::quote(&word));
        engine.add_filter("names", collect_names);
        for name in ["debug", "namespace"] {
            engine.remove_global(name);
        }
        engine
    })
}

/// Converts a minijinja error, keeping its span.
fn convert_error(error: &Error, text: &str) -> ExprError {
    let range = error
        .range()
        .filter(|range| range.start < range.end && text.get(range.clone()).is_some())
        .unwrap_or(0..text.len());
    let part = text[range.clone()].trim();
    let message = match (error.kind(), error.detail()) {
        (ErrorKind::UndefinedError, _) => format!("`{part}` has no value here"),
        (ErrorKind::OutOfFuel, _) => "the expression takes too long".to_owned(),
        (ErrorKind::SyntaxError, Some(detail)) => format!("invalid expression: {detail}"),
        (_, Some(detail)) => format!("`{part}`: {detail}"),
        (kind, None) => format!("`{part}`: {kind}"),
    };
    ExprError::new(message, range)
}

#[cfg(test)]
mod tests;
