//! Endpoints at which a grpc-proxy responds instead of a member.

use super::{Evidence, subject};
use crate::cluster::proxy::USE_MEMBERS;
use crate::findings::problem::{Code, Problem, critical, notice};

/// The only problem that can be stated if no member is reached except through a proxy.
pub(super) fn hides_members(evidence: &Evidence) -> Option<Problem> {
    let proxy = evidence.observed.describe_hiding_proxy()?;
    let serves = evidence.observed.proxies.iter().any(|proxy| proxy.serves);
    let reads = if serves { "Reads through the proxy succeed" } else { "No read through the proxy succeeded" };
    Some(critical(Code::GrpcProxy, format!("{proxy}. {reads}, but no member could be checked."), USE_MEMBERS))
}

/// Proxies next to the endpoints of members.
pub(super) fn ignored(evidence: &Evidence) -> Option<Problem> {
    let urls: Vec<&str> = evidence.observed.proxies.iter().map(|proxy| proxy.url.as_str()).collect();
    (!urls.is_empty()).then(|| {
        let text = format!("{} ignored.", subject(&urls, "is a grpc-proxy and is", "are grpc-proxies and are"));
        notice(Code::GrpcProxy, text, "List only the members' client URLs under `endpoints:`.")
    })
}
