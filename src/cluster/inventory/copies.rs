//! Parses `backups.copies`, the off-site targets that get a copy of each backup.

use super::address::{AddressError, check_plain_word};
use super::keep::read_keep_rules;
use super::keys;
use super::reader::{InventoryReader, Node};
use crate::cluster::host::OffSite;

/// Accepts one target or a list. Each target is text or a mapping.
pub(super) fn read_off_site_targets<'a>(reader: &InventoryReader<'a>, node: &Node<'a>) -> Vec<OffSite> {
    let items = if node.value.is_array() { reader.read_list(node) } else { vec![node.clone()] };
    let mut found: Vec<OffSite> = Vec::new();
    for item in &items {
        let Some(target) = read_target(reader, item) else { continue };
        if found.iter().any(|other| other.to == target.to) {
            reader.refuse(item, format!("{} is listed twice", target.to), None);
        } else {
            found.push(target);
        }
    }
    found
}

fn read_target<'a>(reader: &InventoryReader<'a>, node: &Node<'a>) -> Option<OffSite> {
    if node.value.is_string() {
        return Some(OffSite { to: reader.parse_with(node, parse_bucket_url)?, ..OffSite::default() });
    }
    let fields = reader.read_fields(node, keys::COPY);
    let read_word = |key: &'static str| {
        let field = fields.get(key)?;
        reader.read_valid_text(field, |text| check_plain_word(key, text))
    };
    let Some(to) = fields.get("to") else {
        let hint = "copies: {to: s3://BUCKET/PREFIX, endpoint: https://…}";
        reader.refuse_key(node, "`to` is missing: the bucket for the copies", Some(hint.into()));
        return None;
    };

    Some(OffSite {
        to: reader.parse_with(to, parse_bucket_url)?,
        endpoint: fields.get("endpoint").and_then(|field| reader.parse_with(field, parse_server_url)),
        region: read_word("region"),
        profile: read_word("profile"),
        ca: fields.get("ca").and_then(|field| reader.read_local_path(field)),
        keep: fields.get("keep").map(|field| read_keep_rules(reader, field)),
        instance_role: fields.get("instance_role").and_then(|field| reader.read_boolean(field)) == Some(true),
    })
}

/// The URL of a server of S3-compatible storage. Unlike those of etcd it may have a path, and needs no port.
fn parse_server_url(text: &str) -> Result<String, AddressError> {
    check_plain_word("URL", text)?;
    let invalid =
        |message: String| AddressError { message, hint: Some("write for example https://s3.example.org".into()) };
    if text.contains('@') {
        return Err(invalid("credentials do not belong in the inventory".to_owned()));
    }
    let full_url = if text.contains("://") { text.to_owned() } else { format!("https://{text}") };
    match url::Url::parse(&full_url) {
        Ok(url) if matches!(url.scheme(), "http" | "https") && url.query().is_none() && url.fragment().is_none() => {
            Ok(full_url.trim_end_matches('/').to_owned())
        }
        _ => Err(invalid(format!("`{text}` is not the URL of a server"))),
    }
}

/// `s3://BUCKET/PREFIX`, without a slash at the end.
pub fn parse_bucket_url(text: &str) -> Result<String, AddressError> {
    let invalid = |message: String, hint: &str| AddressError { message, hint: Some(hint.to_owned()) };
    let form = "write s3://BUCKET or s3://BUCKET/PREFIX; the server's URL is `endpoint`";
    let path = text
        .strip_prefix("s3://")
        .ok_or_else(|| invalid("copies go to a bucket of S3-compatible storage".to_owned(), form))?;
    if path.contains('@') {
        return Err(invalid(
            "credentials do not belong in the inventory".to_owned(),
            "put them where the AWS tools have them: ~/.aws/credentials, or $AWS_ACCESS_KEY_ID and $AWS_SECRET_ACCESS_KEY",
        ));
    }

    let path = path.trim_end_matches('/');
    let (name, prefix) = path.split_once('/').unwrap_or((path, ""));
    let is_name_char = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '.' | '-' | '_');
    if name.len() < 3 || !name.chars().all(is_name_char) {
        return Err(invalid(format!("`{name}` is not the name of a bucket"), form));
    }

    let is_valid_segment = |part: &str| {
        !part.is_empty()
            && !matches!(part, "." | "..")
            && part.chars().all(|letter| is_name_char(letter) || "=+:,!()".contains(letter))
    };
    if !prefix.is_empty() && !prefix.split('/').all(is_valid_segment) {
        return Err(invalid(
            format!("`{prefix}` cannot be a prefix: use letters, digits and -_.=+:,!(), with single slashes"),
            form,
        ));
    }
    Ok(format!("s3://{path}"))
}

#[cfg(test)]
mod tests {
    use super::{parse_bucket_url, parse_server_url};
    use crate::cluster::host::OffSite;

    #[test]
    fn the_server_of_a_bucket_needs_no_port() {
        for (text, url) in [
            ("https://s3.example.org", "https://s3.example.org"),
            ("s3.example.org/", "https://s3.example.org"),
            ("http://10.0.0.5:9000", "http://10.0.0.5:9000"),
            ("minio:9000/storage/", "https://minio:9000/storage"),
        ] {
            assert_eq!(parse_server_url(text).unwrap(), url);
        }
        for text in ["ftp://a", "https://", "https://u:s3cret@a", "https://a?x=1", "-x", "a b", ""] {
            let refused = parse_server_url(text).unwrap_err();
            assert!(!refused.message.contains("s3cret"), "{refused}");
        }
    }

    #[test]
    fn a_target_is_a_bucket_with_a_prefix_and_without_credentials() {
        assert_eq!(parse_bucket_url("s3://etcd-backups/a/b/").unwrap(), "s3://etcd-backups/a/b");
        let target = |to: &str| OffSite { to: to.to_owned(), ..OffSite::default() };
        let (long, short) = (target("s3://etcd-backups/a/b"), target("s3://etcd-backups"));
        assert_eq!((long.bucket(), long.prefix()), ("etcd-backups", "a/b"));
        assert_eq!((short.bucket(), short.prefix()), ("etcd-backups", ""));
        for (text, expected) in [
            ("/srv/copies", "a bucket of S3-compatible storage"),
            ("https://s3.example.org/b", "a bucket of S3-compatible storage"),
            ("s3://KEY:SECRET@backups", "credentials do not belong"),
            ("s3://b", "not the name of a bucket"),
            ("s3://backups/a//b", "cannot be a prefix"),
            ("s3://backups/../b", "cannot be a prefix"),
        ] {
            let refused = parse_bucket_url(text).unwrap_err();
            assert!(refused.message.contains(expected), "{text}: {refused}");
            assert!(!refused.message.contains("SECRET"), "{refused}");
        }
    }
}
