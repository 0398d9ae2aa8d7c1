//! New certificates for etcd on hosts. The key of the CA is read when it is needed and stored nowhere; the keys of etcd
//! stay on their hosts.

mod create;
mod signer;

use std::path::Path;
use std::time::Duration;

use rustls::pki_types::CertificateDer;

use self::signer::{Signer, issuers};
use crate::base::files::{MAX_TEXT_FILE_SIZE, read_limited, read_private_bytes};
use crate::base::hash::sha256_hex;
use crate::base::join::join_all;
use crate::base::timeouts::Instant;
use crate::cluster::certificate::{Certificate, Terms, decode_pem, encode_pem, list_client_names};
use crate::cluster::key_places::{key_candidates, list_local_keys};
use crate::host::service::ServiceState;
use crate::op::host::{
    CaKey, CaState, CertificatesState, Command, FileState, Issuer, PathState, Renewed, ServedCertificate,
    certificate_mismatch,
};
use crate::op::{self, CallError, Fault, HostOp, HostQuery, HostResponse, THIS_MACHINE, Tag};
use crate::transport::host_access::HostAccess;

/// New connections must get the new certificates within this time.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(250);
/// The most that is read of a key file, in bytes.
const LONGEST_KEY: u64 = 65536;
const READ_KEY: &str = "read the CA key";

impl HostAccess<'_> {
    /// `None`: the operation has nothing to do with certificates or DNS.
    pub(crate) async fn perform(&self, op: &HostOp, tag: Option<&Tag>) -> Option<Result<HostResponse, CallError>> {
        Some(match op {
            HostOp::ServedCertificates(_) => self.served_certificates().await.map(HostResponse::ServedCertificates),
            HostOp::FindCa(op::FindCa(key)) => self.signer(key, "").await.map(describe_signer),
            HostOp::FindLocalCa(_) => self.local_signer().await.map(describe_signer),
            HostOp::IssueCertificate(issue) => self.issued(issue).await.map(HostResponse::Ca),
            HostOp::RenewCertificates(renewal) => Box::pin(self.renew(renewal, tag)).await.map(|()| HostResponse::Done),
            HostOp::ServiceRecords(op::ServiceRecords { name }) => {
                self.query_service_records(name).await.map(HostResponse::ServiceRecords)
            }
            HostOp::MakeCertificates(making) => Box::pin(self.make(making, tag)).await.map(|()| HostResponse::Done),
            _ => return None,
        })
    }

    async fn ask<Q: HostQuery>(&self, query: Q) -> Result<Q::Response, CallError> {
        self.hosts.query(self.host, query, self.timeout, self.watch).await
    }

    async fn change(&self, op: &HostOp, tag: Option<&Tag>) -> Result<HostResponse, CallError> {
        self.hosts.perform(self.host, op, tag, self.timeout, self.watch).await
    }

    fn refused(&self, what: &str, reason: impl Into<String>) -> CallError {
        CallError::new(Fault::Refused, what, self.host, reason)
    }

    /// The certificates that the ports of a running etcd send.
    async fn served_certificates(&self) -> Result<Vec<ServedCertificate>, CallError> {
        let service = self.ask(op::InspectService).await?;
        let urls = ports(&service);

        let each = urls.into_iter().map(async |(setting, url)| {
            let state = ServedCertificate { setting: setting.to_owned(), url, ..ServedCertificate::default() };
            if !service.is_active() {
                return state;
            }
            match self.dialer.fetch_server_certificate(&state.url, self.host).await {
                Ok(certificate) => ServedCertificate {
                    fingerprint: Some(sha256_hex(&certificate)),
                    fault: if setting == "cert-file" {
                        self.dialer.find_rejection_reason(&state.url, self.host).await
                    } else {
                        None
                    },
                    ..state
                },
                // A port that cannot be reached from here says nothing about its certificate.
                Err(error) => {
                    ServedCertificate { fault: (error.fault == Fault::Tls).then_some(error.message), ..state }
                }
            }
        });
        Ok(join_all(each).await)
    }

    /// The CA that a key belongs to. `client` is the certificate file of a client, which may contain an intermediate CA.
    async fn signer(&self, wanted: &CaKey, client: &str) -> Result<Signer, CallError> {
        let files = self.ask(op::Certificates).await?.files;
        let (trusted, own): (Vec<_>, Vec<_>) = files.iter().partition(|file| file.setting.ends_with("trusted-ca-file"));
        let among = issuers(
            wanted.certificate.as_deref(),
            trusted.iter().map(|file| file.pem.as_str()),
            own.iter().map(|file| file.pem.as_str()).chain([client]),
        );
        match &wanted.key {
            Some(place) => self.load_signer(place, &among).await,
            None => self.search_signer(trusted.iter().map(|file| file.path.as_str()).collect(), &among).await,
        }
    }

    /// The CA in the inventory's `tls.ca` whose key is available.
    async fn local_signer(&self) -> Result<Signer, CallError> {
        let what = "read the CA certificate";
        let path = self.tls.ca.as_ref().ok_or_else(|| self.refused(what, "the inventory has no `tls.ca`"))?;
        let bytes = read_limited(path, MAX_TEXT_FILE_SIZE)
            .map_err(|error| self.refused(what, format!("{}: {error}", path.display())))?;
        self.search_signer(Vec::new(), &decode_pem(&String::from_utf8_lossy(&bytes))).await
    }

    async fn load_signer(&self, place: &str, among: &[CertificateDer<'static>]) -> Result<Signer, CallError> {
        let key = self.key(place).await?;
        Signer::new(&key, place, among).map_err(|reason| self.refused(READ_KEY, format!("{place}: {reason}")))
    }

    /// Tries `tls.ca_key`, the usual paths next to the host's CA files, and the keys on this machine.
    async fn search_signer(&self, ca_files: Vec<&str>, among: &[CertificateDer<'static>]) -> Result<Signer, CallError> {
        let reason = "no CA key was found next to the CA certificates, on the host or on this machine";
        let mut failure = CallError::new(Fault::Missing, READ_KEY, self.host, reason);
        if let Some(place) = &self.tls.ca_key {
            match self.load_signer(place, among).await {
                Ok(signer) => return Ok(signer),
                // Peers and clients may have different CAs.
                Err(error) => failure = error,
            }
        }

        let mut places = key_candidates(ca_files.into_iter());
        for path in &mut places {
            *path = format!("{}:{path}", self.host);
        }
        places.extend(list_local_keys(self.tls, self.own_ca_keys));

        for place in places {
            match self.load_signer(&place, among).await {
                Ok(signer) => return Ok(signer),
                // The key exists, but must not be used as it is.
                Err(error) if error.target == THIS_MACHINE => failure = error,
                Err(_) => {}
            }
        }
        Err(failure)
    }

    async fn issued(&self, issue: &op::IssueCertificate) -> Result<CaState, CallError> {
        let signer = self.signer(&issue.ca, &issue.old).await?;
        let has_names = Certificate::first_from_pem(&issue.old).is_some_and(|old| !old.names.is_empty());
        let names = if has_names { Vec::new() } else { list_client_names() };
        let terms = Terms { names: &names, now: self.ask(op::Certificates).await?.now, valid_for: issue.valid_for };
        let pem =
            signer.renew_file(&issue.old, terms, &[]).map_err(|reason| self.refused("issue a certificate", reason))?;
        Ok(CaState { pem, key: signer.key_location })
    }

    async fn key(&self, place: &str) -> Result<Vec<u8>, CallError> {
        let on_host = place.split_once(':').filter(|(_, path)| path.starts_with('/'));
        let Some((host, path)) = on_host else {
            let read = read_private_bytes(Path::new(place)).map(|key| key.expose().clone());
            return read.map_err(|error| CallError::new(Fault::Missing, READ_KEY, THIS_MACHINE, error.to_string()));
        };
        let part = self.hosts.read_part(host, path, 0, LONGEST_KEY, self.timeout, self.watch);
        part.await.map(|part| part.bytes)
    }

    /// Replaces the certificates that were not replaced yet, and puts the old ones back if etcd does not use the new ones.
    async fn renew(&self, renewal: &op::RenewCertificates, tag: Option<&Tag>) -> Result<(), CallError> {
        let state = self.ask(op::Certificates).await?;
        let open: Vec<&Renewed> = renewal.files.iter().filter(|file| is_old(file, &state)).collect();
        match &renewal.issuer {
            _ if open.is_empty() => {}
            Issuer::Ca(key) => {
                let signer = self.signer(key, "").await?;
                for (number, file) in open.into_iter().enumerate() {
                    let write = self.renewed(&signer, file, &state, renewal).await?;
                    self.change(&write, sub_tag(tag, number).as_ref()).await?;
                }
            }
            Issuer::Command(command) => Box::pin(self.by_command(command, renewal, tag)).await?,
        }
        let Some(reason) = self.why_not_in_use().await? else {
            return Ok(());
        };
        self.put_back(renewal, tag).await?;
        let reason = format!("{reason}; the old certificates were restored");
        Err(self.refused("renew etcd's certificates", reason))
    }

    /// The new content of a file: the old certificate is replaced by the new one.
    async fn renewed(
        &self,
        signer: &Signer,
        file: &Renewed,
        state: &CertificatesState,
        renewal: &op::RenewCertificates,
    ) -> Result<HostOp, CallError> {
        let what = format!("renew {}", file.path);
        let query = op::Stat { path: file.path.clone() };
        let PathState { content: Some(text), sha256: Some(sha256), .. } = self.ask(query).await? else {
            return Err(self.refused(&what, "it is not a text file"));
        };
        if text.contains("PRIVATE KEY") {
            let reason =
                "it holds the private key too, which does not leave the host: renew it with a command of your own";
            return Err(self.refused(&what, reason));
        }

        let terms = Terms { names: &file.names, now: state.now, valid_for: renewal.valid_for };
        let usages = state.list_missing_usages(&file.path);
        Ok(op::WriteFile {
            path: file.path.clone(),
            content: signer.renew_file(&text, terms, &usages).map_err(|reason| self.refused(&what, reason))?,
            mode: None,
            owner: None,
            expected: Some(FileState::File(sha256)),
        }
        .into())
    }

    async fn by_command(
        &self,
        command: &str,
        renewal: &op::RenewCertificates,
        tag: Option<&Tag>,
    ) -> Result<(), CallError> {
        let keep = op::KeepFiles { paths: paths(renewal) };
        self.change(&keep.into(), sub_tag(tag, 0).as_ref()).await?;

        let run = op::Run { command: Command::Script(command.to_owned()), become_root: true };
        let reason = match self.change(&run.into(), sub_tag(tag, 1).as_ref()).await? {
            HostResponse::CommandOutput(ran) if ran.code == 0 => {
                let state = self.ask(op::Certificates).await?;
                match renewal.files.iter().find(|file| is_old(file, &state)) {
                    None => return Ok(()),
                    Some(file) => {
                        format!("the command succeeded, but {} holds the same certificate as before", file.path)
                    }
                }
            }
            HostResponse::CommandOutput(ran) => ran.failure_message(),
            _ => "unexpected reply from the host".to_owned(),
        };

        self.put_back(renewal, tag).await?;
        Err(self.refused("renew etcd's certificates", reason))
    }

    async fn put_back(&self, renewal: &op::RenewCertificates, tag: Option<&Tag>) -> Result<(), CallError> {
        let back = op::RestoreFiles { paths: paths(renewal) };
        self.change(&back.into(), sub_tag(tag, "back").as_ref()).await.map(drop)
    }

    /// Why new connections do not get the new certificates; `None`: they do, or etcd does not run on the host.
    async fn why_not_in_use(&self) -> Result<Option<String>, CallError> {
        let until = Instant::now() + RELOAD_TIMEOUT;
        loop {
            let state = self.ask(op::Certificates).await?;
            let shown = self.served_certificates().await?;
            let reason = certificate_mismatch(&state.files, &shown);
            if reason.is_none() || Instant::now() >= until {
                return Ok(reason);
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
}

fn describe_signer(signer: Signer) -> HostResponse {
    HostResponse::Ca(CaState { pem: encode_pem(&[signer.ca.certificate]), key: signer.key_location })
}

/// Whether the file still contains the certificate that is to be replaced.
fn is_old(renewed: &Renewed, state: &CertificatesState) -> bool {
    let file = state.files.iter().find(|file| file.path == renewed.path);
    let now = file.and_then(|file| Certificate::first_from_pem(&file.pem));
    now.is_some_and(|certificate| certificate.fingerprint == renewed.fingerprint)
}

/// The files of the certificates and of their keys.
fn paths(renewal: &op::RenewCertificates) -> Vec<String> {
    let files = renewal.files.iter();
    files.flat_map(|file| [Some(file.path.clone()), file.key.clone()]).flatten().collect()
}

/// The tag of one of several changes on the host.
fn sub_tag(tag: Option<&Tag>, name: impl std::fmt::Display) -> Option<Tag> {
    tag.map(|tag| Tag { run: tag.run.clone(), key: format!("{}-{name}", tag.key) })
}

/// The URLs with TLS for clients and for other members, each with the setting that names its certificate.
fn ports(service: &ServiceState) -> Vec<(&'static str, String)> {
    let settings = [("cert-file", "advertise-client-urls"), ("peer-cert-file", "initial-advertise-peer-urls")];
    let url = |(setting, urls): (&'static str, &str)| {
        let urls = &service.settings.get(urls)?.value;
        let url = urls.split(',').find(|url| url.starts_with("https://"))?;
        Some((setting, url.to_owned()))
    };
    settings.into_iter().filter_map(url).collect()
}
