//! Selects the source of the credentials for a bucket, and renews them before they expire.
//!
//! `reqsign` implements each source. Its default chain is not used, because that discards the errors of a source and goes
//! on to the metadata services.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use object_store::CredentialProvider;
use object_store::aws::AwsCredential;
use reqsign_aws_v4::{
    AssumeRoleCredentialProvider, AssumeRoleWithWebIdentityCredentialProvider, Credential, ECSCredentialProvider,
    EnvCredentialProvider, IMDSv2CredentialProvider, ProcessCredentialProvider, Profile, ProfileCredentialProvider,
    RequestSigner, SSOCredentialProvider, StaticCredentialProvider,
};
use reqsign_core::time::Timestamp;
use reqsign_core::{Context, Error, ProvideCredential, Signer, SigningCredential};
use tokio::sync::Mutex;

use super::context::ShellCommand;
use super::{load_profile, read_setting};
use crate::base::secret::{Secret, register};
use crate::cluster::host::OffSite;
use crate::transport::error_chain;

const MISSING_HINT: &str = "put them into ~/.aws/credentials (`aws configure` does), or set $AWS_ACCESS_KEY_ID and \
    $AWS_SECRET_ACCESS_KEY, or allow the machine's role with `instance_role: true`";
/// The name under which CloudTrail shows an assumed role, unless the profile sets one.
const SESSION_NAME: &str = "etcdops";
/// The shortest time between two renewals. A source may return the same credentials until they have expired.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(10);

/// The origin of the first credentials, before any role is assumed.
#[derive(Debug, PartialEq, Eq)]
enum Source {
    Variables,
    /// The keys in the profile with this name.
    Keys(String),
    Process(String),
    /// The single sign-on of the profile with this name.
    SingleSignOn(String),
    WebIdentity {
        role: String,
        token_file: String,
        session_name: Option<String>,
    },
    /// The metadata service of the container or the machine.
    Metadata,
}

/// Obtains the credentials for one bucket.
#[derive(Debug)]
pub(super) struct Resolver {
    context: Context,
    region: String,
    profile_name: String,
    source: Source,
    /// The profiles whose roles are assumed, from the last to the first.
    roles: Vec<Profile>,
}

impl Resolver {
    /// Selects the source, without sending a request.
    pub(super) async fn new(
        context: Context,
        place: &OffSite,
        profile: &Profile,
        region: Option<String>,
    ) -> Result<Self, String> {
        let mut roles = Vec::new();
        let source = select_source(&context, place, profile, &mut roles).await?;

        // A machine's role may have far more permissions than the operator meant to use for backups.
        if source == Source::Metadata && !place.instance_role {
            return Err(format!(
                "profile {} needs the metadata service; to allow that, set `instance_role: true` and `profile` in `copies`",
                profile.name()
            ));
        }

        let region = region.unwrap_or_else(|| "us-east-1".to_owned());
        Ok(Self { context, region, profile_name: profile.name().to_owned(), source, roles })
    }

    pub(super) fn describe_source(&self) -> String {
        match &self.source {
            Source::Variables if self.roles.is_empty() => "$AWS_ACCESS_KEY_ID".to_owned(),
            Source::Metadata if self.roles.is_empty() => "the role of this machine".to_owned(),
            Source::WebIdentity { token_file, .. } if self.roles.is_empty() => format!("the token in {token_file}"),
            _ => format!("profile {}", self.profile_name),
        }
    }

    async fn resolve(&self) -> Result<Credential, String> {
        let resolved = async {
            let mut credential = hide_secrets(Box::pin(self.query_source()).await?)?;
            for role in self.roles.iter().rev() {
                credential = hide_secrets(Box::pin(self.assume_role(role, &credential)).await?)?;
            }
            Ok(credential)
        };

        resolved.await.map_err(|error: Error| {
            let mut causes: Vec<String> = error_chain(&error).map(ToString::to_string).collect();
            causes.dedup();
            format!("failed to get credentials from {}: {}", self.describe_source(), causes.join(": "))
        })
    }

    async fn query_source(&self) -> reqsign_core::Result<Option<Credential>> {
        let context = &self.context;
        match &self.source {
            Source::Variables => EnvCredentialProvider::new().provide_credential(context).await,
            Source::Keys(name) => ProfileCredentialProvider::new().with_profile(name).provide_credential(context).await,
            Source::Process(command) => {
                let context = context.clone().with_command_execute(ShellCommand(command.clone()));
                ProcessCredentialProvider::new().with_command("sh").provide_credential(&context).await
            }
            Source::SingleSignOn(name) => {
                SSOCredentialProvider::new().with_profile(name).provide_credential(context).await
            }
            Source::WebIdentity { role, token_file, session_name } => {
                let provider = AssumeRoleWithWebIdentityCredentialProvider::new()
                    .with_role_arn(role)
                    .with_web_identity_token_file(token_file)
                    .with_role_session_name(session_name.clone().unwrap_or_else(|| SESSION_NAME.to_owned()))
                    .with_region(self.region.clone())
                    .with_regional_sts_endpoint();
                provider.provide_credential(context).await
            }
            Source::Metadata => query_metadata_service(context).await,
        }
    }

    async fn assume_role(&self, role: &Profile, source: &Credential) -> reqsign_core::Result<Option<Credential>> {
        let mut keys = StaticCredentialProvider::new(&source.access_key_id, &source.secret_access_key);
        if let Some(token) = &source.session_token {
            keys = keys.with_session_token(token);
        }
        let signer = Signer::new(self.context.clone(), keys, RequestSigner::new("sts", &self.region));

        let session_name = read_setting(role, "role_session_name").unwrap_or_else(|| SESSION_NAME.to_owned());
        let mut provider =
            AssumeRoleCredentialProvider::new(read_setting(role, "role_arn").unwrap_or_default(), signer)
                .with_role_session_name(session_name)
                .with_region(self.region.clone())
                .with_regional_sts_endpoint();
        if let Some(id) = read_setting(role, "external_id") {
            provider = provider.with_external_id(id);
        }
        provider.provide_credential(&self.context).await
    }
}

/// Adds the roles between the source and `profile` to `roles`. A profile in the inventory takes precedence over variables,
/// as `--profile` does.
async fn select_source(
    context: &Context,
    place: &OffSite,
    profile: &Profile,
    roles: &mut Vec<Profile>,
) -> Result<Source, String> {
    let is_named = place.profile.is_some();
    if place.instance_role && !(is_named && has_role(profile)) {
        return Ok(Source::Metadata);
    }
    let has_variables =
        context.env_var("AWS_ACCESS_KEY_ID").is_some() && context.env_var("AWS_SECRET_ACCESS_KEY").is_some();
    if has_variables && !is_named {
        return Ok(Source::Variables);
    }
    if let Some(source) = follow_roles(context, profile.clone(), roles).await? {
        return Ok(source);
    }

    if let (false, Some(role), Some(token_file)) =
        (is_named, context.env_var("AWS_ROLE_ARN"), context.env_var("AWS_WEB_IDENTITY_TOKEN_FILE"))
    {
        return Ok(Source::WebIdentity { role, token_file, session_name: context.env_var("AWS_ROLE_SESSION_NAME") });
    }
    Err(match profile.name() {
        "default" => format!("there are no credentials: {MISSING_HINT}"),
        name => format!("the files of the AWS tools have no credentials for profile {name}: {MISSING_HINT}"),
    })
}

/// Follows `source_profile` to the first credentials. `None`: the profile has neither a role nor credentials.
async fn follow_roles(
    context: &Context,
    mut profile: Profile,
    roles: &mut Vec<Profile>,
) -> Result<Option<Source>, String> {
    // As in the AWS CLI, the keys of a source profile take precedence over its role. A profile can thus be its own source.
    while has_role(&profile) && (roles.is_empty() || !has_keys(&profile)) {
        let name = profile.name().to_owned();
        if roles.iter().any(|role| role.name() == name) {
            return Err(format!("the `source_profile` of profile {name} leads back to {name}"));
        }
        if read_setting(&profile, "mfa_serial").is_some() {
            return Err(format!(
                "profile {name} needs an MFA code: name a `profile` with the line `credential_process = aws configure \
                 export-credentials --profile {name}`"
            ));
        }
        roles.push(profile.clone());

        let Some(source_name) = read_setting(&profile, "source_profile") else {
            return match profile.get("credential_source").unwrap_or_default() {
                "Environment" => Ok(Some(Source::Variables)),
                "Ec2InstanceMetadata" | "EcsContainer" => Ok(Some(Source::Metadata)),
                other => Err(format!("profile {name} has the unsupported `credential_source` {other}")),
            };
        };
        profile = load_profile(context, &source_name).await?;
    }

    match (find_own_source(&profile), roles.last()) {
        (None, Some(role)) => {
            Err(format!("profile {}, the `source_profile` of {}, has no credentials", profile.name(), role.name()))
        }
        (source, _) => Ok(source),
    }
}

fn find_own_source(profile: &Profile) -> Option<Source> {
    let setting = |key| read_setting(profile, key);
    if has_keys(profile) {
        return Some(Source::Keys(profile.name().to_owned()));
    }
    if let Some(command) = setting("credential_process") {
        return Some(Source::Process(command));
    }
    if setting("sso_session").is_some() || setting("sso_start_url").is_some() {
        return Some(Source::SingleSignOn(profile.name().to_owned()));
    }
    Some(Source::WebIdentity {
        role: setting("role_arn")?,
        token_file: setting("web_identity_token_file")?,
        session_name: setting("role_session_name"),
    })
}

fn has_keys(profile: &Profile) -> bool {
    read_setting(profile, "aws_access_key_id").is_some() && read_setting(profile, "aws_secret_access_key").is_some()
}

/// Whether the profile assumes a role with other credentials.
fn has_role(profile: &Profile) -> bool {
    let has = |key| read_setting(profile, key).is_some();
    has("role_arn") && (has("source_profile") || has("credential_source"))
}

async fn query_metadata_service(context: &Context) -> reqsign_core::Result<Option<Credential>> {
    let container = ["AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"];
    if container.iter().any(|name| context.env_var(name).is_some()) {
        return ECSCredentialProvider::new().provide_credential(context).await;
    }

    let mut provider = IMDSv2CredentialProvider::new();
    if let Some(endpoint) = context.env_var("AWS_EC2_METADATA_SERVICE_ENDPOINT") {
        provider = provider.with_endpoint(endpoint.trim_end_matches('/'));
    }
    provider.provide_credential(context).await
}

/// Hides the secrets in everything that is shown or recorded from now on.
fn hide_secrets(found: Option<Credential>) -> reqsign_core::Result<Credential> {
    let mut credential = found.ok_or_else(|| Error::config_invalid("its source has none"))?;
    credential.session_token.take_if(|token| token.is_empty());

    register(None, &Secret::new(credential.secret_access_key.clone()));
    if let Some(token) = &credential.session_token {
        register(None, &Secret::new(token.clone()));
    }
    Ok(credential)
}

/// The current credentials. Those of a role last for an hour, and a sync may take longer.
#[derive(Debug)]
pub(in crate::procedures::backup::store) struct Credentials {
    resolver: Resolver,
    current: Mutex<Loaded>,
}

#[derive(Debug)]
struct Loaded {
    credential: Credential,
    /// The last attempt to renew it.
    renewed: Option<Instant>,
}

impl Credentials {
    pub(super) async fn load(resolver: Resolver) -> Result<Self, String> {
        let credential = Box::pin(resolver.resolve()).await?;
        Ok(Self { resolver, current: Mutex::new(Loaded { credential, renewed: None }) })
    }

    pub(super) async fn renew_if_due(&self) -> Result<AwsCredential, String> {
        let mut current = self.current.lock().await;

        let may_renew = current.renewed.is_none_or(|renewed| renewed.elapsed() > RENEWAL_INTERVAL);
        if may_renew && !current.credential.is_valid() {
            current.renewed = Some(Instant::now());
            match Box::pin(self.resolver.resolve()).await {
                Ok(credential) => current.credential = credential,
                // Renewal begins two minutes early, so a later request can try again.
                Err(_) if current.credential.is_valid_at(Timestamp::now()) => {}
                Err(reason) => return Err(reason),
            }
        }

        let Credential { access_key_id, secret_access_key, session_token, .. } = current.credential.clone();
        Ok(AwsCredential { key_id: access_key_id, secret_key: secret_access_key, token: session_token })
    }
}

impl CredentialProvider for Credentials {
    type Credential = AwsCredential;

    fn get_credential<'own, 'future>(&'own self) -> BoxFuture<'future, object_store::Result<Arc<AwsCredential>>>
    where
        'own: 'future,
        Self: 'future,
    {
        Box::pin(async move {
            let credential = self.renew_if_due().await.map(Arc::new);
            credential.map_err(|reason| object_store::Error::Generic { store: "S3", source: reason.into() })
        })
    }
}
