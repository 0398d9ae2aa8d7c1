//! The keys that only a whole cluster can have.

use super::host_keys::{read_optional_command, read_required_command};
use super::kubernetes::read_file_or_secret;
use super::reader::{Fields, InventoryReader, Node};
use super::{address, keys};
use crate::cluster::host::{AuthUser, Clients, Discovery, Install};

pub(super) fn read_clients<'a>(reader: &InventoryReader<'a>, node: &Node<'a>) -> Option<Clients> {
    let fields = reader.read_fields(node, keys::CLIENTS);
    Some(Clients {
        stop: read_required_command(reader, node, &fields, "stop")?,
        start: read_required_command(reader, node, &fields, "start")?,
        check: read_optional_command(reader, &fields, "check"),
    })
}

pub(super) fn read_auth<'a>(reader: &InventoryReader<'a>, fields: &Fields<'a>) -> AuthUser {
    let Some(node) = fields.get("auth") else {
        return AuthUser::default();
    };
    if let Some((_, password)) = reader.read_entries(node).into_iter().find(|(key, _)| key == "password") {
        reader.refuse_key(
            &password,
            "the inventory must not contain a password",
            Some("put it in a file of mode 0600 and name that with `password_file`".into()),
        );
        return AuthUser::default();
    }

    let auth = reader.read_section(fields, "auth", keys::AUTH);
    let user = reader.read_key(&auth, "user", |reader, node| {
        let user = reader.read_text(node)?;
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
        password_file: reader
            .read_key(&auth, "password_file", |reader, node| read_file_or_secret(reader, fields, node)),
    }
}

pub(super) fn read_install<'a>(reader: &InventoryReader<'a>, node: &Node<'a>) -> Option<Install> {
    let fields = reader.read_fields(node, keys::INSTALL);
    let binaries = fields.get("binaries").and_then(|node| reader.read_local_path(node));
    let text = |key| fields.get(key).and_then(|node| reader.read_text(node));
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

pub(super) fn read_discovery<'a>(reader: &InventoryReader<'a>, node: &Node<'a>) -> Option<Discovery> {
    let read_name = |node: &Node<'a>| reader.read_valid_text(node, address::check_host_name);
    if node.value.is_string() {
        return Some(Discovery { domain: read_name(node)?, name: None });
    }
    let fields = reader.read_fields(node, keys::DISCOVERY);
    let Some(domain_node) = fields.get("domain") else {
        reader.refuse_key(node, "the key `domain` is missing", None);
        return None;
    };
    let name = fields.get("name").and_then(read_name);
    Some(Discovery { domain: read_name(domain_node)?, name })
}

/// An endpoint with its node, so that later problems can name its line.
pub(super) struct ListedEndpoint<'a> {
    pub(super) url: String,
    pub(super) node: Node<'a>,
}

pub(super) fn read_endpoints<'a>(
    reader: &InventoryReader<'a>,
    fields: &Fields<'a>,
    defaults_to_https: bool,
) -> Vec<ListedEndpoint<'a>> {
    let Some(node) = fields.get("endpoints") else {
        return Vec::new();
    };
    let items = if node.value.is_string() { vec![node.clone()] } else { reader.read_list(node) };
    if items.is_empty() && node.value.is_array() {
        reader.refuse(node, "the list of endpoints is empty", None);
    }

    let mut found = Vec::new();
    for item in items {
        let urls = reader.parse_with(&item, |text| {
            let texts = if node.value.is_string() { text.split(',').map(str::trim).collect() } else { vec![text] };
            texts.into_iter().map(|text| parse_endpoint(text, defaults_to_https)).collect::<Result<Vec<_>, _>>()
        });
        found.extend(urls.into_iter().flatten().map(|url| ListedEndpoint { url, node: item.clone() }));
    }
    found
}

/// One endpoint as a URL. The error for several URLs without commas shows the corrected list.
fn parse_endpoint(text: &str, defaults_to_https: bool) -> Result<String, address::AddressError> {
    let words: Vec<&str> = text.split_whitespace().collect();
    // A URL with `@` may contain a password, which must not be repeated.
    if words.len() > 1 && !text.contains('@') {
        return Err(address::AddressError {
            message: "endpoints must be separated by commas".to_owned(),
            hint: Some(format!("write `endpoints: [{}]`", words.join(", "))),
        });
    }
    address::parse_address(text, defaults_to_https).map(|address| address.url())
}
