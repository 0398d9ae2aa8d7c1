//! Makes certificates for an etcd that has none.

use super::signer::Signer;
use super::sub_tag;
use crate::cluster::certificate::{Terms, decode_pem};
use crate::op::host::FileState;
use crate::op::{self, CallError, Tag};
use crate::transport::host_access::HostAccess;

impl HostAccess<'_> {
    /// The certificate is written last: if it is there, the other files are, too.
    pub(super) async fn make(&self, making: &op::MakeCertificates, tag: Option<&Tag>) -> Result<(), CallError> {
        let refused = |reason: String| self.refused("make certificates for etcd", reason);
        let key = match &self.saved_ca_key {
            Some(key) => key.expose().clone(),
            None => self.key(&making.ca_key).await?,
        };
        let signer = Signer::new(&key, &making.ca_key, &decode_pem(&making.ca))
            .map_err(|reason| refused(format!("{}: {reason}", making.ca_key)))?;

        let found = self.ask(op::ReadCertificates { paths: vec![making.cert_file.clone()] }).await?;
        if !making.is_new_cluster && found.get(&making.cert_file).is_some() {
            return Err(refused(format!("{} exists, and is not overwritten", making.cert_file)));
        }
        let terms = Terms { names: &making.names, now: found.now, valid_for: making.valid_for };
        let made = signer.issue(&making.common_name, terms).map_err(refused)?;

        let service = self.ask(op::InspectService).await?;
        let write = |path: &str, content: String, mode: &str| op::WriteFile {
            path: path.to_owned(),
            content,
            mode: Some(mode.to_owned()),
            owner: service.unit.user.clone(),
            expected: None,
        };
        if making.is_new_cluster {
            let trusted = write(op::MakeCertificates::CA, making.ca.clone(), "644");
            self.change(&trusted.into(), sub_tag(tag, 0).as_ref()).await?;
        }
        // With a tag the host would keep a copy of the key in its records.
        self.change(&write(&making.key_file, made.key, "600").into(), None).await?;

        let expected = (!making.is_new_cluster).then_some(FileState::Absent);
        let own = op::WriteFile { expected, ..write(&making.cert_file, made.certificate, "644") };
        self.change(&own.into(), sub_tag(tag, 1).as_ref()).await?;
        Ok(())
    }
}
