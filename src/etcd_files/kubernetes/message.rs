//! Reads the fields of an object in either encoding.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::Value as Json;

use crate::base::sort::CollectMap;
use crate::etcd_files::proto::{self, FieldValue};

/// The number of a field in protobuf, and its name in JSON.
pub(super) type Field = (u64, &'static str);

/// An object or a part of one. A field that is missing or has another type reads as empty.
#[derive(Clone, Copy, Debug)]
pub(super) enum Message<'m> {
    Protobuf(&'m [u8]),
    Json(&'m Json),
}

impl<'m> Message<'m> {
    /// Whether all fields of this level can be decoded.
    pub(super) fn is_intact(self) -> bool {
        match self {
            Self::Protobuf(bytes) => proto::fields(bytes).all(|field| field.is_some()),
            Self::Json(json) => json.is_object(),
        }
    }

    /// The items of a repeated field.
    pub(super) fn list(self, (number, name): Field) -> Vec<Self> {
        match self {
            Self::Protobuf(bytes) => proto::fields(bytes)
                .map_while(|field| field)
                .filter_map(|field| match field {
                    (found, FieldValue::Bytes(item)) if found == number => Some(Self::Protobuf(item)),
                    _ => None,
                })
                .collect(),
            Self::Json(json) => json[name].as_array().into_iter().flatten().map(Self::Json).collect(),
        }
    }

    pub(super) fn get(self, field: Field) -> Option<Self> {
        match self {
            Self::Protobuf(_) => self.list(field).pop(),
            Self::Json(json) => json.get(field.1).filter(|found| !found.is_null()).map(Self::Json),
        }
    }

    /// The content of a string, or of a protobuf field of bytes.
    pub(super) fn bytes(self) -> &'m [u8] {
        match self {
            Self::Protobuf(bytes) => bytes,
            Self::Json(json) => json.as_str().unwrap_or_default().as_bytes(),
        }
    }

    fn string(self) -> String {
        String::from_utf8_lossy(self.bytes()).into_owned()
    }

    pub(super) fn text(self, field: Field) -> String {
        self.get(field).map_or_default(Self::string)
    }

    pub(super) fn texts(self, field: Field) -> Vec<String> {
        self.list(field).into_iter().map(Self::string).collect()
    }

    pub(super) fn number(self, (number, name): Field) -> u64 {
        let found = match self {
            Self::Protobuf(bytes) => proto::read_number(bytes, number),
            Self::Json(json) => json[name].as_u64(),
        };
        found.unwrap_or_default()
    }

    pub(super) fn flag(self, field: Field) -> bool {
        match self {
            Self::Protobuf(_) => self.number(field) != 0,
            Self::Json(json) => json[field.1].as_bool().unwrap_or_default(),
        }
    }

    pub(super) fn time(self, field: Field) -> Option<Timestamp> {
        match self.get(field)? {
            // A time that is not set is an empty message.
            Self::Protobuf([]) => None,
            Self::Protobuf(bytes) => Timestamp::from_second(proto::read_number(bytes, 1)?.cast_signed()).ok(),
            Self::Json(json) => json.as_str()?.parse().ok(),
        }
    }

    /// The entries of a map whose values are strings or bytes.
    pub(super) fn entries(self, field: Field) -> BTreeMap<String, &'m [u8]> {
        match self {
            Self::Protobuf(_) => self
                .list(field)
                .into_iter()
                .map(|entry| (entry.text((1, "key")), entry.get((2, "value")).map_or_default(Self::bytes)))
                .collect(),
            Self::Json(json) => json[field.1]
                .as_object()
                .into_iter()
                .flatten()
                .map(|(key, value)| (key.clone(), Self::Json(value).bytes()))
                .collect(),
        }
    }

    pub(super) fn map(self, field: Field) -> BTreeMap<String, String> {
        self.entries(field)
            .into_iter()
            .map(|(key, value)| (key, String::from_utf8_lossy(value).into_owned()))
            .collect_map()
    }
}
