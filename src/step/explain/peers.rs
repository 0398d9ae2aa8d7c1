//! Finds a failed connection between a member and one of its peers, in the log of either.

use super::investigation::MAX_FRESH_AGE_SECS;
use super::line::{extract_message, is_about_request};
use super::{Explanation, HOST, Investigation, MemberEvidence, Reason, explain_stopped};
use crate::base::hint::{Command, Hint, etcdops};
use crate::host::service::signs::{CLIENT, LINK_SIGNS, PEER_ACTIVE, SERVER, Side, contains_all, start_command};
use crate::op::host::search_log::RecentLine;
use crate::step::peer_links::advise_reload;

/// A member retries many times a second. Fewer rejected connections than this may be those of a health check or a port scan.
const MIN_REJECTIONS: usize = 3;

/// A known message about a connection between the subject and a peer.
struct Failure<'a> {
    /// An index into `LINK_SIGNS`.
    sign_index: usize,
    line: &'a RecentLine,
    /// Whether the peer has logged it.
    is_from_peer: bool,
    peer: &'a str,
}

impl Failure<'_> {
    fn is_subject_on(&self, side: Side) -> bool {
        (LINK_SIGNS[self.sign_index].side == side) != self.is_from_peer
    }

    /// For a rejected certificate that the files on both hosts would now accept: the host that rejected it.
    fn find_outdated_verifier<'c>(&self, case: &'c Investigation<'_>) -> Option<&'c MemberEvidence<'c>> {
        let verifier = LINK_SIGNS[self.sign_index].verifier?;
        let peer = case.others.iter().find(|other| other.host == self.peer)?;
        let files = |party: &MemberEvidence<'_>| Some(party.service?.read_peer_files(party.host));
        let are_compatible = files(&case.subject)?.is_compatible_with(&files(peer)?);
        are_compatible.then_some(if self.is_subject_on(verifier) { &case.subject } else { peer })
    }
}

/// The most specific failure. Among equals, the subject's own log comes first.
pub(super) fn explain_failed_link(case: &Investigation<'_>) -> Option<Explanation> {
    let working_peers = || case.others.iter().filter(|other| other.is_working_peer(case.observed));
    let mut failures = Vec::new();

    let own: Vec<&RecentLine> = case.unresolved_lines().collect();
    for peer in working_peers() {
        if let Some((sign_index, line)) = find_link_failure(case, &own, peer, MIN_REJECTIONS) {
            failures.push(Failure { sign_index, line, is_from_peer: false, peer: peer.host });
        }
    }

    for peer in working_peers() {
        let lines: Vec<&RecentLine> = case.lines_since_start(peer.log).rev().collect();
        if let Some((sign_index, line)) = find_link_failure(case, &lines, &case.subject, MIN_REJECTIONS) {
            failures.push(Failure { sign_index, line, is_from_peer: true, peer: peer.host });
        }
    }

    // A member that has just started does not listen yet, and one that is still loading its database does not accept
    // connections.
    let is_loading =
        case.subject.service.is_some_and(|service| service.process.age.is_some_and(|age| age < MAX_FRESH_AGE_SECS));
    let counts =
        |failure: &&Failure<'_>| LINK_SIGNS[failure.sign_index].is_permanent || !(failure.is_from_peer && is_loading);
    let is_repaired = |failure: &&Failure<'_>| {
        failure.line.age > MAX_FRESH_AGE_SECS && failure.find_outdated_verifier(case).is_some()
    };
    let current = failures.iter().filter(counts).filter(|failure| !is_repaired(failure));
    let failure = current.min_by_key(|failure| failure.sign_index)?;

    let found = explain_failure(failure);
    let Some(verifier) = failure.find_outdated_verifier(case) else { return Some(found) };
    Some(Explanation {
        text: format!("etcd on {} rejects a peer certificate, although the files on both hosts match", verifier.host),
        hint: advise_reload(&[verifier.host]),
        is_permanent: false,
        ..found
    })
}

/// Why the peers rejected a new member, which has tried each of them once and exited.
pub(super) fn explain_rejected_join(case: &Investigation<'_>) -> Option<Explanation> {
    let working_peers = case.others.iter().filter(|other| other.is_working_peer(case.observed));
    let failures = working_peers.filter_map(|peer| {
        let mut lines = peer.log?.lines.iter().rev().filter(|line| Side::of(&line.text) == Some(Side::Server));
        // Older rejections belong to earlier starts.
        let newest = lines.find_map(|line| find_link_failure(case, &[line], &case.subject, 1));
        newest.map(|(sign_index, line)| Failure { sign_index, line, is_from_peer: true, peer: peer.host })
    });
    let failure = failures.min_by_key(|failure| failure.line.age)?;
    if failure.find_outdated_verifier(case).is_some() {
        return Some(explain_stopped(case.subject.service?, case.observed.is_new_on(case.subject.host)));
    }
    let found = explain_failure(&failure);

    let health = etcdops("health");
    let restart = etcdops("restart").arg(HOST);
    let is_last_step = |command: &Command| *command == health || *command == restart;
    let hint = if found.hint.commands().any(is_last_step) {
        found.hint.map(str::to_owned, |command| if is_last_step(command) { start_command() } else { command.clone() })
    } else {
        found.hint.clone().line(Hint::after("Then run", start_command()))
    };
    Some(Explanation { hint, reason: Reason::PeersUnreachable, is_permanent: true, ..found })
}

fn explain_failure(failure: &Failure<'_>) -> Explanation {
    let sign = &LINK_SIGNS[failure.sign_index];
    let (own, other) = if failure.is_subject_on(Side::Client) { (CLIENT, SERVER) } else { (SERVER, CLIENT) };
    let hint = (sign.hint)().fill(other, &[failure.peer]);
    let source = if failure.is_from_peer { format!(" of {}", failure.peer) } else { String::new() };
    Explanation {
        text: sign.text.replace(own, HOST).replace(other, failure.peer),
        hint: hint.fill_text(own, HOST).fill(own, &[HOST]),
        reason: Reason::LinkFails,
        is_permanent: sign.is_permanent && failure.line.age <= MAX_FRESH_AGE_SECS,
        evidence: Some(format!("Log{source}: {}", extract_message(&failure.line.text))),
    }
}

/// The most specific sign about `other` in these lines (newest first), since the connection to it last worked. A rejected connection
/// counts only if there are `rejections` of its kind.
fn find_link_failure<'l>(
    case: &Investigation<'_>,
    lines: &[&'l RecentLine],
    other: &MemberEvidence<'_>,
    rejections: usize,
) -> Option<(usize, &'l RecentLine)> {
    let names = unique_addresses(case, other);
    let id = other.member.map(|member| member.id.to_string());
    let has_id = |line: &RecentLine| id.as_ref().is_some_and(|id| has_name(&line.text, id));
    let is_about = |line: &RecentLine| has_id(line) || names.iter().any(|name| has_name(&line.text, name));

    let mut found: Vec<(usize, &RecentLine)> = Vec::new();
    let mut is_connected = false;
    for line in lines.iter().copied().filter(|line| is_about(line) && !is_about_request(&line.text)) {
        is_connected |= line.text.contains(PEER_ACTIVE);
        let side = Side::of(&line.text).filter(|_| !is_connected);
        let sign =
            LINK_SIGNS.iter().position(|sign| Some(sign.side) == side && contains_all(&line.text, sign.fragments));
        if let Some(sign) = sign {
            found.push((sign, line));
        }
    }

    let is_repeated = |sign: usize| found.iter().filter(|(other, _)| *other == sign).count() >= rejections;
    let is_from_member = |(sign, line): &(usize, &RecentLine)| {
        LINK_SIGNS[*sign].side == Side::Client || is_repeated(*sign) && !line.text.contains("on client endpoint")
    };
    found.iter().copied().filter(is_from_member).min_by_key(|(sign, _)| *sign)
}

/// The host names and addresses that belong to this member and to no other. Members on one machine share theirs.
fn unique_addresses(case: &Investigation<'_>, party: &MemberEvidence<'_>) -> Vec<String> {
    let all_of = |party: &MemberEvidence<'_>| {
        let listeners = party.service.and_then(|service| service.setting("listen-peer-urls")).unwrap_or_default();
        let urls = party.peer_urls(case.cluster).into_iter().chain(listeners.split(','));
        let mut names = Vec::new();
        for url in urls.filter_map(|url| url::Url::parse(url.trim()).ok()) {
            let Some(host) = url.host_str().filter(|host| !["0.0.0.0", "[::]"].contains(host)) else { continue };
            names.extend(url.port().map(|port| format!("{host}:{port}")));
            if host != "localhost" && host != "[::1]" && !host.starts_with("127.") {
                names.push(host.trim_matches(['[', ']']).to_owned());
            }
        }
        names
    };

    let others = case.others.iter().chain([&case.subject]).filter(|other| other.host != party.host);
    let taken: Vec<String> = others.flat_map(all_of).collect();
    all_of(party).into_iter().filter(|name| !taken.contains(name)).collect()
}

/// Whether the line has this name as a whole: `10.0.0.1` is not in `10.0.0.11`.
fn has_name(line: &str, name: &str) -> bool {
    let is_part = |letter: char| letter.is_ascii_alphanumeric() || letter == '-' || letter == '.';
    line.match_indices(name)
        .any(|(at, _)| !line[..at].ends_with(is_part) && !line[at + name.len()..].starts_with(is_part))
}
