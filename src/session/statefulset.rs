//! Completes the settings of a StatefulSet with its pods and the content of its Secrets.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures_util::future::try_join_all;
use serde_json::Value;

use super::Failure;
use super::settings::{PasswordSource, Settings};
use crate::base::memory_file;
use crate::cluster::host::{ClusterConfig, Route};
use crate::cluster::statefulset::{MANUAL, SecretKey, StatefulSet, needs_hosts};
use crate::connect::RealTransport;
use crate::host::settings::pod_template::PodTemplate;
use crate::op::CallError;
use crate::transport::kubernetes::Kubectl;

/// Refuses a command that works on hosts, before it contacts anything.
pub(super) fn refuse_host_command(command: &str, cluster: &ClusterConfig) -> Result<(), Failure> {
    let Some(set) = cluster.statefulset.as_ref().filter(|_| needs_hosts(command)) else { return Ok(()) };
    let (reason, hint) = set.explain_refusal();
    Err(Failure::refused(format!("cannot run {command}: {reason}")).cause("nothing was changed").hint(hint))
}

/// Does nothing for other clusters.
pub(crate) async fn load_pods_and_secrets(settings: &mut Settings) -> Result<(), Failure> {
    let Some(set) = settings.cluster.statefulset.clone() else { return Ok(()) };
    let (timeout, cluster) = (settings.query_timeout().0, &mut settings.cluster);
    let (object, secrets) = tokio::join!(read_statefulset(&set, timeout), load_secrets(&set, cluster, timeout));
    let object = object?;
    secrets?;
    if let (PasswordSource::File(path, _), Some(loaded)) = (&mut settings.password, &cluster.auth.password_file) {
        path.clone_from(loaded);
    }
    let template = parse_template(&set, &object)?;
    cluster.hosts = template.list_pods(cluster.tls.is_used()).map_err(|reason| unusable_error(&set, &reason))?;
    cluster.endpoints = cluster.hosts.iter().filter_map(|pod| pod.client_url.clone()).collect();
    cluster.route = Route::Direct;
    cluster.statefulset = Some(StatefulSet { container: Some(template.container_name().to_owned()), ..set.clone() });
    Ok(())
}

/// Fails if kubectl may not forward ports. Otherwise every member would appear to be down.
pub(super) async fn check_forwards(settings: &Settings, transport: &RealTransport) -> Result<(), Failure> {
    let Some((forwards, set)) = transport.forwards().zip(settings.cluster.statefulset.as_ref()) else { return Ok(()) };
    match tokio::time::timeout(settings.query_timeout().0 / 2, forwards.check_access()).await {
        Ok(Err(error)) => Err(kubectl_failure(set, &format!("forward ports to {set}"), &error)),
        _ => Ok(()),
    }
}

pub(crate) async fn read_statefulset(set: &StatefulSet, timeout: Duration) -> Result<Value, Failure> {
    read_object(set, ("StatefulSet", &set.name), timeout).await
}

pub(crate) fn parse_template<'a>(set: &'a StatefulSet, object: &'a Value) -> Result<PodTemplate<'a>, Failure> {
    PodTemplate::new(set, object).map_err(|reason| unusable_error(set, &reason))
}

fn unusable_error(set: &StatefulSet, reason: &str) -> Failure {
    Failure::refused(format!("cannot use the StatefulSet {set}: {reason}")).hint(format!("see {MANUAL}"))
}

async fn read_object(set: &StatefulSet, (kind, name): (&str, &str), timeout: Duration) -> Result<Value, Failure> {
    let (kubectl, resource) = (Kubectl::new(set), kind.to_lowercase());
    let subject = format!("{kind} {}/{name}", set.namespace);
    let object = kubectl.within(timeout, kubectl.get(&resource, name)).await;
    object.map_err(|error| kubectl_failure(set, &format!("read the {subject}"), &error))?.ok_or_else(|| {
        Failure::refused(format!("{subject} not found in context {}", set.context))
            .hint(set.format_kubectl(&format!("get {resource}s")))
    })
}

fn kubectl_failure(set: &StatefulSet, goal: &str, error: &CallError) -> Failure {
    let test = || format!("test the connection: {}", set.format_kubectl(&format!("get statefulset {}", set.name)));
    Failure::refused(format!("failed to {goal} in context {}", set.context))
        .cause(&error.message)
        .hint(error.remedy().unwrap_or_else(test))
}

/// Replaces each reference to a Secret with the path of its content in memory.
async fn load_secrets(set: &StatefulSet, cluster: &mut ClusterConfig, timeout: Duration) -> Result<(), Failure> {
    let mut references: Vec<(SecretKey, &mut PathBuf)> = Vec::new();
    let paths = [&mut cluster.tls.ca, &mut cluster.tls.cert, &mut cluster.tls.key, &mut cluster.auth.password_file];
    for path in paths.into_iter().flatten() {
        if let Some(reference) = SecretKey::from_path(path) {
            references.push((reference.map_err(Failure::usage)?, path));
        }
    }
    let names: BTreeSet<String> = references.iter().map(|(reference, _)| reference.name.clone()).collect();
    let objects = try_join_all(names.iter().map(|name| read_object(set, ("Secret", name), timeout))).await?;
    let secrets: BTreeMap<String, Value> = names.into_iter().zip(objects).collect();
    for (SecretKey { name, key }, path) in references {
        let data = &secrets[&name]["data"];
        let content = data[&key].as_str().and_then(|text| STANDARD.decode(text).ok()).ok_or_else(|| {
            let keys: Vec<&str> = data.as_object().into_iter().flatten().map(|(key, _)| key.as_str()).collect();
            Failure::usage(format!("key `{key}` not found in the Secret {}/{name}", set.namespace))
                .cause(format!("keys: {}", keys.join(", ")))
                .hint("name another key or a file in the inventory, or with --cacert, --cert, --key or --password-file")
        })?;
        // With `--all`, several clusters may have Secrets of the same name.
        *path = format!("secret:{name}/{key}@{}", cluster.name).into();
        memory_file::keep(path.clone(), &content);
    }
    Ok(())
}
