//! Seeded random choices that are the same on every machine and in every version.

/// A SplitMix64 generator.
pub struct SeededRng(pub u64);

impl SeededRng {
    pub fn pick<T: Copy>(&mut self, options: &[T]) -> T {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut bits = self.0;
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        options[usize::try_from((bits ^ (bits >> 31)) % options.len() as u64).unwrap()]
    }
}
