//! Evaluates the expressions of a runbook. Outputs of earlier steps are not known yet: they become slots, which the run fills.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use serde_json::{Value, json};

use crate::base::expr::{EngineValue, Expr, Template, strip_delimiters};
use crate::cluster::host::Host;
use crate::engine::runbook::scope::{plain, plain_of};
use crate::step::deferred::{DEFERRED_KEY, Slot};

use super::scope::ExpressionCache;

/// The steps whose output expressions can read. Maps a step ID to the step's path and hosts.
#[derive(Clone, Debug, Default)]
pub struct Earlier {
    steps: Arc<BTreeMap<String, (String, Vec<String>)>>,
}

impl Earlier {
    pub fn add(&mut self, id: &str, path: &str, hosts: Vec<String>) {
        Arc::make_mut(&mut self.steps).insert(id.to_owned(), (path.to_owned(), hosts));
    }

    /// The slot for `steps.ID.FIELD`, seen from a call on `host`.
    fn slot(&self, reference: &str, host: Option<&str>) -> Result<Slot, String> {
        let mut parts = reference.splitn(3, '.');
        let (Some("steps"), Some(id), Some(field)) = (parts.next(), parts.next(), parts.next()) else {
            return Err(format!("`{reference}` names no output: write steps.ID.FIELD"));
        };
        let (path, hosts) = self.steps.get(id).ok_or_else(|| format!("earlier step `{id}` not found"))?;
        let on = match (hosts.as_slice(), host) {
            ([], _) => None,
            (hosts, Some(host)) if hosts.iter().any(|known| known == host) => Some(host.to_owned()),
            ([only], _) => Some(only.clone()),
            _ => {
                return Err(format!("step `{id}` has one output per host; use it in a step on the same hosts"));
            }
        };
        Ok(Slot { step: path.clone(), host: on, field: field.to_owned() })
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
    names: Rc<LetNames>,
    pub earlier: Earlier,
    /// Caches the value of `facts` for each host.
    facts_on: Rc<RefCell<BTreeMap<String, EngineValue>>>,
    here: Option<String>,
    /// Caches the `let` variables for each host (`None` outside a host). Reset whenever another variable changes.
    values: Rc<RefCell<BTreeMap<Option<String>, Roots>>>,
}

impl<'a> Scope<'a> {
    pub fn new(cache: Rc<ExpressionCache<'a>>, roots: Roots, names: &BTreeMap<String, String>) -> Self {
        Self {
            cache,
            roots,
            names: Rc::new(LetNames::new(names)),
            earlier: Earlier::default(),
            facts_on: Rc::default(),
            here: None,
            values: Rc::default(),
        }
    }

    pub fn root(&self, name: &str) -> Option<&Value> {
        self.roots.get(name).map(EngineValue::value)
    }

    pub fn set(&mut self, name: &str, value: EngineValue) {
        self.roots.insert(name.to_owned(), value);
        self.values = Rc::default();
    }

    /// Updates `cluster`, `inventory` and the other roots, which change with the model from step to step.
    pub fn follow(&mut self, cache: Rc<ExpressionCache<'a>>) {
        if !Rc::ptr_eq(&self.cache, &cache) {
            self.cache = cache;
            self.values = Rc::default();
        }
    }

    /// Evaluates an expression, which must not depend on step output.
    pub fn decide(&self, text: &str) -> Result<Value, String> {
        let wrong = |reason: String| format!("`{text}`: {reason}");
        let expression = Expr::parse(strip_delimiters(text).0).map_err(|error| wrong(error.to_string()))?;
        let context = self.context(&expression, 0).map_err(wrong)?;
        match expression.lookup(&context) {
            Some(value) if !value.is_object() && !value.is_array() => Ok(value.clone()),
            _ => expression.eval_with(&context).map_err(|error| wrong(error.to_string())),
        }
    }

    /// Returns a scope in which `host` and `facts` refer to the given host.
    #[must_use]
    pub fn on_host(&self, name: &str, host: Option<&Host>) -> Self {
        let mut here = self.clone();
        here.here = Some(name.to_owned());
        if let Some(facts) = self.roots.get("facts") {
            let mut known = self.facts_on.borrow_mut();
            let own = known.entry(name.to_owned()).or_insert_with(|| facts_of(facts.value(), name).into());
            here.roots.insert("facts".to_owned(), own.clone());
        }
        if let Some(host) = host {
            here.roots.insert("host".to_owned(), self.cache.host(host));
        }
        here
    }

    pub fn host(&self) -> Option<&str> {
        self.here.as_deref()
    }

    /// Renders a template, which must not depend on step output.
    pub fn text(&self, text: &str) -> Result<String, String> {
        match self.value(&Value::from(text))? {
            Value::String(text) => Ok(text),
            Value::Object(object) if object.contains_key(DEFERRED_KEY) => Err(format!("`{text}` is not known yet")),
            other => Ok(other.to_string()),
        }
    }

    /// Evaluates all strings inside a value.
    pub fn value(&self, value: &Value) -> Result<Value, String> {
        match value {
            Value::String(text) => self.template(text, 0),
            Value::Array(items) => {
                items.iter().map(|item| self.value(item)).collect::<Result<_, _>>().map(Value::Array)
            }
            Value::Object(object) => object
                .iter()
                .map(|(key, inner)| Ok((key.clone(), self.value(inner)?)))
                .collect::<Result<_, String>>()
                .map(Value::Object),
            plain => Ok(plain.clone()),
        }
    }

    fn template(&self, text: &str, depth: u8) -> Result<Value, String> {
        if !text.contains("${{") {
            return Ok(Value::from(text));
        }
        let template = Template::parse(text).map_err(|error| format!("`{text}`: {error}"))?;
        let is_late = template.references().iter().any(|reference| self.names.is_late(reference));
        let mut whole = String::new();
        let mut done = 0;
        for (expression, start) in template.expressions() {
            let value = self.part(expression, depth)?;
            let (open, close) = (start - "${{".len(), start + expression.as_str().len() + "}}".len());
            if !is_late && open == 0 && close == text.len() {
                return Ok(value);
            }
            whole.push_str(&text[done..open]);
            whole.push_str(&value.as_str().map_or_else(|| value.to_string(), str::to_owned));
            done = close;
        }
        whole.push_str(&text[done..]);
        Ok(if is_late { json!({ DEFERRED_KEY: whole }) } else { Value::String(whole) })
    }

    /// Evaluates one `${{ … }}` of a template. Hosts and members become their names, and step outputs become slots.
    fn part(&self, expression: &Expr, depth: u8) -> Result<Value, String> {
        let written = expression.as_str().trim();
        if written.starts_with("steps.") {
            if expression.references() != [written] {
                return Err(format!("`{written}`: step output cannot be part of a larger expression"));
            }
            return Ok(Value::String(self.earlier.slot(written, self.host())?.text()));
        }
        if self.names.late.contains(written) {
            let late = self.template(&self.names.texts[written], depth + 1)?;
            return Ok(late[DEFERRED_KEY].clone());
        }
        let context = self.context(expression, depth)?;
        match expression.lookup(&context).and_then(plain_of) {
            Some(value) => Ok(value),
            None => expression.eval_with(&context).map(plain).map_err(|error| format!("`{written}`: {error}")),
        }
    }

    /// Resolves the variables that an expression reads.
    fn context<'e>(&self, expression: &'e Expr, depth: u8) -> Result<Vec<(&'e str, EngineValue)>, String> {
        let mut context: Vec<(&str, EngineValue)> = Vec::new();
        for root in expression.roots() {
            if context.iter().any(|(known, _)| *known == root) {
                continue;
            }
            let value = match self.roots.get(root).cloned().or_else(|| self.cache.root(root)) {
                Some(value) => Some(value),
                None => self.named(root, depth)?,
            };
            context.extend(value.map(|value| (root, value)));
        }
        Ok(context)
    }

    fn named(&self, name: &str, depth: u8) -> Result<Option<EngineValue>, String> {
        let Some(text) = self.names.texts.get(name) else {
            return Ok(None);
        };
        let known = self.values.borrow().get(&self.here).and_then(|values| values.get(name).cloned());
        if known.is_some() {
            return Ok(known);
        }
        if depth >= MAX_LET_DEPTH {
            return Err(format!("`let` names form a cycle: {name}"));
        }
        let value = EngineValue::from(self.template(text, depth + 1)?);
        // Deferred values are not cached, because their slots depend on the steps planned so far.
        if !self.names.late.contains(name) {
            let mut values = self.values.borrow_mut();
            let here = values.entry(self.here.clone()).or_default();
            here.insert(name.to_owned(), value.clone());
        }
        Ok(Some(value))
    }
}

/// The `let` names of a runbook.
struct LetNames {
    texts: BTreeMap<String, String>,
    /// The names whose values contain outputs of earlier steps.
    late: BTreeSet<String>,
}

impl LetNames {
    fn new(texts: &BTreeMap<String, String>) -> Self {
        let mut names = Self { texts: texts.clone(), late: BTreeSet::new() };
        // Iterate to a fixed point, because variables can refer to each other.
        while let Some(late) = names.another_late() {
            names.late.insert(late);
        }
        names
    }

    fn another_late(&self) -> Option<String> {
        let reads_late = |text: &str| {
            let template = Template::parse(text);
            template.is_ok_and(|template| template.references().iter().any(|reference| self.is_late(reference)))
        };
        let mut others = self.texts.iter().filter(|(name, _)| !self.late.contains(*name));
        others.find(|(_, text)| reads_late(text)).map(|(name, _)| name.clone())
    }

    fn is_late(&self, reference: &str) -> bool {
        reference.starts_with("steps.") || self.late.contains(first(reference))
    }
}

fn first(path: &str) -> &str {
    path.split('.').next().unwrap_or(path)
}

/// Returns `facts` with this host's entry of each `all` list merged into the top level of its fact.
fn facts_of(facts: &Value, host: &str) -> Value {
    let mut facts = facts.clone();
    for fact in facts.as_object_mut().into_iter().flat_map(|facts| facts.values_mut()) {
        let all = fact.get("all").and_then(Value::as_array);
        let own = all.and_then(|all| {
            let own = |found: &&Value| found.get("host").and_then(Value::as_str) == Some(host);
            all.iter().find(own).cloned()
        });
        if let (Some(Value::Object(own)), Value::Object(fact)) = (own, fact) {
            fact.extend(own);
        }
    }
    facts
}

const MAX_LET_DEPTH: u8 = 16;

/// Accepts a single name or a list of names.
pub fn names(value: Value) -> Result<Vec<String>, String> {
    match plain(value) {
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
    use crate::cluster::observed::{Observed, Remembered};
    use crate::engine::plan::scope::{NO_BACKUPS, ValueSources};
    use crate::engine::runbook::scope::entity;

    #[test]
    fn a_host_is_its_name_also_beside_the_output_of_an_earlier_step() {
        let sources = ValueSources {
            config: &ClusterEntry::empty("c").config,
            observed: &Observed::default(),
            backups: Ok(&NO_BACKUPS),
            run: &RunId::from_parts(jiff::Timestamp::UNIX_EPOCH, 1),
            dead: &[],
            remembered: &Remembered::default(),
        };
        let cache = Rc::new(ExpressionCache::new(sources, Model::default()));
        let place = BTreeMap::from([("place".to_owned(), "${{ steps.take.path }} of ${{ host }}".to_owned())]);
        let mut scope = Scope::new(cache, Roots::new(), &place);
        scope.set("host", entity("etcd-1", json!({ "up": true }).as_object().unwrap().clone()).into());
        scope.earlier.add("take", "take", Vec::new());
        let value = |text: &str| scope.value(&json!(text)).unwrap();
        assert_eq!(value("on ${{ host }}"), json!("on etcd-1"));
        assert_eq!(value("at ${{ place }}"), json!({ DEFERRED_KEY: "at ${{ take#path }} of etcd-1" }));
        assert_eq!(value("${{ [host] | length }}"), json!(1));
    }
}
