//! The little of DER that replaces parts of a certificate and leaves all others as they are, byte for byte.

use x509_parser::asn1_rs::{Any, FromDer};

pub(super) const INTEGER: u8 = 0x02;
pub(super) const BITS: u8 = 0x03;
pub(super) const BYTES: u8 = 0x04;
pub(super) const SEQUENCE: u8 = 0x30;

/// An element.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Element<'a> {
    pub(super) tag: u8,
    /// The whole element, with tag and length.
    pub(super) encoded: &'a [u8],
    pub(super) content: &'a [u8],
}

/// An element of these parts.
pub(super) fn element(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let length: usize = parts.iter().map(|part| part.len()).sum();
    let mut made = vec![tag];
    let bytes = length.to_be_bytes();
    let needed = bytes.iter().skip_while(|byte| **byte == 0).count();
    match u8::try_from(length) {
        Ok(short) if short < 0x80 => made.push(short),
        _ => {
            made.push(0x80 | u8::try_from(needed).unwrap_or(u8::MAX));
            made.extend(&bytes[bytes.len() - needed..]);
        }
    }
    made.extend(parts.iter().copied().flatten());
    made
}

/// The elements of a content; `None`: it is damaged.
pub(super) fn elements(mut rest: &[u8]) -> Option<Vec<Element<'_>>> {
    let mut found = Vec::new();
    while let Some(tag) = rest.first() {
        let (after, read) = Any::from_der(rest).ok()?;
        let (encoded, _) = rest.split_at(rest.len() - after.len());
        found.push(Element { tag: *tag, encoded, content: read.data });
        rest = after;
    }
    Some(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_elements_are_read_back() {
        for length in [0, 1, 127, 128, 255, 256, 70_000] {
            let content = vec![7; length];
            let made = element(BYTES, &[&content]);
            let read = elements(&made).unwrap();
            assert_eq!((read.len(), read[0].tag, read[0].content), (1, BYTES, content.as_slice()));
            assert_eq!(read[0].encoded, made);
            assert_eq!(elements(&made[..made.len() - 1]).map(|read| read.len()), None, "{length}");
        }
    }
}
