//! `quota-backend-bytes`: etcd refuses every write once its database has this size.

pub const SETTING: &str = "quota-backend-bytes";

/// The quota in bytes if none is configured.
pub const DEFAULT: u64 = 2 << 30;

/// The quota in bytes that this value of the setting gives. `u64::MAX`: a negative value switches it off.
pub fn in_force(set: Option<&str>) -> u64 {
    match set.and_then(|value| super::value::integer(value.trim(), true)) {
        None | Some(0) => DEFAULT,
        Some(set) => u64::try_from(set).unwrap_or(u64::MAX),
    }
}

/// The argument of `settings set` that doubles a quota, rounded up to whole units.
pub fn doubled(quota: u64) -> String {
    let mebibytes = quota.saturating_mul(2).div_ceil(1 << 20);
    if mebibytes < 1024 {
        format!("{SETTING}={mebibytes}MiB")
    } else {
        format!("{SETTING}={}GiB", mebibytes.div_ceil(1024))
    }
}

#[cfg(test)]
mod tests {
    use super::in_force;

    #[test]
    fn zero_is_the_default_and_a_negative_number_is_no_quota() {
        let cases = [(None, 2 << 30), (Some("0"), 2 << 30), (Some(" 8589934592 "), 8 << 30), (Some("-1"), u64::MAX)];
        for (set, quota) in cases {
            assert_eq!(in_force(set), quota, "{set:?}");
        }
    }
}
