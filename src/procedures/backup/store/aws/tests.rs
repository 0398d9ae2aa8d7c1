use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::Mutex;

use tempfile::TempDir;

use super::*;
use crate::base::files::write_private;

const CREDENTIALS: &str = "# ours\n[default]\naws_access_key_id = D\naws_secret_access_key=default-secret\n\n[backups]\n\
    aws_access_key_id=B\naws_secret_access_key=backups-secret\naws_session_token=backups-token\n\
    [upper]\nAWS_ACCESS_KEY_ID = U\nAWS_SECRET_ACCESS_KEY = upper-secret\n\
    [indented]\n  aws_access_key_id = I\n  aws_secret_access_key = indented-secret\n";
const VARIABLES: [(&str, &str); 2] = [("AWS_ACCESS_KEY_ID", "V"), ("AWS_SECRET_ACCESS_KEY", "variable-secret")];
const ROLE: &str = "arn:aws:iam::123456789012:role/backups";
const ROLE_KEY: &str = "ASIAOFTHEASSUMEDROLE";

/// A home directory, and a server on loopback that stands in for STS, single sign-on and both metadata services.
struct Machine {
    home: TempDir,
    server: String,
    requests: Arc<Mutex<Vec<String>>>,
}

impl Machine {
    fn with_config(config: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = format!("http://{}", listener.local_addr().unwrap());
        let machine = Self { home: tempfile::tempdir().unwrap(), server, requests: Arc::default() };
        let requests = machine.requests.clone();
        std::thread::spawn(move || serve(&listener, &requests));

        machine.write(".aws/credentials", CREDENTIALS);
        machine.write(".aws/config", &config.replace("HOME_DIR", &machine.home.path().to_string_lossy()));
        machine
    }

    fn write(&self, name: &str, text: &str) -> String {
        let path = self.home.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        write_private(&path, text.as_bytes()).unwrap();
        path.display().to_string()
    }

    async fn access(&self, place: &OffSite, variables: &[(&str, &str)]) -> Result<Access, String> {
        let mut environment = StaticEnv { home_dir: Some(self.home.path().to_owned()), ..StaticEnv::default() };
        for (name, path) in [
            ("AWS_EC2_METADATA_SERVICE_ENDPOINT", "/"),
            ("AWS_CONTAINER_CREDENTIALS_FULL_URI", "/container"),
            ("AWS_ENDPOINT_URL_STS", "/sts"),
            ("AWS_SSO_ENDPOINT", "/sso"),
        ] {
            environment.envs.insert(name.to_owned(), format!("{}{path}", self.server));
        }
        environment.envs.extend(variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
        Box::pin(resolve_access(place, environment)).await
    }

    async fn key_id(&self, place: &OffSite, variables: &[(&str, &str)]) -> String {
        self.access(place, variables).await.unwrap().credentials.renew_if_due().await.unwrap().key_id
    }

    fn take_requests(&self) -> Vec<String> {
        std::mem::take(&mut self.requests.lock().unwrap())
    }
}

fn serve(listener: &TcpListener, requests: &Mutex<Vec<String>>) {
    for socket in listener.incoming() {
        let mut socket = BufReader::new(socket.unwrap());
        let mut request = String::new();
        while socket.read_line(&mut request).unwrap() > 2 {}
        let length = request.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        socket.by_ref().take(length.unwrap_or(0)).read_to_string(&mut request).unwrap();

        let body = respond_to(&request);
        requests.lock().unwrap().push(request);
        let head = format!("HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {}", body.len());
        write!(socket.get_mut(), "{head}\r\n\r\n{body}").unwrap();
    }
}

fn respond_to(request: &str) -> String {
    let of_metadata = |id: &str| {
        format!(
            r#"{{"Code": "Success", "AccessKeyId": "{id}", "SecretAccessKey": "machine-secret",
            "Token": "machine-token", "Expiration": "2099-01-01T00:00:00Z"}}"#
        )
    };
    let of_sts = |action: &str| {
        format!(
            "<{action}Response><{action}Result><Credentials><AccessKeyId>{ROLE_KEY}</AccessKeyId>\
             <SecretAccessKey>role-secret</SecretAccessKey><SessionToken>role-token</SessionToken>\
             <Expiration>2099-01-01T00:00:00Z</Expiration></Credentials></{action}Result></{action}Response>"
        )
    };

    match request.split([' ', '?']).nth(1).unwrap() {
        "/latest/api/token" => "token".to_owned(),
        "/latest/meta-data/iam/security-credentials/" => "bastion".to_owned(),
        "/latest/meta-data/iam/security-credentials/bastion" => of_metadata("INSTANCE"),
        "/container" => of_metadata("CONTAINER"),
        "/sso" => r#"{"roleCredentials": {"accessKeyId": "SSO", "secretAccessKey": "sso-secret",
            "sessionToken": "sso-token", "expiration": 4070908800000}}"#
            .to_owned(),
        _ if request.contains("Action=AssumeRoleWithWebIdentity") => of_sts("AssumeRoleWithWebIdentity"),
        _ => of_sts("AssumeRole"),
    }
}

fn profile(name: &str) -> OffSite {
    OffSite { profile: Some(name.to_owned()), ..OffSite::default() }
}

#[tokio::test]
async fn credentials_are_found_like_the_aws_tools_find_them() {
    let machine = Machine::with_config(
        "[default]\nregion = eu-west-1\ns3 =\n  region = no\n[profile tool]\nregion = eu-north-1\n\
         credential_process = echo '{\"Version\":1,\"AccessKeyId\":\"P\",\"SecretAccessKey\":\"tool-secret\"}'\n",
    );
    let default = OffSite::default();

    assert_eq!(machine.key_id(&default, &[]).await, "D");
    assert_eq!(machine.key_id(&default, &VARIABLES).await, "V");
    assert_eq!(machine.key_id(&profile("backups"), &VARIABLES).await, "B");
    assert_eq!(machine.key_id(&profile("upper"), &[]).await, "U");
    assert_eq!(machine.key_id(&profile("indented"), &[]).await, "I");
    assert_eq!(machine.key_id(&default, &[("AWS_PROFILE", "tool")]).await, "P");
    assert_eq!(machine.key_id(&default, &[("AWS_PROFILE", ""), ("AWS_DEFAULT_PROFILE", "backups")]).await, "B");
    assert_eq!(machine.access(&default, &[]).await.unwrap().region.unwrap(), "eu-west-1");
    assert_eq!(machine.access(&profile("tool"), &[]).await.unwrap().region.unwrap(), "eu-north-1");
    assert_eq!(machine.take_requests(), [""; 0]);
}

#[tokio::test]
async fn a_role_is_assumed_with_the_credentials_of_its_source() {
    let machine = Machine::with_config(&format!(
        "[profile backups]\nrole_arn = {ROLE}\nsource_profile = backups\nexternal_id = ours\n\
         [profile first]\nrole_arn = {ROLE}\nsource_profile = default\n\
         [profile second]\nrole_arn = {ROLE}-2\nsource_profile = first\n"
    ));

    assert_eq!(machine.key_id(&profile("backups"), &[]).await, ROLE_KEY);
    let [request] = machine.take_requests().try_into().unwrap();
    assert!(
        ["Credential=B/", "backups-token", "ExternalId=ours"].iter().all(|part| request.contains(part)),
        "{request}"
    );

    assert_eq!(machine.key_id(&profile("second"), &[]).await, ROLE_KEY);
    let [first, second] = machine.take_requests().try_into().unwrap();
    assert!(first.contains("Credential=D/") && !first.contains("backups-2"), "{first}");
    assert!(second.contains(&format!("Credential={ROLE_KEY}/")) && second.contains("backups-2"), "{second}");
}

#[tokio::test]
async fn a_web_identity_token_is_exchanged_for_a_role() {
    let config = format!("[profile web]\nrole_arn = {ROLE}\nweb_identity_token_file = HOME_DIR/token\n");
    let machine = Machine::with_config(&config);
    let token_file = machine.write("token", "the-token-of-the-pod\n");
    machine.write(".aws/credentials", "");

    assert_eq!(machine.key_id(&profile("web"), &[]).await, ROLE_KEY);
    let variables = [("AWS_ROLE_ARN", ROLE), ("AWS_WEB_IDENTITY_TOKEN_FILE", &token_file)];
    assert_eq!(machine.key_id(&OffSite::default(), &variables).await, ROLE_KEY);
    let requests: [String; 2] = machine.take_requests().try_into().unwrap();
    assert!(requests.iter().all(|request| request.contains("the-token-of-the-pod")), "{requests:?}");
}

#[tokio::test]
async fn the_cached_single_sign_on_of_the_aws_cli_is_used() {
    let machine = Machine::with_config(
        "[profile sso]\nsso_session = work\nsso_account_id = 123456789012\nsso_role_name = backups\n\
         [sso-session work]\nsso_region = eu-west-1\nsso_start_url = https://sso.example.org/start\n",
    );
    // The name is the SHA-1 of `work`.
    machine.write(
        ".aws/sso/cache/e274eeff768c6396088ec6eb091f4bf4d47ab1e0.json",
        r#"{"accessToken": "the-login", "expiresAt": "2099-01-01T00:00:00Z"}"#,
    );

    assert_eq!(machine.key_id(&profile("sso"), &[]).await, "SSO");
    assert!(machine.take_requests()[0].contains("the-login"));
}

#[tokio::test]
async fn a_metadata_service_is_queried_only_with_instance_role() {
    let machine = Machine::with_config(&format!(
        "[profile ec2]\nrole_arn = {ROLE}\ncredential_source = Ec2InstanceMetadata\n\
         [profile ecs]\nrole_arn = {ROLE}\ncredential_source = EcsContainer\n\
         [profile chained]\nrole_arn = {ROLE}\nsource_profile = ec2\n"
    ));
    machine.write(".aws/credentials", "");
    for place in [OffSite::default(), profile("ec2"), profile("ecs"), profile("chained")] {
        let reason = machine.access(&place, &[]).await.unwrap_err();
        assert!(reason.contains("`instance_role: true`"), "{reason}");
    }
    assert_eq!(machine.take_requests(), [""; 0]);

    let allowed = OffSite { instance_role: true, ..OffSite::default() };
    assert_eq!(machine.key_id(&allowed, &VARIABLES).await, "CONTAINER");
    assert_eq!(machine.key_id(&allowed, &[("AWS_CONTAINER_CREDENTIALS_FULL_URI", "")]).await, "INSTANCE");
    assert_eq!(machine.key_id(&OffSite { instance_role: true, ..profile("ecs") }, &[]).await, ROLE_KEY);
}

#[tokio::test]
async fn credentials_that_expire_are_renewed() {
    let machine = Machine::with_config("[profile tool]\ncredential_process = cat HOME_DIR/key.json\n");
    let issue = |id: &str, year: u32| {
        let key = format!(
            r#"{{"Version": 1, "AccessKeyId": "{id}", "SecretAccessKey": "tool-secret",
            "Expiration": "{year}-01-01T00:00:00Z"}}"#
        );
        machine.write("key.json", &key);
    };
    issue("EXPIRED", 2001);
    let credentials = machine.access(&profile("tool"), &[]).await.unwrap().credentials;

    issue("RENEWED", 2099);
    assert_eq!(credentials.renew_if_due().await.unwrap().key_id, "RENEWED");
    issue("UNUSED", 2099);
    assert_eq!(credentials.renew_if_due().await.unwrap().key_id, "RENEWED");
}

#[tokio::test]
async fn missing_credentials_are_reported_with_advice() {
    let machine = Machine::with_config(&format!(
        "[profile broken]\ncredential_process = echo locked >&2; exit 3\n\
         [profile orphan]\nrole_arn = {ROLE}\nsource_profile = nobody\n\
         [profile circle]\nrole_arn = {ROLE}\nsource_profile = circle\n\
         [profile mfa]\nrole_arn = {ROLE}\nsource_profile = default\nmfa_serial = 1\n"
    ));
    for (name, fragment) in [
        ("nobody", "no credentials for profile nobody: put them into ~/.aws/credentials"),
        ("broken", "profile broken: its `credential_process` failed: locked"),
        ("orphan", "profile nobody, the `source_profile` of orphan, has no credentials"),
        ("circle", "leads back to circle"),
        ("mfa", "export-credentials --profile mfa"),
    ] {
        let reason = machine.access(&profile(name), &[]).await.unwrap_err();
        assert!(reason.contains(fragment), "{reason}");
    }
    assert_eq!(machine.take_requests(), [""; 0]);
}

#[tokio::test]
async fn an_invalid_file_is_named_with_its_line() {
    for file in [".aws/config", ".aws/credentials"] {
        let machine = Machine::with_config("");
        machine.write(file, "[default]\n\nthe-pasted-secret\n");
        let reason = machine.access(&OffSite::default(), &[]).await.unwrap_err();
        assert!(reason.contains(file) && reason.contains("line 3") && !reason.contains("pasted"), "{reason}");
    }
}

async fn configured(config: &str, variables: &[(&str, &str)]) -> Result<Access, String> {
    let place = OffSite { to: "s3://backups/etcd".to_owned(), ..OffSite::default() };
    Machine::with_config(config).access(&place, variables).await
}

#[tokio::test]
async fn the_ca_bundle_applies_unless_the_inventory_names_a_ca() {
    let config = "[default]\nca_bundle = /profile.crt\n";
    assert_eq!(configured(config, &[]).await.unwrap().ca, Some("/profile.crt".into()));
    assert_eq!(configured(config, &[("AWS_CA_BUNDLE", "/env.crt")]).await.unwrap().ca, Some("/env.crt".into()));
    let place = OffSite { ca: Some("/own.crt".into()), ..OffSite::default() };
    assert_eq!(Machine::with_config(config).access(&place, &[]).await.unwrap().ca, place.ca);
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
    let machine = Machine::with_config("");
    let with_ca = OffSite { ca: Some("ca.crt".into()), ..OffSite::default() };
    assert!(machine.access(&with_ca, &plain).await.unwrap_err().contains("does not use TLS"));
    assert!(machine.access(&OffSite::default(), &plain).await.is_ok());
    assert!(machine.access(&OffSite { endpoint: Some(plain[0].1.to_owned()), ..with_ca }, &[]).await.is_ok());
}
