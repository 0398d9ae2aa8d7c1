//! The settings of the AWS tools for a bucket: environment variables, `~/.aws/credentials` and `~/.aws/config`.

mod context;
mod credentials;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::sync::Arc;

use reqsign_aws_v4::{Profile, SharedConfig};
use reqsign_core::{Context, StaticEnv};

pub(super) use self::context::load_tls_config;
use self::context::{CredentialClient, build_context};
use self::credentials::{Credentials, Resolver};
use crate::cluster::host::OffSite;
use crate::cluster::url_policy::UrlPolicy;

/// The settings with which a bucket is accessed.
#[derive(Debug)]
pub(super) struct Access {
    pub(super) credentials: Arc<Credentials>,
    /// The source of the credentials, for messages.
    pub(super) from: String,
    pub(super) region: Option<String>,
    /// With virtual-hosted addressing, its host name includes the bucket.
    pub(super) endpoint: Option<String>,
    /// `None`: the system's CAs.
    pub(super) ca: Option<PathBuf>,
    /// The bucket is part of the host name, not of the path.
    pub(super) virtual_hosted: bool,
    /// Uploads carry a SHA-256 checksum.
    pub(super) checksums: bool,
}

impl Access {
    /// Moves the bucket into the host name. An endpoint with an IP address keeps path-style addressing.
    fn use_virtual_host(&mut self, bucket: &str) {
        if let Some(endpoint) = &mut self.endpoint {
            let Ok(mut url) = url::Url::parse(endpoint) else { return };
            let Some(host) = url.domain().map(|domain| format!("{bucket}.{domain}")) else { return };
            if url.set_host(Some(&host)).is_err() {
                return;
            }
            url.as_str().trim_end_matches('/').clone_into(endpoint);
        }
        self.virtual_hosted = true;
    }
}

/// The `AWS_*` variables and the home directory of this process.
pub(super) fn read_environment() -> StaticEnv {
    let variables = std::env::vars_os();
    let variables = variables.filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    StaticEnv {
        home_dir: etcetera::home_dir().ok(),
        envs: variables.filter(|(name, _)| name.starts_with("AWS_")).collect(),
    }
}

/// Resolves the settings and credentials for a bucket. Settings in the inventory take precedence.
pub(super) async fn resolve_access(place: &OffSite, mut environment: StaticEnv) -> Result<Access, String> {
    environment.envs.retain(|_, value| !value.is_empty());
    let in_variable = ["AWS_PROFILE", "AWS_DEFAULT_PROFILE"].into_iter().find_map(|name| environment.envs.get(name));
    let name = place.profile.as_ref().or(in_variable).map_or("default", String::as_str).to_owned();
    // The library finds the endpoint of STS through this variable.
    environment.envs.insert("AWS_PROFILE".to_owned(), name.clone());

    let context = build_context(environment);
    let profile = load_profile(&context, &name).await?;
    let variable_or_setting = |variable, key| context.env_var(variable).or_else(|| read_setting(&profile, key));
    let region = place.region.clone().or_else(|| profile.region().map(str::to_owned));
    let region = region.filter(|region| !region.is_empty());
    let ca_bundle = variable_or_setting("AWS_CA_BUNDLE", "ca_bundle").map(PathBuf::from);
    let checksums = variable_or_setting("AWS_REQUEST_CHECKSUM_CALCULATION", "request_checksum_calculation");

    let endpoint = find_endpoint(place, &context, &profile).await?;
    if let Some(endpoint) = endpoint.as_ref().filter(|url| !UrlPolicy::of_bucket(place).accepts(url)) {
        return Err(format!(
            "the inventory names a `ca`, but the endpoint {endpoint} of the AWS settings does not use TLS; set `endpoint` in the inventory"
        ));
    }

    let context = context.with_http_send(CredentialClient { ca: ca_bundle.clone() });
    let resolver = Resolver::new(context, place, &profile, region.clone()).await?;
    let mut access = Access {
        from: resolver.describe_source(),
        credentials: Arc::new(Credentials::load(resolver).await?),
        region,
        endpoint,
        ca: place.ca.clone().or(ca_bundle),
        virtual_hosted: false,
        checksums: !checksums.is_some_and(|when| when.eq_ignore_ascii_case("when_required")),
    };
    if read_s3_setting(&profile, "addressing_style").is_some_and(|style| style == "virtual") {
        access.use_virtual_host(place.bucket());
    }
    Ok(access)
}

fn locate_config_file(context: &Context) -> String {
    context.env_var("AWS_CONFIG_FILE").unwrap_or_else(|| "~/.aws/config".to_owned())
}

/// A profile that neither file has is empty.
async fn load_profile(context: &Context, name: &str) -> Result<Profile, String> {
    let files = SharedConfig::new().with_profile(name);

    // The library's errors name a line but no file, so the config file is read alone first.
    let config = files.clone().with_credentials_file("").load(context).await;
    config.map_err(|error| format!("{}: {error}", locate_config_file(context)))?;

    let path = context.env_var("AWS_SHARED_CREDENTIALS_FILE").unwrap_or_else(|| "~/.aws/credentials".to_owned());
    files.load(context).await.map_err(|error| format!("{path}: {error}"))
}

fn read_setting(profile: &Profile, key: &str) -> Option<String> {
    profile.get(key).filter(|value| !value.is_empty()).map(str::to_owned)
}

/// A setting that is indented below `s3 =`.
fn read_s3_setting(section: &Profile, key: &str) -> Option<String> {
    let mut settings = section.get("s3")?.lines().filter_map(|line| line.split_once('='));
    let (_, value) = settings.find(|(name, _)| name.trim().eq_ignore_ascii_case(key))?;
    Some(value.trim().to_owned()).filter(|value| !value.is_empty())
}

/// `None`: AWS.
async fn find_endpoint(place: &OffSite, context: &Context, profile: &Profile) -> Result<Option<String>, String> {
    let in_variable = context.env_var("AWS_ENDPOINT_URL_S3").or_else(|| context.env_var("AWS_ENDPOINT_URL"));
    if let Some(endpoint) = place.endpoint.clone().or(in_variable) {
        return Ok(Some(endpoint));
    }
    if let Some(services) = read_setting(profile, "services")
        && let Some(endpoint) = find_service_endpoint(context, &services).await?
    {
        return Ok(Some(endpoint));
    }
    Ok(read_setting(profile, "endpoint_url"))
}

/// The S3 endpoint in the section `[services NAME]`. A missing section is an error, because requests would go to another
/// server.
async fn find_service_endpoint(context: &Context, name: &str) -> Result<Option<String>, String> {
    let path = locate_config_file(context);
    let text = context.file_read_as_string(&context.expand_home_dir(&path).unwrap_or_default()).await;
    let text = text.unwrap_or_default();
    let mut headers = text.lines().filter_map(|line| line.strip_prefix('[')?.split_once(']'));
    if !headers.any(|(header, _)| header.split_whitespace().eq(["services", name])) {
        return Err(format!("the profile has `services = {name}`, but {path} has no section [services {name}]"));
    }

    // The library returns only profiles. In a credentials file, every section is one.
    let files = SharedConfig::new().with_credentials_file(&path).with_profile(format!("services {name}"));
    let section = files.load(context).await.map_err(|error| format!("{path}: {error}"))?;
    Ok(read_s3_setting(&section, "endpoint_url"))
}
