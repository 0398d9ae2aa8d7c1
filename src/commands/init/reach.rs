//! Gets the member list, and adds to the draft whatever the connection requires: TLS, certificates or an SSH tunnel.

use super::ask::Questions;
use super::start::repeat;
use super::{InitArgs, Secrets, refused};
use crate::base::clock;
use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::inventory::address::{Address, parse_url};
use crate::cluster::observed::{Cause, CauseKind, Observed, Symptom};
use crate::cluster::url_policy::UrlPolicy;
use crate::observe::{Depth, observe};
use crate::op::ALLOW_FORWARDING_HINT;
use crate::procedures::discovery::access::{Addresses, Prober, urls_in, with_only};
use crate::procedures::discovery::borrow::{Borrowed, HostFiles};
use crate::procedures::discovery::draft::ClusterDraft;
use crate::procedures::discovery::routes::works_as_advertised;
use crate::procedures::discovery::tls_search::{CertificateFile, LARGEST, Owner, Search};
use crate::procedures::discovery::{Connect, Seed, hosts, is_down};
use crate::session::input::confirm::confirm_yes_no;
use crate::session::{Context, Exit, Failure};

/// The time limit for the members to respond.
const TIMEOUT: Span = Span::seconds(10);

/// The attempts to get the member list.
pub(super) struct Reach<'a> {
    pub(super) context: &'a Context,
    pub(super) args: &'a InitArgs,
    pub(super) secrets: &'a Secrets,
    /// The inventory file exists, so `--yes` is refused.
    pub(super) has_inventory: bool,
    /// The host that was named instead of a URL, or later the host in the URL.
    pub(super) seed: &'a mut Option<Seed>,
    pub(super) borrowed: &'a mut Borrowed,
}

/// What was tried besides the direct connection, and failed.
#[derive(Default)]
pub(super) struct Tried {
    tunnel: Option<Cause>,
    /// Why the host provided no TLS files.
    pub(super) files: Option<String>,
}

impl Reach<'_> {
    pub(super) async fn members(&mut self, draft: &mut ClusterDraft) -> Result<Observed, Failure> {
        let is_host_given = self.seed.is_some();
        let mut tried = Tried::default();
        let mut observed = query_cluster(self.context, draft, self.secrets).await?;
        if observed.describe_hiding_proxy().is_some() {
            return Err(self.failure(draft, &observed, &tried));
        }

        let is_seed_down = self.seed.as_ref().is_some_and(|seed| is_down(&seed.service, causes(&observed).next()));
        if is_seed_down && !observed.member_list_known {
            return Box::pin(self.members_during_outage(draft)).await;
        }

        self.use_tls(draft, &mut observed, &mut tried).await?;
        // A route may seem to work until the CA is known and reveals a certificate for another name.
        let given = draft.clone();
        for _ in 0..2 {
            if observed.member_list_known || !causes(&observed).all(is_wrong_address) {
                break;
            }
            let base = ClusterDraft { tls: draft.tls.clone(), ..given.clone() };
            let other = match self.seed.as_ref().filter(|_| is_host_given) {
                Some(seed) => self.other_address(&base, seed).await?,
                None if shows(&observed, Symptom::NameMismatch) => break,
                None => self.through_ssh(&base).await?,
            };
            match other {
                Ok((other, again)) => (*draft, observed) = (other, again),
                Err(cause) => {
                    tried.tunnel = cause;
                    break;
                }
            }
            self.use_tls(draft, &mut observed, &mut tried).await?;
        }

        self.borrow_certificate(draft, &mut observed, &mut tried).await?;
        let questions = Questions::new(self.context, self.args);
        while ask_for_files(&questions, draft, &observed).await? {
            observed = query_cluster(self.context, draft, self.secrets).await?;
        }

        if !observed.member_list_known {
            return Err(self.failure(draft, &observed, &tried));
        }

        let policy = UrlPolicy::of(&draft.cluster().map_err(refused)?);
        if !observed.members.iter().all(|state| works_as_advertised(draft, &observed, state, &policy)) {
            self.find_seed(draft, &mut tried).await?;
        }
        Ok(observed)
    }

    /// Inspects the host in the first URL, unless a host is known or has already failed.
    async fn find_seed(&mut self, draft: &ClusterDraft, tried: &mut Tried) -> Result<(), Failure> {
        let host = draft.endpoints.first().and_then(|url| parse_url(url)).map(|at| at.host);
        let Some(host) = host.filter(|_| self.seed.is_none() && tried.files.is_none()) else { return Ok(()) };
        match hosts::inspect_seed(draft, self.secrets, &host).await? {
            Ok(seed) if seed.service.unit.exists => *self.seed = Some(seed),
            Err(error) => tried.files = Some(format!("Cannot read TLS files on {host}: {}", error.message)),
            Ok(_) => tried.files = Some(format!("Cannot read TLS files on {host}: no etcd service found")),
        }
        Ok(())
    }

    /// Switches to HTTPS if the port requires it, and takes the CA from the host unless one was given.
    async fn use_tls(
        &mut self,
        draft: &mut ClusterDraft,
        observed: &mut Observed,
        tried: &mut Tried,
    ) -> Result<(), Failure> {
        if shows(observed, Symptom::TlsRequired) && draft.discovery.is_none() {
            let of_hosts = draft.hosts.iter_mut().flat_map(|host| host.keys.iter_mut().map(|(_, url)| url));
            for url in draft.endpoints.iter_mut().chain(of_hosts) {
                *url = url.replacen("http://", "https://", 1);
            }
            self.context.ui.info(&format!("The port requires TLS. Using {}.", draft.endpoints.join(", ")));
            *observed = query_cluster(self.context, draft, self.secrets).await?;
        }
        if !shows(observed, Symptom::UnknownCa) || draft.tls.ca.is_some() {
            return Ok(());
        }
        self.find_seed(draft, tried).await?;
        if self.borrow_ca(draft, tried).await? {
            *observed = query_cluster(self.context, draft, self.secrets).await?;
        }
        Ok(())
    }

    /// Takes the CA from the seed. Returns whether it has one.
    pub(super) async fn borrow_ca(&mut self, draft: &mut ClusterDraft, tried: &mut Tried) -> Result<bool, Failure> {
        let Some(seed) = self.seed.as_ref() else { return Ok(false) };
        let files = HostFiles::of(draft, self.secrets, &seed.host)?;
        let read = async |path: &str, length: u64| files.read(path, length).await;
        let trust = (Search { service: &seed.service, read }).trust().await;
        files.finish()?;
        let Some(trust) = trust else {
            tried.files = Some(format!("No CA was found in etcd's configuration on {}.", seed.host));
            return Ok(false);
        };
        self.borrowed.add_ca(draft, &seed.host, trust);
        Ok(true)
    }

    /// The same endpoints through SSH.
    async fn through_ssh(&self, draft: &ClusterDraft) -> Result<OtherRoute, Failure> {
        let through = ClusterDraft { through_ssh: true, ..draft.clone() };
        let again = query_cluster(self.context, &through, self.secrets).await?;
        let is_etcd = |cause: &Cause| needs_files(cause) || cause.symptom == Some(Symptom::TlsRequired);
        if again.member_list_known || causes(&again).any(is_etcd) {
            return Ok(Ok((through, again)));
        }
        Ok(Err(causes(&again).next().cloned()))
    }

    /// Another address of the host, or a tunnel to it.
    async fn other_address(&self, draft: &ClusterDraft, seed: &Seed) -> Result<OtherRoute, Failure> {
        let Some(first) = draft.endpoints.first().and_then(|url| parse_url(url)) else { return Ok(Err(None)) };
        let mut advertised = urls_in(&seed.service, "advertise-client-urls");
        advertised.retain(|at| at.is_https == first.is_https);
        if advertised.is_empty() {
            advertised.push(Address { host: "localhost".to_owned(), ..first });
        }

        let ssh = Some(seed.host.as_str());
        let peers = urls_in(&seed.service, "initial-advertise-peer-urls");
        let known =
            Addresses { name: &seed.host, ssh, advertised, peers, service: Some(&seed.service), has_others: false };
        let mut direct = known.direct();
        direct.retain(|access| !draft.endpoints.contains(&access.url));

        self.context.ui.set_status(Some(&format!("Trying other routes to {}", seed.host)));
        let prober = Prober { draft, connector: self.secrets, ssh, member: None };
        let access = match prober.first_direct(direct).await {
            Some(access) => access,
            None => match prober.first_tunnel(known.tunneled()).await? {
                Ok(access) => access,
                Err(error) => return Ok(Err(error.map(|error| error.cause()))),
            },
        };

        let other = with_only(draft, ssh, &access);
        let again = query_cluster(self.context, &other, self.secrets).await?;
        Ok(Ok((other, again)))
    }

    /// Takes a client certificate from the host if the responses suggest that one is missing.
    async fn borrow_certificate(
        &mut self,
        draft: &mut ClusterDraft,
        observed: &mut Observed,
        tried: &mut Tried,
    ) -> Result<(), Failure> {
        let is_https = draft.endpoints.iter().any(|url| url.starts_with("https:"));
        // With TLS 1.3, a rejection can look like a lost connection.
        let is_cut_off = !observed.member_list_known
            && self.borrowed.has_ca(draft)
            && causes(observed).all(|cause| cause.kind == CauseKind::Connect);
        if !is_https || draft.tls.cert.is_some() || !is_cut_off && !may_lack_certificate(observed) {
            return Ok(());
        }
        self.find_seed(draft, tried).await?;
        self.try_certificates(draft, observed, tried).await
    }

    /// Tries the seed's client certificates until etcd does not reject one, if etcd requires a certificate.
    pub(super) async fn try_certificates(
        &mut self,
        draft: &mut ClusterDraft,
        observed: &mut Observed,
        tried: &mut Tried,
    ) -> Result<(), Failure> {
        let Some(seed) = self.seed.as_ref() else { return Ok(()) };
        let files = HostFiles::of(draft, self.secrets, &seed.host)?;
        let read = async |path: &str, length: u64| files.read(path, length).await;
        let search = Search { service: &seed.service, read };
        if !search.requires_certificate() && !shows(observed, Symptom::ClientCertificateRejected) {
            return Ok(());
        }

        let (pairs, trusted) = search.candidates().await;
        for pair in &pairs {
            let Some((certificate, path)) = search.usable(pair, trusted.as_ref(), clock::now()).await else { continue };
            self.ask_for_key(&seed.host, pair.owner, &certificate, &path).await?;
            let key = files.read(&path, LARGEST).await.unwrap_or_default();
            if self.borrowed.set_client(draft, &seed.host, &certificate, &path, key) {
                *observed = query_cluster(self.context, draft, self.secrets).await?;
                if !may_lack_certificate(observed) {
                    return Ok(());
                }
            }
            self.context.ui.set_status(None);
            self.context.ui.eprint("That certificate does not work.");
        }

        tried.files = Some(format!("No certificate that etcd accepts from a client was found on {}.", seed.host));
        Ok(files.finish()?)
    }

    async fn ask_for_key(
        &self,
        host: &str,
        owner: Owner,
        certificate: &CertificateFile,
        key: &str,
    ) -> Result<(), Failure> {
        let Self { context, args, .. } = *self;
        let risk = match owner {
            Owner::Client => "",
            Owner::Server => "\nThis is the member's server key. Anyone who has it can impersonate the member.",
            Owner::Peer => "\nThis is the member's peer key. Anyone who has it can impersonate the member.",
        };

        context.ui.set_status(None);
        let found = format!("{host}:{}\n  {host}:{key}", certificate.path);
        context.ui.eprint(&format!("etcd requires a client certificate. Found:\n  {found}{risk}"));

        let question = "Copy this certificate and its private key to this machine?".to_owned();
        confirm_yes_no(context, question, Vec::new(), args.yes, "nothing was written").await.map_err(|failure| {
            let again = repeat(context, args, args.from.as_deref(), &[]);
            let own = again.clone().arg("--cert").placeholder("FILE").arg("--key").placeholder("FILE");
            let use_own = |command| Hint::when("to use your own certificate", command);
            let hint = match (failure.exit, self.has_inventory) {
                (Exit::Declined, _) => use_own(own),
                (_, true) => Hint::when("to copy the key, run this in a terminal", again),
                (_, false) => Hint::when("to copy the key", again.arg("--yes")).otherwise(use_own(own.arg("--yes"))),
            };
            failure.hint(hint)
        })
    }

    fn failure(&self, draft: &ClusterDraft, observed: &Observed, tried: &Tried) -> Failure {
        if let Some(proxy) = observed.describe_hiding_proxy() {
            return Failure::refused(proxy).hint(Hint::when(
                "use a URL from the --endpoints flag of the proxy",
                etcdops("init").placeholder("URL"),
            ));
        }

        let cause = causes(observed).find(|cause| needs_files(cause)).or_else(|| causes(observed).next());
        let mut failure = Failure::refused(format!("failed to connect to {}", draft.endpoints.join(", ")))
            .cause(cause.map_or("no response", |cause| cause.message.as_str()));
        if let Some(files) = &tried.files
            && cause.is_some_and(needs_files)
        {
            failure = failure.cause(files.as_str());
        }
        if let Some(tunnel) = &tried.tunnel {
            failure = failure.cause(format!("An SSH tunnel also failed: {}", tunnel.message));
            if tunnel.symptom == Some(Symptom::ForwardingDisabled) {
                return failure.hint(ALLOW_FORWARDING_HINT);
            }
        }

        let is_host_given =
            self.args.from.as_ref().is_some_and(|from| self.seed.as_ref().is_some_and(|seed| seed.host == *from));
        let target = if is_host_given {
            self.args.from.as_ref()
        } else {
            draft.endpoints.first().filter(|_| draft.discovery.is_none())
        };
        let with = |flags: &[&str]| {
            let mut command = repeat(self.context, self.args, target.map(String::as_str), flags);
            for flag in flags {
                command = command.arg(flag).placeholder(if *flag == "--user" { "NAME" } else { "FILE" });
            }
            Hint::from(command)
        };
        let with_url = etcdops("init").placeholder("URL");

        failure.hint(match cause.map(|cause| (cause.kind, cause.symptom)) {
            Some((_, Some(Symptom::UnknownCa))) if draft.tls.cert.is_some() => with(&["--cacert"]),
            Some((_, Some(Symptom::UnknownCa))) => with(&["--cacert", "--cert", "--key"]),
            Some((_, Some(Symptom::ClientCertificateRejected | Symptom::ClientCertificateExpired))) => {
                with(&["--cert", "--key"])
            }
            Some((CauseKind::Auth, _)) => with(&["--user", "--password-file"]),
            _ if is_host_given => Hint::when("try a client URL that works with etcdctl", with_url),
            _ => Hint::when("try another client URL", with_url)
                .or(Hint::when("a host that you can reach over SSH", etcdops("init").placeholder("HOST"))),
        })
    }
}

/// A draft that reaches etcd and what it shows, or why the tunnel failed.
type OtherRoute = Result<(ClusterDraft, Observed), Option<Cause>>;

/// Whether another address or a tunnel may help.
fn is_wrong_address(cause: &Cause) -> bool {
    matches!(cause.kind, CauseKind::Dns | CauseKind::Connect | CauseKind::Timeout)
        || cause.symptom == Some(Symptom::NameMismatch)
}

/// Whether etcd was reached and verified, but does not serve this client.
fn may_lack_certificate(observed: &Observed) -> bool {
    let is_denied = |cause: &Cause| cause.kind == CauseKind::Auth && cause.symptom.is_none();
    shows(observed, Symptom::ClientCertificateRejected)
        || !observed.member_list_known && causes(observed).any(is_denied)
}

pub(super) async fn query_cluster(
    context: &Context,
    draft: &ClusterDraft,
    secrets: &Secrets,
) -> Result<Observed, Failure> {
    let cluster = draft.cluster().map_err(refused)?;
    let transport = secrets.connect(&cluster)?;
    context.ui.set_status(Some("Listing members"));
    Ok(observe(&cluster, &*transport, TIMEOUT, Depth::Brief).await)
}

fn causes(observed: &Observed) -> impl Iterator<Item = &Cause> {
    observed.members.iter().filter_map(|state| state.cause.as_ref())
}

/// Whether the member list is missing and an endpoint has this symptom.
fn shows(observed: &Observed, symptom: Symptom) -> bool {
    !observed.member_list_known && causes(observed).any(|cause| cause.symptom == Some(symptom))
}

fn needs_files(cause: &Cause) -> bool {
    matches!(cause.symptom, Some(Symptom::UnknownCa | Symptom::ClientCertificateRejected))
}

/// Asks for the TLS files that the last attempt lacked. Returns whether the draft has new ones.
async fn ask_for_files(
    questions: &Questions<'_>,
    draft: &mut ClusterDraft,
    observed: &Observed,
) -> Result<bool, Failure> {
    if shows(observed, Symptom::UnknownCa) {
        questions.explain(match draft.tls.ca {
            Some(_) => "That CA did not sign the server certificate.",
            None => "The server certificate is signed by an unknown CA.",
        });
        let Some(ca) = questions.ca().await? else { return Ok(false) };
        draft.tls.ca = Some(ca);
        return Ok(true);
    }

    if shows(observed, Symptom::ClientCertificateRejected) {
        questions.explain(match draft.tls.cert {
            Some(_) => "The server rejected that client certificate.",
            None => "The server requires a client certificate.",
        });
        let Some((cert, key)) = questions.client_certificate().await? else { return Ok(false) };
        draft.tls.cert = Some(cert);
        draft.tls.key = Some(key);
        return Ok(true);
    }
    Ok(false)
}
