//! Inspects the service and, in the same round trip, opens new connections to peer URLs as the running etcd would.

use std::time::Duration;

use super::peer_probe::Probe;
use super::script::{EntryPoint, Script};
use super::{HostQuery, InspectService, Leftovers, ManualContext, Op};
use crate::base::frame::Frame;
use crate::cluster::host::Host;
use crate::cluster::inventory::address::parse_url;
use crate::host::service::{LinkFault, PeerLinkState, PeerReply, ServiceState};
use crate::host::settings::called::LISTEN_PEER_URLS;
use crate::host::settings::tls::{TlsSide, find_tls_file};

/// With less time than this, a peer that does not respond gets no second attempt.
const TIME_FOR_RETRY: Duration = Duration::from_secs(8);

#[derive(Clone, Debug, Default, PartialEq)]
pub struct InspectWithLinks {
    /// Nothing is tested unless etcd is running on the host.
    pub peer_urls: Vec<String>,
    /// Also search the WAL, as `InspectForUpgrade` does.
    pub for_upgrade: bool,
    /// Also read what runs have left on the host.
    pub leftovers: bool,
}

impl Op for InspectWithLinks {
    fn description(&self) -> String {
        InspectService.description()
    }

    fn manual_commands(&self, prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        InspectService.manual_commands(prompt)
    }
}

impl HostQuery for InspectWithLinks {
    type Response = ServiceState;
}

impl InspectWithLinks {
    /// Adds the connection tests and the search for leftovers to an inspection. `left` is the time until it times out.
    pub fn extend(&self, host: &Host, mut inspect: Script, left: Duration) -> Script {
        let has_links = !self.peer_urls.is_empty();
        inspect.entry_point = match (has_links, self.leftovers) {
            (false, false) => EntryPoint::Inspect,
            (false, true) => EntryPoint::InspectWithLeftovers,
            (true, false) => EntryPoint::InspectWithLinks,
            (true, true) => EntryPoint::InspectWithLinksAndLeftovers,
        };

        if has_links {
            inspect =
                inspect.with("peer_urls", self.targets()).with("longest", if left < TIME_FOR_RETRY { 2 } else { 4 });
        }
        if self.leftovers {
            inspect = Leftovers::extend(host, inspect);
        }
        inspect
    }

    /// The URLs for the script: index, scheme, address and port of each.
    fn targets(&self) -> String {
        let targets = self
            .peer_urls
            .iter()
            .enumerate()
            .filter_map(|(index, url)| Some(format!("{index} {}", format_target(url)?)));
        targets.collect::<Vec<_>>().join(" ")
    }

    /// The result for each URL, from the records of the script.
    pub fn parse_links(&self, records: &Frame, service: &ServiceState) -> Vec<PeerLinkState> {
        if service.process.main_pid.is_none() {
            return Vec::new();
        }
        let lines = records.text("peer_links").unwrap_or_default();
        let link = |(index, url): (usize, &String)| {
            let prefix = format!("{index} ");
            let found = lines.lines().find_map(|line| parse_link(url, line.strip_prefix(&prefix)?, service));
            found.unwrap_or_else(|| {
                let reply = match format_target(url) {
                    Some(_) => PeerReply::Unknown("the host reported no result".to_owned()),
                    None => PeerReply::Untestable("the peer URL is not a TCP address".to_owned()),
                };
                PeerLinkState { url: url.clone(), address: None, reply }
            })
        };
        self.peer_urls.iter().enumerate().map(link).collect()
    }
}

/// The scheme, address and port of a URL. The member list is untrusted, and the address becomes an argument of tools.
fn format_target(url: &str) -> Option<String> {
    let address = parse_url(url)?;
    let is_plain = address.host.chars().all(|c| c.is_ascii_alphanumeric() || "._:-".contains(c));
    let scheme = if address.is_https { "https" } else { "http" };
    (is_plain && !address.host.starts_with('-')).then(|| format!("{scheme} {} {}", address.host, address.port))
}

/// Reads `NETWORK FILES ADDRESS TOOL STATUS OUTPUT`.
fn parse_link(url: &str, line: &str, service: &ServiceState) -> Option<PeerLinkState> {
    let mut fields = line.splitn(4, ' ');
    let network = fields.next()?;
    let files = fields.next()?;
    let resolved = fields.next()?;
    let probe = Probe::parse(fields.next()?)?;
    let has_certificate = find_tls_file(&service.settings, TlsSide::Peer, "cert-file").is_some();
    let lacks_files = files != "own" && (has_certificate || service.process.read_error.is_some());
    // An etcd that its peers can reach has this setting. Without it, the settings are those of another program.
    let is_known = service.config.find_doubt_about_start().is_none() && service.setting(LISTEN_PEER_URLS).is_some();
    let reply = match probe.reply(parse_url(url)?.is_https) {
        PeerReply::Failed(LinkFault::Rejected | LinkFault::SourceAddress(_)) if lacks_files => PeerReply::Connected,
        PeerReply::Failed(LinkFault::Rejected | LinkFault::SourceAddress(_)) if files != "own" && !is_known => {
            PeerReply::Untestable("etcd's peer certificate is unknown".to_owned())
        }
        PeerReply::Failed(_) | PeerReply::Unknown(_) if network != "same" => {
            PeerReply::Untestable("etcd's container has its own network or DNS".to_owned())
        }
        reply => reply,
    };
    let address = probe.address("remote=").or_else(|| resolved.parse().ok());
    Some(PeerLinkState { url: url.to_owned(), address, reply })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::service::ProcessState;
    use crate::host::settings::{Setting, SettingFrom};

    fn replies(urls: &[&str], lines: &str) -> Vec<PeerReply> {
        let setting = Setting { value: "/pki/peer.crt".to_owned(), from: SettingFrom::Flag };
        let settings = [("peer-cert-file".to_owned(), setting)].into();
        let service = ServiceState {
            process: ProcessState { main_pid: Some(7), ..ProcessState::default() },
            settings,
            ..ServiceState::default()
        };
        let records = Frame::parse(format!("peer_links:{}\n{lines}\nend x 0\n", lines.len()).as_bytes(), "x").unwrap();
        let op = InspectWithLinks { peer_urls: urls.iter().map(ToString::to_string).collect(), ..Default::default() };
        op.parse_links(&records, &service).into_iter().map(|link| link.reply).collect()
    }

    #[test]
    fn a_test_that_differs_from_etcds_connection_is_no_failure() {
        let lines = "1 same none 10.0.0.2 curl 56 alert certificate required\n\
                     0 same own 10.0.0.2 curl 56 alert certificate required\n\
                     2 other own - curl 6 Could not resolve host: b";
        let found = replies(&["https://b:2380"; 3], lines);
        assert_eq!(found[..2], [PeerReply::Failed(LinkFault::Rejected), PeerReply::Connected]);
        assert!(matches!(found[2], PeerReply::Untestable(_)));
    }

    #[test]
    fn every_url_has_a_result() {
        let found = replies(&["http://b:2380", "unix://b:2380", "http://-b:2380"], "");
        assert!(matches!(found[..], [PeerReply::Unknown(_), PeerReply::Untestable(_), PeerReply::Untestable(_)]));
    }
}
