//! Parses `backups.copies`, the off-site targets that get a copy of each backup.

use super::address::{AddressError, plain_word};
use super::keep::keep;
use super::keys;
use super::reader::{InventoryReader, Node};
use crate::cluster::host::OffSite;

/// One place, or a list of them; each as text or as a mapping.
pub(super) fn read_off_site_targets<'a>(reader: &InventoryReader<'a>, node: &Node<'a>) -> Vec<OffSite> {
    let items = if node.value.is_array() { reader.list(node) } else { vec![node.clone()] };
    let mut found: Vec<OffSite> = Vec::new();
    for item in &items {
        let Some(place) = place(reader, item) else { continue };
        if found.iter().any(|other| other.to == place.to) {
            reader.refuse(item, format!("{} is listed twice", place.to), None);
        } else {
            found.push(place);
        }
    }
    found
}

fn place<'a>(reader: &InventoryReader<'a>, node: &Node<'a>) -> Option<OffSite> {
    if node.value.is_string() {
        return Some(OffSite { to: reader.checked(node, bucket)?, ..OffSite::default() });
    }
    let fields = reader.fields(node, keys::COPY);
    let word = |key: &'static str| {
        let field = fields.get(key)?;
        reader.valid_text(field, |text| plain_word(key, text))
    };
    let Some(to) = fields.get("to") else {
        let hint = "copies: {to: s3://BUCKET/PREFIX, endpoint: https://…}";
        reader.refuse_key(node, "`to` is missing: the bucket for the copies", Some(hint.into()));
        return None;
    };
    Some(OffSite {
        to: reader.checked(to, bucket)?,
        endpoint: fields.get("endpoint").and_then(|field| reader.checked(field, server)),
        region: word("region"),
        profile: word("profile"),
        ca: fields.get("ca").and_then(|field| reader.local_path(field)),
        keep: fields.get("keep").map(|field| keep(reader, field)),
        instance_role: fields.get("instance_role").and_then(|field| reader.boolean(field)) == Some(true),
    })
}

/// The URL of a server of S3-compatible storage. Unlike those of etcd it may have a path, and needs no port.
fn server(text: &str) -> Result<String, AddressError> {
    plain_word("URL", text)?;
    let wrong =
        |message: String| AddressError { message, hint: Some("write for example https://s3.example.org".into()) };
    if text.contains('@') {
        return Err(wrong("credentials do not belong in the inventory".to_owned()));
    }
    let full_url = if text.contains("://") { text.to_owned() } else { format!("https://{text}") };
    match url::Url::parse(&full_url) {
        Ok(url) if matches!(url.scheme(), "http" | "https") && url.query().is_none() && url.fragment().is_none() => {
            Ok(full_url.trim_end_matches('/').to_owned())
        }
        _ => Err(wrong(format!("`{text}` is not the URL of a server"))),
    }
}

/// `s3://BUCKET/PREFIX`, without a slash at the end.
fn bucket(text: &str) -> Result<String, AddressError> {
    let wrong = |message: String, hint: &str| AddressError { message, hint: Some(hint.to_owned()) };
    let form = "write s3://BUCKET or s3://BUCKET/PREFIX; the server's URL is `endpoint`";
    let path = text
        .strip_prefix("s3://")
        .ok_or_else(|| wrong("copies go to a bucket of S3-compatible storage".to_owned(), form))?;
    if path.contains('@') {
        return Err(wrong(
            "credentials do not belong in the inventory".to_owned(),
            "put them where the AWS tools have them: ~/.aws/credentials, or $AWS_ACCESS_KEY_ID and $AWS_SECRET_ACCESS_KEY",
        ));
    }

    let path = path.trim_end_matches('/');
    let (name, prefix) = path.split_once('/').unwrap_or((path, ""));
    let of_name = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '.' | '-' | '_');
    if name.len() < 3 || !name.chars().all(of_name) {
        return Err(wrong(format!("`{name}` is not the name of a bucket"), form));
    }

    let is_part = |part: &str| {
        !part.is_empty()
            && !matches!(part, "." | "..")
            && part.chars().all(|letter| of_name(letter) || "=+:,!()".contains(letter))
    };
    if !prefix.is_empty() && !prefix.split('/').all(is_part) {
        return Err(wrong(
            format!("`{prefix}` cannot be a prefix: use letters, digits and -_.=+:,!(), with single slashes"),
            form,
        ));
    }
    Ok(format!("s3://{path}"))
}

#[cfg(test)]
mod tests {
    use super::{bucket, server};
    use crate::cluster::host::OffSite;

    #[test]
    fn the_server_of_a_bucket_needs_no_port() {
        for (text, url) in [
            ("https://s3.example.org", "https://s3.example.org"),
            ("s3.example.org/", "https://s3.example.org"),
            ("http://10.0.0.5:9000", "http://10.0.0.5:9000"),
            ("minio:9000/storage/", "https://minio:9000/storage"),
        ] {
            assert_eq!(server(text).unwrap(), url);
        }
        for text in ["ftp://a", "https://", "https://u:s3cret@a", "https://a?x=1", "-x", "a b", ""] {
            let refused = server(text).unwrap_err();
            assert!(!refused.message.contains("s3cret"), "{refused}");
        }
    }

    #[test]
    fn a_place_is_a_bucket_with_a_prefix_and_holds_no_credentials() {
        assert_eq!(bucket("s3://etcd-backups/a/b/").unwrap(), "s3://etcd-backups/a/b");
        let place = |to: &str| OffSite { to: to.to_owned(), ..OffSite::default() };
        let (long, short) = (place("s3://etcd-backups/a/b"), place("s3://etcd-backups"));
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
            let refused = bucket(text).unwrap_err();
            assert!(refused.message.contains(expected), "{text}: {refused}");
            assert!(!refused.message.contains("SECRET"), "{refused}");
        }
    }
}
