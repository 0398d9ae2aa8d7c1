//! A bucket of S3-compatible storage with copies of backups: `PREFIX/CLUSTER/BACKUP/` has the backup's file and its `manifest.json`, as
//! in the library. The manifest is uploaded last and deleted first: a folder without one is not a backup.

mod errors;

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt};
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::buffered::BufWriter;
use object_store::client::{HttpClient, HttpConnector};
use object_store::path::Path;
use object_store::{ClientOptions, ObjectMeta, ObjectStore, ObjectStoreExt, RetryConfig};
use reqwest::redirect::Policy;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use self::errors::explain;
use super::aws::{Access, AwsEnvironment, access};
use super::shelf::{LONGEST, MANIFEST, is_name, parse};
use super::take::to_json;
use crate::base::hash::Sha256Writer;
use crate::cluster::host::{OffSite, TlsFiles};
use crate::op::{CallError, Fault, Watch};
use crate::snapshot::off_site::newest_first;
use crate::snapshot::{Manifest, Shelf, StoredBackup};
use crate::transport::tls::{Protocol, Tls, install_provider, no_tls};

/// The size of a part in bytes. S3 takes 10,000 parts: 80 GB, more than any database of etcd.
const PART: usize = 8 << 20;
/// The number of parts that are sent in parallel.
const AT_ONCE: usize = 2;
/// The number of manifests that are read in parallel.
const MANIFESTS: usize = 16;
const CONNECT_BOUND: Duration = Duration::from_secs(5);
/// The longest silence of a server that has accepted a request.
const SILENCE: Duration = Duration::from_secs(60);
/// No retry starts after this time.
const RETRY_BOUND: Duration = Duration::from_secs(20);
const RETRIES: usize = 3;

/// The copies of one cluster in one bucket.
pub(super) struct ObjectBucket {
    store: Arc<AmazonS3>,
    /// `PREFIX/CLUSTER`.
    folder: String,
    /// The URL of `folder`, for messages.
    shown: String,
    access: Access,
}

/// The content of the cluster's folder.
#[derive(Default)]
pub(super) struct FolderListing {
    pub(super) shelf: Shelf,
    /// Files of copies without a manifest: the upload broke off, or is still running.
    pub(super) unfinished: Vec<ObjectMeta>,
}

impl ObjectBucket {
    /// Does not connect yet. `cluster` is the name of its folder in the library.
    pub(super) async fn open(place: &OffSite, cluster: &str) -> Result<Self, CallError> {
        let shown = format!("{}/{cluster}", place.to);
        let failed = |fault, why: String| CallError::new(fault, "use the copies", &place.to, why);
        let environment =
            AwsEnvironment { variable: &|name| std::env::var(name).ok(), home: etcetera::home_dir().ok() };
        let access = access(place, &environment).await.map_err(|why| failed(Fault::Auth, why))?;
        let client = client(place, &access).map_err(|why| failed(Fault::Tls, why))?;
        let mut builder = AmazonS3Builder::new()
            .with_bucket_name(place.bucket())
            .with_http_connector(StoreConnector(client))
            .with_retry(RetryConfig { max_retries: RETRIES, retry_timeout: RETRY_BOUND, ..RetryConfig::default() });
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
        let folder = [place.prefix(), cluster].join("/");
        Ok(Self { store: Arc::new(store), folder: folder.trim_start_matches('/').to_owned(), shown, access })
    }

    /// The source of the credentials, for messages.
    pub(super) fn access_from(&self) -> &str {
        &self.access.from
    }

    /// All copies, the newest first. A copy whose file does not have the size in its manifest counts as damaged.
    pub(super) async fn list(&self) -> Result<FolderListing, CallError> {
        let what = "list the copies";
        let mut folders: BTreeMap<String, Vec<ObjectMeta>> = BTreeMap::new();
        let folder = self.path(&[])?;
        let mut objects = self.store.list(Some(&folder));
        while let Some(object) = objects.try_next().await.map_err(|error| self.failed(what, &error))? {
            let inner = object.location.as_ref().strip_prefix(&format!("{}/", self.folder));
            if let Some((name, file)) = inner.and_then(|inner| inner.split_once('/'))
                && is_name(name)
                && !file.contains('/')
            {
                folders.entry(name.to_owned()).or_default().push(object);
            }
        }
        let is_manifest = |object: &ObjectMeta| object.location.filename() == Some(MANIFEST);
        let (whole, unfinished): (Vec<_>, Vec<_>) =
            folders.into_iter().partition(|(_, objects)| objects.iter().any(is_manifest));
        let read = whole.into_iter().map(|(name, objects)| async move {
            let found = self.manifest(&name).await?;
            Ok((name, objects, found))
        });
        let mut content = FolderListing {
            unfinished: unfinished.into_iter().flat_map(|(_, objects)| objects).collect(),
            ..FolderListing::default()
        };
        let mut read = futures_util::stream::iter(read).buffer_unordered(MANIFESTS);
        while let Some((name, objects, found)) = read.try_next().await? {
            match found {
                Some(Ok(manifest)) => {
                    let file = objects.iter().find(|object| object.location.filename() == Some(&manifest.file));
                    content.shelf.backups.push(self.kept(manifest, file.map(|object| object.size)));
                }
                Some(Err(why)) => content.shelf.broken.push((name, why)),
                // Removed meanwhile.
                None => {}
            }
        }
        newest_first(&mut content.shelf.backups);
        content.shelf.broken.sort();
        Ok(content)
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

    /// `None`: there is no such copy. An inner error: its manifest cannot be used.
    async fn manifest(&self, name: &str) -> Result<Option<Result<Manifest, String>>, CallError> {
        let what = format!("read the manifest of copy {name}");
        let place = format!("{}/{name}/{MANIFEST}", self.shown);
        let answer = match self.store.get(&self.path(&[name, MANIFEST])?).await {
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            answer => answer.map_err(|error| self.failed(&what, &error))?,
        };
        if answer.meta.size > LONGEST {
            return Ok(Some(Err(format!("{place} has {} bytes: no manifest", answer.meta.size))));
        }
        let text = answer.bytes().await.map_err(|error| self.failed(&what, &error))?;
        Ok(Some(parse(&text, name, &place)))
    }

    /// One whole copy; `None`: there is none with this name.
    pub(super) async fn find(&self, name: &str) -> Result<Option<StoredBackup>, CallError> {
        let what = format!("look at copy {name}");
        let useless = |why| CallError::new(Fault::Refused, &what, &self.shown, why);
        let Some(manifest) = self.manifest(name).await? else {
            return Ok(None);
        };
        let manifest = manifest.map_err(useless)?;
        let file = match self.store.head(&self.path(&[name, &manifest.file])?).await {
            Err(object_store::Error::NotFound { .. }) => None,
            answer => Some(answer.map_err(|error| self.failed(&what, &error))?.size),
        };
        let kept = self.kept(manifest, file);
        match &kept.manifest.damage {
            Some(damage) => Err(useless(damage.clone())),
            None => Ok(Some(kept)),
        }
    }

    /// Sends the file in parts and compares the digest of what was read before the upload is completed; then sends the manifest.
    pub(super) async fn put(
        &self,
        from: &std::path::Path,
        manifest: &Manifest,
        watch: &dyn Watch,
    ) -> Result<(), CallError> {
        let what = format!("copy backup {}", manifest.name);
        let known = super::stored_sha256(manifest);
        let path = self.path(&[&manifest.name, &manifest.file])?;
        let store: Arc<dyn ObjectStore> = self.store.clone();
        let mut goal = BufWriter::with_capacity(store, path, PART).with_max_concurrency(AT_ONCE);
        match self.upload(from, manifest.stored_size(), &mut goal, watch).await {
            Ok(digest) if digest == *known => {
                goal.shutdown().await.map_err(|error| self.broken(&what, &error))?;
            }
            ended => {
                // Parts that have arrived would be charged.
                let _ = goal.abort().await;
                let digest = ended?;
                let why = format!("its SHA-256 is {digest}, not {known}: it is damaged here, and was not copied");
                return Err(CallError::new(Fault::Refused, what, from.display().to_string(), why));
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
        watch: &dyn Watch,
    ) -> Result<String, CallError> {
        let unread = |error: std::io::Error| super::unreadable(from, error);
        let mut source = tokio::fs::File::open(from).await.map_err(unread)?;
        let mut digest = Sha256Writer::new(std::io::sink());
        let (mut buffer, mut done) = (vec![0; 1 << 20], 0);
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
        kept: &StoredBackup,
        goal: std::fs::File,
        watch: &dyn Watch,
    ) -> Result<String, CallError> {
        let what = format!("fetch backup {}", kept.manifest.name);
        let path = self.path(&[&kept.manifest.name, &kept.manifest.file])?;
        let answer = self.store.get(&path).await;
        let answer = answer.map_err(|error| self.failed(&what, &error))?;
        let on_disk =
            |error: std::io::Error| CallError::new(Fault::of_disk(&error), &what, "this machine", error.to_string());
        let total = answer.meta.size;
        let mut parts = answer.into_stream();
        let (mut goal, mut done) = (Sha256Writer::new(goal), 0);
        while let Some(part) = parts.try_next().await.map_err(|error| self.failed(&what, &error))? {
            tokio::task::block_in_place(|| std::io::Write::write_all(&mut goal, &part)).map_err(on_disk)?;
            done += part.len() as u64;
            watch.bytes(done, Some(total));
        }
        let (file, digest) = goal.finish();
        tokio::task::block_in_place(|| file.sync_all()).map_err(on_disk)?;
        Ok(digest)
    }

    /// Deletes the manifest first: the remains of a failure are then not taken for a backup.
    pub(super) async fn remove(&self, manifest: &Manifest) -> Result<(), CallError> {
        for file in [MANIFEST, &manifest.file] {
            self.delete(&self.path(&[&manifest.name, file])?).await?;
        }
        Ok(())
    }

    pub(super) async fn delete(&self, path: &Path) -> Result<(), CallError> {
        match self.store.delete(path).await {
            Err(object_store::Error::NotFound { .. }) => Ok(()),
            ended => ended.map_err(|error| self.failed("remove a copy", &error)),
        }
    }

    /// Writes a few bytes, reads them back and removes them.
    pub(super) async fn try_out(&self) -> Result<(), CallError> {
        let what = "write, read and remove a file";
        let path = self.path(&[&format!(".try-{}", std::process::id())])?;
        let text: &[u8] = b"etcdops config check\n";
        let trial = async {
            self.store.put(&path, text.to_vec().into()).await?;
            let back = self.store.get(&path).await?.bytes().await?;
            self.store.delete(&path).await?;
            Ok(back == text)
        };
        match trial.await {
            Ok(true) => Ok(()),
            Ok(false) => {
                let why = "what comes back is not what was written";
                Err(CallError::new(Fault::Garbage, what, &self.shown, why))
            }
            Err(error) => Err(self.failed(what, &error)),
        }
    }

    fn path(&self, below: &[&str]) -> Result<Path, CallError> {
        let whole = [&[self.folder.as_str()], below].concat().join("/");
        Path::parse(&whole).map_err(|error| self.failed("name a copy", &error.into()))
    }

    fn failed(&self, what: &str, error: &object_store::Error) -> CallError {
        let (fault, why) = explain(error, &self.access);
        CallError::new(fault, what, &self.shown, why)
    }

    fn broken(&self, what: &str, error: &std::io::Error) -> CallError {
        let (fault, why) =
            explain(error.get_ref().map_or(error as &(dyn Error + 'static), |inner| inner), &self.access);
        CallError::new(fault, what, &self.shown, why)
    }
}

/// Gives the store our own HTTP client.
#[derive(Debug)]
struct StoreConnector(reqwest::Client);

impl HttpConnector for StoreConnector {
    fn connect(&self, _options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.0.clone()))
    }
}

/// The proxy of this machine's environment applies, as with other tools of object storage.
fn client(place: &OffSite, access: &Access) -> Result<reqwest::Client, String> {
    install_provider();
    let is_plain = access.endpoint.as_ref().is_some_and(|endpoint| endpoint.starts_with("http://"));
    let config = if is_plain {
        no_tls()
    } else {
        let files = TlsFiles { ca: place.ca.clone(), ..TlsFiles::default() };
        let tls = Tls::load(&files).and_then(|tls| tls.config(Protocol::Http1));
        Arc::unwrap_or_clone(tls.map_err(|error| error.to_string())?)
    };
    let builder = reqwest::Client::builder()
        .http1_only()
        .redirect(Policy::none())
        .user_agent("etcdops")
        .connect_timeout(CONNECT_BOUND)
        .read_timeout(SILENCE)
        .tls_backend_preconfigured(config);
    builder.build().map_err(|error| error.to_string())
}
