//! The secrets of a run: read from the sources in its parameters, or asked for. Records contain only the sources, and `resume` reads them
//! again.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::act_options::Parameters;
use crate::base::files::read_private_secret;
use crate::base::hint::{Hint, same_command};
use crate::base::secret::{Secret, SecretSource, lookup, register};
use crate::engine::plan::hooks::PlannedHook;
use crate::engine::plan::types::{Plan, PlannedStep};
use crate::engine::runbook::types::{ParameterType, Runbook};
use crate::session::{Context, Exit, Failure};
use crate::step::Invocation;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PlanOrigin {
    Local,
    /// A host must not choose which local files or variables are read, so all secrets are prompted for.
    Host,
}

/// Returns the parameters with all secret file paths made absolute. Also loads the available secrets, because facts may
/// need them.
pub(in crate::session) async fn load_for_runbook(
    context: &Context,
    runbook: &Runbook,
    parameters: &Parameters,
) -> Result<Parameters, Failure> {
    let mut parameters = parameters.clone();
    let declared = runbook.parameters.iter().filter(|(_, declared)| declared.kind == ParameterType::Secret);
    let mut sources = BTreeSet::new();
    for (name, declared) in declared {
        let given = parameters.get(name).or(declared.default.as_ref());
        let source = match given.map(|value| value.as_str().unwrap_or_default().parse()) {
            None => SecretSource::Prompt(name.clone()),
            Some(Ok(SecretSource::File(path))) => SecretSource::File(resolve_secret_path(&path)?),
            Some(Ok(source)) => source,
            // The plan refuses it.
            Some(Err(())) => continue,
        };
        if given.is_some() {
            parameters.insert(name.clone(), Value::from(source.to_string()));
        }
        sources.insert(source);
    }

    let is_needed_for_planning =
        runbook.requires.iter().any(reads_secrets) || runbook.facts.values().any(|fact| reads_secrets(&fact.action));
    for source in &sources {
        if is_needed_for_planning {
            load_secret(context, source, PlanOrigin::Local).await?;
        } else if let Ok(Some(secret)) = read_without_prompt(source) {
            register(Some(source.clone()), &secret);
        }
    }
    Ok(parameters)
}

/// Reads or prompts for the secrets that a plan needs.
pub(crate) async fn load_for_plan(context: &Context, plan: &Plan, origin: PlanOrigin) -> Result<(), Failure> {
    let hooks = plan.hooks.iter().filter(|_| !context.global.no_hooks);
    let required_hooks = hooks.filter(|hook| !hook.is_optional).flat_map(PlannedHook::all_steps);
    for source in &list_sources(plan.steps.iter().chain(required_hooks)) {
        load_secret(context, source, origin).await?;
    }

    if origin == PlanOrigin::Local {
        load_available_for_hooks(plan);
    }
    Ok(())
}

/// Reads the secrets of hooks without a prompt or an error. A hook that lacks one fails when it runs.
pub(in crate::session) fn load_available_for_hooks(plan: &Plan) {
    for source in list_sources(plan.hooks.iter().flat_map(PlannedHook::all_steps)) {
        if let Ok(Some(secret)) = read_without_prompt(&source) {
            register(Some(source), &secret);
        }
    }
}

fn list_sources<'p>(steps: impl Iterator<Item = &'p PlannedStep>) -> BTreeSet<SecretSource> {
    let parts = steps.flat_map(|step| &step.calls).flat_map(|call| call.list_conditions().chain([&*call.action]));
    let named = |part: &Invocation| -> Vec<SecretSource> {
        let secrets = part.with.get("secrets").and_then(Value::as_object);
        let texts = secrets.into_iter().flat_map(|secrets| secrets.values()).filter_map(Value::as_str);
        texts.filter_map(|text| text.parse().ok()).collect()
    };
    parts.flat_map(named).collect()
}

fn reads_secrets(invocation: &BTreeMap<String, Value>) -> bool {
    invocation.values().any(|with| with.get("secrets").is_some())
}

/// Reads the secret or asks for it, unless it is known already.
async fn load_secret(context: &Context, source: &SecretSource, origin: PlanOrigin) -> Result<(), Failure> {
    if lookup(source).is_some() {
        return Ok(());
    }
    let found = match origin {
        PlanOrigin::Local => read_without_prompt(source)?,
        PlanOrigin::Host => None,
    };
    let secret = match found {
        Some(secret) => secret,
        None => {
            let typed = context.ask_secret(&format!("The secret from {source}")).await;
            let typed = typed.filter(|typed| !typed.expose().is_empty());
            typed.ok_or_else(|| missing_secret_error(source, origin))?
        }
    };
    register(Some(source.clone()), &secret);
    Ok(())
}

fn missing_secret_error(source: &SecretSource, origin: PlanOrigin) -> Failure {
    let failure = Failure::refused(format!("the secret from {source} is not known"));
    let failure = failure.cause("Cannot prompt: stdin is not a terminal. Nothing was changed.");
    match source {
        _ if origin == PlanOrigin::Host => failure.hint("run it on a terminal, or on the machine that started the run"),
        SecretSource::Variable(name) => failure.hint(Hint::repair(format!("set {name}")).and_run(same_command())),
        SecretSource::Prompt(name) => failure.hint(format!("--set {name}=env:VARIABLE, or --set {name}=file:PATH")),
        SecretSource::File(_) => failure,
    }
}

fn read_without_prompt(source: &SecretSource) -> Result<Option<Secret<String>>, Failure> {
    match source {
        SecretSource::Prompt(_) => Ok(None),
        SecretSource::File(path) => {
            let secret = read_private_secret(path).map_err(|error| Failure::from_error(Exit::Usage, &error))?;
            Ok(Some(secret))
        }
        SecretSource::Variable(name) => {
            let value = std::env::var(name).ok().filter(|value| !value.is_empty());
            if value.as_ref().is_some_and(|value| value.contains('\n')) {
                return Err(Failure::usage(format!("${name} must not have more than one line")));
            }
            Ok(value.map(Secret::new))
        }
    }
}

/// Expands `~` and makes the path absolute, because a run may be resumed from another directory.
fn resolve_secret_path(path: &Path) -> Result<PathBuf, Failure> {
    let home = path.strip_prefix("~").ok().zip(std::env::home_dir());
    let path = home.map_or_else(|| path.to_owned(), |(rest, home)| home.join(rest));
    std::path::absolute(&path).map_err(|error| Failure::usage(format!("{}: {error}", path.display())))
}
