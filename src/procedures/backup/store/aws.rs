//! Credentials and settings of the AWS tools: environment variables, `~/.aws/credentials` and `~/.aws/config`.

use std::path::PathBuf;
use std::time::Duration;

use serde::Deserialize;

use crate::base::secret::{Secret, register};
use crate::cluster::host::OffSite;
use crate::cluster::url_policy::UrlPolicy;
use crate::transport::process;

/// The longest time that a `credential_process` may take.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The advice if credentials are missing.
const CREDENTIALS_HINT: &str =
    "put them into ~/.aws/credentials (`aws configure` does), or set $AWS_ACCESS_KEY_ID and $AWS_SECRET_ACCESS_KEY";

/// An access key with its secret.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Key {
    #[serde(rename = "AccessKeyId")]
    pub(super) id: String,
    #[serde(rename = "SecretAccessKey")]
    pub(super) secret: Secret<String>,
    #[serde(rename = "SessionToken", default)]
    pub(super) token: Option<Secret<String>>,
}

impl Key {
    fn of([id, secret, token]: [Option<String>; 3]) -> Option<Self> {
        Some(Self { id: id?, secret: Secret::new(secret?), token: token.map(Secret::new) })
    }
}

/// The settings with which a bucket is accessed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Access {
    /// `None`: the role of this machine, which its metadata service provides.
    pub(super) key: Option<Key>,
    pub(super) region: Option<String>,
    /// With virtual-hosted addressing, its host name includes the bucket.
    pub(super) endpoint: Option<String>,
    /// The bucket is part of the host name, not of the path.
    pub(super) virtual_hosted: bool,
    /// Uploads carry a SHA-256 checksum.
    pub(super) checksums: bool,
    /// The source of the key, for messages.
    pub(super) from: String,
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

/// The environment from which the AWS tools take their settings.
pub(super) struct AwsEnvironment<'a> {
    pub(super) variable: &'a (dyn Fn(&str) -> Option<String> + Sync),
    pub(super) home: Option<PathBuf>,
}

impl AwsEnvironment<'_> {
    fn variable(&self, name: &str) -> Option<String> {
        (self.variable)(name).filter(|value| !value.is_empty())
    }

    /// Content and path of the file that the variable names, or else of the file with this name in `~/.aws`.
    fn file(&self, variable: &str, name: &str) -> Option<(String, String)> {
        let own = || Some(self.home.as_ref()?.join(".aws").join(name));
        let path = self.variable(variable).map(PathBuf::from).or_else(own)?;
        Some((std::fs::read_to_string(&path).ok()?, path.display().to_string()))
    }
}

/// The settings for a bucket. Those in the inventory win; a profile that it names wins over credentials in variables, as `--profile`
/// does.
pub(super) async fn access(place: &OffSite, environment: &AwsEnvironment<'_>) -> Result<Access, String> {
    let variable = |name: &str| environment.variable(name);
    let named = place.profile.clone().or_else(|| variable("AWS_PROFILE"));
    let profile = named.clone().unwrap_or_else(|| "default".to_owned());

    let credentials = environment.file("AWS_SHARED_CREDENTIALS_FILE", "credentials");
    let config = environment.file("AWS_CONFIG_FILE", "config");
    let mut sections = Vec::new();
    if let Some((text, path)) = &credentials
        && let Some(own) = section(text, &profile)
    {
        sections.push((own, path));
    }
    if let Some((text, path)) = &config {
        let mut own = section(text, &format!("profile {profile}"));
        if own.is_none() && profile == "default" {
            own = section(text, &profile);
        }
        if let Some(own) = own {
            sections.push((own, path));
        }
    }
    let value = |name: &str| sections.iter().find_map(|(section, _)| section.get(name));

    let configured =
        place.endpoint.clone().or_else(|| variable("AWS_ENDPOINT_URL_S3").or_else(|| variable("AWS_ENDPOINT_URL")));
    let endpoint = match (configured, value("services")) {
        (None, Some(services)) => service_endpoint(config.as_ref(), &services)?,
        (configured, _) => configured,
    };

    let checksums = variable("AWS_REQUEST_CHECKSUM_CALCULATION").or_else(|| value("request_checksum_calculation"));
    let mut access = Access {
        region: place
            .region
            .clone()
            .or_else(|| variable("AWS_REGION").or_else(|| variable("AWS_DEFAULT_REGION")))
            .or_else(|| value("region")),
        endpoint: endpoint.or_else(|| value("endpoint_url")),
        checksums: !checksums.is_some_and(|when| when.eq_ignore_ascii_case("when_required")),
        ..Access::default()
    };
    if let Some(endpoint) = access.endpoint.as_ref().filter(|url| !UrlPolicy::of_bucket(place).accepts(url)) {
        return Err(format!(
            "the inventory names a `ca`, but the endpoint {endpoint} of the AWS settings does not use TLS; set `endpoint` in the inventory"
        ));
    }
    if value("s3.addressing_style").is_some_and(|style| style == "virtual") {
        access.use_virtual_host(place.bucket());
    }

    if place.instance_role {
        "the role of this machine".clone_into(&mut access.from);
        return Ok(access);
    }

    let variables = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];
    if place.profile.is_none()
        && let Some(key) = Key::of(variables.map(variable))
    {
        "$AWS_ACCESS_KEY_ID".clone_into(&mut access.from);
        access.key = Some(registered(key));
        return Ok(access);
    }

    for (section, path) in &sections {
        access.from = format!("profile {profile} in {path}");
        if let Some(key) = section.key(&access.from).await? {
            access.key = Some(registered(key));
            return Ok(access);
        }
    }

    let is_set = |name: &&str| value(name).is_some();
    Err(if ["role_arn", "sso_session", "sso_start_url"].iter().any(is_set) {
        format!(
            "{} has a role or a single sign-on, which the AWS tools resolve: name a `profile` with the line `credential_process = aws \
             configure export-credentials --profile {profile}`",
            access.from
        )
    } else if let Some(named) = named {
        format!("the files of the AWS tools have no credentials for profile {named}: {CREDENTIALS_HINT}")
    } else {
        format!("there are no credentials: {CREDENTIALS_HINT}")
    })
}

/// The S3 endpoint in the section `[services NAME]`. A missing section is an error, because requests would go to another server.
fn service_endpoint(config: Option<&(String, String)>, name: &str) -> Result<Option<String>, String> {
    let path = config.map_or("the AWS config file", |(_, path)| path);
    let services = config.and_then(|(text, _)| section(text, &format!("services {name}")));
    let services = services
        .ok_or_else(|| format!("the profile has `services = {name}`, but {path} has no section [services {name}]"))?;
    Ok(services.get("s3.endpoint_url"))
}

/// Hides the secrets of the key in everything that is shown or recorded from now on.
fn registered(key: Key) -> Key {
    register(None, &key.secret);
    if let Some(token) = &key.token {
        register(None, token);
    }
    key
}

/// The key that the program prints as `{"Version": 1, "AccessKeyId": …}`.
async fn of_process(command: &str, from: &str) -> Result<Key, String> {
    let failed = |reason: &str| format!("the `credential_process` of {from} gave no credentials: {reason}");
    let ended = process::run(&["sh", "-c", command], &[], TIMEOUT).await;
    let ended = ended.map_err(|error| failed(&error.to_string()))?;
    if ended.code != Some(0) {
        return Err(failed(ended.stderr.trim()));
    }
    serde_json::from_str(&ended.stdout).map_err(|_| failed("its output is not the JSON of a key"))
}

/// The settings of one section. A nested setting has a name such as `s3.endpoint_url`.
struct Section<'t>(Vec<(String, &'t str)>);

impl Section<'_> {
    async fn key(&self, from: &str) -> Result<Option<Key>, String> {
        let written = ["aws_access_key_id", "aws_secret_access_key", "aws_session_token"];
        match (Key::of(written.map(|name| self.get(name))), self.get("credential_process")) {
            (Some(key), _) => Ok(Some(key)),
            (None, Some(command)) => of_process(&command, from).await.map(Some),
            (None, None) => Ok(None),
        }
    }

    fn get(&self, name: &str) -> Option<String> {
        let found = self.0.iter().find(|(key, value)| key == name && !value.is_empty());
        found.map(|(_, value)| (*value).to_owned())
    }
}

/// The section with this name. Indented lines belong to a nested setting, such as `s3 =`.
fn section<'t>(text: &'t str, name: &str) -> Option<Section<'t>> {
    let head = |line: &'t str| Some(line.trim().strip_prefix('[')?.split_once(']')?.0.trim());
    let mut lines = text.lines().skip_while(|line| head(line) != Some(name));
    lines.next()?;
    let own = lines.take_while(|line| head(line).is_none());
    let mut settings = Vec::new();
    // The indentation and the name of the last setting that was not nested.
    let mut parent: Option<(usize, &str)> = None;
    for line in own.filter(|line| !line.trim_start().starts_with(['#', ';'])) {
        let Some((key, value)) = line.split_once('=') else { continue };
        let indentation = key.len() - key.trim_start().len();
        let key = key.trim();
        let value = value.trim();
        match parent {
            Some((outer, parent)) if indentation > outer => settings.push((format!("{parent}.{key}"), value)),
            _ => {
                parent = Some((indentation, key));
                settings.push((key.to_owned(), value));
            }
        }
    }
    Some(Section(settings))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::files::write_private;

    const CREDENTIALS: &str = "# ours\n[default]\naws_access_key_id = D\naws_secret_access_key=ds\n\n[backups]\n\
        aws_access_key_id=B\naws_secret_access_key=bs\naws_session_token=bt\n";
    const CONFIG: &str = "[default]\nregion = eu-west-1\ns3 =\n  region = no\n[profile tool]\n\
        credential_process = echo '{\"Version\":1,\"AccessKeyId\":\"P\",\"SecretAccessKey\":\"ps\"}'\nregion = eu-north-1\n\
        endpoint_url = https://s3.example.org\n[profile broken]\ncredential_process = echo locked >&2; exit 3\n\
        [profile role]\nrole_arn = arn:aws:iam::1:role/x\n";

    async fn found(place: OffSite, variables: &[(&str, &str)]) -> Result<(String, String, Access), String> {
        let home = tempfile::tempdir().unwrap();
        std::fs::create_dir(home.path().join(".aws")).unwrap();
        write_private(&home.path().join(".aws/credentials"), CREDENTIALS.as_bytes()).unwrap();
        write_private(&home.path().join(".aws/config"), CONFIG.as_bytes()).unwrap();
        let variable = |name: &str| {
            let found = variables.iter().find(|(own, _)| *own == name);
            found.map(|(_, value)| (*value).to_owned())
        };
        let environment = AwsEnvironment { variable: &variable, home: Some(home.path().to_owned()) };
        let access = access(&place, &environment).await?;
        let key = access.key.clone().unwrap();
        Ok((key.id, key.secret.expose().clone(), access))
    }

    fn profile(name: &str) -> OffSite {
        OffSite { profile: Some(name.to_owned()), ..OffSite::default() }
    }

    #[tokio::test]
    async fn credentials_are_found_like_the_aws_tools_find_them() {
        let variables = [("AWS_ACCESS_KEY_ID", "V"), ("AWS_SECRET_ACCESS_KEY", "vs")];
        let (id, secret, access) = found(OffSite::default(), &variables).await.unwrap();
        assert_eq!((id.as_str(), secret.as_str()), ("V", "vs"));
        assert_eq!((access.region.as_deref(), access.endpoint), (Some("eu-west-1"), None));
        let (id, secret, _) = found(OffSite::default(), &[]).await.unwrap();
        assert_eq!((id.as_str(), secret.as_str()), ("D", "ds"));
        let (id, _, access) = found(profile("backups"), &variables).await.unwrap();
        assert!(id == "B" && access.key.unwrap().token.is_some(), "the named profile wins");
        let (id, secret, access) = found(OffSite::default(), &[("AWS_PROFILE", "tool")]).await.unwrap();
        assert_eq!((id.as_str(), secret.as_str()), ("P", "ps"));
        assert_eq!(access.region.as_deref(), Some("eu-north-1"));
        assert_eq!(access.endpoint.as_deref(), Some("https://s3.example.org"));
    }

    #[tokio::test]
    async fn missing_credentials_are_reported_with_advice() {
        for (name, fragment) in [
            ("nobody", "no credentials for profile nobody: put them into ~/.aws/credentials"),
            ("broken", "gave no credentials: locked"),
            ("role", "export-credentials --profile role"),
        ] {
            let reason = found(profile(name), &[]).await.unwrap_err();
            assert!(reason.contains(fragment), "{reason}");
        }
    }

    async fn configured(config: &str, variables: &[(&str, &str)]) -> Result<Access, String> {
        let home = tempfile::tempdir().unwrap();
        std::fs::create_dir(home.path().join(".aws")).unwrap();
        write_private(&home.path().join(".aws/credentials"), CREDENTIALS.as_bytes()).unwrap();
        write_private(&home.path().join(".aws/config"), config.as_bytes()).unwrap();
        let variable =
            |name: &str| variables.iter().find(|(own, _)| *own == name).map(|(_, value)| (*value).to_owned());
        let place = OffSite { to: "s3://backups/etcd".to_owned(), ..OffSite::default() };
        access(&place, &AwsEnvironment { variable: &variable, home: Some(home.path().to_owned()) }).await
    }

    #[tokio::test]
    async fn the_services_section_takes_precedence_over_the_endpoint_of_the_profile() {
        let profile = "[default]\nservices = own\nendpoint_url = https://all.example.org\n";
        let other = "[services own]\nsts =\n  endpoint_url = https://sts.example.org\n";
        let s3 = format!("{profile}{other}s3 =\n  # endpoint_url = old\n  endpoint_url = https://s3.example.org\n");
        let endpoint = async |config: &str, variables| configured(config, variables).await.unwrap().endpoint.unwrap();
        assert_eq!(endpoint(&s3, &[]).await, "https://s3.example.org");
        assert_eq!(endpoint(&s3, &[("AWS_ENDPOINT_URL", "https://env.example.org")]).await, "https://env.example.org");
        assert_eq!(endpoint(&format!("{profile}{other}"), &[]).await, "https://all.example.org");
        let error = configured(profile, &[]).await.unwrap_err();
        assert!(error.contains(".aws/config has no section [services own]"), "{error}");
    }

    #[tokio::test]
    async fn virtual_hosted_addressing_moves_the_bucket_into_the_host_name() {
        for (style, endpoint, expected, virtual_hosted) in [
            ("virtual", "https://s3.example.org:9000/", Some("https://backups.s3.example.org:9000"), true),
            ("virtual", "", None, true),
            ("virtual", "http://127.0.0.1:9000", Some("http://127.0.0.1:9000"), false),
            ("path", "https://s3.example.org", Some("https://s3.example.org"), false),
        ] {
            let config = format!("[default]\ns3 =\n  addressing_style = {style}\nendpoint_url = {endpoint}\n");
            let access = configured(&config, &[]).await.unwrap();
            assert_eq!((access.endpoint.as_deref(), access.virtual_hosted), (expected, virtual_hosted), "{config}");
        }
    }

    #[tokio::test]
    async fn checksums_can_be_disabled() {
        let checksums = async |config, variables| configured(config, variables).await.unwrap().checksums;
        assert!(checksums("", &[]).await);
        assert!(!checksums("[default]\nrequest_checksum_calculation = when_required\n", &[]).await);
        assert!(!checksums("", &[("AWS_REQUEST_CHECKSUM_CALCULATION", "WHEN_REQUIRED")]).await);
    }

    #[tokio::test]
    async fn the_aws_settings_cannot_turn_off_the_tls_of_the_inventory() {
        let plain = [("AWS_ENDPOINT_URL", "http://127.0.0.1:9000")];
        let with_ca = OffSite { ca: Some("ca.crt".into()), ..OffSite::default() };
        assert!(found(with_ca.clone(), &plain).await.unwrap_err().contains("does not use TLS"));
        assert!(found(OffSite::default(), &plain).await.is_ok());
        assert!(found(OffSite { endpoint: Some(plain[0].1.to_owned()), ..with_ca }, &[]).await.is_ok());
    }
}
