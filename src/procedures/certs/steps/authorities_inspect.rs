//! The action `authorities.inspect`.

use rustls::pki_types::CertificateDer;
use serde::{Deserialize, Serialize};

use super::certificates_inspect::is_trusted;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::cluster::certificate::{Certificate, chains_to, decode_pem, encode_pem};
use crate::op::host::{CaKey, CertificateState};
use crate::op::{self, Observations};
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// Lists the CAs that etcd trusts on a host, and computes the file changes that add or drop a CA. Read-only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct AuthoritiesInspect {
    /// A CA to add, in PEM format.
    pub add: Option<String>,
    /// Drop the CAs that issued none of the hosts' certificates.
    pub drop_unused: bool,
    /// Client certificates in PEM format. Their CAs stay trusted.
    pub clients: Vec<String>,
    /// The host has no member. Problems with its files are reported as output and do not refuse the plan.
    pub spare: bool,
}

pub const KIND: ActionKind = ActionKind::fact_on_hosts::<AuthoritiesInspect>("authorities.inspect");

#[derive(Debug, Default, Serialize, schemars::JsonSchema)]
pub struct TrustedCas {
    /// The files to write, for `authorities.trust`.
    pub(super) changes: Vec<Bundle>,
    /// At least one file changes.
    pub(super) changed: bool,
    /// The CAs that are trusted afterwards.
    pub(super) trusts: Vec<String>,
    /// A description of the dropped CAs.
    pub(super) dropped: String,
    /// A description of which CA issued which certificates. Set only with `drop_unused`.
    pub(super) uses: String,
    /// The private key of a dropped CA that is next to the trusted CAs, as `HOST:FILE`.
    pub(super) stale_key: Option<String>,
    /// etcd has a certificate configured, and its files are usable.
    pub(super) ready: bool,
    /// Why a file is unusable.
    pub(super) trouble: Option<String>,
    /// A summary for the operator.
    pub(super) says: String,
}

/// A CA bundle and its new content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Bundle {
    pub path: String,
    /// The CAs, as PEM.
    pub content: String,
}

impl Fact for AuthoritiesInspect {
    type Output = TrustedCas;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        "inspect the CAs that etcd trusts".to_owned()
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<TrustedCas, NotDone> {
        let mut files = Vec::new();
        for (_, certificates) in observations.query_hosts(self.hosts(context), &op::Certificates) {
            files.push(&certificates?.files);
        }
        let Some(own) = files.first() else {
            return Err(NotDone::Unknown("no certificates were inspected".to_owned()));
        };

        let fault = find_fault(context.host_name(), own);
        let ready = fault.is_none() && own.iter().any(|file| file.setting.ends_with("cert-file"));
        if self.spare && !ready {
            let message = fault.clone().unwrap_or_else(|| "etcd has no certificate configured".to_owned());
            return Ok(TrustedCas { trouble: fault, says: message, ..TrustedCas::default() });
        }

        let used = self.in_use(&files, true);
        let mut changes: Vec<Bundle> = Vec::new();
        let mut trusts: Vec<String> = Vec::new();
        let mut dropped: Vec<String> = Vec::new();
        let mut kept: Vec<CertificateDer<'static>> = Vec::new();
        for file in own.iter().filter(|file| is_trusted(file)) {
            if let Some(fault) = &file.fault {
                return Err(NotDone::Unknown(format!("{}, its {}, {fault}", file.path, file.setting)));
            }

            let before = decode_pem(&file.pem);
            let after = self.content(file, &used);
            if after.is_empty() && self.spare {
                continue;
            }
            if let Some(refusal) = self.held_by_clients(context, file, &files) {
                return Err(refusal);
            }

            trusts.extend(subjects(after.iter()));
            dropped.extend(subjects(before.iter().filter(|one| !after.contains(one))));
            if after.is_empty() {
                return Err(NotDone::Conflict(format!(
                    "none of the CAs in {} has issued a certificate in use",
                    file.path
                )));
            }

            let new: Vec<_> = after.iter().filter(|one| !kept.contains(one)).cloned().collect();
            kept.extend(new);
            if before != after && !changes.iter().any(|known| known.path == file.path) {
                changes.push(Bundle { path: file.path.clone(), content: encode_pem(&after) });
            }
        }

        for names in [&mut trusts, &mut dropped] {
            names.sort();
            names.dedup();
        }
        let message = format!("trusts {}", trusts.join(" and "));
        Ok(TrustedCas {
            changed: !changes.is_empty(),
            trusts,
            dropped: dropped.join(" or "),
            uses: if self.drop_unused { self.uses(context, &kept, &files) } else { String::new() },
            stale_key: if self.drop_unused { stale_key(context, observations, &changes) } else { None },
            changes,
            ready,
            trouble: fault,
            says: message,
        })
    }
}

impl AuthoritiesInspect {
    /// The hosts to inspect, starting with the step's host. The certificates of the others show which CAs are in use.
    fn hosts<'a>(&self, context: &'a StepContext<'_>) -> Vec<&'a str> {
        let others = context.cluster.hosts.iter().map(|host| host.name.as_str());
        let others = others.filter(|name| self.drop_unused && *name != context.host_name());
        std::iter::once(context.host_name()).chain(others).collect()
    }

    /// Describes who has certificates from each CA. Empty if there is only one CA.
    fn uses(
        &self,
        context: &StepContext<'_>,
        cas: &[CertificateDer<'static>],
        files: &[&Vec<CertificateState>],
    ) -> String {
        if cas.len() < 2 {
            return String::new();
        }

        let hosts = self.hosts(context);
        let each = cas.iter().filter_map(|ca| {
            let is_user = |files: &[CertificateState]| {
                files.iter().any(|file| !is_trusted(file) && chains_to(&file.pem, ca, cas))
            };
            let users = hosts.iter().zip(files).filter(|(_, files)| is_user(files));
            let mut users: Vec<&str> = users.map(|(host, _)| *host).collect();
            users.sort_unstable();
            if self.clients.iter().any(|client| chains_to(client, ca, cas)) {
                users.push("a client");
            }
            Some(format!("{} issued the certificates of {}", Certificate::from_der(ca)?.subject, users.join(", ")))
        });

        let mut each: Vec<String> = each.collect();
        each.sort();
        each.join("; ")
    }

    /// The certificates that keep their CAs trusted. `with_clients`: also those of other programs on the hosts.
    fn in_use<'a>(&'a self, files: &[&'a Vec<CertificateState>], with_clients: bool) -> Vec<&'a str> {
        let files = files.iter().flat_map(|files| files.iter());
        let used = files.filter(|file| !is_trusted(file) && (with_clients || !file.is_client_certificate()));
        used.map(|file| file.pem.as_str()).chain(self.clients.iter().map(String::as_str)).collect()
    }

    /// The refusal if only certificates of other programs on this host keep a CA in the bundle.
    fn held_by_clients(
        &self,
        context: &StepContext<'_>,
        bundle: &CertificateState,
        files: &[&Vec<CertificateState>],
    ) -> Option<NotDone> {
        let trusted = decode_pem(&bundle.pem);
        let needed = self.content(bundle, &self.in_use(files, false));
        let is_issued = |file: &CertificateState, among: &[CertificateDer<'static>]| {
            among.iter().any(|ca| chains_to(&file.pem, ca, &trusted))
        };
        let clients = files.first()?.iter().filter(|file| file.is_client_certificate());
        let held: Vec<&CertificateState> =
            clients.filter(|file| is_issued(file, &trusted) && !is_issued(file, &needed)).collect();
        let issuer = Certificate::first_from_pem(&held.first().filter(|_| !needed.is_empty())?.pem)?.issuer;
        let paths: Vec<&str> = held.iter().map(|file| file.path.as_str()).collect();
        let reissue = etcdops("certs replace-ca").arg("--ca").placeholder("FILE").arg("--ca-key").placeholder("FILE");
        Some(NotDone::Refused {
            reason: format!(
                "cannot retire the CA \"{issuer}\": it issued {} on {}",
                and_list(&paths),
                context.host_name()
            ),
            hint: Hint::when("delete the files that are unused, or reissue them", reissue),
        })
    }

    /// The new content of a CA bundle.
    fn content(&self, file: &CertificateState, used: &[&str]) -> Vec<CertificateDer<'static>> {
        let mut trusted = decode_pem(&file.pem);
        if self.drop_unused {
            let bundle = trusted.clone();
            trusted.retain(|ca| used.iter().any(|one| chains_to(one, ca, &bundle)));
        }
        for new in self.add.iter().flat_map(|text| decode_pem(text)) {
            if !trusted.contains(&new) {
                trusted.push(new);
            }
        }
        trusted
    }
}

/// Why etcd cannot use one of its files.
fn find_fault(host: &str, files: &[CertificateState]) -> Option<String> {
    files.iter().find_map(|file| {
        let reason = file.fault.as_ref()?;
        Some(format!("{host}: {}, its {}, {reason}", file.path, file.setting))
    })
}

/// An installer signs with the key next to the CA file, and fails if they do not match.
fn stale_key(context: &StepContext<'_>, observations: &Observations, changes: &[Bundle]) -> Option<String> {
    if changes.is_empty() {
        return None;
    }
    let host = context.host_name();
    // Only advice depends on these queries.
    let files = &observations.query_host(host, op::Certificates).ok()?.files;
    let mut dropped: Vec<_> =
        files.iter().filter(|file| is_trusted(file)).flat_map(|file| decode_pem(&file.pem)).collect();
    dropped.retain(|ca| changes.iter().all(|bundle| !decode_pem(&bundle.content).contains(ca)));

    let find = op::FindCa(CaKey { key: None, certificate: Some(encode_pem(&dropped)) });
    let found = observations.query_host(host, find).ok()?;
    found.key.starts_with(&format!("{host}:")).then(|| found.key.clone())
}

fn subjects<'c>(certificates: impl Iterator<Item = &'c CertificateDer<'static>>) -> impl Iterator<Item = String> {
    certificates.filter_map(|one| Some(Certificate::from_der(one)?.subject))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::cluster::host::Host;
    use crate::op::Observation;
    use crate::op::host::{CertificatesState, HostResponse};
    use crate::step::Probe;
    use crate::step::membership::tests::{ActionTestExt, with_context};

    struct CertificateAuthority(rcgen::CertifiedIssuer<'static, rcgen::KeyPair>);

    impl CertificateAuthority {
        fn new(name: &str) -> Self {
            let mut params = rcgen::CertificateParams::default();
            params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
            params.distinguished_name.push(rcgen::DnType::CommonName, name);
            Self(rcgen::CertifiedIssuer::self_signed(params, rcgen::KeyPair::generate().unwrap()).unwrap())
        }

        fn intermediate(&self, name: &str) -> Self {
            let mut params = rcgen::CertificateParams::default();
            params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
            params.distinguished_name.push(rcgen::DnType::CommonName, name);
            Self(rcgen::CertifiedIssuer::signed_by(params, rcgen::KeyPair::generate().unwrap(), &self.0).unwrap())
        }

        fn issue(&self, name: &str) -> String {
            let params = rcgen::CertificateParams::new([name.to_owned()]).unwrap();
            params.signed_by(&rcgen::KeyPair::generate().unwrap(), &self.0).unwrap().pem()
        }
    }

    fn file(setting: &str, pem: &str) -> CertificateState {
        CertificateState {
            setting: setting.to_owned(),
            path: format!("/pki/{setting}"),
            pem: pem.to_owned(),
            ..CertificateState::default()
        }
    }

    fn probed(action: &AuthoritiesInspect, hosts: &[Vec<CertificateState>]) -> Probe {
        let observations: Vec<Observation> = hosts
            .iter()
            .map(|files| {
                let state = CertificatesState { files: files.clone(), ..CertificatesState::default() };
                Observation::Host(HostResponse::Certificates(state))
            })
            .collect();
        let mut found = None;
        with_context(|context| {
            let mut cluster = context.cluster.clone();
            cluster.hosts = (1..=hosts.len()).map(|number| Host::named(&format!("etcd-{number}"))).collect();
            let there = StepContext { cluster: &cluster, host: cluster.hosts.first(), ..*context };
            found = Some(action.probe_with(&there, None, &observations));
        });
        found.unwrap()
    }

    #[test]
    fn users_of_an_old_ca_are_named() {
        let (old, new) = (CertificateAuthority::new("old"), CertificateAuthority::new("new"));
        let both = old.0.pem() + &new.0.pem();
        let host = |own: String| vec![file("peer-cert-file", &own), file("peer-trusted-ca-file", &both)];
        let action =
            AuthoritiesInspect { add: None, drop_unused: true, clients: vec![new.issue("client")], spare: false };
        let Ok(found) = probed(&action, &[host(new.issue("etcd-1")), host(old.issue("etcd-2"))]) else {
            panic!("both are in use");
        };
        assert_eq!((&found["changed"], &found["dropped"]), (&json!(false), &json!("")));
        assert_eq!(
            found["uses"],
            "new issued the certificates of etcd-1, a client; old issued the certificates of etcd-2"
        );
        let Ok(found) = probed(&action, &[host(new.issue("etcd-1")), host(new.issue("etcd-2"))]) else {
            panic!("one is in use");
        };
        assert_eq!((&found["dropped"], &found["uses"]), (&json!("old"), &json!("")));
    }

    #[test]
    fn a_ca_is_not_retired_while_a_program_on_the_host_has_a_certificate_from_it() {
        let (old, new) = (CertificateAuthority::new("old"), CertificateAuthority::new("new"));
        let action = AuthoritiesInspect { drop_unused: true, ..Default::default() };
        let host = |client: String| {
            let bundle = file("trusted-ca-file", &(old.0.pem() + &new.0.pem()));
            [vec![file("cert-file", &new.issue("etcd-1")), bundle, file("client", &client)]]
        };
        let Err(NotDone::Refused { reason, .. }) = probed(&action, &host(old.issue("admin"))) else {
            panic!("it is in use")
        };
        assert!(reason.contains("\"old\": it issued /pki/client on etcd-1"), "{reason}");
        assert_eq!(probed(&action, &host(new.issue("admin"))).ok().unwrap()["dropped"], "old");
    }

    #[test]
    fn a_spare_host_with_unusable_files_is_named_and_hinders_nothing() {
        let ca = CertificateAuthority::new("new");
        let query = |spare| AuthoritiesInspect { add: Some(ca.0.pem()), drop_unused: false, clients: vec![], spare };
        let gone = CertificateState { fault: Some("does not exist".to_owned()), ..file("trusted-ca-file", "") };
        let files = vec![file("cert-file", &ca.issue("etcd-1")), gone];
        assert!(matches!(probed(&query(false), std::slice::from_ref(&files)), Err(NotDone::Unknown(_))));
        let Ok(found) = probed(&query(true), &[files]) else { panic!("it is a spare host") };
        assert_eq!((&found["ready"], &found["changed"]), (&json!(false), &json!(false)));
        assert!(
            found["trouble"].as_str().unwrap().ends_with("/pki/trusted-ca-file, its trusted-ca-file, does not exist")
        );
        let Ok(none) = probed(&query(true), &[vec![]]) else { panic!("it has no certificates") };
        assert_eq!((&none["ready"], &none["trouble"]), (&json!(false), &Value::Null));
    }

    #[test]
    fn a_root_that_is_used_through_intermediates_stays_trusted() {
        let (old, new) = (CertificateAuthority::new("old"), CertificateAuthority::new("new"));
        let upper = old.intermediate("upper");
        let lower = upper.intermediate("lower");
        let (roots, intermediates) = (old.0.pem() + &new.0.pem(), lower.0.pem() + &upper.0.pem());
        let found = |own: String, client: String, trusted: &str| {
            let action = AuthoritiesInspect { drop_unused: true, clients: vec![client], ..Default::default() };
            let Ok(found) = probed(&action, &[vec![file("cert-file", &own), file("trusted-ca-file", trusted)]]) else {
                panic!("a CA is in use");
            };
            found
        };
        let of_client = found(new.issue("etcd-1"), lower.issue("client") + &intermediates, &roots);
        assert_eq!(of_client["changed"], false);
        assert_eq!(of_client["uses"], "new issued the certificates of etcd-1; old issued the certificates of a client");
        let of_host = found(lower.issue("etcd-1") + &intermediates, new.issue("client"), &roots);
        assert_eq!(of_host["changed"], false);
        let in_bundle = found(new.issue("etcd-1"), lower.issue("client"), &(roots.clone() + &intermediates));
        assert_eq!(in_bundle["changed"], false);
        let unrelated = found(new.issue("etcd-1"), new.issue("client") + &intermediates, &roots);
        assert_eq!(unrelated["dropped"], "old", "a certificate that merely follows in the file is not an issuer");
    }
}
