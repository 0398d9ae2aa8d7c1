//! Finds the CA that a private key belongs to, and renews certificate files with it.

use rustls::pki_types::CertificateDer;

use crate::cluster::certificate::identity::KeyUsage;
use crate::cluster::certificate::{
    CertificateAuthority, Issued, Terms, build_chain, decode_pem, encode_pem, is_issued_by, is_self_signed,
};

/// A CA with its private key.
pub(super) struct Signer {
    pub(super) ca: CertificateAuthority,
    /// `FILE` or `HOST:FILE`.
    pub(super) key_location: String,
    /// The certificates that must follow one that it issues. Roots are left out because the other side has them.
    intermediates: Vec<CertificateDer<'static>>,
}

/// The CAs that may sign: the wanted one, or else the trusted ones and the intermediates in `chains` that lead to them.
pub(super) fn issuers<'a>(
    wanted: Option<&str>,
    trusted: impl Iterator<Item = &'a str>,
    chains: impl Iterator<Item = &'a str>,
) -> Vec<CertificateDer<'static>> {
    // The key of the old CA must not be mistaken for the key of its replacement.
    if let Some(wanted) = wanted {
        return decode_pem(wanted);
    }
    let trusted: Vec<_> = trusted.flat_map(decode_pem).collect();
    let offered: Vec<_> = chains.flat_map(|text| decode_pem(text).into_iter().skip(1)).collect();
    let known = [trusted.as_slice(), offered.as_slice()].concat();
    let mut found = trusted.clone();
    for intermediate in offered {
        if !found.contains(&intermediate) && build_chain(&intermediate, &known).iter().any(|one| trusted.contains(one))
        {
            found.push(intermediate);
        }
    }
    found
}

impl Signer {
    pub(super) fn new(key: &[u8], key_location: &str, among: &[CertificateDer<'static>]) -> Result<Self, String> {
        let ca = CertificateAuthority::from_key(key, among)?;
        let mut intermediates = build_chain(&ca.certificate, among);
        intermediates.retain(|certificate| !is_self_signed(certificate));
        Ok(Self { ca, key_location: key_location.to_owned(), intermediates })
    }

    /// A certificate for a new key, followed by its intermediate CAs.
    pub(super) fn issue(&self, common_name: &str, terms: Terms<'_>) -> Result<Issued, String> {
        let mut issued = self.ca.issue(common_name, terms)?;
        issued.certificate.push_str(&encode_pem(&self.intermediates));
        Ok(issued)
    }

    /// The text of a certificate file with its first certificate renewed. The rest is kept if the issuer stays the same.
    pub(super) fn renew_file(&self, text: &str, terms: Terms<'_>, usages: &[KeyUsage]) -> Result<String, String> {
        const END: &str = "-----END CERTIFICATE-----";
        let old = decode_pem(text).into_iter().next().ok_or("the old certificate is damaged")?;
        let new = encode_pem(&[self.ca.renew_with_usages(&old, terms, usages)?]);
        if !is_issued_by(text, &self.ca.certificate) {
            return Ok(new + &encode_pem(&self.intermediates));
        }
        let begin = text.find("-----BEGIN CERTIFICATE-----").unwrap_or(0);
        let end = text[begin..].find(END).map_or(text.len(), |end| begin + end + END.len());
        Ok(format!("{}{new}{}", &text[..begin], text[end..].trim_start()))
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};

    use super::*;
    use crate::base::clock::now;
    use crate::base::duration::Span;
    use crate::cluster::certificate::{Certificate, chains_to};

    type Ca = CertifiedIssuer<'static, KeyPair>;

    fn ca(name: &str, parent: Option<&Ca>) -> Ca {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        let key = KeyPair::generate().unwrap();
        match parent {
            Some(parent) => CertifiedIssuer::signed_by(params, key, parent).unwrap(),
            None => CertifiedIssuer::self_signed(params, key).unwrap(),
        }
    }

    fn leaf(issuer: &Ca) -> String {
        CertificateParams::default().signed_by(&KeyPair::generate().unwrap(), issuer).unwrap().pem()
    }

    fn signer(of: &Ca, wanted: Option<&str>, trusted: &str, chain: &str) -> Result<Signer, String> {
        let among = issuers(wanted, [trusted].into_iter(), [chain].into_iter());
        Signer::new(of.key().serialize_pem().as_bytes(), "ca.key", &among)
    }

    #[test]
    fn only_the_requested_ca_issues_certificates() {
        let (old, new) = (ca("old", None), ca("new", None));
        let issuer = |of: &Ca, wanted: Option<&str>| {
            let found = signer(of, wanted, &(old.pem() + &new.pem()), "");
            found.map(|signer| Certificate::from_der(&signer.ca.certificate).unwrap().subject)
        };
        assert_eq!(issuer(&old, None), Ok("old".to_owned()));
        assert_eq!(issuer(&new, Some(&new.pem())), Ok("new".to_owned()));
        assert_eq!(issuer(&old, Some(&new.pem())), Err("it is not the key of new".to_owned()));
    }

    #[test]
    fn an_intermediate_of_a_trusted_root_renews_certificates() {
        let root = ca("root", None);
        let upper = ca("upper", Some(&root));
        let lower = ca("lower", Some(&upper));
        let file = leaf(&lower) + &lower.pem() + &upper.pem();
        let terms = Terms { names: &[], now: now(), valid_for: Span::seconds(3600) };
        let found = signer(&lower, None, &root.pem(), &file).unwrap();
        // The second file had another issuer, so it gets the whole chain.
        for old in [file.clone(), leaf(&root)] {
            let renewed = found.renew_file(&old, terms, &[]).unwrap();
            assert_ne!(decode_pem(&renewed)[0], decode_pem(&old)[0]);
            assert_eq!(decode_pem(&renewed)[1..], decode_pem(&file)[1..]);
            assert!(chains_to(&renewed, root.der(), &[]));
        }
        let by_root = signer(&root, None, &root.pem(), &file).unwrap().renew_file(&file, terms, &[]).unwrap();
        assert_eq!(decode_pem(&by_root).len(), 1);
        assert!(signer(&lower, None, &ca("other", None).pem(), &file).is_err(), "etcd would refuse the result");
    }
}
