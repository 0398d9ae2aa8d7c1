//! A bucket of S3-compatible storage with copies of backups: `PREFIX/CLUSTER/BACKUP/` has the backup's file, its
//! attachments and its `manifest.json`, as in the backup store. The manifest is uploaded last and deleted first: a
//! directory without one is not a backup. An upload marker, written first and deleted last, identifies the remains of an
//! interrupted upload.

mod cache;
mod changes;
mod client;
mod clusters;
mod directory;
mod errors;
mod foreign_keys;
mod listing;
mod owned;
mod storage_class;
mod transfer;

use std::sync::Arc;
use std::time::Duration;

use futures_util::TryStreamExt;
use object_store::aws::{AmazonS3, AmazonS3Builder, Checksum};
use object_store::path::Path;
use object_store::{GetOptions, ObjectStore, ObjectStoreExt, RetryConfig};

use self::cache::ManifestCache;
pub(super) use self::client::IDLE_TIMEOUT;
use self::client::S3Client;
use self::errors::explain;
pub(super) use self::errors::is_outage;
pub(super) use self::listing::Listing;
use self::storage_class::ArchivedObjects;
use super::aws::{Access, read_environment, resolve_access};
use super::backup_list::{LONGEST, MANIFEST, parse};
use crate::backup_list::StoredBackup;
use crate::cluster::host::OffSite;
use crate::etcd_files::Manifest;
use crate::op::{CallError, Fault};

/// No retry of a small request starts after this time.
const RETRY_TIMEOUT: Duration = Duration::from_secs(20);
const RETRIES: usize = 3;

/// The copies of one cluster in one bucket.
pub(super) struct ObjectBucket {
    /// For small requests, which fail quickly if the server is unreachable.
    store: AmazonS3,
    /// For the files of backups.
    transfers: Arc<AmazonS3>,
    archived: ArchivedObjects,
    cache: ManifestCache,
    /// `PREFIX/CLUSTER`.
    dir: String,
    /// The URL of `dir`, for messages.
    shown: String,
    access: Access,
}

impl ObjectBucket {
    /// Sends no request to the bucket yet. `cluster` is the name of its directory in the backup store.
    pub(super) async fn open(place: &OffSite, cluster: &str) -> Result<Self, CallError> {
        let shown = format!("{}/{cluster}", place.to);
        let failed = |fault, reason: String| CallError::new(fault, "use the copies", &place.to, reason);

        let access = Box::pin(resolve_access(place, read_environment())).await;
        let access = access.map_err(|reason| failed(Fault::Auth, reason))?;
        let client = S3Client::new(&access).map_err(|reason| failed(Fault::Tls, reason))?;
        let archived = client.archived.clone();

        let mut builder = AmazonS3Builder::new()
            .with_bucket_name(place.bucket())
            .with_http_connector(client)
            // Objects are deleted one by one anyway, and some servers do not implement DeleteObjects.
            .with_disable_bulk_delete(true)
            .with_virtual_hosted_style_request(access.virtual_hosted)
            // Without credentials, `object_store` would query the metadata service.
            .with_credentials(access.credentials.clone());
        // A bucket with an Object Lock retention period rejects uploads without a checksum.
        if access.checksums {
            builder = builder.with_checksum_algorithm(Checksum::SHA256);
        }
        if let Some(region) = &access.region {
            builder = builder.with_region(region);
        }
        if let Some(endpoint) = &access.endpoint {
            builder = builder.with_endpoint(endpoint);
        }

        let build = |retries| {
            builder.clone().with_retry(retries).build().map_err(|error| failed(Fault::Refused, error.to_string()))
        };
        Ok(Self {
            store: build(RetryConfig { max_retries: RETRIES, retry_timeout: RETRY_TIMEOUT, ..RetryConfig::default() })?,
            transfers: Arc::new(build(transfer::RETRIES)?),
            archived,
            cache: ManifestCache::for_location(access.endpoint.as_deref(), &shown),
            dir: [place.prefix(), cluster].join("/").trim_start_matches('/').to_owned(),
            shown,
            access,
        })
    }

    /// The URL of the cluster's directory, for messages.
    pub(super) fn url(&self) -> &str {
        &self.shown
    }

    /// The source of the credentials, for messages.
    pub(super) fn access_from(&self) -> &str {
        &self.access.from
    }

    fn kept(&self, mut manifest: Manifest, size: Option<u64>) -> StoredBackup {
        let wanted = manifest.stored_size();
        manifest.damage = manifest.damage.or_else(|| match size {
            Some(size) if size == wanted => None,
            Some(size) => Some(format!("the copy has {size} bytes, not {wanted}")),
            None => Some("the copy has no file".to_owned()),
        });
        let path = format!("{}/{}/{}", self.shown, manifest.name, manifest.file);
        StoredBackup::new(manifest, path)
    }

    /// Reads a manifest or a marker, up to the size limit of manifests. Returns `None` if the object does not exist.
    async fn read_small(&self, name: &str, file: &str) -> Result<Option<Vec<u8>>, CallError> {
        self.read_object(&self.path(&[name, file])?, &format!("read {file} of copy {name}")).await
    }

    /// Reads an attachment of this size. The result is longer if the object is. `None`: the object does not exist.
    pub(super) async fn read_attachment(
        &self,
        name: &str,
        file: &str,
        size: u64,
    ) -> Result<Option<Vec<u8>>, CallError> {
        self.read_limited(&self.path(&[name, file])?, size, &format!("read {file} of copy {name}")).await
    }

    async fn read_object(&self, path: &Path, what: &str) -> Result<Option<Vec<u8>>, CallError> {
        self.read_limited(path, LONGEST, what).await
    }

    /// Stops as soon as it has more than `limit` bytes.
    async fn read_limited(&self, path: &Path, limit: u64, what: &str) -> Result<Option<Vec<u8>>, CallError> {
        let failed = |error| self.failed(what, &error);
        let mut chunks = match self.store.get(path).await {
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            response => response.map_err(failed)?.into_stream(),
        };
        let mut content = Vec::new();
        while content.len() as u64 <= limit
            && let Some(chunk) = chunks.try_next().await.map_err(failed)?
        {
            content.extend_from_slice(&chunk);
        }
        Ok(Some(content))
    }

    fn parse_manifest(&self, name: &str, content: &[u8]) -> Result<Manifest, String> {
        let url = format!("{}/{name}/{MANIFEST}", self.shown);
        if content.len() as u64 > LONGEST {
            return Err(format!("{url} is too large to be a manifest"));
        }
        parse(content, name, &url)
    }

    /// Finds the intact and readable copy with this name, without a listing.
    pub(super) async fn find(&self, name: &str, timeout: Duration) -> Result<Option<StoredBackup>, CallError> {
        let what = format!("check copy {name}");
        let useless = |reason| CallError::new(Fault::Refused, &what, &self.shown, reason);
        let Some(content) = self.limit_time(&what, timeout, Box::pin(self.read_small(name, MANIFEST))).await? else {
            return Ok(None);
        };

        let manifest = self.parse_manifest(name, &content).map_err(useless)?;
        let size = self.limit_time(&what, timeout, Box::pin(self.probe_file(&manifest))).await?;
        let backup = self.kept(manifest, size);
        match &backup.manifest.damage {
            Some(damage) => Err(useless(damage.clone())),
            None => Ok(Some(backup)),
        }
    }

    /// Reads the first byte of a copy's file, and returns the file's size. `None`: the file does not exist.
    ///
    /// A HEAD request would also succeed for an object that is archived, or whose KMS key is disabled.
    async fn probe_file(&self, manifest: &Manifest) -> Result<Option<u64>, CallError> {
        let failed = |error| self.failed(&format!("read copy {}", manifest.name), &error);
        let options = GetOptions { range: Some((0..1).into()), ..GetOptions::default() };
        let response = match self.store.get_opts(&self.path(&[&manifest.name, &manifest.file])?, options).await {
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            response => response.map_err(failed)?,
        };

        let size = response.meta.size;
        response.bytes().await.map_err(failed)?;
        Ok(Some(size))
    }

    async fn limit_time<T>(
        &self,
        what: &str,
        timeout: Duration,
        request: impl Future<Output = Result<T, CallError>>,
    ) -> Result<T, CallError> {
        tokio::time::timeout(timeout, request).await.unwrap_or_else(|_| {
            Err(CallError::new(
                Fault::Timeout,
                what,
                &self.shown,
                format!("no response within {} s", timeout.as_secs()),
            ))
        })
    }

    fn path(&self, below: &[&str]) -> Result<Path, CallError> {
        let full_path = [&[self.dir.as_str()], below].concat().join("/");
        Path::parse(&full_path).map_err(|error| self.failed("name a copy", &error.into()))
    }

    fn failed(&self, what: &str, error: &object_store::Error) -> CallError {
        let (fault, reason) = explain(error, &self.access);
        CallError::new(fault, what, &self.shown, reason)
    }
}
