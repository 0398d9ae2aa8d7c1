//! `certs renew --client`: the certificate with which this machine is a client of etcd. There is no run record: nothing of it needs to be
//! resumed.

use super::RenewArgs;
use crate::base::clock::rfc3339;
use crate::base::duration::Span;
use crate::base::files::{replace, write_public};
use crate::base::hint::{Hint, etcdops};
use crate::cluster::certificate::{Certificate, Issued, draft_client_certificate};
use crate::op::host::{CaKey, CaState};
use crate::op::{self};
use crate::procedures::certs::expiry::Expiry;
use crate::session::input::cert_args::{read_text_file, resolve_key_location};
use crate::session::input::confirm::confirm_yes_no;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};
use crate::transport::{Transport, query_host};

const TIMEOUT: Span = Span::seconds(60);

pub(super) async fn renew(context: &Context, args: &RenewArgs) -> Result<Exit, Failure> {
    let settings = context.settings().await?;
    let Some(path) = settings.cluster.tls.cert.clone() else {
        return Err(Failure::usage("this machine uses no client certificate").hint(etcdops("config show")));
    };

    let name = path.display().to_string();
    let old = read_text_file(&path)?;
    if old.contains("PRIVATE KEY") {
        return Err(Failure::refused(format!("cannot renew {name}: the file also contains the private key"))
            .hint(Hint::repair("move the key to a separate file")));
    }

    let transport = context.connect(&settings).await?;
    let key = args.ca_key.as_deref().map(resolve_key_location).transpose()?;
    let request =
        op::IssueCertificate { ca: CaKey { key, certificate: None }, old: old.clone(), valid_for: args.valid_for };
    let with_key = etcdops("certs renew").args(["--client", "--ca-key"]).placeholder("FILE");
    let issued = sign(&settings, &transport, request, &(with_key + ", or HOST:FILE")).await?;
    let Some(new) = Certificate::first_from_pem(&issued.pem) else {
        return Err(Failure::bug("the new certificate cannot be read"));
    };

    let expiry = Expiry {
        old: Certificate::first_from_pem(&old).map_or(new.not_after, |old| old.not_after),
        new: new.not_after,
    };
    let text = format!("{name}, signed with {}: {}", issued.key, expiry.text());
    if let Some(warning) = expiry.warning() {
        context.ui.warn(&warning);
    }
    if args.act.plan {
        context.ui.data(&text);
        return Ok(Exit::Done);
    }

    let question = format!("Replace {name}?");
    confirm_yes_no(context, question, vec![text], args.act.yes, "nothing was changed").await?;

    let kept = path.with_extension(format!("before-{}", context.now().strftime("%Y%m%d-%H%M%S")));
    write_public(&kept, old.as_bytes()).map_err(|error| Failure::from_error(Exit::Refused, &error))?;
    replace(&path, issued.pem.as_bytes()).map_err(|error| Failure::from_error(Exit::Refused, &error))?;
    context.ui.info(&format!("{name} is valid until {}; the old one is {}.", rfc3339(new.not_after), kept.display()));
    Ok(Exit::Done)
}

/// A new key, and a client certificate for it. The key stays on this machine.
pub(super) async fn issue_new(
    settings: &Settings,
    transport: &dyn Transport,
    common_name: Option<&str>,
    ca: CaKey,
    valid_for: Span,
) -> Result<Issued, Failure> {
    let draft = draft_client_certificate(common_name)
        .map_err(|reason| Failure::new(Exit::Failed, format!("failed to create a key: {reason}")))?;

    let request = op::IssueCertificate { ca, old: draft.certificate, valid_for };
    let hint = Hint::text("name the CA's key with --ca-key FILE or --ca-key HOST:FILE");
    let signed = sign(settings, transport, request, &hint).await?;
    Ok(Issued { certificate: signed.pem, key: draft.key })
}

/// Issues the certificate through the first host that has the CA key, or the CA certificate for the given key.
async fn sign(
    settings: &Settings,
    transport: &dyn Transport,
    request: op::IssueCertificate,
    hint: &Hint,
) -> Result<CaState, Failure> {
    let mut failure = Failure::usage("the inventory names no hosts of this cluster").hint(etcdops("config show"));
    for host in &settings.cluster.hosts {
        match query_host(&host.name, request.clone(), transport, TIMEOUT).await {
            Ok(issued) => return Ok(issued),
            Err(error) => failure = Failure::from_error(Exit::Refused, &error).hint(hint),
        }
    }
    Err(failure)
}
