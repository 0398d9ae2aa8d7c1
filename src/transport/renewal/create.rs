//! Makes certificates for an etcd that has none.

use super::{HostAccess, sub_tag};
use crate::cluster::certificate::{Authority, Terms, all};
use crate::op::host::Making;
use crate::op::{CallError, HostAnswer, HostOp, Tag};

impl HostAccess<'_> {
    /// The certificate is written last: if it is there, the other files are, too.
    pub(super) async fn make(&self, making: &Making, tag: Option<&Tag>) -> Result<(), CallError> {
        let refused = |why: String| self.refused("make certificates for etcd", why);
        let key = self.key(&making.ca_key).await?;
        let authority =
            Authority::of(&key, &all(&making.ca)).map_err(|why| refused(format!("{}: {why}", making.ca_key)))?;
        let terms = Terms { names: &making.names, now: self.certificates().await?.now, valid_for: making.valid_for };
        let made = authority.issue(self.host, terms).map_err(refused)?;
        let HostAnswer::Service(service) = self.ask(HostOp::InspectService).await? else {
            return Err(refused("the host gave another answer".to_owned()));
        };
        let write = |path: &str, content: String, mode: &str| HostOp::WriteFile {
            path: path.to_owned(),
            content,
            mode: Some(mode.to_owned()),
            owner: service.user.clone(),
            was: None,
        };
        let trusted = write(Making::AUTHORITY, making.ca.clone(), "644");
        self.change(&trusted, sub_tag(tag, 0).as_ref()).await?;
        // With a tag the host would keep a copy of the key in its records.
        self.change(&write(Making::KEY, made.key, "600"), None).await?;
        let own = write(Making::CERTIFICATE, made.certificate, "644");
        self.change(&own, sub_tag(tag, 1).as_ref()).await?;
        Ok(())
    }
}
