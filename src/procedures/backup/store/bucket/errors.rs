//! What a failure of S3-compatible storage means, and what to do about it.

use std::error::Error;

use super::storage_class::read_element;
use crate::op::{CallError, Fault};
use crate::procedures::backup::store::aws::Access;
use crate::transport::error_chain;

pub(super) const HOW_TO_UNARCHIVE: &str = "restore its objects with `aws s3api restore-object`, then fetch it by name";

/// Whether the server did not respond at all, so that the error says nothing about the object.
pub(in crate::procedures::backup::store) fn is_outage(error: &CallError) -> bool {
    matches!(error.fault, Fault::Connect | Fault::Timeout | Fault::Dns | Fault::Tls)
}

/// The fault and the message for a failure: the server's response, or why there is none, with advice.
pub(super) fn explain(error: &(dyn Error + 'static), access: &Access) -> (Fault, String) {
    let root = error_chain(error).last().unwrap_or(error);
    let text = error_chain(error).map(ToString::to_string).collect::<Vec<_>>().join(": ");
    let between = |name| read_element(&text, name).map(str::to_owned);
    let from = &access.from;
    let other_region = || (Fault::Refused, "the bucket is in another region: set `region`".to_owned());

    match between("Code").unwrap_or_default().as_str() {
        "InvalidAccessKeyId" => (Fault::Auth, format!("it does not know the access key of {from}")),
        "SignatureDoesNotMatch" => {
            (Fault::Auth, format!("the secret key of {from} is wrong, or `region` is not the server's"))
        }
        "ExpiredToken" | "TokenRefreshRequired" => (Fault::Auth, format!("the credentials of {from} have expired")),
        "AccessDenied" => (
            Fault::Auth,
            format!("{from} may not do this: it needs s3:ListBucket, GetObject, PutObject and DeleteObject"),
        ),
        "InvalidObjectState" => (Fault::Refused, format!("it is archived; {HOW_TO_UNARCHIVE}")),
        "NoSuchBucket" => (Fault::Missing, "there is no such bucket: create it, or correct `copies.to`".to_owned()),
        "RequestTimeTooSkewed" => (Fault::Refused, "this machine's clock is wrong".to_owned()),
        "PermanentRedirect" | "AuthorizationHeaderMalformed" | "IllegalLocationConstraintException" => other_region(),
        "" if text.contains("without LOCATION") => other_region(),
        "" if text.contains("403 Forbidden") => (Fault::Auth, format!("it refuses the access key of {from}")),
        code if !code.is_empty()
            && access.checksums
            && between("Message").is_some_and(|text| is_about_checksums(&text)) =>
        {
            let message = between("Message").unwrap_or_default();
            let hint = "if the server does not support checksums, set `request_checksum_calculation = when_required` in the AWS profile";
            (Fault::Refused, format!("{code}: {message}; {hint}"))
        }
        "" => (fault_of(root), root.to_string()),
        code => (Fault::Refused, format!("{code}: {}", between("Message").unwrap_or_default())),
    }
}

fn is_about_checksums(message: &str) -> bool {
    message.to_lowercase().contains("checksum")
}

fn fault_of(root: &(dyn Error + 'static)) -> Fault {
    let text = root.to_string();
    match root.downcast_ref::<std::io::Error>().map(std::io::Error::kind) {
        Some(std::io::ErrorKind::ConnectionRefused) => Fault::Connect,
        Some(std::io::ErrorKind::TimedOut) => Fault::Timeout,
        _ if text.contains("certificate") => Fault::Tls,
        _ if text.contains("timed out") => Fault::Timeout,
        _ if text.contains("lookup") => Fault::Dns,
        _ => Fault::Refused,
    }
}
