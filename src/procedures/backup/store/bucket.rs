//! A bucket of S3-compatible storage with copies of backups: `PREFIX/CLUSTER/BACKUP/` has the backup's file and its
//! `manifest.json`, as in the backup store. The manifest is uploaded last and deleted first: a directory without one is
//! not a backup. An upload marker, written first and deleted last, identifies the remains of an interrupted upload.

mod client;
mod errors;
mod foreign_keys;
mod listing;
mod owned;

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use futures_util::TryStreamExt;
use object_store::aws::{AmazonS3, AmazonS3Builder, Checksum};
use object_store::buffered::BufWriter;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt, RetryConfig};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use self::client::S3Client;
use self::errors::explain;
pub(super) use self::listing::Listing;
use super::aws::{Access, AwsEnvironment, access};
use super::backup_list::{LONGEST, MANIFEST, parse};
use super::take::to_json;
use crate::base::directory;
use crate::base::hash::Sha256Writer;
use crate::cluster::host::OffSite;
use crate::etcd_files::{Manifest, StoredBackup};
use crate::op::{CallError, Fault, ProgressSink, THIS_MACHINE};

/// The size of a part in bytes. S3 takes 10,000 parts: 80 GB, more than any database of etcd.
const PART: usize = 8 << 20;
/// The number of parts that are sent in parallel.
const AT_ONCE: usize = 2;
/// No retry starts after this time.
const RETRY_TIMEOUT: Duration = Duration::from_secs(20);
const RETRIES: usize = 3;

/// The copies of one cluster in one bucket.
pub(super) struct ObjectBucket {
    store: Arc<AmazonS3>,
    /// `PREFIX/CLUSTER`.
    dir: String,
    /// The URL of `dir`, for messages.
    shown: String,
    access: Access,
}

impl ObjectBucket {
    /// Does not connect yet. `cluster` is the name of its directory in the backup store.
    pub(super) async fn open(place: &OffSite, cluster: &str) -> Result<Self, CallError> {
        let shown = format!("{}/{cluster}", place.to);
        let failed = |fault, reason: String| CallError::new(fault, "use the copies", &place.to, reason);

        let environment =
            AwsEnvironment { variable: &|name| std::env::var(name).ok(), home: etcetera::home_dir().ok() };
        let access = access(place, &environment).await.map_err(|reason| failed(Fault::Auth, reason))?;
        let client = S3Client::new(place, &access).map_err(|reason| failed(Fault::Tls, reason))?;

        let mut builder = AmazonS3Builder::new()
            .with_bucket_name(place.bucket())
            .with_http_connector(client)
            // Objects are deleted one by one anyway, and some servers do not implement DeleteObjects.
            .with_disable_bulk_delete(true)
            .with_virtual_hosted_style_request(access.virtual_hosted)
            .with_retry(RetryConfig { max_retries: RETRIES, retry_timeout: RETRY_TIMEOUT, ..RetryConfig::default() });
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

        match &access.key {
            Some(key) => {
                builder = builder.with_access_key_id(&key.id).with_secret_access_key(key.secret.expose());
                if let Some(token) = &key.token {
                    builder = builder.with_token(token.expose());
                }
            }
            // Only this makes the metadata service a source of credentials: the inventory says `instance_role`.
            None => {
                if let Ok(endpoint) = std::env::var("AWS_EC2_METADATA_SERVICE_ENDPOINT") {
                    builder = builder.with_metadata_endpoint(endpoint.trim_end_matches('/'));
                }
            }
        }

        let store = builder.build().map_err(|error| failed(Fault::Refused, error.to_string()))?;
        let dir = [place.prefix(), cluster].join("/");
        Ok(Self { store: Arc::new(store), dir: dir.trim_start_matches('/').to_owned(), shown, access })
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

    async fn read_object(&self, path: &Path, what: &str) -> Result<Option<Vec<u8>>, CallError> {
        let failed = |error| self.failed(what, &error);
        let mut chunks = match self.store.get(path).await {
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            response => response.map_err(failed)?.into_stream(),
        };
        let mut content = Vec::new();
        while content.len() as u64 <= LONGEST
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

    /// Finds the intact copy with this name.
    pub(super) async fn find(&self, name: &str) -> Result<Option<StoredBackup>, CallError> {
        let what = format!("check copy {name}");
        let useless = |reason| CallError::new(Fault::Refused, &what, &self.shown, reason);
        let Some(content) = self.read_small(name, MANIFEST).await? else {
            return Ok(None);
        };
        let manifest = self.parse_manifest(name, &content).map_err(useless)?;
        let file = match self.store.head(&self.path(&[name, &manifest.file])?).await {
            Err(object_store::Error::NotFound { .. }) => None,
            response => Some(response.map_err(|error| self.failed(&what, &error))?.size),
        };
        let backup = self.kept(manifest, file);
        match &backup.manifest.damage {
            Some(damage) => Err(useless(damage.clone())),
            None => Ok(Some(backup)),
        }
    }

    /// Sends the file in parts and compares the digest of what was read before the upload is completed; then sends the manifest.
    pub(super) async fn put(
        &self,
        from: &std::path::Path,
        manifest: &Manifest,
        watch: &dyn ProgressSink,
    ) -> Result<(), CallError> {
        let what = format!("copy backup {}", manifest.name);
        let known = super::stored_sha256(manifest);
        let path = self.path(&[&manifest.name, &manifest.file])?;
        self.write_upload_marker(&manifest.name, &manifest.file).await?;

        let store: Arc<dyn ObjectStore> = self.store.clone();
        let mut writer = BufWriter::with_capacity(store, path, PART).with_max_concurrency(AT_ONCE);
        match self.upload(from, manifest.stored_size(), &mut writer, watch).await {
            Ok(digest) if digest == *known => {
                writer.shutdown().await.map_err(|error| self.broken(&what, &error))?;
            }
            result => {
                // Parts that have arrived would be charged.
                let _ = writer.abort().await;
                let digest = result?;
                let reason = format!("its SHA-256 is {digest}, not {known}: it is damaged here, and was not copied");
                return Err(CallError::new(Fault::Refused, what, from.display().to_string(), reason));
            }
        }

        let path = self.path(&[&manifest.name, MANIFEST])?;
        let sent = self.store.put(&path, to_json(manifest).into()).await;
        sent.map(drop).map_err(|error| self.failed(&what, &error))
    }

    async fn upload(
        &self,
        from: &std::path::Path,
        total: u64,
        goal: &mut BufWriter,
        watch: &dyn ProgressSink,
    ) -> Result<String, CallError> {
        let unread = |error: std::io::Error| super::unreadable(from, error);
        let mut source = tokio::fs::File::from_std(directory::open(from).map_err(unread)?);
        let mut digest = Sha256Writer::new(std::io::sink());
        let mut buffer = vec![0; 1 << 20];
        let mut done = 0;
        loop {
            let count = source.read(&mut buffer).await.map_err(unread)?;
            if count == 0 {
                return Ok(digest.finish().1);
            }
            std::io::Write::write_all(&mut digest, &buffer[..count]).map_err(unread)?;
            let sent = goal.write_all(&buffer[..count]).await;
            sent.map_err(|error| self.broken("copy a backup", &error))?;
            done += count as u64;
            watch.bytes(done, Some(total));
        }
    }

    /// Downloads the file of a copy and returns its SHA-256.
    pub(super) async fn get(
        &self,
        backup: &StoredBackup,
        target: std::fs::File,
        watch: &dyn ProgressSink,
    ) -> Result<String, CallError> {
        let what = format!("fetch backup {}", backup.manifest.name);
        let path = self.path(&[&backup.manifest.name, &backup.manifest.file])?;
        let response = self.store.get(&path).await;
        let response = response.map_err(|error| self.failed(&what, &error))?;
        let on_disk = |error: std::io::Error| {
            CallError::new(Fault::from_disk_error(&error), &what, THIS_MACHINE, error.to_string())
        };

        let total = response.meta.size;
        let mut parts = response.into_stream();
        let mut writer = Sha256Writer::new(target);
        let mut done = 0;
        while let Some(part) = parts.try_next().await.map_err(|error| self.failed(&what, &error))? {
            tokio::task::block_in_place(|| std::io::Write::write_all(&mut writer, &part)).map_err(on_disk)?;
            done += part.len() as u64;
            watch.bytes(done, Some(total));
        }

        let (file, digest) = writer.finish();
        tokio::task::block_in_place(|| file.sync_all()).map_err(on_disk)?;
        Ok(digest)
    }

    fn path(&self, below: &[&str]) -> Result<Path, CallError> {
        let full_path = [&[self.dir.as_str()], below].concat().join("/");
        Path::parse(&full_path).map_err(|error| self.failed("name a copy", &error.into()))
    }

    fn failed(&self, what: &str, error: &object_store::Error) -> CallError {
        let (fault, reason) = explain(error, &self.access);
        CallError::new(fault, what, &self.shown, reason)
    }

    fn broken(&self, what: &str, error: &std::io::Error) -> CallError {
        let (fault, reason) =
            explain(error.get_ref().map_or(error as &(dyn Error + 'static), |inner| inner), &self.access);
        CallError::new(fault, what, &self.shown, reason)
    }
}
