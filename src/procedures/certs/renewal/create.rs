//! Makes certificates for an etcd that has none.

use super::sub_tag;
use crate::cluster::certificate::{CertificateAuthority, Terms, decode_pem};
use crate::op::{self, CallError, Tag};
use crate::transport::host_access::HostAccess;

impl HostAccess<'_> {
    /// The certificate is written last: if it is there, the other files are, too.
    pub(super) async fn make(&self, making: &op::MakeCertificates, tag: Option<&Tag>) -> Result<(), CallError> {
        let refused = |reason: String| self.refused("make certificates for etcd", reason);
        let key = self.key(&making.ca_key).await?;
        let ca = CertificateAuthority::of(&key, &decode_pem(&making.ca))
            .map_err(|reason| refused(format!("{}: {reason}", making.ca_key)))?;
        let terms =
            Terms { names: &making.names, now: self.ask(op::Certificates).await?.now, valid_for: making.valid_for };
        let made = ca.issue(self.host, terms).map_err(refused)?;
        let service = self.ask(op::InspectService).await?;
        let write = |path: &str, content: String, mode: &str| op::WriteFile {
            path: path.to_owned(),
            content,
            mode: Some(mode.to_owned()),
            owner: service.user.clone(),
            expected: None,
        };
        let trusted = write(op::MakeCertificates::CA, making.ca.clone(), "644");
        self.change(&trusted.into(), sub_tag(tag, 0).as_ref()).await?;
        // With a tag the host would keep a copy of the key in its records.
        self.change(&write(op::MakeCertificates::KEY, made.key, "600").into(), None).await?;
        let own = write(op::MakeCertificates::CERTIFICATE, made.certificate, "644");
        self.change(&own.into(), sub_tag(tag, 1).as_ref()).await?;
        Ok(())
    }
}
