//! The places in which a CA key is searched.

use std::path::Path;

use crate::cluster::host::TlsFiles;

/// The usual paths of a CA key, next to its certificate. Deduplicated, because several settings may name one
/// certificate.
pub(crate) fn key_candidates<'a>(certificates: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut found: Vec<String> = Vec::new();
    for certificate in certificates {
        let dir = certificate.rsplit_once('/').map_or("", |(dir, _)| dir);
        let stem = certificate.rsplit_once('.').map_or(certificate, |(stem, _)| stem);
        let usual =
            [format!("{stem}.key"), format!("{stem}-key.pem"), format!("{dir}/ca.key"), format!("{dir}/ca-key.pem")];
        for path in usual {
            if !found.contains(&path) {
                found.push(path);
            }
        }
    }
    found
}

/// The files on this machine that may be the CA key: those next to `tls.ca`, and those in the directory `own_keys`.
/// The paths are absolute, because a run may be resumed from another directory.
pub(crate) fn list_local_keys(tls: &TlsFiles, own_keys: Option<&Path>) -> Vec<String> {
    let ca = tls.ca.as_ref().and_then(|path| std::path::absolute(path).ok());
    let mut places = key_candidates(ca.iter().filter_map(|path| path.to_str()));
    places.retain(|place| Path::new(place).exists());

    let entries = own_keys.and_then(|directory| std::fs::read_dir(directory).ok()).into_iter().flatten();
    let mut own: Vec<String> = entries.filter_map(|entry| Some(entry.ok()?.path().to_str()?.to_owned())).collect();
    own.sort();

    places.extend(own);
    places
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ca_key_is_searched_next_to_its_certificate() {
        let of = |certificates: &[&str]| key_candidates(certificates.iter().copied());
        // Settings for clients and for peers name the same file.
        assert_eq!(of(&["/pki/etcd/ca.crt", "/pki/etcd/ca.crt"]), ["/pki/etcd/ca.key", "/pki/etcd/ca-key.pem"]);
        assert_eq!(of(&["/pki/root.pem"]), ["/pki/root.key", "/pki/root-key.pem", "/pki/ca.key", "/pki/ca-key.pem"]);
    }
}
