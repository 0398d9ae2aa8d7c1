//! The parameters of a runbook: given values and defaults, checked against their types and the inventory.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::base::duration::Span;
use crate::base::expr::{EngineValue, Expr};
use crate::base::hint::{Hint, etcdops};
use crate::base::id::RunId;
use crate::base::secret::SecretSource;
use crate::base::suggest::{closest_host, closest_match};
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Id;
use crate::cluster::member_lookup;
use crate::cluster::model::Model;
use crate::cluster::observed::{LastKnownState, Observed};
use crate::engine::runbook::types::{DefaultValue, Parameter, ParameterType};
use crate::op::Observations;

use crate::engine::runbook::scope::collapse_entities;

use super::bind::Roots;
use super::request::Refusal;
use super::scope::{self, ExpressionCache, ValueSources};

/// Binds every declared parameter. A `default:` can read the built-in variables and the other parameters.
///
/// # Errors
/// Returns a refusal for each invalid parameter.
pub fn bind_parameters(
    declared: &BTreeMap<String, Parameter>,
    given: &BTreeMap<String, Value>,
    cache: &ExpressionCache<'_>,
) -> Result<BTreeMap<String, Value>, Vec<Refusal>> {
    let mut problems = Vec::new();
    for name in given.keys().filter(|name| !declared.contains_key(*name)) {
        let known = declared.keys().map(String::as_str);
        problems.push(add_suggestion(format!("unknown parameter `{name}`"), closest_match(name, known), "").into());
    }

    let mut variables = Roots::new();
    let mut bound = BTreeMap::new();
    let mut failed = BTreeSet::new();
    for name in order_by_dependencies(declared, given) {
        let parameter = &declared[name];

        // A dependency failed to bind, and that error is already reported.
        if !given.contains_key(name) && find_dependencies(parameter, declared).iter().any(|read| failed.contains(read))
        {
            failed.insert(name.clone());
            continue;
        }

        match bind_parameter(name, parameter, declared, given.get(name), cache, &variables) {
            Ok(value) => {
                variables.insert(name.clone(), cache.parameter_value(parameter.kind, &value).into());
                bound.insert(name.clone(), value);
            }
            Err(problem) => {
                failed.insert(name.clone());
                problems.push(problem);
            }
        }
    }

    if problems.is_empty() { Ok(bound) } else { Err(problems) }
}

/// The names of the parameters, each after those that its default reads.
fn order_by_dependencies<'d>(
    declared: &'d BTreeMap<String, Parameter>,
    given: &BTreeMap<String, Value>,
) -> Vec<&'d String> {
    let mut ordered = Vec::new();
    let mut remaining: Vec<&String> = declared.keys().collect();
    while !remaining.is_empty() {
        let mut ready = Vec::new();
        let mut waiting = Vec::new();
        for &name in &remaining {
            let uses_default = !given.contains_key(name);
            if uses_default && find_dependencies(&declared[name], declared).iter().any(|read| remaining.contains(&read))
            {
                waiting.push(name);
            } else {
                ready.push(name);
            }
        }

        if ready.is_empty() {
            // The defaults form a cycle. Evaluate them anyway, so that each error names the missing variable.
            ordered.extend(waiting);
            break;
        }
        ordered.extend(ready);
        remaining = waiting;
    }
    ordered
}

/// The value of a parameter's `suggest` expression, as an operator would type it.
pub fn suggest_value(
    parameter: &Parameter,
    config: &ClusterConfig,
    observed: &Observed,
    run: &RunId,
) -> Option<String> {
    let expression = Expr::parse(parameter.suggest.as_ref()?).ok()?;
    let remembered = &LastKnownState::default();
    let sources = ValueSources {
        config,
        observed,
        observations: &Observations::default(),
        run,
        dead: &[],
        given: &BTreeMap::new(),
        remembered,
    };
    let cache = ExpressionCache::new(sources, observed.model());

    let variables: Vec<(&str, EngineValue)> =
        expression.roots().filter_map(|root| Some((root, cache.root(root, &expression).ok()??))).collect();
    let value = collapse_entities(expression.eval_with(&variables).ok()?);
    let items = value.as_array().map_or(std::slice::from_ref(&value), Vec::as_slice);

    let mut words = Vec::new();
    for item in items.iter().filter(|item| !item.is_null()) {
        let word = item.as_str().map_or_else(|| item.to_string(), str::to_owned);
        words.push(member_lookup::replace_ids_with_names(&observed.members, &word));
    }
    Some(words.join(",")).filter(|text| !text.is_empty())
}

/// Appends "did you mean" to an error, or `fallback` if there is no suggestion.
fn add_suggestion(what: String, suggestion: Option<&str>, fallback: &str) -> String {
    match suggestion {
        Some(close) => format!("{what}; did you mean `{close}`?"),
        None => what + fallback,
    }
}

/// The variables that the parameter's default reads.
fn find_dependencies(parameter: &Parameter, declared: &BTreeMap<String, Parameter>) -> Vec<String> {
    let Some(DefaultValue::Expression(text)) = parameter.default_value(declared) else {
        return Vec::new();
    };
    Expr::parse(&text).map_or_default(|expression| expression.roots().map(str::to_owned).collect())
}

fn bind_parameter(
    name: &str,
    parameter: &Parameter,
    declared: &BTreeMap<String, Parameter>,
    given: Option<&Value>,
    cache: &ExpressionCache<'_>,
    variables: &Roots,
) -> Result<Value, Refusal> {
    let value = match (given, parameter.default_value(declared)) {
        (Some(value), _) => value.clone(),
        (None, Some(DefaultValue::Expression(text))) => eval_default(name, parameter, &text, cache, variables)?,
        (None, Some(DefaultValue::Value(literal))) => literal,
        // The operator is asked for it.
        (None, None) if parameter.kind == ParameterType::Secret => {
            SecretSource::Prompt(name.to_owned()).to_string().into()
        }
        (None, None) => return Err(format!("parameter `{name}` is needed: --set {name}=…").into()),
    };

    let value = collapse_entities(value);
    if value.is_null() {
        return Ok(value);
    }

    let value = if parameter.many { as_list(value) } else { value };
    let check = |value: &Value| parse_parameter(name, parameter, value, cache);
    match (&value, parameter.many) {
        (Value::Array(items), true) => items.iter().map(check).collect::<Result<_, _>>().map(Value::Array),
        (Value::Array(_), false) => Err(format!("parameter `{name}` takes one value, not a list").into()),
        _ => check(&value),
    }
}

/// Evaluates the expression of a `default:`. `variables` has the parameters that are bound so far.
fn eval_default(
    name: &str,
    parameter: &Parameter,
    text: &str,
    cache: &ExpressionCache<'_>,
    variables: &Roots,
) -> Result<Value, Refusal> {
    let to_error = |error| format!("default of `{name}`: {error}");
    let expression = Expr::parse(text).map_err(to_error)?;

    let mut roots: Vec<(&str, EngineValue)> = Vec::new();
    for root in expression.roots() {
        let value = match variables.get(root) {
            Some(value) => Some(value.clone()),
            None => cache.root(root, &expression)?,
        };
        roots.extend(value.map(|value| (root, value)));
    }
    let value = expression.eval_with(&roots).map_err(to_error)?;
    cache.note_evaluation(&expression, &value);

    // Only a literal `none` makes the parameter optional.
    if !value.is_null() || text.trim() == "none" {
        return Ok(value);
    }
    if parameter.kind == ParameterType::Backup {
        return Err(explain_missing_backup(cache));
    }
    Err(format!("parameter `{name}` is needed: --set {name}=… (its default, `{text}`, evaluates to none)").into())
}

/// Splits a comma-separated string, or wraps a single value in a list.
fn as_list(value: Value) -> Value {
    match value {
        Value::String(text) => {
            Value::Array(text.split(',').map(str::trim).filter(|word| !word.is_empty()).map(Value::from).collect())
        }
        list @ Value::Array(_) => list,
        other => Value::Array(vec![other]),
    }
}

fn parse_parameter(
    name: &str,
    parameter: &Parameter,
    value: &Value,
    cache: &ExpressionCache<'_>,
) -> Result<Value, Refusal> {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let wrong = |what: &str| Err(format!("parameter `{name}`: `{text}` is not {what}").into());

    match parameter.kind {
        ParameterType::Text | ParameterType::Path => Ok(Value::String(text)),
        ParameterType::Number => match text.parse::<i64>() {
            Ok(number) => Ok(Value::from(number)),
            Err(_) => crate::base::size::parse(&text).map_or_else(|| wrong("a whole number"), |bytes| Ok(bytes.into())),
        },
        ParameterType::Bool => match text.as_str() {
            "true" | "yes" => Ok(Value::Bool(true)),
            "false" | "no" => Ok(Value::Bool(false)),
            _ => wrong("yes or no"),
        },
        ParameterType::Duration => match text.parse::<Span>() {
            Ok(span) => Ok(Value::String(span.to_string())),
            Err(error) => Err(format!("parameter `{name}`: {error}").into()),
        },
        ParameterType::Object => serde_json::from_str(&text).map(Value::Object).or_else(|_| wrong("a JSON object")),
        ParameterType::Url => match url::Url::parse(&text) {
            Ok(url) if ["http", "https"].contains(&url.scheme()) => Ok(Value::String(text)),
            _ => wrong("a URL (expected something like https://host:2380)"),
        },
        ParameterType::Choice => {
            if parameter.values.contains(&text) {
                return Ok(Value::String(text));
            }
            wrong(&format!("one of: {}", parameter.values.join(", ")))
        }
        ParameterType::Host => resolve_host(name, &text, cache),
        ParameterType::Backup => resolve_backup(&text, cache),
        ParameterType::Secret => parse_secret(name, &text),
        ParameterType::Member => parse_member(name, parameter, text, cache),
    }
}

/// Like [`resolve_member`], but a parameter with `gone` may also name a member that was removed.
fn parse_member(
    name: &str,
    parameter: &Parameter,
    text: String,
    cache: &ExpressionCache<'_>,
) -> Result<Value, Refusal> {
    let not_found = match resolve_member(name, &text, &cache.model) {
        Err(refusal) if refusal.is_usage_error => refusal,
        found_or_ambiguous => return found_or_ambiguous,
    };

    if parameter.gone && may_name_removed_member(&text, cache.sources.config) {
        return Ok(Value::String(text));
    }
    if cache.model.members.is_empty() {
        return Err(Refusal {
            hint: Some(
                Hint::when("find the cause", etcdops("health"))
                    .otherwise(Hint::when("if the cluster is lost", etcdops("recover"))),
            ),
            ..Refusal::at("", format!("cannot look up the member `{text}`, because no member responds"))
        });
    }
    Err(not_found)
}

/// The parameter's value is only the source of the secret, and no message contains the secret itself.
fn parse_secret(name: &str, text: &str) -> Result<Value, Refusal> {
    if let Ok(source) = text.parse::<SecretSource>() {
        return Ok(Value::String(source.to_string()));
    }

    let reason = format!("parameter `{name}` is a secret, and other users can read the command line");
    Err(Refusal {
        hint: Some(
            format!("use --set {name}=env:VARIABLE or --set {name}=file:PATH, or omit it to be prompted").into(),
        ),
        ..Refusal::usage(reason)
    })
}

fn explain_missing_backup(cache: &ExpressionCache<'_>) -> Refusal {
    if let Err(reason) = cache.sources.observations.backup_list() {
        return Refusal::usage(format!("failed to read the backup store: {reason}"));
    }

    let backups = cache.sources.backup_list();
    let reason = "no verified backup of this cluster found";
    let hint = Hint::when("list the backups", etcdops("backups list"))
        .or(Hint::when("import a snapshot", etcdops("backups add").placeholder("FILE")));

    if let Some(stored) = backups.newest_verified(None, cache.sources.run.reference_time()) {
        let backup = &stored.manifest.name;
        let recover = etcdops("recover").args(["--from-backup", backup, "--accept", "backup"]);
        let reason = format!("{reason}\nThe newest backup, {backup}, is of another cluster.");
        return Refusal { hint: Some(hint.or(Hint::when("use it anyway", recover))), ..Refusal::usage(reason) };
    }

    if let Some(stored) =
        backups.backups.iter().find(|stored| stored.manifest.is_good() && !stored.manifest.is_regular())
    {
        let reason =
            format!("{reason}\n{} was saved to undo a change, and is used only if you name it.", stored.manifest.name);
        return Refusal { hint: Some(hint), ..Refusal::usage(reason) };
    }

    let damaged = backups.backups.iter().find_map(|stored| {
        let damage = stored.manifest.damage.as_ref()?;
        Some(format!("\n{} is damaged: {damage}", stored.manifest.name))
    });
    let mut refusal = Refusal::usage(format!("{reason}{}", damaged.unwrap_or_default()));
    refusal.detail.lacks_backup = true;
    Refusal { hint: Some(hint), ..refusal }
}

fn resolve_backup(text: &str, cache: &ExpressionCache<'_>) -> Result<Value, Refusal> {
    let observations = cache.sources.observations;
    match observations.try_evaluate(|observations| observations.look_up_backup(text).is_some()) {
        Some(true) => return Ok(Value::String(text.to_owned())),
        // Only an error message needs the other backups.
        None => return Err(format!("backup `{text}` is not read yet").into()),
        Some(false) => {}
    }

    if observations.backup_list().is_err() {
        return Err(explain_missing_backup(cache));
    }

    if text.contains('/') {
        let hint = Hint::when("import it, and use its name", etcdops("backups add").arg(text));
        return Err(Refusal { hint: Some(hint), ..Refusal::usage(format!("`{text}` is not in the backup store")) });
    }

    let names = cache.sources.backup_list().backups.iter().map(|stored| stored.manifest.name.as_str());
    let reason = add_suggestion(format!("backup `{text}` not found"), closest_match(text, names), "");
    Err(Refusal { hint: Some(etcdops("backups list").into()), ..Refusal::usage(reason) })
}

/// Accepts a host name or a member name.
fn resolve_host(name: &str, text: &str, cache: &ExpressionCache<'_>) -> Result<Value, Refusal> {
    let config = cache.sources.config;
    if config.host(text).is_some() {
        return Ok(Value::String(text.to_owned()));
    }

    if !text.is_empty()
        && let Ok(Some(member)) = cache.model.find(text)
    {
        return member.host.clone().map(Value::String).ok_or_else(|| Refusal {
            hint: Some(Hint::when("to see the missing inventory line, run", etcdops("config check"))),
            ..Refusal::usage(format!("parameter `{name}`: the inventory has no host for member `{text}`"))
        });
    }

    let names = config.hosts.iter().map(|host| host.name.as_str());
    let fallback = format!(" (hosts: {})", names.clone().collect::<Vec<_>>().join(", "));
    let error = format!("host `{text}` not found in the inventory");
    let reason = add_suggestion(error, closest_host(text, names), &fallback);
    if text.is_empty() {
        return Err(Refusal::usage(reason));
    }

    // Usually the host is a new one.
    let is_https = config.endpoints.iter().any(|url| url.starts_with("https:"));
    let scheme = if is_https { "https" } else { "http" };
    let hint = format!(
        "for a new host, add this under `hosts:` of cluster {} in the inventory:\n{text}: {{peer_url: \"{scheme}://{text}:2380\"}}",
        config.name
    );
    Err(Refusal { hint: Some(Hint::repair(hint)), ..Refusal::usage(reason) })
}

/// Accepts a host name or a member ID. The minimum length rules out ordinary words that happen to be valid hex.
fn may_name_removed_member(text: &str, config: &ClusterConfig) -> bool {
    const MIN_ID_LENGTH: usize = 10;
    config.host(text).is_some() || (text.len() >= MIN_ID_LENGTH && text.parse::<Id>().is_ok())
}

/// Finds a member by host, name or hex ID. The value is the ID, which is unambiguous.
fn resolve_member(name: &str, text: &str, model: &Model) -> Result<Value, Refusal> {
    let found = model.find(text).map_err(|ambiguity| Refusal {
        hint: Some(ambiguity.hint()),
        ..Refusal::at("", format!("parameter `{name}`: {ambiguity}"))
    })?;

    if let Some(member) = found {
        let id = member.id.map(|id| id.to_string());
        return Ok(Value::String(id.unwrap_or_else(|| scope::member_label(member))));
    }

    let names: Vec<String> = model.members.iter().map(scope::member_label).collect();
    let fallback = format!(" (members: {})", names.join(", "));
    let error = format!("member `{text}` not found");
    Err(add_suggestion(error, closest_host(text, names.iter().map(String::as_str)), &fallback).into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::id::RunId;
    use crate::cluster::host::Host;
    use crate::cluster::inventory::ClusterEntry;
    use crate::cluster::model::ModelMember;
    use crate::cluster::observed::{LastKnownState, Observed};
    use crate::engine::plan::scope::ValueSources;

    /// Without an inventory, hosts are named by address, but `health` shows member names.
    #[test]
    fn a_host_is_found_by_the_name_of_its_member() {
        let config = ClusterConfig { hosts: vec![Host::named("10.0.0.2")], ..ClusterEntry::empty("c").config };
        let member = |name: &str, host: Option<&str>| ModelMember {
            name: name.to_owned(),
            host: host.map(str::to_owned),
            up: true,
            ..ModelMember::default()
        };
        let members = vec![member("etcd-2", Some("10.0.0.2")), member("etcd-3", None), member("", None)];
        let model = Model { members, ..Model::default() };
        let sources = ValueSources {
            config: &config,
            observed: &Observed::default(),
            observations: &Observations::default(),
            run: &RunId::from_parts(jiff::Timestamp::UNIX_EPOCH, 0),
            dead: &[],
            given: &BTreeMap::new(),
            remembered: &LastKnownState::default(),
        };
        let cache = ExpressionCache::new(sources, model);
        let found = |text: &str| resolve_host("hosts", text, &cache);
        assert_eq!(found("etcd-2"), Ok("10.0.0.2".into()));
        assert_eq!(found("10.0.0.2"), Ok("10.0.0.2".into()));
        assert!(found("etcd-3").unwrap_err().reason.contains("no host for member `etcd-3`"));
        assert!(found("etcd-4").unwrap_err().hint.unwrap().to_string().contains("a new host"));
        assert!(found("").unwrap_err().reason.contains("not found"));
    }
}
