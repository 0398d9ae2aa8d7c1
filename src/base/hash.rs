//! Digests of bytes and of streams.

use std::io::{self, Read, Write};

use ring::digest::{Context, SHA256, digest};

/// An incremental SHA-256 hasher. It uses ring, which TLS already needs and which is fast even without CPU SHA
/// extensions.
#[derive(Clone)]
pub struct Sha256(Context);

impl Default for Sha256 {
    fn default() -> Self {
        Self(Context::new(&SHA256))
    }
}

impl Sha256 {
    pub fn update(&mut self, bytes: impl AsRef<[u8]>) {
        self.0.update(bytes.as_ref());
    }

    pub fn finish(self) -> [u8; 32] {
        to_array(self.0.finish().as_ref())
    }

    pub fn digest(bytes: &[u8]) -> [u8; 32] {
        to_array(digest(&SHA256, bytes).as_ref())
    }
}

fn to_array(digest: &[u8]) -> [u8; 32] {
    let mut array = [0; 32];
    array.copy_from_slice(digest);
    array
}

/// The SHA-256 of the bytes, as 64 lower-case hex digits.
pub fn sha256_hex(bytes: &[u8]) -> String {
    hex(&Sha256::digest(bytes))
}

/// Reads to the end and returns the hex SHA-256 and the byte count.
pub fn sha256_reader(mut reader: impl Read) -> io::Result<(String, u64)> {
    let mut writer = Sha256Writer::new(io::sink());
    let bytes = io::copy(&mut reader, &mut writer)?;
    Ok((writer.finish().1, bytes))
}

/// An incremental hasher with a 32-byte output.
pub trait Digest: Default {
    fn add(&mut self, bytes: &[u8]);
    fn into_bytes(self) -> [u8; 32];
}

impl Digest for Sha256 {
    fn add(&mut self, bytes: &[u8]) {
        self.update(bytes);
    }

    fn into_bytes(self) -> [u8; 32] {
        self.finish()
    }
}

impl Digest for blake3::Hasher {
    fn add(&mut self, bytes: &[u8]) {
        self.update(bytes);
    }

    fn into_bytes(self) -> [u8; 32] {
        self.finalize().into()
    }
}

/// A writer that hashes the bytes written through it.
pub struct HashingWriter<W, D> {
    inner: W,
    digest: D,
}

pub type Sha256Writer<W> = HashingWriter<W, Sha256>;
pub type Blake3Writer<W> = HashingWriter<W, blake3::Hasher>;

impl<W: Write, D: Digest> HashingWriter<W, D> {
    pub fn new(inner: W) -> Self {
        Self { inner, digest: D::default() }
    }

    /// Returns the inner writer and the hex digest.
    pub fn finish(self) -> (W, String) {
        (self.inner, hex(&self.digest.into_bytes()))
    }
}

impl<W: Write, D: Digest> Write for HashingWriter<W, D> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let taken = self.inner.write(bytes)?;
        self.digest.add(&bytes[..taken]);
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

/// Lower-case hex digits.
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ABC: &str = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";

    #[test]
    fn agrees_with_the_published_vector() {
        assert_eq!(sha256_hex(b"abc"), ABC);
        assert_eq!(sha256_reader(&b"abc"[..]).unwrap(), (ABC.to_owned(), 3));
    }

    #[test]
    fn writer_hashes_the_written_bytes() {
        let mut writer = Sha256Writer::new(Vec::new());
        writer.write_all(b"a").unwrap();
        writer.write_all(b"bc").unwrap();
        assert_eq!(writer.finish(), (b"abc".to_vec(), ABC.to_owned()));
        let mut writer = Blake3Writer::new(Vec::new());
        writer.write_all(b"abc").unwrap();
        let known = blake3::hash(b"abc").to_hex().to_string();
        assert_eq!(writer.finish(), (b"abc".to_vec(), known));
    }
}
