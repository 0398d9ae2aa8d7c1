//! Examples of each rule, and generated chains that are compared with a model of Go's rules.

use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::RngSeed;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, GeneralSubtree, IsCa,
    KeyPair, KeyUsagePurpose, NameConstraints,
};

use super::*;

type Signer = CertifiedIssuer<'static, KeyPair>;

/// A certificate with `CA:TRUE` after `change`. Without an issuer it is self-signed.
fn issue(name: &str, issuer: Option<&Signer>, change: impl Fn(&mut CertificateParams)) -> Signer {
    let mut params = CertificateParams::new([name.to_owned()]).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    change(&mut params);
    let key = KeyPair::generate().unwrap();
    match issuer {
        Some(issuer) => CertifiedIssuer::signed_by(params, key, issuer).unwrap(),
        None => CertifiedIssuer::self_signed(params, key).unwrap(),
    }
}

/// The result for a server whose root and intermediate CA have these changes.
fn verify_with_cas(
    change_root: impl Fn(&mut CertificateParams),
    change_middle: impl Fn(&mut CertificateParams),
) -> Result<(), PathError> {
    let root = issue("root", None, change_root);
    let middle = issue("middle", Some(&root), change_middle);
    let leaf = issue("leaf", Some(&middle), |_| {});
    let sent = [middle.der().clone(), root.der().clone()];
    verify_server(leaf.der(), &sent, &sent[1..], crate::base::clock::now()).map(|_| ())
}

#[test]
fn every_issuer_must_be_allowed_to_sign() {
    let refused = |name: &str| Err(PathError::NotAnIssuer(format!("`{name}`")));
    assert_eq!(verify_with_cas(|_| {}, |_| {}), Ok(()));
    assert_eq!(verify_with_cas(|_| {}, |ca| ca.is_ca = IsCa::ExplicitNoCa), refused("middle"));
    assert_eq!(verify_with_cas(|_| {}, |ca| ca.is_ca = IsCa::NoCa), refused("middle"));
    assert_eq!(verify_with_cas(|_| {}, |ca| ca.key_usages = vec![KeyUsagePurpose::CrlSign]), refused("middle"));
    assert_eq!(verify_with_cas(|ca| ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(0)), |_| {}), refused("root"));
    assert_eq!(verify_with_cas(|ca| ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(1)), |_| {}), Ok(()));
}

#[test]
fn the_limits_of_an_issuer_apply_to_the_server() {
    let expired = verify_with_cas(|_| {}, |ca| ca.not_after = rcgen::date_time_ymd(2020, 1, 1));
    assert_eq!(expired, Err(PathError::IssuerNotValid("`middle`".to_owned())));
    let for_clients = verify_with_cas(|_| {}, |ca| ca.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth]);
    assert_eq!(for_clients, Err(PathError::WrongPurpose("`middle`".to_owned())));
    let limit = |ca: &mut CertificateParams| {
        let permitted_subtrees = vec![GeneralSubtree::DnsName("other".to_owned())];
        ca.name_constraints = Some(NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
    };
    assert_eq!(verify_with_cas(limit, |_| {}), Err(PathError::Constrained));
}

#[test]
fn a_ca_that_only_the_server_sends_is_not_trusted() {
    let (trusted, forged) = (issue("root", None, |_| {}), issue("root", None, |_| {}));
    let leaf = issue("leaf", Some(&forged), |_| {});
    let sent = vec![forged.der().clone(); 200];
    let verify = |roots: &[CertificateDer<'_>]| verify_server(leaf.der(), &sent, roots, crate::base::clock::now());
    assert_eq!(verify(std::slice::from_ref(trusted.der())), Err(PathError::BadSignature));
    assert_eq!(verify(&[]), Err(PathError::UnknownIssuer));
    assert_eq!(verify(std::slice::from_ref(leaf.der())), Ok(None));
}

#[test]
fn a_wildcard_matches_exactly_one_label() {
    for (pattern, host, expected) in [
        ("*.internal", "etcd_1.Internal.", true),
        ("*.internal", "internal", false),
        ("*.internal", "a.b.internal", false),
        ("e*.internal", "etcd.internal", false),
        ("a.*.internal", "a.b.internal", false),
        ("*", "etcd", false),
    ] {
        assert_eq!(matches_name(pattern, host), expected, "{pattern} {host}");
    }
    assert!(!is_valid_for(issue("*.0.0.1", None, |_| {}).der(), "127.0.0.1"));
}

#[test]
fn a_renewed_ca_is_preferred_to_its_expired_predecessor() {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let renewed = CertifiedIssuer::self_signed(params.clone(), KeyPair::generate().unwrap()).unwrap();
    Variation::Expired.apply(&mut params);
    let expired = params.self_signed(renewed.key()).unwrap();
    let leaf = issue("leaf", Some(&renewed), |_| {});
    let roots = [expired.der().clone(), renewed.der().clone()];
    assert_eq!(verify_server(leaf.der(), &roots, &roots, now()), Ok(Certificate::from_der(renewed.der())));
    assert_eq!(verify_server(leaf.der(), &roots, &roots[..1], now()), Ok(Certificate::from_der(expired.der())));
}

#[test]
fn the_expiry_is_the_earliest_on_the_path_that_lasts_longest() {
    let until = |year| move |params: &mut CertificateParams| params.not_after = rcgen::date_time_ymd(year, 1, 1);
    let (root, unrelated) = (issue("root", None, until(2040)), issue("unrelated", None, until(2031)));
    let middle = issue("middle", Some(&root), until(2035));
    let leaf = issue("leaf", Some(&middle), until(2050));
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, "middle");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let renewed = params.signed_by(middle.key(), &root).unwrap();
    let [root, unrelated, middle, leaf] = [&root, &unrelated, &middle, &leaf].map(Signer::der);
    for (presented, trusted, expected) in [
        (vec![leaf, middle, unrelated], vec![unrelated, root], Some(middle)),
        (vec![leaf, middle], vec![], Some(middle)),
        (vec![leaf, middle, renewed.der()], vec![root], Some(root)),
        (vec![leaf, renewed.der(), root], vec![renewed.der()], Some(renewed.der())),
        (vec![leaf, middle], vec![leaf], None),
        (vec![leaf], vec![root], None),
    ] {
        let [presented, trusted] = [presented, trusted].map(|list| list.into_iter().cloned().collect::<Vec<_>>());
        let found = crate::cluster::certificate::find_limiting_ca(&presented, &trusted);
        assert_eq!(found, expected.and_then(|ca| Certificate::from_der(ca)));
    }
}

fn now() -> Timestamp {
    "2030-01-01T00:00:00Z".parse().unwrap()
}

/// How a CA differs from an unrestricted one.
#[derive(Clone, Copy, Debug)]
enum Variation {
    Expired,
    NotValidYet,
    CaFalse,
    NoBasicConstraints,
    PathLength(u8),
    KeyUsage(KeyUsagePurpose),
    OnlyServers,
    OnlyClients,
    UnknownExtension { critical: bool },
    Permits(&'static str),
}

impl Variation {
    fn apply(self, ca: &mut CertificateParams) {
        match self {
            Self::Expired => ca.not_after = rcgen::date_time_ymd(2029, 12, 31),
            Self::NotValidYet => ca.not_before = rcgen::date_time_ymd(2030, 1, 2),
            Self::CaFalse => ca.is_ca = IsCa::ExplicitNoCa,
            Self::NoBasicConstraints => ca.is_ca = IsCa::NoCa,
            Self::PathLength(length) => ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(length)),
            Self::KeyUsage(usage) => ca.key_usages = vec![usage],
            Self::OnlyServers => ca.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth],
            Self::OnlyClients => ca.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth],
            Self::UnknownExtension { critical } => {
                let mut extension = rcgen::CustomExtension::from_oid_content(&[1, 2, 3, 4], vec![5, 0]);
                extension.set_criticality(critical);
                ca.custom_extensions.push(extension);
            }
            Self::Permits(domain) => {
                let permitted_subtrees = vec![GeneralSubtree::DnsName(domain.to_owned())];
                ca.name_constraints = Some(NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
            }
        }
    }

    /// Whether Go accepts such a CA above this number of intermediates.
    fn is_accepted(self, intermediates_below: usize) -> bool {
        match self {
            Self::Expired | Self::NotValidYet | Self::CaFalse | Self::NoBasicConstraints | Self::OnlyClients => false,
            Self::PathLength(length) => intermediates_below <= usize::from(length),
            Self::KeyUsage(usage) => usage == KeyUsagePurpose::KeyCertSign,
            Self::OnlyServers => true,
            Self::UnknownExtension { critical } => !critical,
            Self::Permits(domain) => domain == "test",
        }
    }
}

fn variation() -> impl Strategy<Value = Option<Variation>> {
    use Variation as V;
    prop::option::of(prop_oneof![
        6 => select(vec![V::Expired, V::NotValidYet, V::CaFalse, V::NoBasicConstraints, V::OnlyServers, V::OnlyClients]),
        3 => (0_u8..3).prop_map(V::PathLength),
        2 => select(vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign]).prop_map(V::KeyUsage),
        2 => any::<bool>().prop_map(|critical| V::UnknownExtension { critical }),
        3 => select(vec!["test", "other"]).prop_map(V::Permits),
    ])
}

/// A server certificate and its CAs, the root first. Chains of the same length have the same names and different keys.
fn chain(variations: &[Option<Variation>]) -> (CertificateDer<'static>, Vec<CertificateDer<'static>>) {
    let mut cas: Vec<Signer> = Vec::new();
    for (depth, variation) in variations.iter().enumerate() {
        cas.push(issue(&format!("ca{depth}.test"), cas.last(), |ca| {
            if let Some(variation) = variation {
                variation.apply(ca);
            }
        }));
    }
    let leaf = issue("leaf.test", cas.last(), |leaf| leaf.is_ca = IsCa::ExplicitNoCa);
    (leaf.der().clone(), cas.iter().map(|ca| ca.der().clone()).collect())
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(509), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_chain_is_accepted_only_if_every_issuer_meets_the_rules(
        variations in prop::collection::vec(variation(), 1..4),
        rotation in any::<Index>(),
    ) {
        let (leaf, cas) = chain(&variations);
        let (_, decoys) = chain(&vec![None; variations.len()]);
        let roots = [decoys[0].clone(), cas[0].clone()];
        let mut sent = [cas, decoys].concat();
        sent.rotate_left(rotation.index(2 * variations.len()));
        let is_valid = variations.iter().enumerate().all(|(depth, variation)| match variation {
            None => true,
            Some(Variation::Expired | Variation::NotValidYet) if depth == 0 => true,
            Some(other) => other.is_accepted(variations.len() - depth - 1),
        });
        let expected = is_valid.then(|| Certificate::from_der(&roots[1]));
        prop_assert_eq!(verify_server(&leaf, &sent, &roots, now()).ok(), expected);
        prop_assert!(verify_server(&leaf, &sent, &roots[..1], now()).is_err());
    }

    #[test]
    fn a_changed_bit_in_the_signed_data_is_rejected(in_leaf: bool, at in any::<Index>(), bit in 0_u8..8) {
        let (leaf, cas) = chain(&[None, None]);
        let (mut leaf, mut middle) = (leaf.to_vec(), cas[1].to_vec());
        let changed = if in_leaf { &mut leaf } else { &mut middle };
        // The signed data follows a header of four bytes.
        let at = 4 + at.index(parse_certificate(changed).unwrap().tbs_certificate.as_ref().len());
        changed[at] ^= 1 << bit;
        prop_assert!(verify_server(&leaf, &[middle.into()], &cas[..1], now()).is_err());
    }

    #[test]
    fn a_wildcard_matches_no_other_depth_or_domain(labels in prop::collection::vec("[abAB]{0,1}", 1..4)) {
        let host = labels.join(".") + ".test";
        let expected = matches!(&labels[..], [first, domain] if !first.is_empty() && domain.eq_ignore_ascii_case("a"));
        prop_assert_eq!(matches_name("*.a.test", &host), expected);
    }
}
