//! Certificates for this machine, from a host of the cluster that has some for clients, as kubeadm makes them.

use std::path::Path;

use super::draft::ClusterDraft;
use super::{InitArgs, Secrets, hosts};
use crate::base::files::{create_private_dir, safe_name, write_private};
use crate::cluster::host::{ClusterConfig, TlsFiles};
use crate::commands::confirm::confirm_yes_no;
use crate::commands::{Context, Exit, Failure, folders};
use crate::look::see;
use crate::op::host::FilePart;
use crate::op::look::HOST_LOOK_BOUND;
use crate::op::{self, Look};
use crate::service::ServiceSeen;
use crate::transport::real::RealTransport;

/// The most that is read of a file; a certificate is smaller.
const LARGEST: u64 = 256 * 1024;

/// Copies an authority, and if etcd wants one a client certificate with its key, after a question. `false`: the host has none.
pub(super) async fn certificates(
    context: &Context,
    args: &InitArgs,
    draft: &mut ClusterDraft,
    secrets: &Secrets,
    host: &str,
) -> Result<bool, Failure> {
    let names = [host.to_owned()];
    let Some(Ok(service)) = hosts::services(draft, secrets, &names).await?.pop() else {
        return Ok(false);
    };
    let cluster = hosts::with_hosts(draft, &names)?;
    let transport = secrets.connect(&cluster)?;
    let from = HostFiles { host, cluster: &cluster, transport: &transport };
    let Some(files) = from.files(&service).await else {
        return Ok(false);
    };
    let folder = folders::config().join("pki").join(safe_name(&draft.name));
    let what: Vec<String> = files.iter().map(|(_, path, _)| format!("{host}:{path}")).collect();
    let question = format!("Copy what clients of etcd need to {}?", folder.display());
    confirm_yes_no(context, question, what, args.yes, "nothing was written").await?;
    let failed = |error| Failure::of(Exit::Refused, &error);
    create_private_dir(&folder).map_err(failed)?;
    let mut tls = TlsFiles::default();
    for (kind, _, content) in files {
        let path = folder.join(kind);
        write_private(&path, &content).map_err(failed)?;
        match kind {
            "ca.crt" => tls.ca = Some(path),
            "client.crt" => tls.cert = Some(path),
            _ => tls.key = Some(path),
        }
    }
    draft.tls = tls;
    Ok(true)
}

struct HostFiles<'a> {
    host: &'a str,
    cluster: &'a ClusterConfig,
    transport: &'a RealTransport,
}

type File = (&'static str, String, Vec<u8>);

impl HostFiles<'_> {
    /// What this machine needs: its name here, its path there, its content.
    async fn files(&self, service: &ServiceSeen) -> Option<Vec<File>> {
        let setting = |name: &str| service.settings.get(name).map(|setting| setting.value.as_str());
        let authority = setting("trusted-ca-file").filter(|path| !path.is_empty())?;
        let mut files = vec![("ca.crt", authority.to_owned(), self.read(authority).await?)];
        if setting("client-cert-auth") != Some("true") {
            return Some(files);
        }
        let beside = Path::new(authority).parent()?.join("healthcheck-client");
        for pair in [beside.display().to_string(), "/etc/kubernetes/pki/apiserver-etcd-client".to_owned()] {
            let (cert, key) = (format!("{pair}.crt"), format!("{pair}.key"));
            if let (Some(one), Some(other)) = (self.read(&cert).await, self.read(&key).await) {
                files.push(("client.crt", cert, one));
                files.push(("client.key", key, other));
                return Some(files);
            }
        }
        None
    }

    async fn read(&self, path: &str) -> Option<Vec<u8>> {
        let op = op::ReadPart { path: path.to_owned(), offset: 0, length: LARGEST };
        let seen = see(&Look::on_host(self.host, op), self.cluster, self.transport, HOST_LOOK_BOUND).await;
        seen.read::<FilePart>().ok().map(|part| part.bytes.clone()).filter(|bytes| !bytes.is_empty())
    }
}
