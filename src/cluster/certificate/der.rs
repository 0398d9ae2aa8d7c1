//! Just enough DER to replace parts of a certificate, and keep all other parts byte for byte.

use x509_parser::asn1_rs::{Any, FromDer};

pub(super) const INTEGER: u8 = 0x02;
pub(super) const BIT_STRING: u8 = 0x03;
pub(super) const OCTET_STRING: u8 = 0x04;
pub(super) const OBJECT_IDENTIFIER: u8 = 0x06;
pub(super) const SEQUENCE: u8 = 0x30;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Element<'a> {
    pub(super) tag: u8,
    /// The whole element, with tag and length.
    pub(super) encoded: &'a [u8],
    pub(super) content: &'a [u8],
}

/// Encodes one element whose content is the concatenation of `parts`.
pub(super) fn encode_element(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let length: usize = parts.iter().map(|part| part.len()).sum();
    let mut encoded = vec![tag];

    match u8::try_from(length) {
        Ok(short) if short < 0x80 => encoded.push(short),
        _ => {
            let bytes = length.to_be_bytes();
            let needed = bytes.iter().skip_while(|byte| **byte == 0).count();
            encoded.push(0x80 | u8::try_from(needed).unwrap_or(u8::MAX));
            encoded.extend(&bytes[bytes.len() - needed..]);
        }
    }

    encoded.extend(parts.iter().copied().flatten());
    encoded
}

/// Parses consecutive elements.
pub(super) fn parse_elements(mut rest: &[u8]) -> Option<Vec<Element<'_>>> {
    let mut elements = Vec::new();
    while let Some(tag) = rest.first() {
        let (after, parsed) = Any::from_der(rest).ok()?;
        let (encoded, _) = rest.split_at(rest.len() - after.len());
        elements.push(Element { tag: *tag, encoded, content: parsed.data });
        rest = after;
    }
    Some(elements)
}

/// Parses the elements inside the sequence with which `der` starts. Its tag is not checked.
pub(super) fn parse_sequence(der: &[u8]) -> Option<Vec<Element<'_>>> {
    parse_elements(parse_elements(der)?.first()?.content)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_elements_are_read_back() {
        for length in [0, 1, 127, 128, 255, 256, 70_000] {
            let content = vec![7; length];
            let encoded = encode_element(OCTET_STRING, &[&content]);
            let read = parse_elements(&encoded).unwrap();
            assert_eq!((read.len(), read[0].tag, read[0].content), (1, OCTET_STRING, content.as_slice()));
            assert_eq!(read[0].encoded, encoded);
            assert_eq!(parse_elements(&encoded[..encoded.len() - 1]).map(|read| read.len()), None, "{length}");
        }
    }
}
