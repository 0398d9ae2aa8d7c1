//! Names, URLs and ssh destinations as people write them, checked before anything uses them.
//!
//! A name that begins with `-` could be taken for an option, and white space or control characters could break a line
//! or a prompt. Both are refused, wherever the name comes from.

use std::net::{IpAddr, Ipv6Addr};

/// The reason why a text is not a name, URL or destination.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct AddressError {
    pub message: String,
    /// The suggested correction.
    pub hint: Option<String>,
}

impl AddressError {
    fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), hint: None }
    }

    fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }
}

/// The parts of a URL of etcd: nothing but scheme, host and port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    pub is_https: bool,
    /// A name or an IP address; IPv6 without brackets.
    pub host: String,
    pub port: u16,
}

impl Address {
    /// The URL, without trailing slash, with IPv6 in brackets.
    pub fn url(&self) -> String {
        let scheme = if self.is_https { "https" } else { "http" };
        format!("{scheme}://{}", self.host_and_port())
    }

    /// `host:port`, with IPv6 in brackets.
    pub fn host_and_port(&self) -> String {
        if self.host.contains(':') {
            format!("[{}]:{}", self.host, self.port)
        } else {
            format!("{}:{}", self.host, self.port)
        }
    }

    /// Whether it leads each machine to itself.
    pub fn is_loopback(&self) -> bool {
        let address = self.host.parse::<IpAddr>();
        self.host == "localhost" || self.is_host_loopback() || address.is_ok_and(|address| address.is_loopback())
    }

    /// Whether it is a loopback or wildcard address, which identifies no machine.
    pub fn is_local(&self) -> bool {
        self.is_loopback() || self.host.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified())
    }

    /// Whether the name is `NAME.localhost`. Through SSH, it leads to the loopback interface of the host with this URL. Members
    /// that listen only there need such names, because each needs a URL of its own.
    pub fn is_host_loopback(&self) -> bool {
        self.host.ends_with(HOST_LOOPBACK)
    }
}

/// The suffix of a name for the loopback interface of one host.
pub const HOST_LOOPBACK: &str = ".localhost";

/// The URL as etcd's own configuration must have it: `NAME.localhost` becomes 127.0.0.1.
pub fn resolve_host_loopback(url: &str) -> String {
    match parse_url(url).filter(Address::is_host_loopback) {
        Some(address) => Address { host: "127.0.0.1".to_owned(), ..address }.url(),
        None => url.to_owned(),
    }
}

/// The URL with `https://` in place of `http://`. Any other text stays as it is.
pub fn to_https(url: &str) -> String {
    url.strip_prefix("http://").map_or_else(|| url.to_owned(), |rest| format!("https://{rest}"))
}

/// Like [`to_https`], but moves a plain URL to `port` if one is given.
pub fn to_https_at(url: &str, port: Option<u16>) -> String {
    match parse_url(url).filter(|address| !address.is_https).zip(port) {
        Some((address, port)) => Address { is_https: true, port, ..address }.url(),
        None => to_https(url),
    }
}

/// A list of endpoints as etcdctl reads it: empty entries, paths and queries are ignored, and a missing host is `localhost`.
pub fn normalize_etcdctl_endpoints<'a>(given: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let normalize = |text: &str| {
        let (scheme, rest) = text.split_at(text.find("://").map_or(0, |at| at + 3));
        let is_http = ["http://", "https://"].iter().any(|known| scheme.eq_ignore_ascii_case(known));
        // An `@` may follow a password that contains a slash. Such a URL stays unchanged, and is refused without
        // being shown.
        let end = rest.find(['/', '?', '#']).filter(|_| is_http && !rest.contains('@'));
        let rest = &rest[..end.unwrap_or(rest.len())];
        let host = if rest.rfind(':') == Some(0) { "localhost" } else { "" };
        format!("{scheme}{host}{rest}")
    };

    let mut urls: Vec<String> = given.into_iter().map(str::trim).map(normalize).collect();
    if urls.iter().any(|url| !url.is_empty()) {
        urls.retain(|url| !url.is_empty());
    }
    urls
}

/// Parses `http://host:port`, `https://host:port` or `host:port`.
///
/// etcd accepts a peer URL with a path or without a port, which then crashes the other members at every start.
pub fn parse_address(text: &str, defaults_to_https: bool) -> Result<Address, AddressError> {
    check_plain_word("URL", text)?;
    let (is_https, rest) = match text.split_once("://") {
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("http") => (false, rest),
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("https") => (true, rest),
        Some((scheme, _)) => {
            let message = format!("unsupported scheme `{scheme}` in `{text}`: use http or https");
            return Err(AddressError::new(message));
        }
        None => (defaults_to_https, text),
    };

    let example = format!("write for example `https://{}:2379`", example_host(rest));
    let rest = rest.strip_suffix('/').unwrap_or(rest);
    if rest.contains('@') {
        return Err(AddressError::new("a URL must not contain a user or password")
            .hint("use `auth: {user: …, password_file: …}` or `--user`"));
    }
    if rest.contains(['/', '?', '#']) {
        return Err(AddressError::new(format!("`{text}` has more than scheme, host and port")).hint(example));
    }

    let (host, port) = split_host_and_port(rest).ok_or_else(|| {
        let message = format!("`{text}` has no port, or an IPv6 address without brackets");
        AddressError::new(message).hint(example.clone())
    })?;
    check_host_name(host)?;
    let port = port.parse::<u16>().ok().filter(|number| *number > 0);
    let port =
        port.ok_or_else(|| AddressError::new(format!("`{text}` has no port from 1 to 65535")).hint(example.clone()))?;
    Ok(Address { is_https, host: host.to_owned(), port })
}

/// The address in a URL that etcd or another program wrote: it may lack the port if that is the scheme's default.
pub fn parse_url(url: &str) -> Option<Address> {
    let url = url::Url::parse(url.trim()).ok()?;
    let is_https = match url.scheme() {
        "https" => true,
        "http" => false,
        _ => return None,
    };
    Some(Address {
        is_https,
        host: url.host_str()?.trim_matches(['[', ']']).to_owned(),
        port: url.port_or_known_default()?,
    })
}

/// Splits `host:port` or `[address]:port`, and removes the brackets.
fn split_host_and_port(text: &str) -> Option<(&str, &str)> {
    if let Some(rest) = text.strip_prefix('[') {
        return rest.split_once("]:");
    }
    let (host, port) = text.rsplit_once(':')?;
    (!host.contains(':')).then_some((host, port))
}

fn example_host(rest: &str) -> String {
    let bare = rest.split('/').next().unwrap_or_default();
    let bare = bare.trim_matches(['[', ']']);
    if bare.parse::<Ipv6Addr>().is_ok() {
        return format!("[{bare}]");
    }
    let host = bare.split(':').next().unwrap_or_default();
    if check_host_name(host).is_ok() { host.to_owned() } else { "etcd-1".to_owned() }
}

/// Accepts a DNS name or an IP address (IPv6 without brackets).
pub fn check_host_name(text: &str) -> Result<(), AddressError> {
    check_plain_word("host", text)?;
    if text.contains(':') {
        return match text.parse::<Ipv6Addr>() {
            Ok(_) => Ok(()),
            Err(_) if text.contains('%') => {
                Err(AddressError::new(format!("`{text}` has an IPv6 zone, which is not supported")))
            }
            Err(_) => Err(AddressError::new(format!("`{text}` is not an IPv6 address"))),
        };
    }
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '.' | '-' | '_');
    match text.chars().find(|letter| !is_allowed(*letter)) {
        Some(wrong) => Err(AddressError::new(format!("`{text}` is not a host name: it contains `{wrong}`"))),
        None => Ok(()),
    }
}

/// Checks that the name of a cluster, host or user is safe in prompts, file names and command lines.
pub fn check_name(what: &str, text: &str) -> Result<(), AddressError> {
    check_plain_word(what, text)?;
    if matches!(text, "." | "..") {
        return Err(AddressError::new(format!("the {what} may not be called `{text}`")));
    }
    let is_forbidden =
        |letter: &char| matches!(letter, '/' | '\\' | '\'' | '"' | '`' | '$' | ';' | '&' | '|' | '<' | '>');
    match text.chars().find(is_forbidden) {
        Some(wrong) => Err(AddressError::new(format!("the {what} `{text}` must not contain `{wrong}`"))),
        None => Ok(()),
    }
}

/// Checks a name that a server certificate can be valid for.
pub fn check_server_name(text: &str) -> Result<(), AddressError> {
    rustls::pki_types::ServerName::try_from(text).map(drop).map_err(|_| {
        AddressError::new("the TLS server name must be a DNS name or an IP address")
            .hint("omit the scheme and the port")
    })
}

/// The destination of ssh.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Destination {
    /// A name (perhaps only the user's ssh configuration knows it) or an address; IPv6 without brackets.
    pub host: String,
    pub user: Option<String>,
    pub port: Option<u16>,
}

/// Parses `host`, `user@host`, `[address]` or `ssh://user@host:port`.
pub fn parse_destination(text: &str) -> Result<Destination, AddressError> {
    check_plain_word("ssh destination", text)?;
    let (rest, is_url) = match text.split_once("://") {
        Some(("ssh", rest)) => (rest.strip_suffix('/').unwrap_or(rest), true),
        Some((scheme, _)) => {
            let message = format!("`{text}` has the scheme `{scheme}`, ssh has ssh");
            return Err(AddressError::new(message));
        }
        None => (text, false),
    };

    let (user, host) = match rest.rsplit_once('@') {
        Some((user, host)) => (Some(user), host),
        None => (None, rest),
    };
    if let Some(user) = user {
        check_name("ssh user", user)?;
        if user.contains(':') {
            return Err(AddressError::new("an ssh destination must not contain a password"));
        }
    }

    let (host, port) = match split_host_and_port(host) {
        Some((host, port)) if is_url => (host, Some(port)),
        _ => (host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(host), None),
    };
    check_name("ssh destination", host)?;
    if host.contains(':') && host.parse::<Ipv6Addr>().is_err() {
        let message = format!("`{text}` is not an ssh destination: `{host}` is not an IPv6 address");
        return Err(AddressError::new(message).hint("give the port as `ssh: {destination: …, port: 22}`"));
    }

    let port = match port.map(str::parse::<u16>) {
        None => None,
        Some(Ok(port)) if port > 0 => Some(port),
        Some(_) => return Err(AddressError::new(format!("`{text}` has no port from 1 to 65535"))),
    };
    Ok(Destination { host: host.to_owned(), user: user.map(str::to_owned), port })
}

/// Accepts a word without white space and control characters that cannot be taken for an option.
pub fn check_plain_word(what: &str, text: &str) -> Result<(), AddressError> {
    if text.is_empty() {
        return Err(AddressError::new(format!("the {what} is empty")));
    }
    if text.starts_with('-') {
        let message =
            format!("the {what} `{}` begins with `-` and could be mistaken for an option", text.escape_debug());
        return Err(AddressError::new(message));
    }
    if text.contains(|letter: char| letter.is_whitespace() || letter.is_control()) {
        let message = format!("the {what} `{}` contains white space or control characters", text.escape_debug());
        return Err(AddressError::new(message));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_urls_are_normalized() {
        for (text, url) in [
            ("https://etcd-1:2379", "https://etcd-1:2379"),
            ("http://etcd-1:2379/", "http://etcd-1:2379"),
            ("https://[2001:db8::1]:2379", "https://[2001:db8::1]:2379"),
            ("HTTP://etcd-1:2379", "http://etcd-1:2379"),
            ("[::1]:2379", "http://[::1]:2379"),
            ("10.0.0.1:2379", "http://10.0.0.1:2379"),
        ] {
            assert_eq!(parse_address(text, false).unwrap().url(), url);
        }
        assert_eq!(parse_address("a:1", true).unwrap().url(), "https://a:1");
    }

    #[test]
    fn endpoints_are_read_as_etcdctl_reads_them() {
        let given = [" :2379", "https://:1/", "", "http://a:1/v3?x", "[::1]:1", "unix:///run/etcd", "http://u:p/w@a:1"];
        let read =
            ["localhost:2379", "https://localhost:1", "http://a:1", "[::1]:1", "unix:///run/etcd", "http://u:p/w@a:1"];
        assert_eq!(normalize_etcdctl_endpoints(given), read);
        assert_eq!(normalize_etcdctl_endpoints([""]), [""]);
    }

    #[test]
    fn a_name_under_localhost_is_loopback_on_its_host() {
        assert!(parse_url("http://etcd-2.localhost:2379").unwrap().is_loopback());
        assert_eq!(resolve_host_loopback("https://etcd-2.localhost:2379"), "https://127.0.0.1:2379");
        assert_eq!(resolve_host_loopback("https://etcd-2:2379"), "https://etcd-2:2379");
    }

    #[test]
    fn malformed_urls_get_a_helpful_error() {
        for (text, part) in [
            ("", "empty"),
            ("https://etcd-1", "no port"),
            ("https://::1:2379", "brackets"),
            ("https://[::1]", "no port"),
            ("https://[::g]:2379", "IPv6"),
            ("ftp://a:1", "scheme"),
            ("unix:///run/etcd", "scheme"),
            ("https://a:0", "65535"),
            ("https://a:99999", "65535"),
            ("https://a:2379/v3", "more than"),
            ("https://u:p@a:2379", "user or password"),
            ("https://a b:1", "white space"),
            ("https://a\n:1", "white space"),
            ("https://-x:1", "`-`"),
            ("-oProxyCommand=x:1", "`-`"),
            ("https://é:1", "host name"),
            ("https://a$(x):1", "host name"),
        ] {
            let error = parse_address(text, true).unwrap_err();
            assert!(error.message.contains(part), "{text}: {error}");
        }
        let error = parse_address("https://2001:db8::1", true).unwrap_err();
        assert_eq!(error.hint.unwrap(), "write for example `https://[2001:db8::1]:2379`");
    }

    #[test]
    fn a_destination_is_split_into_user_host_and_port() {
        let read = |text: &str| parse_destination(text).unwrap();
        let parts = |text: &str| (read(text).user, read(text).host, read(text).port);
        assert_eq!(parts("etcd-1"), (None, "etcd-1".into(), None));
        assert_eq!(parts("ops@etcd-1"), (Some("ops".into()), "etcd-1".into(), None));
        assert_eq!(parts("ssh://ops@etcd-1:2222"), (Some("ops".into()), "etcd-1".into(), Some(2222)));
        assert_eq!(parts("2001:db8::1"), (None, "2001:db8::1".into(), None));
        assert_eq!(parts("root@[::1]"), (Some("root".into()), "::1".into(), None));
        assert_eq!(parts("ssh://[::1]:22"), (None, "::1".into(), Some(22)));
    }

    #[test]
    fn dangerous_destinations_are_refused() {
        for text in [
            "",
            "-oProxyCommand=x",
            "ops@-oProxyCommand=x",
            "-l@x",
            "a b",
            "a\nb",
            "a\u{1b}[2Jb",
            "a:22",
            "u:p@a",
            "https://a",
            "ssh://a:0",
            "ssh://a:x",
            "a;reboot",
            "$(reboot)",
            "@",
            "a@",
            "@a",
        ] {
            assert!(parse_destination(text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn dangerous_names_are_refused() {
        for text in ["", "-x", "a b", "a\tb", "a/b", "..", "a'b", "$x", "a\u{0}"] {
            assert!(check_name("host", text).is_err(), "{text:?}");
        }
        for text in ["etcd-1", "a.b.c", "été", "::1", "c1_x"] {
            assert!(check_name("host", text).is_ok(), "{text:?}");
        }
    }
}
