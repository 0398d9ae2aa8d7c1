//! Finds a URL and a route that lead to a member whose advertised address does not work from this machine.

use super::draft::{ClusterDraft, HostLine};
use super::{Connect, DiscoveryError};
use crate::base::duration::Span;
use crate::base::join::join_all;
use crate::cluster::inventory::address::{Address, HOST_LOOPBACK, parse_url};
use crate::cluster::member::Id;
use crate::cluster::observed::Symptom;
use crate::host::service::ServiceState;
use crate::op::{Call, CallError, CallTarget, EtcdOp, EtcdResponse, Fault, NoProgress, Reply};

const DIRECT_TIMEOUT: Span = Span::seconds(4);
/// It includes the SSH login.
const TUNNEL_TIMEOUT: Span = Span::seconds(20);

/// How etcdops reaches the client port of one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Access {
    pub(crate) url: String,
    pub(crate) through_ssh: bool,
}

/// What is known about the addresses of one member.
pub(crate) struct Addresses<'a> {
    /// The host's name in the inventory.
    pub(crate) name: &'a str,
    /// The name under which SSH reaches the host.
    pub(crate) ssh: Option<&'a str>,
    /// The client URLs that may be used. All have the same scheme.
    pub(crate) advertised: Vec<Address>,
    pub(crate) peers: Vec<Address>,
    pub(crate) service: Option<&'a ServiceState>,
    /// The cluster has other members, so a URL such as `127.0.0.1:2379` would not identify this one.
    pub(crate) has_others: bool,
}

/// The URLs in a setting of etcd.
pub(crate) fn urls_in(service: &ServiceState, setting: &str) -> Vec<Address> {
    service.setting(setting).unwrap_or_default().split(',').filter_map(parse_url).collect()
}

fn unique(addresses: impl Iterator<Item = Address>, through_ssh: bool) -> Vec<Access> {
    let mut all = Vec::new();
    for access in addresses.map(|at| Access { url: at.url(), through_ssh }) {
        if !all.contains(&access) {
            all.push(access);
        }
    }
    all
}

impl Addresses<'_> {
    /// Where etcd listens with the advertised scheme. The addresses inside a container mean nothing outside.
    fn listeners(&self) -> Vec<Address> {
        let service = self.service.filter(|service| service.config.container.is_none());
        let mut urls = service.map_or_default(|service| urls_in(service, "listen-client-urls"));
        urls.retain(|at| self.advertised.first().is_some_and(|first| first.is_https == at.is_https));
        urls
    }

    /// The advertised URLs, then the host's other names and addresses.
    pub(crate) fn direct(&self) -> Vec<Access> {
        let Some(first) = self.advertised.first() else { return Vec::new() };
        let hosts = self.ssh.into_iter().chain(self.peers.iter().map(|at| at.host.as_str()));
        let of_host = hosts.map(|host| Address { host: host.to_owned(), ..*first });
        let all = self.advertised.iter().cloned().chain(of_host).chain(self.listeners());
        unique(all.filter(|at| !at.is_local()), false)
    }

    /// The URLs as the host itself would use them.
    pub(crate) fn tunneled(&self) -> Vec<Access> {
        let (Some(first), Some(_)) = (self.advertised.first(), self.ssh) else { return Vec::new() };
        let mut known: Vec<Address> = self.advertised.iter().cloned().chain(self.listeners()).collect();
        known.push(Address { host: "127.0.0.1".to_owned(), ..*first });
        let plain = known.iter().filter(|at| !at.is_local() || at.is_loopback() && !self.has_others).cloned();
        let named = known.iter().filter(|at| at.is_local()).map(|at| self.on_loopback(at));
        unique(plain.chain(named), true)
    }

    /// This port on the host's loopback interface, under a name that no other host has.
    pub(crate) fn on_loopback(&self, at: &Address) -> Address {
        let label = self.name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "-").to_ascii_lowercase();
        Address { host: format!("{}{HOST_LOOPBACK}", label.trim_matches('-')), ..*at }
    }
}

/// The draft of a cluster that has only this endpoint.
pub(crate) fn with_only(draft: &ClusterDraft, ssh: Option<&str>, access: &Access) -> ClusterDraft {
    let line = |name: &str| HostLine {
        name: name.to_owned(),
        keys: vec![("client_url", access.url.clone())],
        ..HostLine::default()
    };
    ClusterDraft {
        endpoints: vec![access.url.clone()],
        discovery: None,
        through_ssh: access.through_ssh,
        hosts: ssh.filter(|_| access.through_ssh).map(line).into_iter().collect(),
        ..draft.clone()
    }
}

/// Tries URLs for one member.
pub(crate) struct Prober<'a> {
    pub(crate) draft: &'a ClusterDraft,
    pub(crate) connector: &'a dyn Connect,
    pub(crate) ssh: Option<&'a str>,
    /// The member that must respond. `None`: any etcd will do, even one that requires other TLS files.
    pub(crate) member: Option<Id>,
}

impl Prober<'_> {
    async fn probe(&self, access: &Access) -> Result<Result<(), CallError>, DiscoveryError> {
        let transport = self
            .connector
            .connect(&with_only(self.draft, self.ssh, access).cluster().map_err(DiscoveryError::Draft)?)?;
        let timeout = if access.through_ssh { TUNNEL_TIMEOUT } else { DIRECT_TIMEOUT };
        let call = Call { to: CallTarget::Etcd { endpoint: access.url.clone(), op: EtcdOp::Status }, timeout };
        let reply = transport.perform(&call, &NoProgress).await;
        Ok(match reply {
            Ok(Reply::Etcd(EtcdResponse::Status(status))) if self.member.is_none_or(|id| id.0 == status.member_id) => {
                Ok(())
            }
            Ok(_) => {
                Err(CallError::new(Fault::InvalidResponse, "check the member", &access.url, "another member responds"))
            }
            Err(error) if self.member.is_none() && lacks_credentials(&error) => Ok(()),
            Err(error) => Err(error),
        })
    }

    /// The first of the direct URLs that works. They are tried in parallel.
    pub(crate) async fn first_direct(&self, urls: Vec<Access>) -> Option<Access> {
        let results = join_all(urls.iter().map(|access| self.probe(access))).await;
        urls.into_iter().zip(results).find_map(|(access, result)| matches!(result, Ok(Ok(()))).then_some(access))
    }

    /// The first of the tunnels that works, or the error of the first one. `Err(None)`: there are none.
    pub(crate) async fn first_tunnel(
        &self,
        urls: Vec<Access>,
    ) -> Result<Result<Access, Option<CallError>>, DiscoveryError> {
        let mut first = None;
        for access in urls {
            match self.probe(&access).await? {
                Ok(()) => return Ok(Ok(access)),
                Err(error) => first = first.or(Some(error)),
            }
        }
        Ok(Err(first))
    }
}

fn lacks_credentials(error: &CallError) -> bool {
    match error.symptom {
        Some(
            Symptom::TlsRequired
            | Symptom::UnknownCa
            | Symptom::CaExpired
            | Symptom::ClientCertificateRejected
            | Symptom::ClientCertificateExpired,
        ) => true,
        Some(Symptom::SshDenied) => false,
        _ => error.fault == Fault::Auth,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::settings::{Setting, SettingFrom};

    /// The direct and the tunneled URLs of a member on the host `etcd-2`.
    fn tried(advertised: &str, listens: &str, has_others: bool) -> [Vec<String>; 2] {
        let setting = Setting { value: listens.to_owned(), from: SettingFrom::Flag };
        let service =
            ServiceState { settings: [("listen-client-urls".to_owned(), setting)].into(), ..ServiceState::default() };
        let addresses = Addresses {
            name: "Node_2",
            ssh: Some("etcd-2"),
            advertised: vec![parse_url(advertised).unwrap()],
            peers: vec![parse_url("http://10.0.0.2:2380").unwrap()],
            service: Some(&service),
            has_others,
        };
        [addresses.direct(), addresses.tunneled()].map(|all| all.into_iter().map(|access| access.url).collect())
    }

    #[test]
    fn an_internal_name_is_replaced_without_giving_up_tls() {
        let [direct, tunneled] = tried("https://a.internal:2379", "https://0.0.0.0:2379,http://10.0.0.2:2378", true);
        assert_eq!(direct, ["https://a.internal:2379", "https://etcd-2:2379", "https://10.0.0.2:2379"]);
        assert_eq!(tunneled, ["https://a.internal:2379", "https://node-2.localhost:2379"]);
    }

    #[test]
    fn only_a_single_member_keeps_a_loopback_url() {
        let own = "http://127.0.0.1:2379";
        let [direct, tunneled] = tried(own, own, false);
        assert_eq!(direct, ["http://etcd-2:2379", "http://10.0.0.2:2379"]);
        assert_eq!(tunneled, [own, "http://node-2.localhost:2379"]);
        assert_eq!(tried(own, own, true)[1], ["http://node-2.localhost:2379"]);
        assert_eq!(tried("http://0.0.0.0:2379", "", false)[1][0], own);
    }
}
