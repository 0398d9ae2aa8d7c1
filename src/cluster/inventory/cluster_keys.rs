//! The keys that only a whole cluster can have.

use super::host_keys::{command, optional_command};
use super::kubernetes::read_file_or_secret;
use super::reader::{Fields, InventoryReader, Node};
use super::{address, keys};
use crate::cluster::host::{AuthUser, Clients, Discovery, Install};

pub(super) fn clients<'a>(reader: &InventoryReader<'a>, node: &Node<'a>) -> Option<Clients> {
    let fields = reader.fields(node, keys::CLIENTS);
    Some(Clients {
        stop: command(reader, node, &fields, "stop")?,
        start: command(reader, node, &fields, "start")?,
        check: optional_command(reader, &fields, "check"),
    })
}

pub(super) fn auth<'a>(reader: &InventoryReader<'a>, fields: &Fields<'a>) -> AuthUser {
    let Some(node) = fields.get("auth") else {
        return AuthUser::default();
    };
    if let Some((_, password)) = reader.entries(node).into_iter().find(|(key, _)| key == "password") {
        reader.refuse_key(
            &password,
            "the inventory must not contain a password",
            Some("put it in a file of mode 0600 and name that with `password_file`".into()),
        );
        return AuthUser::default();
    }

    let auth = reader.section(fields, "auth", keys::AUTH);
    let user = reader.given(&auth, "user", |reader, node| {
        let user = reader.text(node)?;
        if user.contains(':') {
            reader.refuse(
                node,
                "the user's name contains a colon, or is followed by a password",
                Some("put the password in a file of mode 0600 and name that with `password_file`".into()),
            );
            return None;
        }
        Some(user)
    });

    AuthUser {
        user,
        password_file: reader.given(&auth, "password_file", |reader, node| read_file_or_secret(reader, fields, node)),
    }
}

pub(super) fn install<'a>(reader: &InventoryReader<'a>, node: &Node<'a>) -> Option<Install> {
    let fields = reader.fields(node, keys::INSTALL);
    let binaries = fields.get("binaries").and_then(|node| reader.local_path(node));
    let text = |key| fields.get(key).and_then(|node| reader.text(node));
    let found = [
        binaries.map(|path| Install::Binaries(path.display().to_string())),
        text("package").map(Install::Package),
        text("command").map(Install::Command),
    ];
    let mut found = found.into_iter().flatten();
    if let (Some(install), None) = (found.next(), found.next()) {
        return Some(install);
    }
    reader.refuse_key(node, "exactly one of `binaries`, `package` and `command` is needed", None);
    None
}

pub(super) fn discovery<'a>(reader: &InventoryReader<'a>, node: &Node<'a>) -> Option<Discovery> {
    let domain = |node: &Node<'a>| reader.valid_text(node, address::host_name);
    if node.value.is_string() {
        return Some(Discovery { domain: domain(node)?, name: None });
    }
    let fields = reader.fields(node, keys::DISCOVERY);
    let Some(domain_node) = fields.get("domain") else {
        reader.refuse_key(node, "the key `domain` is missing", None);
        return None;
    };
    let name = fields.get("name").and_then(domain);
    Some(Discovery { domain: domain(domain_node)?, name })
}

/// Each with its node, so that later problems can name its line.
pub(super) fn endpoints<'a>(
    reader: &InventoryReader<'a>,
    fields: &Fields<'a>,
    is_https: bool,
) -> Vec<(String, Node<'a>)> {
    let Some(node) = fields.get("endpoints") else {
        return Vec::new();
    };
    let items = if node.value.is_string() { vec![node.clone()] } else { reader.list(node) };
    if items.is_empty() && node.value.is_array() {
        reader.refuse(node, "the list of endpoints is empty", None);
    }
    let mut found = Vec::new();
    for item in items {
        let urls = reader.checked(&item, |text| {
            let texts = if node.value.is_string() { text.split(',').map(str::trim).collect() } else { vec![text] };
            texts.into_iter().map(|text| endpoint(text, is_https)).collect::<Result<Vec<_>, _>>()
        });
        found.extend(urls.into_iter().flatten().map(|url| (url, item.clone())));
    }
    found
}

/// One endpoint as a URL. The error for several URLs without commas shows the corrected list.
fn endpoint(text: &str, is_https: bool) -> Result<String, address::AddressError> {
    let words: Vec<&str> = text.split_whitespace().collect();
    // A URL with `@` may contain a password, which must not be repeated.
    if words.len() > 1 && !text.contains('@') {
        return Err(address::AddressError {
            message: "endpoints must be separated by commas".to_owned(),
            hint: Some(format!("write `endpoints: [{}]`", words.join(", "))),
        });
    }
    address::address(text, is_https).map(|address| address.url())
}
