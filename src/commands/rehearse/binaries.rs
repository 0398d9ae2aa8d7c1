//! Finds an etcd on this machine that has the version of the cluster's.

use std::path::{Path, PathBuf};

use super::RehearseArgs;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::{ClusterConfig, Shell};
use crate::cluster::version::Version;
use crate::etcd_files::Manifest;
use crate::playground::binary;
use crate::procedures::backup::store::check_executable;
use crate::session::Failure;
use crate::session::settings::Settings;

/// An etcd, with its tools beside it or on `$PATH`.
pub(super) struct Binaries {
    pub(super) etcd: PathBuf,
    pub(super) version: Version,
}

/// Finds an etcd on this machine. One that the operator names may have any version; otherwise it must have the cluster's minor version.
pub(super) async fn find(settings: &Settings, args: &RehearseArgs, manifest: &Manifest) -> Result<Binaries, Failure> {
    let wanted = manifest.etcd_version();
    if let Some(given) = &args.etcd {
        let named = find_in(Some(given)).await;
        return named.map_err(|error| Failure::usage(error).hint(how_to_get(&settings.cluster, wanted)));
    }
    let mut others = Vec::new();
    let tools = settings.cluster.tools.as_deref().filter(|dir| dir.join("etcd").exists());
    for place in tools.map(Some).into_iter().chain([None]) {
        match find_in(place).await {
            Ok(found) if let Err(reason) = check_executable(&found.etcd) => others.push(reason),
            Ok(found) if wanted.is_none_or(|wanted| found.version.series() == wanted.series()) => return Ok(found),
            Ok(other) => others.push(format!("{} is etcd {}", other.etcd.display(), other.version)),
            Err(error) => others.push(error),
        }
    }
    let name = &settings.cluster.name;
    let what = wanted.map_or_else(
        || "this machine has no etcd to rehearse with".to_owned(),
        |wanted| format!("{name} runs etcd {wanted}, and this machine has no etcd {}.{}", wanted.major, wanted.minor),
    );
    let failure = others.into_iter().fold(Failure::refused(what), Failure::cause);
    Err(failure.hint(how_to_get(&settings.cluster, wanted)))
}

async fn find_in(place: Option<&Path>) -> Result<Binaries, String> {
    let (etcd, version) = binary::find(place).await.map_err(|error| error.to_string())?;
    Ok(Binaries { etcd, version })
}

/// Suggests to copy the binaries from a host.
fn how_to_get(cluster: &ClusterConfig, wanted: Option<Version>) -> Hint {
    let dir = wanted.map_or_else(|| "etcd-programs".to_owned(), |wanted| format!("etcd-{wanted}"));
    let destination = cluster.hosts.iter().find_map(|host| match &host.shell {
        Shell::Ssh { destination, user, .. } => Some(match user {
            Some(user) => format!("{user}@{destination}"),
            None => destination.clone(),
        }),
        Shell::Local | Shell::Pod => None,
    });
    let rehearse = etcdops("rehearse").arg("--etcd");
    let hint = match destination {
        Some(host) => Hint::repair("copy the etcd binaries from a host (adjust /usr/bin if needed):")
            .line(format!("mkdir -p ~/{dir} && scp '{host}:/usr/bin/etcd*' ~/{dir}/"))
            .line(rehearse),
        None => Hint::repair(format!("unpack an etcd release into ~/{dir}")).and_run(rehearse),
    };
    // An argument would be quoted, and the shell would not expand its `~`.
    hint + format!(" ~/{dir}")
}
