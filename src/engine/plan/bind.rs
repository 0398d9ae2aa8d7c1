//! Evaluates the expressions of a runbook. Outputs of earlier steps are not known yet: they become slots, which the run fills.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use serde_json::{Map, Value, json};

use crate::base::expr::{EngineValue, Expr, Template, strip_delimiters};
use crate::base::size::estimate_memory;
use crate::cluster::host::Host;
use crate::engine::runbook::scope::{MAX_LET_DEPTH, collapse_entities, try_collapse_entities};
use crate::step::deferred::{DEFERRED_KEY, Slot};

use super::scope::ExpressionCache;

/// Names that each repeat the previous one would otherwise fill the memory.
const MAX_LET_MEBIBYTES: usize = 16;

/// The steps whose output expressions can read, by step ID.
#[derive(Clone, Debug, Default)]
pub struct EarlierSteps {
    steps: Arc<BTreeMap<String, EarlierStep>>,
}

#[derive(Clone, Debug)]
struct EarlierStep {
    path: String,
    /// The hosts that each have an output. Empty for an action on the whole cluster.
    hosts: Vec<String>,
}

impl EarlierSteps {
    pub fn add(&mut self, id: &str, path: &str, hosts: Vec<String>) {
        Arc::make_mut(&mut self.steps).insert(id.to_owned(), EarlierStep { path: path.to_owned(), hosts });
    }

    /// The slot for `steps.ID.FIELD`, seen from a call on `host`.
    fn resolve_slot(&self, reference: &str, host: Option<&str>) -> Result<Slot, String> {
        let mut parts = reference.splitn(3, '.');
        let (Some("steps"), Some(id), Some(field)) = (parts.next(), parts.next(), parts.next()) else {
            return Err(format!("`{reference}` names no output: write steps.ID.FIELD"));
        };
        let step = self.steps.get(id).ok_or_else(|| format!("earlier step `{id}` not found"))?;

        let output_host = match (step.hosts.as_slice(), host) {
            ([], _) => None,
            (hosts, Some(host)) if hosts.iter().any(|known| known == host) => Some(host.to_owned()),
            ([only], _) => Some(only.clone()),
            _ => {
                return Err(format!("step `{id}` has one output per host; use it in a step on the same hosts"));
            }
        };
        Ok(Slot { step: step.path.clone(), host: output_host, field: field.to_owned() })
    }
}

/// Top-level variables by name, such as `cluster` in `cluster.members`.
pub type Roots = BTreeMap<String, EngineValue>;

/// The variables that are visible at one point of a plan. Clones share their data, because a plan has many similar
/// scopes.
#[derive(Clone)]
pub struct Scope<'a> {
    /// Values that change with the model.
    cache: Rc<ExpressionCache<'a>>,
    /// Parameters, facts, loop items and `host`.
    roots: Roots,
    let_names: Rc<LetNames>,
    pub earlier: EarlierSteps,
    /// Caches the value of `facts` for each host.
    facts_by_host: Rc<RefCell<BTreeMap<String, EngineValue>>>,
    current_host: Option<String>,
    /// Caches the `let` variables for each host (`None` outside a host). Reset whenever another variable changes.
    let_values: Rc<RefCell<BTreeMap<Option<String>, Roots>>>,
}

impl<'a> Scope<'a> {
    pub fn new(cache: Rc<ExpressionCache<'a>>, roots: Roots, names: &BTreeMap<String, String>) -> Self {
        Self {
            cache,
            roots,
            let_names: Rc::new(LetNames::new(names)),
            earlier: EarlierSteps::default(),
            facts_by_host: Rc::default(),
            current_host: None,
            let_values: Rc::default(),
        }
    }

    pub fn root(&self, name: &str) -> Option<&Value> {
        self.roots.get(name).map(EngineValue::value)
    }

    pub fn set(&mut self, name: &str, value: EngineValue) {
        self.roots.insert(name.to_owned(), value);
        self.let_values = Rc::default();
    }

    /// Updates `cluster`, `inventory` and the other roots, which change with the model from step to step.
    pub fn update_cache(&mut self, cache: Rc<ExpressionCache<'a>>) {
        if !Rc::ptr_eq(&self.cache, &cache) {
            self.cache = cache;
            self.let_values = Rc::default();
        }
    }

    /// Evaluates an expression, which must not depend on step output.
    pub fn eval_expression(&self, text: &str) -> Result<Value, String> {
        let to_error = |reason: String| format!("`{text}`: {reason}");
        let expression = Expr::parse(strip_delimiters(text).0).map_err(|error| to_error(error.to_string()))?;
        let variables = self.collect_variables(&expression, 0).map_err(to_error)?;

        let value = match expression.lookup(&variables) {
            Some(value) if !value.is_object() && !value.is_array() => value.clone(),
            _ => expression.eval_with(&variables).map_err(|error| to_error(error.to_string()))?,
        };
        self.cache.note_evaluation(&expression, &value);
        Ok(value)
    }

    /// Returns a scope in which `host` and `facts` refer to the given host.
    #[must_use]
    pub fn on_host(&self, name: &str, host: Option<&Host>) -> Self {
        let mut here = self.clone();
        here.current_host = Some(name.to_owned());

        if let Some(facts) = self.roots.get("facts") {
            let mut known = self.facts_by_host.borrow_mut();
            let own = known.entry(name.to_owned()).or_insert_with(|| select_host_facts(facts.value(), name).into());
            here.roots.insert("facts".to_owned(), own.clone());
        }

        if let Some(host) = host {
            here.roots.insert("host".to_owned(), self.cache.host(host));
        }
        here
    }

    pub fn host(&self) -> Option<&str> {
        self.current_host.as_deref()
    }

    /// Renders a template, which must not depend on step output.
    pub fn eval_text(&self, text: &str) -> Result<String, String> {
        match self.eval_value(&Value::from(text))? {
            Value::String(text) => Ok(text),
            Value::Object(object) if object.contains_key(DEFERRED_KEY) => Err(format!("`{text}` is not known yet")),
            other => Ok(other.to_string()),
        }
    }

    /// Evaluates all strings inside a value.
    pub fn eval_value(&self, value: &Value) -> Result<Value, String> {
        match value {
            Value::String(text) => self.eval_template(text, 0),
            Value::Array(items) => {
                let mut evaluated = Vec::new();
                for item in items {
                    evaluated.push(self.eval_value(item)?);
                }
                Ok(Value::Array(evaluated))
            }
            Value::Object(object) => {
                let mut evaluated = Map::new();
                for (key, inner) in object {
                    evaluated.insert(key.clone(), self.eval_value(inner)?);
                }
                Ok(Value::Object(evaluated))
            }
            plain => Ok(plain.clone()),
        }
    }

    fn eval_template(&self, text: &str, depth: u8) -> Result<Value, String> {
        if !text.contains("${{") {
            return Ok(Value::from(text));
        }
        let template = Template::parse(text).map_err(|error| format!("`{text}`: {error}"))?;
        let is_deferred = template.references().iter().any(|reference| self.let_names.is_deferred(reference));

        let mut rendered = String::new();
        let mut offset = 0;

        for (expression, start) in template.expressions() {
            let value = self.eval_interpolation(expression, depth)?;
            let open = start - "${{".len();
            let close = start + expression.as_str().len() + "}}".len();
            // A template that is a single expression keeps the type of its value.
            if !is_deferred && open == 0 && close == text.len() {
                return Ok(value);
            }

            rendered.push_str(&text[offset..open]);
            rendered.push_str(&value.as_str().map_or_else(|| value.to_string(), str::to_owned));
            offset = close;
        }

        rendered.push_str(&text[offset..]);
        Ok(if is_deferred { json!({ DEFERRED_KEY: rendered }) } else { Value::String(rendered) })
    }

    /// Evaluates one `${{ … }}` of a template. Hosts and members become their names, and step outputs become slots.
    fn eval_interpolation(&self, expression: &Expr, depth: u8) -> Result<Value, String> {
        let written = expression.as_str().trim();
        if written.starts_with("steps.") {
            if expression.references() != [written] {
                return Err(format!("`{written}`: step output cannot be part of a larger expression"));
            }
            return Ok(Value::String(self.earlier.resolve_slot(written, self.host())?.text()));
        }

        if self.let_names.deferred.contains(written) {
            let deferred = self.eval_let_text(written, &self.let_names.texts[written], depth)?;
            return Ok(deferred[DEFERRED_KEY].clone());
        }

        let variables = self.collect_variables(expression, depth)?;
        let value = match expression.lookup(&variables).and_then(try_collapse_entities) {
            Some(value) => value,
            None => {
                collapse_entities(expression.eval_with(&variables).map_err(|error| format!("`{written}`: {error}"))?)
            }
        };
        self.cache.note_evaluation(expression, &value);
        Ok(value)
    }

    /// Resolves the variables that an expression reads.
    fn collect_variables<'e>(&self, expression: &'e Expr, depth: u8) -> Result<Vec<(&'e str, EngineValue)>, String> {
        let mut variables: Vec<(&str, EngineValue)> = Vec::new();
        for root in expression.roots() {
            if variables.iter().any(|(known, _)| *known == root) {
                continue;
            }

            if let Some(value) = self.resolve_variable(root, expression, depth)? {
                variables.push((root, value));
            }
        }
        Ok(variables)
    }

    fn resolve_variable(&self, name: &str, reader: &Expr, depth: u8) -> Result<Option<EngineValue>, String> {
        if let Some(value) = self.roots.get(name) {
            return Ok(Some(value.clone()));
        }
        match self.cache.root(name, reader)? {
            Some(value) => Ok(Some(value)),
            None => self.eval_let(name, depth),
        }
    }

    fn eval_let(&self, name: &str, depth: u8) -> Result<Option<EngineValue>, String> {
        let Some(text) = self.let_names.texts.get(name) else {
            return Ok(None);
        };

        let cached = self.let_values.borrow().get(&self.current_host).and_then(|values| values.get(name).cloned());
        if cached.is_some() {
            return Ok(cached);
        }

        let value = EngineValue::from(self.eval_let_text(name, text, depth)?);
        // Deferred values are not cached, because their slots depend on the steps planned so far.
        if !self.let_names.deferred.contains(name) {
            let mut values = self.let_values.borrow_mut();
            let here = values.entry(self.current_host.clone()).or_default();
            here.insert(name.to_owned(), value.clone());
        }
        Ok(Some(value))
    }

    fn eval_let_text(&self, name: &str, text: &str, depth: u8) -> Result<Value, String> {
        if depth >= MAX_LET_DEPTH {
            return Err(format!("`{name}` is nested in {MAX_LET_DEPTH} other `let` names"));
        }

        let value = self.eval_template(text, depth + 1)?;
        if estimate_memory(&value) > MAX_LET_MEBIBYTES << 20 {
            return Err(format!("`let.{name}` is larger than the limit of {MAX_LET_MEBIBYTES} MiB"));
        }
        Ok(value)
    }
}

/// The `let` names of a runbook.
struct LetNames {
    texts: BTreeMap<String, String>,
    /// The names whose values contain outputs of earlier steps.
    deferred: BTreeSet<String>,
}

impl LetNames {
    fn new(texts: &BTreeMap<String, String>) -> Self {
        let mut names = Self { texts: texts.clone(), deferred: BTreeSet::new() };
        // Iterate to a fixed point, because variables can refer to each other.
        while let Some(name) = names.find_next_deferred() {
            names.deferred.insert(name);
        }
        names
    }

    fn find_next_deferred(&self) -> Option<String> {
        for (name, text) in &self.texts {
            if !self.deferred.contains(name) && self.reads_deferred(text) {
                return Some(name.clone());
            }
        }
        None
    }

    fn reads_deferred(&self, text: &str) -> bool {
        let Ok(template) = Template::parse(text) else {
            return false;
        };
        template.references().iter().any(|reference| self.is_deferred(reference))
    }

    fn is_deferred(&self, reference: &str) -> bool {
        reference.starts_with("steps.") || self.deferred.contains(first_segment(reference))
    }
}

fn first_segment(path: &str) -> &str {
    path.split('.').next().unwrap_or(path)
}

/// Returns `facts` with this host's entry of each `all` list merged into the top level of its fact.
fn select_host_facts(facts: &Value, host: &str) -> Value {
    let mut facts = facts.clone();
    let Some(facts_by_name) = facts.as_object_mut() else {
        return facts;
    };

    for fact in facts_by_name.values_mut() {
        let output = find_host_output(fact, host).cloned();
        if let (Some(Value::Object(output)), Value::Object(fact)) = (output, fact) {
            fact.extend(output);
        }
    }
    facts
}

/// The host's entry in the `all` list of a fact.
fn find_host_output<'v>(fact: &'v Value, host: &str) -> Option<&'v Value> {
    let outputs = fact.get("all")?.as_array()?;
    outputs.iter().find(|output| output.get("host").and_then(Value::as_str) == Some(host))
}

/// Accepts a single name or a list of names.
pub fn parse_names(value: Value) -> Result<Vec<String>, String> {
    match collapse_entities(value) {
        Value::String(name) => Ok(vec![name]),
        Value::Array(items) => items
            .iter()
            .map(|item| item.as_str().map(str::to_owned).ok_or_else(|| format!("`{item}` is not a name")))
            .collect(),
        Value::Null => Err("the inventory has no host for it: add that under `hosts:`".to_owned()),
        other => Err(format!("`{other}` is neither a name nor a list of names")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::id::RunId;
    use crate::cluster::inventory::ClusterEntry;
    use crate::cluster::model::Model;
    use crate::cluster::observed::{LastKnownState, Observed};
    use crate::engine::plan::scope::ValueSources;
    use crate::engine::runbook::scope::make_entity;

    #[test]
    fn host_renders_as_its_name_in_deferred_templates() {
        let sources = ValueSources {
            config: &ClusterEntry::empty("c").config,
            observed: &Observed::default(),
            observations: &crate::op::Observations::default(),
            run: &RunId::from_parts(jiff::Timestamp::UNIX_EPOCH, 1),
            dead: &[],
            given: &BTreeMap::new(),
            remembered: &LastKnownState::default(),
        };
        let cache = Rc::new(ExpressionCache::new(sources, Model::default()));
        let place = BTreeMap::from([("place".to_owned(), "${{ steps.take.path }} of ${{ host }}".to_owned())]);
        let mut scope = Scope::new(cache, Roots::new(), &place);
        scope.set("host", make_entity("etcd-1", json!({ "up": true }).as_object().unwrap().clone()).into());
        scope.earlier.add("take", "take", Vec::new());
        let value = |text: &str| scope.eval_value(&json!(text)).unwrap();
        assert_eq!(value("on ${{ host }}"), json!("on etcd-1"));
        assert_eq!(value("at ${{ place }}"), json!({ DEFERRED_KEY: "at ${{ take#path }} of etcd-1" }));
        assert_eq!(value("${{ [host] | length }}"), json!(1));
    }
}
