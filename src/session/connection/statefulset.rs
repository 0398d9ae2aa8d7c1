//! Completes the settings of a StatefulSet with its pods and the content of its Secrets, and refuses what needs hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use futures_util::future::try_join_all;
use serde_json::Value;

use crate::base::hint::{Command, Hint};
use crate::base::join::join_all;
use crate::base::memory_file;
use crate::base::sort::CollectMap;
use crate::cluster::host::{ClusterConfig, Route};
use crate::cluster::statefulset::{MANUAL, ObjectKey, ObjectName, StatefulSet, needs_hosts};
use crate::connect::RealTransport;
use crate::host::settings::pod_template::{ConfigMaps, PodTemplate};
use crate::op::CallError;
use crate::procedures::statefulset::procedure::{Obstacle, Procedure};
use crate::session::input::act_options::ActOptions;
use crate::session::settings::{PasswordSource, ProcessEnv, Settings};
use crate::session::{Context, Exit, Failure};
use crate::transport::kubernetes::Kubectl;

/// Refuses a command that works on hosts, before it contacts anything.
pub(in crate::session) fn refuse_host_command(command: &str, cluster: &ClusterConfig) -> Result<(), Failure> {
    let Some(set) = cluster.statefulset.as_ref().filter(|_| needs_hosts(command)) else { return Ok(()) };
    let refusal = set.explain_refusal();
    Err(Failure::refused(format!("cannot run {command}: {}", refusal.reason))
        .cause("nothing was changed")
        .hint(refusal.hint))
}

/// Refuses to run a command that can only print its procedure.
pub(crate) fn refuse_unless_manual(set: &StatefulSet, options: &ActOptions, command: Command) -> Result<(), Failure> {
    if options.manual && options.plan_out.is_none() {
        return Ok(());
    }
    Err(Failure::refused(format!("cannot run {} on the StatefulSet {set}", command.name()))
        .cause("etcdops does not delete pods or claims; nothing was changed")
        .hint(Hint::when("to print the commands for this cluster", command.arg("--manual"))))
}

/// The files that kubectl reads in this environment.
pub(crate) fn list_kubeconfigs(process_env: &ProcessEnv) -> Vec<PathBuf> {
    let files: Vec<PathBuf> = match process_env.environment.get("KUBECONFIG") {
        Some(list) => std::env::split_paths(list).filter_map(|file| std::path::absolute(file).ok()).collect(),
        None => process_env.home.iter().map(|home| home.join(".kube/config")).collect(),
    };
    files.into_iter().filter(|file| file.exists()).collect()
}

/// The template for a printed procedure. Its commands name the kubeconfig only if the operator's shell has another one.
pub(crate) async fn read_template_for_shell(
    context: &Context,
    set: &StatefulSet,
    timeout: Duration,
) -> Result<PodTemplate, Failure> {
    let mut set = set.clone();
    if set.kubeconfig == list_kubeconfigs(&context.process_env()) {
        set.kubeconfig.clear();
    }
    read_template(&set, timeout).await
}

/// `goal` follows "cannot" in the error.
pub(crate) fn print_procedure(
    context: &Context,
    goal: &str,
    procedure: Result<Procedure, Obstacle>,
) -> Result<Exit, Failure> {
    let procedure = procedure
        .map_err(|Obstacle { reason, hint }| Failure::refused(format!("cannot {goal}: {reason}")).hint(hint))?;
    context.ui.data(procedure.to_string().trim_end());
    Ok(Exit::Done)
}

/// Does nothing for other clusters.
pub(crate) async fn load_pods_and_secrets(settings: &mut Settings) -> Result<(), Failure> {
    let Some(set) = settings.cluster.statefulset.clone() else { return Ok(()) };
    let timeout = settings.query_timeout().0;
    let cluster = &mut settings.cluster;

    let (template, secrets) = tokio::join!(read_template(&set, timeout), load_secrets(&set, cluster, timeout));
    let template = template?;
    secrets?;
    if let (PasswordSource::File(path, _), Some(loaded)) = (&mut settings.password, &cluster.auth.password_file) {
        path.clone_from(loaded);
    }

    cluster.hosts = template.list_pods(cluster.tls.is_used());
    cluster.endpoints = cluster.hosts.iter().filter_map(|pod| pod.client_url.clone()).collect();
    cluster.route = Route::Direct;
    cluster.statefulset = Some(template.statefulset());
    Ok(())
}

/// Fails if kubectl may not forward ports. Otherwise every member would appear to be down.
pub(in crate::session) async fn check_forwards(settings: &Settings, transport: &RealTransport) -> Result<(), Failure> {
    let Some((forwards, set)) = transport.forwards().zip(settings.cluster.statefulset.as_ref()) else { return Ok(()) };
    match tokio::time::timeout(settings.query_timeout().0 / 2, forwards.check_access()).await {
        Ok(Err(error)) => Err(kubectl_failure(set, &format!("forward ports to {set}"), &error)),
        _ => Ok(()),
    }
}

/// Reads the StatefulSet, and the ConfigMaps with its settings.
pub(crate) async fn read_template(set: &StatefulSet, timeout: Duration) -> Result<PodTemplate, Failure> {
    let object = read_object(set, "StatefulSet", &set.name, timeout).await?;
    let parse = |config_maps: &ConfigMaps| {
        PodTemplate::new(set, object.clone(), config_maps).map_err(|reason| {
            Failure::refused(format!("cannot use the StatefulSet {set}: {reason}")).hint(format!("see {MANUAL}"))
        })
    };

    let template = parse(&ConfigMaps::new())?;
    let names = template.list_config_maps();
    if names.is_empty() {
        return Ok(template);
    }

    // Access to ConfigMaps is optional. Most have no setting that a connection depends on.
    let objects = join_all(names.iter().map(|name| read_object(set, "ConfigMap", name, timeout))).await;
    let readable = names.into_iter().zip(objects).filter_map(|(name, object)| Some((name, object.ok()?)));
    parse(&readable.collect_map())
}

async fn read_object(set: &StatefulSet, kind: &str, name: &str, timeout: Duration) -> Result<Value, Failure> {
    let kubectl = Kubectl::new(set);
    let resource = kind.to_lowercase();
    let subject = format!("{kind} {}/{name}", set.namespace);
    let object = kubectl.run_with_timeout(timeout, kubectl.get(&resource, name)).await;
    object.map_err(|error| kubectl_failure(set, &format!("read the {subject}"), &error))?.ok_or_else(|| {
        Failure::refused(format!("{subject} not found in context {}", set.context))
            .hint(set.format_kubectl(&format!("get {resource}s")))
    })
}

fn kubectl_failure(set: &StatefulSet, goal: &str, error: &CallError) -> Failure {
    let suggest_test =
        || Hint::when("test the connection", set.format_kubectl(&format!("get statefulset {}", set.name)));
    Failure::refused(format!("failed to {goal} in context {}", set.context))
        .cause(&error.message)
        .hint(error.remedy().unwrap_or_else(suggest_test))
}

/// Replaces each reference to a Secret or a ConfigMap with the path of its content in memory.
async fn load_secrets(set: &StatefulSet, cluster: &mut ClusterConfig, timeout: Duration) -> Result<(), Failure> {
    let mut references: Vec<(ObjectKey, &mut PathBuf)> = Vec::new();
    let paths = [&mut cluster.tls.ca, &mut cluster.tls.cert, &mut cluster.tls.key, &mut cluster.auth.password_file];
    for path in paths.into_iter().flatten() {
        if let Some(reference) = ObjectKey::from_path(path) {
            references.push((reference.map_err(Failure::usage)?, path));
        }
    }

    let names: BTreeSet<ObjectName> = references.iter().map(|(reference, _)| reference.object.clone()).collect();
    let requests = names.iter().map(|object| read_object(set, object.kind.name(), &object.name, timeout));
    let objects = try_join_all(requests).await?;
    let objects: BTreeMap<ObjectName, Value> = names.into_iter().zip(objects).collect_map();

    for (reference, path) in references {
        let ObjectKey { object, key } = &reference;
        let data = object.kind.decode_data(&objects[object]);
        let content = data.get(key).ok_or_else(|| {
            let keys: Vec<&str> = data.keys().map(String::as_str).collect();
            Failure::usage(format!(
                "key `{key}` not found in the {} {}/{}",
                object.kind.name(),
                set.namespace,
                object.name
            ))
            .cause(format!("keys: {}", keys.join(", ")))
            .hint("name another key or a file in the inventory, or with --cacert, --cert, --key or --password-file")
        })?;

        // With `--all`, several clusters may have Secrets of the same name.
        *path = format!("{reference}@{}", cluster.name).into();
        memory_file::keep(path.clone(), content);
    }
    Ok(())
}
