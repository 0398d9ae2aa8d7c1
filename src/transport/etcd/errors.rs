//! The meaning of etcd's errors: a table of codes and messages; for broken connections their notes give the reason.

use std::error::Error as _;

use etcd_client::Error;
use tonic::{Code, Status};

use super::link::Link;
use crate::cluster::observed::Symptom;
use crate::op::{CallError, EtcdOp, EtcdResponse, Fault, Rejection};
use crate::transport::dial::{Reception, SharedNotes, Stage, tls_required_error, with_notes};
use crate::transport::target::DialError;
use crate::transport::{error_chain, rejection};

/// One kind of error: the code (`None`: any), a part of etcd's message, the fault, and an explanation.
struct KnownError(Option<Code>, &'static str, Fault, &'static str);

const AUTH_CHANGED: &str = "users or roles changed after login";
const UNKNOWN_USER: &str = "the client certificate's common name is not an etcd user";

/// The first matching row counts. The explanation follows etcd's own message, unless it is empty.
const KNOWN_ERRORS: &[KnownError] = &[
    // Up to 3.5 calls of the maintenance API return this with the code Unknown.
    KnownError(None, "invalid auth token", Fault::Auth, "the login has expired"),
    KnownError(None, "revision of auth store is old", Fault::Auth, AUTH_CHANGED),
    KnownError(None, "revision in header is old", Fault::Auth, AUTH_CHANGED),
    KnownError(
        None,
        "corrupt cluster",
        Fault::Refused,
        "alarm CORRUPT: etcd accepts no writes; `etcdops health` shows the affected member",
    ),
    KnownError(
        None,
        "user name is empty",
        Fault::Auth,
        "authentication required: use --user, or a client certificate whose common name is an etcd user",
    ),
    KnownError(None, "invalid user ID or password", Fault::Auth, "wrong user name or password"),
    KnownError(None, "user name not found", Fault::Auth, UNKNOWN_USER),
    KnownError(None, "auth: user not found", Fault::Auth, UNKNOWN_USER),
    KnownError(None, "permission denied", Fault::Auth, "use an etcd user with the root role"),
    KnownError(Some(Code::Unauthenticated), "", Fault::Auth, ""),
    KnownError(None, "etcdserver: request timed out", Fault::Timeout, "etcd timed out waiting for quorum"),
    KnownError(None, "etcdserver: no leader", Fault::Refused, "no quorum right now"),
    KnownError(None, "leader changed", Fault::ConnectionLost, "the request may have been applied"),
    KnownError(None, "server stopped", Fault::ConnectionLost, "the request may have been applied"),
    KnownError(None, "member not found", Fault::Missing, ""),
    KnownError(None, "database space exceeded", Fault::Refused, "alarm NOSPACE: etcd accepts no writes"),
    KnownError(None, "not supported for learner", Fault::Refused, ""),
    KnownError(Some(Code::Unimplemented), "", Fault::Missing, "not supported by this etcd version"),
    KnownError(Some(Code::NotFound), "", Fault::Missing, ""),
    KnownError(Some(Code::DeadlineExceeded), "", Fault::Timeout, ""),
    KnownError(Some(Code::Cancelled), "", Fault::Timeout, ""),
    KnownError(Some(Code::DataLoss), "", Fault::InvalidResponse, ""),
];

/// Messages of the gRPC client about a server that is not etcd, each with its explanation.
const NOT_ETCD: [(&str, &str); 2] = [
    ("grpc-status header missing", "this HTTP server is not etcd"),
    ("protocol error: received message with invalid compression flag", "this server is not etcd"),
];

/// Some errors amount to a response. For example, a read can be denied after it went through the quorum.
pub(super) fn interpret_error(error: &Error, op: &EtcdOp, what: &str, link: &Link) -> Result<EtcdResponse, CallError> {
    let failure = to_call_error(error, what, link);
    if *op == EtcdOp::LinearizableRead && is_denied_after_quorum(error) {
        return Ok(EtcdResponse::ReadDenied);
    }
    if *op == EtcdOp::TestWrite && is_denied_after_quorum(error) {
        return Ok(EtcdResponse::Done);
    }
    // Another client, such as kube-apiserver, has compacted further since the revision was read.
    if matches!(op, EtcdOp::Compact { .. }) && failure.is(Rejection::Compacted) {
        return Ok(EtcdResponse::Done);
    }
    if *op == EtcdOp::CheckRootRole && failure.message.contains("required revision is a future revision") {
        return Ok(EtcdResponse::Done);
    }
    Err(failure)
}

pub(super) fn to_call_error(error: &Error, what: &str, link: &Link) -> CallError {
    rejection::classify(classify_error(error, &link.notes).in_call(what, &link.endpoint))
}

/// etcd takes a linearizable read or a proposal through the quorum before it checks permissions (tested with 3.3 to 3.7).
fn is_denied_after_quorum(error: &Error) -> bool {
    let Error::GRpcStatus(status) = error else { return false };
    let denied = match status.code() {
        Code::PermissionDenied => status.message().contains("permission denied"),
        Code::InvalidArgument => status.message().contains("user name is empty"),
        _ => false,
    };
    denied && status.source().is_none()
}

pub(super) fn is_token_expired(error: &CallError) -> bool {
    let expired = ["invalid auth token", "revision of auth store is old", "revision in header is old"];
    error.fault == Fault::Auth && expired.iter().any(|fragment| error.message.contains(fragment))
}

/// The endpoint is a learner, which does not support the call.
pub(super) fn is_from_learner(error: &CallError) -> bool {
    error.rejection == Some(Rejection::UnsupportedForLearner)
}

/// The cluster has authentication off, so no login is needed.
pub(super) fn is_auth_disabled(error: &Error) -> bool {
    matches!(error, Error::GRpcStatus(status) if status.message().contains("authentication is not enabled"))
}

/// Explains why no password was sent: without TLS it could be read on the network.
pub(super) fn explain_withheld_password(mut error: CallError) -> CallError {
    if error.fault == Fault::Auth {
        error.message = format!(
            "{}; the password is not sent to a plain HTTP URL unless it is listed in the inventory or in --endpoints",
            error.message
        );
    }
    error
}

pub(super) fn to_login_error(error: &Error, what: &str, link: &Link) -> CallError {
    let error = to_call_error(error, what, link);
    let message = if error.fault == Fault::Timeout {
        format!("login timed out ({}); password authentication requires quorum", error.message)
    } else {
        format!("login failed: {}", error.message)
    };
    // The login failed, so the call itself was never sent.
    let symptom = (error.fault == Fault::Auth).then_some(Symptom::LoginRejected);
    CallError { message, maybe_done: false, ..error }.with_symptom(symptom)
}

fn classify_error(error: &Error, notes: &SharedNotes) -> DialError {
    match error {
        Error::GRpcStatus(status) => classify_status(status, notes),
        Error::TransportError(error) => {
            find_dial_error(error).unwrap_or_else(|| explain_broken_connection(&join_causes(error), notes))
        }
        other => DialError::new(Fault::InvalidResponse, other.to_string()),
    }
}

fn classify_status(status: &Status, notes: &SharedNotes) -> DialError {
    if let Some(dial) = status.source().and_then(find_dial_error) {
        return dial;
    }

    let text = status.message();
    // In the middle of a stream tonic reports the details of its inner error as text.
    if status.source().is_some() || text.contains("hyper::Error") {
        return explain_broken_connection(&join_causes(status), notes);
    }
    if let Some((_, reason)) = NOT_ETCD.iter().find(|(part, _)| text.contains(part)) {
        return not_etcd_error(&format!("{text} ({reason})"));
    }

    let row = KNOWN_ERRORS
        .iter()
        .find(|KnownError(code, part, ..)| code.is_none_or(|code| code == status.code()) && text.contains(part));
    match row {
        Some(KnownError(_, _, fault, "")) => DialError::new(*fault, describe_status(status)),
        Some(KnownError(_, _, fault, reason)) => {
            DialError::new(*fault, format!("{} ({reason})", describe_status(status)))
        }
        None => DialError::new(Fault::Refused, describe_status(status)),
    }
}

fn not_etcd_error(message: &str) -> DialError {
    DialError::new(Fault::InvalidResponse, message).with_symptom(Symptom::NotEtcd)
}

/// etcd's message, or the description of the code if there is none.
fn describe_status(status: &Status) -> String {
    if status.message().is_empty() { status.code().description().to_owned() } else { status.message().to_owned() }
}

fn find_dial_error(error: &(dyn std::error::Error + 'static)) -> Option<DialError> {
    error_chain(error).find_map(|cause| cause.downcast_ref::<DialError>()).cloned()
}

/// Leaves out a cause whose text an earlier one includes.
fn join_causes(error: &(dyn std::error::Error + 'static)) -> String {
    let mut texts: Vec<String> = Vec::new();
    for cause in error_chain(error) {
        let text = cause.to_string();
        if !texts.iter().any(|known| known.contains(&text)) {
            texts.push(text);
        }
    }
    texts.join(": ")
}

fn explain_broken_connection(text: &str, notes: &SharedNotes) -> DialError {
    let (Reception { stage, first_bytes, .. }, failure) =
        with_notes(notes, |notes| (notes.last_reception.clone(), notes.failure.clone()));
    if let Some(failure) = failure {
        return failure;
    }

    if text.contains("KeepAliveTimedOut") || text.contains("keep-alive timed out") {
        return DialError::new(Fault::Timeout, "server stopped responding");
    }
    if stage == Stage::Accepted {
        if first_bytes.is_empty() {
            return DialError::new(Fault::ConnectionLost, "server closed the connection without a response");
        }
        if let Some(error) = detect_wrong_protocol(&first_bytes) {
            return error;
        }
    }
    if stage == Stage::Secured && text.contains("FRAME_SIZE") {
        return not_etcd_error("this TLS server is not etcd");
    }
    if text.contains("stream closed because of a broken pipe") {
        return DialError::new(Fault::ConnectionLost, "connection lost or stalled during the transfer");
    }
    DialError::new(Fault::ConnectionLost, format!("connection lost: {text}"))
}

/// The error if the first bytes of a plain connection are not HTTP/2.
fn detect_wrong_protocol(first_bytes: &[u8]) -> Option<DialError> {
    match first_bytes {
        // A TLS alert or handshake record.
        [0x15 | 0x16, 0x03, ..] => Some(tls_required_error()),
        [b'H', b'T', b'T', b'P', b'/', b'1', ..] => {
            Some(not_etcd_error("this HTTP/1 server is not etcd, or requires https://"))
        }
        // HTTP/2 begins with an empty or small SETTINGS frame.
        [0, 0, _, 4, ..] => None,
        _ => Some(not_etcd_error("this server is not etcd")),
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;
    use crate::cluster::host::{Route, TlsFiles};
    use crate::transport::dial::Dialer;
    use crate::transport::target::parse_target;
    use crate::transport::tls::{Protocol, Tls};

    /// The notes after a server has sent `greeting` and closed, and a parallel call has connected again.
    async fn reconnect_after(greeting: &[u8]) -> SharedNotes {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let target = parse_target(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
        let dialer = Dialer::new(Tls::load(&TlsFiles::default()).unwrap(), Route::Direct, None);
        let notes = SharedNotes::default();
        let mut first = dialer.dial(&target, Protocol::Grpc, &notes).await.unwrap();
        listener.accept().await.unwrap().0.write_all(greeting).await.unwrap();
        first.read_to_end(&mut Vec::new()).await.unwrap();
        dialer.dial(&target, Protocol::Grpc, &notes).await.unwrap();
        notes
    }

    #[tokio::test]
    async fn a_parallel_reconnect_does_not_change_why_a_call_failed() {
        let cause = async |greeting| explain_broken_connection("reset", &reconnect_after(greeting).await);
        assert_eq!(cause(&[0x15, 3, 1]).await.symptom, Some(Symptom::TlsRequired));
        assert_eq!(cause(b"SSH-2.0-").await.symptom, Some(Symptom::NotEtcd));
        assert_eq!(cause(&[0, 0, 6, 4, 0]).await.message, "connection lost: reset");
    }

    fn classify(code: Code, text: &str) -> DialError {
        classify_status(&Status::new(code, text), &SharedNotes::default())
    }

    #[test]
    fn etcds_messages_are_classified_by_the_table() {
        for (code, text, fault) in [
            (Code::Unauthenticated, "etcdserver: invalid auth token", Fault::Auth),
            (Code::Unknown, "auth: invalid auth token", Fault::Auth),
            (Code::InvalidArgument, "etcdserver: revision of auth store is old", Fault::Auth),
            (Code::DataLoss, "etcdserver: corrupt cluster", Fault::Refused),
            (Code::InvalidArgument, "etcdserver: user name is empty", Fault::Auth),
            (Code::Unknown, "auth: user name is empty", Fault::Auth),
            (Code::PermissionDenied, "etcdserver: permission denied", Fault::Auth),
            (Code::Unavailable, "etcdserver: request timed out", Fault::Timeout),
            (Code::Unavailable, "etcdserver: unhealthy cluster", Fault::Refused),
            (Code::FailedPrecondition, "etcdserver: Peer URLs already exists", Fault::Refused),
            (Code::NotFound, "etcdserver: member not found", Fault::Missing),
            (Code::Unimplemented, "unknown method AuthStatus", Fault::Missing),
            (Code::Unavailable, "etcdserver: leader changed", Fault::ConnectionLost),
        ] {
            assert_eq!(classify(code, text).fault, fault, "{code:?} {text}");
        }
        assert!(classify(Code::Unknown, "").message.contains("nknown"));
    }

    #[test]
    fn an_expired_login_is_recognised_whatever_the_code() {
        for (code, text, expired) in [
            (Code::Unauthenticated, "etcdserver: invalid auth token", true),
            (Code::Unknown, "auth: invalid auth token", true),
            (Code::InvalidArgument, "etcdserver: revision of auth store is old", true),
            (Code::Unknown, "auth: permission denied", false),
        ] {
            let error = classify(code, text).in_call("hash the keys", "http://etcd-1:2379");
            assert_eq!(is_token_expired(&error), expired, "{text}");
        }
    }

    #[test]
    fn denied_read_verifies_quorum() {
        let denied = |code, text: &str| is_denied_after_quorum(&Error::GRpcStatus(Status::new(code, text)));
        assert!(denied(Code::PermissionDenied, "etcdserver: permission denied"));
        assert!(denied(Code::InvalidArgument, "etcdserver: user name is empty"));
        assert!(!denied(Code::Unavailable, "etcdserver: request timed out"));
        assert!(!denied(Code::Unauthenticated, "etcdserver: invalid auth token"));
    }

    #[test]
    fn first_bytes_identify_the_server() {
        assert_eq!(detect_wrong_protocol(&[0x15, 3, 1]).unwrap().fault, Fault::Tls);
        assert_eq!(detect_wrong_protocol(b"HTTP/1.0").unwrap().fault, Fault::InvalidResponse);
        assert_eq!(detect_wrong_protocol(b"SSH-2.0-").unwrap().fault, Fault::InvalidResponse);
        assert!(detect_wrong_protocol(&[0, 0, 6, 4, 0]).is_none());
    }
}
