//! Gets the member list, and adds to the draft whatever the connection requires: TLS, certificates or an SSH tunnel.

use super::ask::Questions;
use super::draft::ClusterDraft;
use super::{InitArgs, Secrets, borrow, refused};
use crate::base::duration::Span;
use crate::base::quote::quote;
use crate::cluster::inventory::address::parse_url;
use crate::cluster::observed::{Cause, CauseKind, Observed, Symptom};
use crate::observe::{Depth, observe};
use crate::session::{Context, Failure};

/// The time limit for the members to answer.
const BOUND: Span = Span::seconds(10);

/// The members. `host`: the host that was named instead of a URL.
pub(super) async fn members(
    context: &Context,
    args: &InitArgs,
    draft: &mut ClusterDraft,
    secrets: &Secrets,
    host: Option<String>,
) -> Result<Observed, Failure> {
    let mut observed = look(context, draft, secrets).await?;
    if observed.hidden_by_proxy().is_some() {
        return Err(failure(draft, &observed));
    }
    if shows(&observed, Symptom::TlsRequired) && draft.discovery.is_none() {
        for url in &mut draft.endpoints {
            *url = url.replacen("http://", "https://", 1);
        }
        context.ui.say(&format!("The port requires TLS. Using {}.", draft.endpoints.join(", ")));
        observed = look(context, draft, secrets).await?;
    }
    let is_https = draft.endpoints.iter().any(|url| url.starts_with("https:"));
    let of_url = || Some(parse_url(draft.endpoints.first()?)?.host);
    if !observed.member_list_known
        && is_https
        && draft.tls.cert.is_none()
        && let Some(host) = host.or_else(of_url)
        && borrow::certificates(context, args, draft, secrets, &host).await?
    {
        observed = look(context, draft, secrets).await?;
    }
    let is_closed = |cause: &Cause| matches!(cause.kind, CauseKind::Connect | CauseKind::Timeout);
    if !observed.member_list_known && causes(&observed).all(is_closed) {
        let through = ClusterDraft { through_ssh: true, ..draft.clone() };
        let again = look(context, &through, secrets).await?;
        if again.member_list_known || causes(&again).any(needs_files) {
            (*draft, observed) = (through, again);
        }
    }
    let questions = Questions::new(context, args);
    while ask_for_files(&questions, draft, &observed).await? {
        observed = look(context, draft, secrets).await?;
    }
    if observed.member_list_known { Ok(observed) } else { Err(failure(draft, &observed)) }
}

async fn look(context: &Context, draft: &ClusterDraft, secrets: &Secrets) -> Result<Observed, Failure> {
    let cluster = draft.cluster().map_err(refused)?;
    let transport = secrets.connect(&cluster)?;
    context.ui.status(Some("Listing members"));
    Ok(observe(&cluster, &transport, BOUND, Depth::Brief).await)
}

fn causes(observed: &Observed) -> impl Iterator<Item = &Cause> {
    observed.members.iter().filter_map(|seen| seen.cause.as_ref())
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
        (draft.tls.cert, draft.tls.key) = (Some(cert), Some(key));
        return Ok(true);
    }
    Ok(false)
}

fn failure(draft: &ClusterDraft, observed: &Observed) -> Failure {
    if let Some(proxy) = observed.hidden_by_proxy() {
        return Failure::refused(proxy).hint("use a URL from the --endpoints flag of the proxy: etcdops init URL");
    }
    let cause = causes(observed).find(|cause| needs_files(cause)).or_else(|| causes(observed).next());
    let failure = Failure::refused(format!("failed to connect to {}", draft.endpoints.join(", ")))
        .cause(cause.map_or("no response", |cause| cause.message.as_str()));
    let start = match (&draft.discovery, draft.endpoints.first()) {
        (None, Some(url)) => format!("etcdops init {}", quote(url)),
        _ => "etcdops init".to_owned(),
    };
    failure.hint(match cause.map(|cause| (cause.kind, cause.symptom)) {
        Some((_, Some(Symptom::UnknownCa))) if draft.tls.cert.is_some() => format!("{start} --cacert FILE"),
        Some((_, Some(Symptom::UnknownCa))) => format!("{start} --cacert FILE --cert FILE --key FILE"),
        Some((_, Some(Symptom::ClientCertificateRejected | Symptom::ClientCertificateExpired))) => {
            format!("{start} --cert FILE --key FILE")
        }
        Some((CauseKind::Auth, _)) => format!("{start} --user NAME --password-file FILE"),
        _ => "try another client URL: etcdops init URL\nor a host that you can reach over SSH: etcdops init HOST"
            .to_owned(),
    })
}
