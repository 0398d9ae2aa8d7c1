//! Parses the output of a host script: records between a `ready` line and an `end` line. Both lines carry a per-call
//! nonce, so login shell noise or truncated output is never mistaken for a response.
//!
//! A record is `KEY:LENGTH`, line feed, that many bytes, line feed; or `KEY!`, base64, line feed. Bytes of unknown
//! length are sent as `KEY<BOUNDARY`, line feed, the bytes, `BOUNDARY`.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine as _};

/// Records by key, in the order of the script; a key may come several times.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Frame {
    records: BTreeMap<String, Vec<Vec<u8>>>,
    /// Exit status as the script's own wrapper saw it.
    pub status: i32,
}

/// The output is not in the form that the scripts write.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    #[error("unexpected output from the host's shell: {0}")]
    Malformed(String),
    /// The output stops before the `end` line.
    #[error("the connection ended before the response was complete")]
    Truncated,
}

impl Frame {
    /// Reads what came after the `ready` line, up to and including the `end` line.
    pub fn parse(output: &[u8], nonce: &str) -> Result<Self, FrameError> {
        let mut frame = Self::default();
        let mut rest = output;
        let end = format!("end {nonce} ");
        loop {
            let (line, after) = split_line(rest).ok_or(FrameError::Truncated)?;
            let text = String::from_utf8_lossy(line);
            if let Some(status) = text.strip_prefix(&end) {
                frame.status = status.trim().parse().map_err(|_| malformed(&text))?;
                return Ok(frame);
            }

            if text.is_empty() {
                rest = after;
            } else if let Some((key, data)) = text.split_once('!') {
                let value = decode_base64(data.as_bytes()).ok_or_else(|| malformed(&text))?;
                frame.add(key, value)?;
                rest = after;
            } else if let Some((key, boundary)) = text.split_once('<') {
                let length = memchr::memmem::find(after, boundary.as_bytes()).ok_or(FrameError::Truncated)?;
                frame.add(key, after[..length].to_vec())?;
                rest = &after[length + boundary.len()..];
            } else {
                let (key, length) = text.split_once(':').ok_or_else(|| malformed(&text))?;
                let length: usize = length.parse().map_err(|_| malformed(&text))?;
                if after.len() <= length {
                    return Err(FrameError::Truncated);
                }
                if after[length] != b'\n' {
                    return Err(malformed(&text));
                }
                frame.add(key, after[..length].to_vec())?;
                rest = &after[length + 1..];
            }
        }
    }

    fn add(&mut self, key: &str, value: Vec<u8>) -> Result<(), FrameError> {
        if key.is_empty() || !key.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
            return Err(malformed(key));
        }
        self.records.entry(key.to_owned()).or_default().push(value);
        Ok(())
    }

    pub fn bytes(&self, key: &str) -> Option<&[u8]> {
        self.records.get(key)?.first().map(Vec::as_slice)
    }

    pub fn text(&self, key: &str) -> Option<String> {
        self.bytes(key).map(|bytes| String::from_utf8_lossy(bytes).into_owned())
    }

    /// The text, if present and not empty.
    pub fn non_empty_text(&self, key: &str) -> Option<String> {
        self.text(key).filter(|text| !text.is_empty())
    }

    /// Every record of this key, byte for byte.
    pub fn all_bytes(&self, key: &str) -> &[Vec<u8>] {
        self.records.get(key).map_or(&[], Vec::as_slice)
    }

    pub fn all_texts(&self, key: &str) -> Vec<String> {
        self.all_bytes(key).iter().map(|bytes| String::from_utf8_lossy(bytes).into_owned()).collect()
    }

    pub fn number<T: std::str::FromStr>(&self, key: &str) -> Option<T> {
        self.text(key)?.trim().parse().ok()
    }

    pub fn is_yes(&self, key: &str) -> bool {
        self.bytes(key) == Some(b"yes")
    }
}

fn malformed(line: &str) -> FrameError {
    FrameError::Malformed(line.chars().take(80).collect())
}

fn split_line(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let end = bytes.iter().position(|byte| *byte == b'\n')?;
    Some((&bytes[..end], &bytes[end + 1..]))
}

/// Standard base64 with padding, on one line.
pub fn decode_base64(text: &[u8]) -> Option<Vec<u8>> {
    BASE64_STANDARD.decode(text).ok()
}

pub fn encode_base64(bytes: &[u8]) -> String {
    BASE64_STANDARD.encode(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_read_to_the_end_line() {
        let frame = Frame::parse(b"a:3\nx\ny\nb!Zm9v\na:0\n\n\nend N1 4\nnoise", "N1").unwrap();
        assert_eq!(frame.all_texts("a"), ["x\ny", ""]);
        assert_eq!(frame.text("b").as_deref(), Some("foo"));
        assert_eq!(frame.status, 4);
    }

    #[test]
    fn truncated_or_malformed_output_is_rejected() {
        for torn in ["", "a:3\nxy", "a:3\nxyz\n", "a!Zm9v"] {
            assert_eq!(Frame::parse(torn.as_bytes(), "N"), Err(FrameError::Truncated), "{torn}");
        }
        for wrong in ["hello\nend N 0\n", "a:x\nend N 0\n", "a:1\nxyz\nend N 0\n", "a-b:0\n\nend N 0\n"] {
            assert!(matches!(Frame::parse(wrong.as_bytes(), "N"), Err(FrameError::Malformed(_))), "{wrong}");
        }
        assert_eq!(Frame::parse(b"end M 0\n", "N").unwrap_err(), malformed("end M 0"));
    }
}
