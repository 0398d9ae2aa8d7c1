//! The checksum of etcd's log, CRC-32C.

#[cfg(not(etcdops_reader))]
pub(super) use crc32c::crc32c_append as append;
#[cfg(etcdops_reader)]
pub(super) use plain::append;

/// An implementation without crates, for the reader that runs on hosts.
#[cfg(any(test, etcdops_reader))]
mod plain {
    const CHUNK_SIZE: usize = 16;
    const TABLES: [[u32; 256]; CHUNK_SIZE] = build_tables();

    const fn build_tables() -> [[u32; 256]; CHUNK_SIZE] {
        let mut tables = [[0; 256]; CHUNK_SIZE];
        let mut byte: u32 = 0;
        while byte < 256 {
            let mut value = byte;
            let mut bit = 0;
            while bit < 8 {
                value = (value >> 1) ^ (0x82f6_3b78 * (value & 1));
                bit += 1;
            }
            tables[0][byte as usize] = value;
            byte += 1;
        }

        let mut number = 1;
        while number < CHUNK_SIZE {
            let mut byte = 0;
            while byte < 256 {
                let before = tables[number - 1][byte];
                tables[number][byte] = (before >> 8) ^ tables[0][(before & 0xff) as usize];
                byte += 1;
            }
            number += 1;
        }
        tables
    }

    /// Continues the checksum `crc` with more bytes.
    pub(in super::super) fn append(crc: u32, bytes: &[u8]) -> u32 {
        let mut crc = !crc;
        let (parts, rest) = bytes.as_chunks::<CHUNK_SIZE>();
        for part in parts {
            let first = crc.to_le_bytes();
            let mut next = 0;
            for (index, byte) in part.iter().enumerate() {
                let byte = if index < 4 { byte ^ first[index] } else { *byte };
                next ^= TABLES[CHUNK_SIZE - 1 - index][usize::from(byte)];
            }
            crc = next;
        }
        for byte in rest {
            crc = (crc >> 8) ^ TABLES[0][usize::from(crc.to_le_bytes()[0] ^ byte)];
        }
        !crc
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn both_implementations_agree() {
        let bytes: Vec<u8> = (0..=250_u8).cycle().take(1000).collect();
        for (start, end) in [(0, 0), (0, 1), (0, 15), (3, 19), (1, 1000), (0, 512)] {
            let part = &bytes[start..end];
            assert_eq!(super::plain::append(7, part), super::append(7, part), "{start}..{end}");
        }
    }
}
