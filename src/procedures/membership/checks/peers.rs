//! The condition `peers`.

use serde::{Deserialize, Serialize};

use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::Shell;
use crate::cluster::inventory::address::parse_url;
use crate::host::service::{LinkFault, ServiceState};
use crate::op::host::{PeerState, PeerVerification};
use crate::op::{self, Observations};
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Unmet, Verdict, refuse};
use crate::step::peer_faults::{PeerFault, find_file_faults};
use crate::step::peer_links::{configured_url, describe_close_after_handshake, is_loopback, source_address_hint};

/// The members and a new host reach each other's peer ports, with the certificates that etcd will use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Peers {
    /// The hosts of the members.
    pub between: Vec<String>,
    /// The members' registered peer URLs, in the same order. Default: those in the inventory.
    #[serde(default)]
    pub urls: Vec<Vec<String>>,
    /// The peer URLs of members that are not in the inventory. Connections from them cannot be tested.
    #[serde(default)]
    pub strangers: Vec<Vec<String>>,
    /// The new host. Unless etcd is running there, the check listens on its peer port for a few seconds.
    pub and: String,
    /// The new host's peer URL. Default: the one in the inventory.
    #[serde(default)]
    pub at: Option<String>,
    /// Also verify the hosts' peer certificates, names and CAs. With auto-TLS, only the ports are tested.
    #[serde(default)]
    pub tls: bool,
    /// The members may be stopped or hung. A refused or silent connection counts as reachable.
    #[serde(default)]
    pub silent: bool,
    /// Members already connect to the new host's URL, because an earlier member used it. The test listener then stays
    /// open instead of counting connections.
    #[serde(default)]
    pub dialled: bool,
    /// Later steps set up TLS on the new host, or stop an unused etcd there. Only the ports are tested.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unprepared: bool,
}

pub const KIND: ConditionKind = ConditionKind::new::<Peers>("peers").overridable();

/// Why the connections to test are not known.
enum NoPaths {
    /// The peer URL of this host is not known.
    NoPeerUrl(String),
    /// A host or URL is invalid, as the message says.
    Invalid(String),
}

impl From<String> for NoPaths {
    fn from(message: String) -> Self {
        Self::Invalid(message)
    }
}

/// A connection from one host to the peer port of another.
struct PeerPath<'a> {
    from: &'a str,
    to: String,
    url: String,
    address: String,
    port: u16,
    tls: bool,
    /// Towards the new host, on which a test listener responds.
    to_new: bool,
}

impl Peers {
    fn paths<'a>(&'a self, context: &StepContext<'_>) -> Result<Vec<PeerPath<'a>>, NoPaths> {
        let inventory = |name: &str| {
            let host = context.cluster.host(name).ok_or_else(|| format!("the inventory knows no host {name}"))?;
            let found = host.peer_url.clone();
            found.ok_or_else(|| NoPaths::NoPeerUrl(name.to_owned()))
        };
        let path = |from: &'a str, to: &str, url: &str, to_new: bool| {
            let place = parse_url(url).ok_or_else(|| format!("`{url}`, the peer URL of {to}, is not a URL"))?;
            Ok::<_, String>(PeerPath {
                from,
                to: to.to_owned(),
                url: url.to_owned(),
                address: place.host,
                port: place.port,
                tls: place.is_https && !self.unprepared,
                to_new,
            })
        };
        let own = || self.at.clone().map_or_else(|| inventory(&self.and), Ok);

        let mut paths = Vec::new();
        let listed = self.urls.iter().map(Some).chain(std::iter::repeat(None));
        for (member, urls) in self.between.iter().zip(listed).filter(|(member, _)| **member != self.and) {
            let urls = match urls.filter(|urls| !urls.is_empty()) {
                Some(urls) => urls.clone(),
                None => vec![inventory(member)?],
            };
            for url in &urls {
                paths.push(path(&self.and, member, url, false)?);
            }
            paths.push(path(member, &self.and, &own()?, true)?);
        }

        for url in self.strangers.iter().flatten() {
            paths.push(path(&self.and, url, url, false)?);
        }
        Ok(paths)
    }

    /// The test listener on the new host, if any member is to connect to it.
    fn listener(&self, paths: &[PeerPath<'_>]) -> Option<op::PeerListen> {
        let towards: Vec<&PeerPath<'_>> = paths.iter().filter(|path| path.to_new).collect();
        let path = towards.first()?;
        let connections = u32::try_from(towards.len()).ok().filter(|_| !self.dialled);
        Some(op::PeerListen {
            address: path.address.clone(),
            port: path.port,
            connections,
            tls: self.tls && !self.unprepared,
        })
    }

    /// The message about members whose host is unknown: no connection from there can be tested.
    fn describe_unverified(&self) -> Option<String> {
        let urls: Vec<String> = self.strangers.iter().map(|urls| urls.join(", ")).collect();
        (!urls.is_empty()).then(|| {
            format!(
                "cannot verify that the member at {} reaches {}: the inventory has no host for it",
                urls.join(" and the one at "),
                self.and
            )
        })
    }

    /// The refusal if the failed connections have a cause that the error of a single one does not show.
    fn known_cause(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        reached: &[(&PeerPath<'_>, &PeerState)],
    ) -> Option<Verdict> {
        // A certificate for another host fails in both directions, and its error says more than a closed connection.
        let has_error = reached.iter().any(|(_, result)| {
            result
                .fault
                .as_ref()
                .is_some_and(|fault| fault.is_of_certificate() && !matches!(fault, LinkFault::SourceAddress(_)))
        });

        if has_error && let Some(fault) = self.find_odd_files(observations) {
            return Some(refuse(fault.text, fault.hint));
        }

        for (path, result) in reached {
            let from = path.from;
            let to = &path.to;
            let url = &path.url;

            if !has_error && let Some(LinkFault::SourceAddress(address)) = result.fault {
                let saw =
                    format!("{from} cannot reach {to} at {url}. {}", describe_close_after_handshake(from, address));
                return Some(refuse(saw.trim_end_matches('.'), source_address_hint(from)));
            }

            let remote = context.cluster.host(to).filter(|host| host.shell != Shell::Local && *to != self.and);
            if let Some(host) = remote
                && result.fault.is_some()
                && is_loopback(url)
            {
                let in_inventory = host.peer_url.as_deref().filter(|url| !is_loopback(url));
                let update = etcdops("update-member").args([to.as_str(), "--peer-url"]);
                let update = match in_inventory.or_else(|| configured_url(observations.service(to).ok()?)) {
                    Some(url) => update.arg(url),
                    None => update.placeholder("URL"),
                };
                let saw = format!("{to} is registered with the loopback peer URL {url}, which {from} cannot reach");
                return Some(refuse(saw, update));
            }
        }
        None
    }

    /// Without an inspection, the refusal has only the errors of the connections.
    fn find_odd_files(&self, observations: &Observations) -> Option<PeerFault> {
        let members = self.between.iter().filter(|host| **host != self.and);
        let hosts =
            members.chain([&self.and]).filter_map(|host| Some((host.as_str(), observations.service(host).ok()?)));
        let hosts: Vec<_> = hosts.collect();
        find_file_faults(observations.cluster().ok()?, &hosts).into_iter().next()
    }

    /// Describes how the connections were verified.
    fn describe_verification(&self, listening: &PeerState, reached: &[(&PeerPath<'_>, &PeerState)]) -> String {
        let all = format!("{} connections work", reached.len());
        if self.unprepared {
            return format!("{all}; TCP only, until {} is set up", self.and);
        }

        let weak: Vec<&str> = reached
            .iter()
            .filter(|(_, state)| state.verification != PeerVerification::Tls)
            .map(|(path, _)| path.from)
            .collect();
        let listens = match listening.verification {
            PeerVerification::None => {
                format!("; {} has no openssl, so only refused connections show that its port is reachable", self.and)
            }
            PeerVerification::AlreadyListening => {
                format!("; on {} something listens on the peer port already", self.and)
            }
            PeerVerification::Intermittent => {
                return format!("{all}; TCP only to {}, where etcd is in a restart loop", self.and);
            }
            _ => String::new(),
        };

        let certificates = match (self.tls, weak.is_empty()) {
            (false, _) => String::new(),
            (true, true) => ", with the hosts' own peer certificates".to_owned(),
            (true, false) => {
                let mut hosts = weak;
                hosts.sort_unstable();
                hosts.dedup();
                format!("; TCP only from {} (auto-TLS, or no openssl and curl there)", hosts.join(", "))
            }
        };

        format!("{all}{certificates}{listens}")
    }
}

impl Condition for Peers {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        let how = if self.tls && !self.unprepared { " over TLS" } else { "" };
        let others: Vec<&str> = self.between.iter().filter(|host| **host != self.and).map(String::as_str).collect();
        let at = self.at.as_ref().map_or_default(|url| format!(" at {url}"));
        let others = match others.as_slice() {
            [] => "the other members".to_owned(),
            others => others.join(", "),
        };
        format!("{others} and {}{at} reach each other's peer ports{how}", self.and)
    }

    fn missing_peer_url(&self, context: &StepContext<'_>) -> Option<String> {
        match self.paths(context) {
            Err(NoPaths::NoPeerUrl(host)) => Some(host),
            _ => None,
        }
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let paths = match self.paths(context) {
            Ok(paths) => paths,
            Err(NoPaths::NoPeerUrl(host)) => {
                let saw = format!("the inventory gives no peer URL for {host}: add `peer_url` to the host");
                return refuse(saw, etcdops("config check"));
            }
            Err(NoPaths::Invalid(saw)) => return refuse(saw, etcdops("config check")),
        };
        if paths.is_empty() {
            return Ok("there are no other members to reach".to_owned());
        }

        // Both sides are queried together, because the listener exists only while the others connect.
        // An unused etcd or one in a restart loop would compete with it for the port, so then only the route is tested.
        let competes = |service: &ServiceState| {
            self.dialled && service.is_in_restart_loop() || self.unprepared && service.is_active()
        };
        // If the service is unknown, the port is tested as usual, and that test reports its own error.
        let loops = (self.dialled || self.unprepared) && observations.service(&self.and).is_ok_and(competes);
        let verification = if loops { PeerVerification::Intermittent } else { PeerVerification::None };
        let no_listener = PeerState { verification, ..PeerState::default() };
        let listener = self.listener(&paths).filter(|_| !loops);
        let listening = listener.map_or(Ok(&no_listener), |listener| observations.query_host(&self.and, listener));

        let reached: Vec<_> =
            paths.iter().map(|path| observations.query_host(path.from, path.attempt(loops))).collect();

        let errors = std::iter::once(&listening).chain(&reached).filter_map(|one| one.err());
        let mut errors: Vec<String> = errors.map(ToString::to_string).collect();
        let (Ok(listening), true) = (listening, errors.is_empty()) else {
            errors.dedup();
            return Err(Unmet::Unknown(errors.join("; ")));
        };

        // Without its certificate the new host cannot listen, so other failures are not reported.
        if let Some(reason) = &listening.error {
            return refuse(
                format!("{}: {reason}", self.and),
                Hint::repair("put the peer certificate, its key and its CA at the paths that etcd's settings name"),
            );
        }

        let reached: Vec<(&PeerPath<'_>, &PeerState)> = paths.iter().zip(reached.into_iter().flatten()).collect();
        let closed: Vec<String> =
            reached.iter().filter_map(|(path, state)| path.describe_fault(state, listening, self.silent)).collect();
        if closed.is_empty() {
            let verification = self.describe_verification(listening, &reached);
            return match self.describe_unverified() {
                Some(unverified) => refuse(
                    format!("{verification}; {unverified}"),
                    Hint::repair("add its host to the inventory, or skip this check: --accept peers"),
                ),
                None => Ok(verification),
            };
        }

        if let Some(refusal) = self.known_cause(context, observations, &reached) {
            return refusal;
        }

        let faults = || reached.iter().filter_map(|(_, state)| state.fault.as_ref());
        let hint = if faults().any(|fault| matches!(fault, LinkFault::OtherMember(_))) {
            Hint::text("the peer URL points to another member. Use the address at which the others reach this member")
        } else if faults().any(LinkFault::is_of_certificate) {
            Hint::text("the peer certificates need the names of the peer URLs, and one CA that all members trust")
        } else if reached.iter().any(|(_, state)| state.error.is_some()) {
            etcdops("config check").into()
        } else {
            Hint::repair("open the peer port in the firewalls of both hosts")
        };
        refuse(closed.join("; "), hint)
    }
}

impl PeerPath<'_> {
    /// `loops`: no test listener runs on the new host, because etcd may have the port.
    fn attempt(&self, loops: bool) -> op::PeerReach {
        let (tls, retry_refused) = if self.to_new && loops { (false, false) } else { (self.tls, self.to_new) };
        op::PeerReach { address: self.address.clone(), port: self.port, tls, retry_refused }
    }

    fn describe_fault(&self, state: &PeerState, listening: &PeerState, silent: bool) -> Option<String> {
        let reason = state.error.as_deref().or_else(|| state.fault.as_ref().map(LinkFault::summary))?;
        // If nothing listens there, a refused connection proves that packets arrive.
        let has_no_listener = matches!(listening.verification, PeerVerification::None | PeerVerification::Intermittent);
        let nothing_listens = if self.to_new { has_no_listener } else { silent };
        // The kernel accepts connections for a hung etcd, which the plan stops first.
        let may_hang = silent && (!self.to_new || listening.verification == PeerVerification::AlreadyListening);
        if nothing_listens && state.is_refused() || may_hang && state.fault == Some(LinkFault::Silent) {
            return None;
        }
        Some(format!("{} does not reach {} on {}:{}: {reason}", self.from, self.to, self.address, self.port))
    }
}

#[cfg(test)]
mod tests {
    use super::{LinkFault, Peers};
    use crate::op::Observation;
    use crate::op::host::{HostResponse, PeerState, PeerVerification};
    use crate::step::StepContext;
    use crate::step::condition::tests::ConditionTestExt;
    use crate::step::condition::{Unmet, Verdict};
    use crate::step::membership::tests::with_context;

    fn peer_observation(verification: PeerVerification, fault: Option<LinkFault>) -> Observation {
        Observation::Host(HostResponse::Peer(PeerState { verification, fault, error: None }))
    }

    fn judged(observations: &[Observation; 3]) -> Verdict {
        let condition = Peers {
            between: vec!["etcd-1".to_owned()],
            urls: Vec::new(),
            strangers: Vec::new(),
            and: "etcd-4".to_owned(),
            at: None,
            tls: true,
            silent: false,
            dialled: false,
            unprepared: false,
        };
        let mut verdict = None;
        with_context(|context| {
            let mut cluster = context.cluster.clone();
            for host in &mut cluster.hosts {
                host.peer_url = Some(format!("https://{}:2380", host.name));
            }
            let context = StepContext { cluster: &cluster, ..*context };
            assert_eq!(condition.queries(&context).len(), 3);
            verdict = Some(condition.evaluate_with(&context, observations));
        });
        verdict.unwrap()
    }

    #[test]
    fn a_member_that_rejects_the_source_address_is_found() {
        let fault = LinkFault::SourceAddress("10.0.0.114".parse().ok());
        let closed = PeerState { verification: PeerVerification::Tls, fault: Some(fault), ..PeerState::default() };
        let good = || peer_observation(PeerVerification::Tls, None);
        let Err(Unmet::Failed { detail, .. }) =
            judged(&[good(), Observation::Host(HostResponse::Peer(closed)), good()])
        else {
            panic!("the new member could not fetch the member list");
        };
        assert!(detail.contains("certificate of etcd-4 does not cover the source address 10.0.0.114"), "{detail}");
    }

    #[test]
    fn a_restart_loop_does_not_fail_the_check_or_hide_a_firewall() {
        let from_member = |fault| {
            judged(&[
                peer_observation(PeerVerification::Intermittent, None),
                peer_observation(PeerVerification::Tls, None),
                peer_observation(PeerVerification::Tls, Some(fault)),
            ])
        };
        assert!(from_member(LinkFault::Refused).is_ok());
        assert!(from_member(LinkFault::TimedOut).is_err());
        assert!(from_member(LinkFault::NoRoute).is_err());
    }

    #[test]
    fn both_directions_must_work() {
        use PeerVerification::{None as Nothing, Tcp, Tls};
        let good = || peer_observation(Tls, None);
        let refused = || peer_observation(Tls, Some(LinkFault::Refused));
        let Ok(saw) = judged(&[good(), good(), good()]) else {
            panic!("all is well");
        };
        assert_eq!(saw, "2 connections work, with the hosts' own peer certificates");
        assert!(matches!(judged(&[good(), refused(), good()]), Err(Unmet::Failed { .. })));
        assert!(matches!(judged(&[good(), good(), refused()]), Err(Unmet::Failed { .. })), "it listened");
        let Ok(saw) = judged(&[peer_observation(Nothing, None), good(), refused()]) else {
            panic!("nothing could listen there");
        };
        assert!(saw.contains("no openssl"), "{saw}");
        let Ok(saw) = judged(&[peer_observation(Tcp, None), peer_observation(Tcp, None), peer_observation(Tcp, None)])
        else {
            panic!("auto-TLS");
        };
        assert!(saw.contains("TCP only from etcd-1, etcd-4"), "{saw}");
        let Err(Unmet::Failed { detail, .. }) =
            judged(&[good(), good(), peer_observation(Tls, Some(LinkFault::TimedOut))])
        else {
            panic!("a closed way back is no way");
        };
        assert_eq!(detail, "etcd-1 does not reach etcd-4 on etcd-4:2380: connection timed out");
        let there = peer_observation(PeerVerification::AlreadyListening, None);
        let Err(Unmet::Failed { hint, .. }) =
            judged(&[there, good(), peer_observation(Nothing, Some(LinkFault::OtherMember(String::new())))])
        else {
            panic!("another member answers at the URL");
        };
        assert!(hint.unwrap().to_string().contains("points to another member"));
        let error = Some("its peer certificate /x does not exist".to_owned());
        let missing = Observation::Host(HostResponse::Peer(PeerState { error, ..PeerState::default() }));
        let Err(Unmet::Failed { detail, .. }) = judged(&[missing, good(), refused()]) else {
            panic!("no certificate");
        };
        assert_eq!(detail, "etcd-4: its peer certificate /x does not exist");
    }
}
