//! Gives `reqsign` access to files, processes, HTTP and ring.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use reqsign_core::crypto::CryptoProvider;
use reqsign_core::{CommandExecute, CommandOutput, Context, Error, FileRead, HttpSend, Result, StaticEnv};
use reqwest::redirect::Policy;
use ring::{digest, hmac};

use crate::cluster::host::TlsFiles;
use crate::transport::process;
use crate::transport::tls::{Protocol, Tls, config_for_plain_http, install_provider};

/// The longest time that a `credential_process` may take.
const PROCESS_TIMEOUT: Duration = Duration::from_secs(60);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

/// A context that can neither send requests nor start processes yet.
pub(super) fn build_context(environment: StaticEnv) -> Context {
    Context::new().with_env(environment).with_file_read(Files).with_crypto(Ring)
}

/// The TLS settings for requests to `url`. `None` is a URL of AWS.
pub(in crate::procedures::backup::store) fn load_tls_config(
    url: Option<&str>,
    ca: Option<&Path>,
) -> std::result::Result<rustls::ClientConfig, String> {
    install_provider();
    if url.is_some_and(|url| url.starts_with("http://")) {
        return Ok(config_for_plain_http());
    }

    let files = TlsFiles { ca: ca.map(Path::to_owned), ..TlsFiles::default() };
    let tls = Tls::load(&files).and_then(|tls| tls.config(Protocol::Http1));
    tls.map(Arc::unwrap_or_clone).map_err(|error| error.to_string())
}

#[derive(Debug)]
struct Files;

impl FileRead for Files {
    async fn file_read(&self, path: &str) -> Result<Vec<u8>> {
        let text = tokio::fs::read_to_string(path).await;
        let text = text.map_err(|error| Error::config_invalid(format!("{path}: {error}")))?;
        Ok(unindent_sections(&text).into_bytes())
    }
}

/// Moves the settings of each section to the left margin. The AWS CLI accepts indented settings, but `reqsign` does not.
/// A file without sections, such as a token, stays as it is.
fn unindent_sections(text: &str) -> String {
    let mut result = String::new();
    // The indentation of the first setting in the section, once it is known.
    let mut margin = Some(0);

    for line in text.split_inclusive('\n') {
        let content = line.trim_start_matches([' ', '\t']);
        let indentation = line.len() - content.len();
        if content.starts_with('[') {
            margin = None;
            result.push_str(content);
        } else if content.trim().is_empty() || content.starts_with(['#', ';']) {
            result.push_str(line);
        } else {
            let margin = *margin.get_or_insert(indentation);
            result.push_str(&line[margin.min(indentation)..]);
        }
    }
    result
}

/// Runs the `credential_process` of a profile with `sh`. The library's own splitting of the command knows neither single
/// quotes nor `~`.
#[derive(Debug)]
pub(super) struct ShellCommand(pub(super) String);

impl CommandExecute for ShellCommand {
    async fn command_execute<'a>(&'a self, _program: &'a str, _args: &'a [&'a str]) -> Result<CommandOutput> {
        let failed = |reason: &str| Error::unexpected(format!("its `credential_process` failed: {reason}"));
        let ended = process::run(&["sh", "-c", &self.0], &[], PROCESS_TIMEOUT).await;
        let ended = ended.map_err(|error| failed(&error.to_string()))?;
        if ended.code != Some(0) {
            return Err(failed(ended.stderr.trim()));
        }
        Ok(CommandOutput { status: 0, stdout: ended.stdout.into_bytes(), stderr: Vec::new() })
    }
}

/// Sends the requests to STS, single sign-on and metadata services.
#[derive(Debug)]
pub(super) struct CredentialClient {
    /// `None`: the system's CAs.
    pub(super) ca: Option<PathBuf>,
}

impl HttpSend for CredentialClient {
    async fn http_send(&self, request: http::Request<Bytes>) -> Result<http::Response<Bytes>> {
        let tls = load_tls_config(Some(&request.uri().to_string()), self.ca.as_deref());
        let builder = reqwest::Client::builder()
            .tls_backend_preconfigured(tls.map_err(Error::config_invalid)?)
            .http1_only()
            .redirect(Policy::none())
            .connect_timeout(CONNECT_TIMEOUT)
            .timeout(REQUEST_TIMEOUT);

        let server = request.uri().authority().map_or_default(ToString::to_string);
        let exchange = async {
            let response = builder.build()?.execute(request.try_into()?).await?;
            let status = response.status();
            let mut received = http::Response::new(response.bytes().await?);
            *received.status_mut() = status;
            Ok(received)
        };
        // The URL may contain a token.
        Box::pin(exchange).await.map_err(|error: reqwest::Error| {
            Error::unexpected(format!("no response from {server}")).with_source(error.without_url())
        })
    }
}

/// SHA-1 only names the files in which the AWS CLI caches a single sign-on.
#[derive(Debug)]
struct Ring;

impl CryptoProvider for Ring {
    fn sha1(&self, input: &[u8]) -> Result<[u8; 20]> {
        copy_digest(digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, input).as_ref())
    }

    fn sha256(&self, input: &[u8]) -> Result<[u8; 32]> {
        copy_digest(digest::digest(&digest::SHA256, input).as_ref())
    }

    fn hmac_sha1(&self, key: &[u8], input: &[u8]) -> Result<[u8; 20]> {
        copy_digest(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, key), input).as_ref())
    }

    fn hmac_sha256(&self, key: &[u8], input: &[u8]) -> Result<[u8; 32]> {
        copy_digest(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), input).as_ref())
    }
}

fn copy_digest<const LENGTH: usize>(digest: &[u8]) -> Result<[u8; LENGTH]> {
    digest.try_into().map_err(|_| Error::unexpected("the digest has the wrong length"))
}
