//! A minimal reader for protocol buffers, which reads etcd's records without copying them.
//!
//! A function returns `None` if the part of the message that it reads is malformed.

/// The value of a field. `Other`: a type that etcd's records do not use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FieldValue<'b> {
    Number(u64),
    Bytes(&'b [u8]),
    Other,
}

/// The fields of a message with their numbers. The caller must stop at the first malformed one.
pub(super) fn fields(message: &[u8]) -> impl Iterator<Item = Option<(u64, FieldValue<'_>)>> {
    let mut rest = message;
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        Some(take_field(&mut rest))
    })
}

/// The fields 1 to `N`, all of them numbers; 0 for those that the message does not have.
pub(super) fn read_numbers<const N: usize>(message: &[u8]) -> Option<[u64; N]> {
    let mut found = [0; N];
    for field in fields(message) {
        let (number, field) = field?;
        let index = usize::try_from(number).ok()?.checked_sub(1)?;
        match (found.get_mut(index), field) {
            (Some(slot), FieldValue::Number(value)) => *slot = value,
            (Some(_), _) => return None,
            (None, _) => {}
        }
    }
    Some(found)
}

/// The first field with this number, as bytes; empty if the message has none.
pub(super) fn read_bytes(message: &[u8], wanted: u64) -> Option<&[u8]> {
    for field in fields(message) {
        match field? {
            (number, FieldValue::Bytes(bytes)) if number == wanted => return Some(bytes),
            _ => {}
        }
    }
    Some(&[])
}

/// The last field with this number; 0 if the message has none.
pub(super) fn read_number(message: &[u8], wanted: u64) -> Option<u64> {
    let mut found = 0;
    for field in fields(message) {
        match field? {
            (number, FieldValue::Number(value)) if number == wanted => found = value,
            _ => {}
        }
    }
    Some(found)
}

fn take_field<'b>(rest: &mut &'b [u8]) -> Option<(u64, FieldValue<'b>)> {
    let tag = take_varint(rest)?;
    let field = match tag & 7 {
        0 => FieldValue::Number(take_varint(rest)?),
        1 => take_bytes(rest, 8).map(|_| FieldValue::Other)?,
        2 => {
            let length = usize::try_from(take_varint(rest)?).ok()?;
            FieldValue::Bytes(take_bytes(rest, length)?)
        }
        5 => take_bytes(rest, 4).map(|_| FieldValue::Other)?,
        _ => return None,
    };
    Some((tag >> 3, field)).filter(|(number, _)| *number > 0)
}

pub(super) fn take_varint(rest: &mut &[u8]) -> Option<u64> {
    let mut value = 0_u64;
    for index in 0..10 {
        let (byte, after) = rest.split_first()?;
        *rest = after;
        value |= u64::from(byte & 0x7f).checked_shl(7 * index).unwrap_or(0);
        if byte & 0x80 == 0 {
            return Some(value);
        }
    }
    None
}

fn take_bytes<'b>(rest: &mut &'b [u8], length: usize) -> Option<&'b [u8]> {
    let (taken, after) = rest.split_at_checked(length)?;
    *rest = after;
    Some(taken)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_found_and_invalid_messages_are_refused() {
        assert_eq!(read_bytes(b"\x0a\x03abc\x10\x05", 1), Some(&b"abc"[..]));
        assert_eq!(read_bytes(b"\x10\x05", 1), Some(&b""[..]));
        assert_eq!(read_bytes(b"", 1), Some(&b""[..]));
        assert_eq!(read_number(b"\x08\x96\x01\x10\x02", 2), Some(2));
        for broken in [&b"\x0a\x05abc"[..], b"\x07", b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff", b"\x02\x00"] {
            assert_eq!(read_bytes(broken, 1), None, "{broken:?}");
        }
    }
}
