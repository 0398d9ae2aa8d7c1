//! The cipher of a connection. ssh's first choice does not use the processor's instructions for AES; with AES three backups arrive in
//! two thirds of the time.

use tokio::sync::OnceCell;

use super::effective::SshSettings;

const FAST_CIPHER: &str = "aes128-gcm@openssh.com";

/// Returns ssh's default ciphers with the fast one first, unless the user has configured ciphers or nothing is gained.
pub(super) async fn choose_ciphers(settings: Option<&SshSettings>) -> Option<String> {
    static DEFAULT_CIPHERS: OnceCell<Option<String>> = OnceCell::const_new();

    if !has_aes_instructions() {
        return None;
    }

    let defaults = DEFAULT_CIPHERS.get_or_init(query_default_ciphers).await.as_deref()?;
    let configured = settings?.get("ciphers")?;
    if configured != defaults {
        return None;
    }
    move_fast_cipher_first(defaults)
}

async fn query_default_ciphers() -> Option<String> {
    let without_configuration = ["-F", "/dev/null", "any"].map(str::to_owned);
    SshSettings::query(&without_configuration).await?.get("ciphers").map(str::to_owned)
}

fn has_aes_instructions() -> bool {
    cfg_select! {
        target_arch = "x86_64" => std::arch::is_x86_feature_detected!("aes"),
        target_arch = "aarch64" => std::arch::is_aarch64_feature_detected!("aes"),
        _ => false,
    }
}

fn move_fast_cipher_first(ciphers: &str) -> Option<String> {
    let (fast, others): (Vec<&str>, Vec<&str>) = ciphers.split(',').partition(|cipher| *cipher == FAST_CIPHER);
    (!fast.is_empty()).then(|| [fast, others].concat().join(","))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::files::write_private;

    async fn choose_with_config(config: &std::path::Path) -> Option<String> {
        let arguments = ["-F".to_owned(), config.display().to_string(), "somewhere".to_owned()];
        choose_ciphers(SshSettings::query(&arguments).await.as_ref()).await
    }

    #[test]
    fn no_cipher_is_lost_and_none_is_added() {
        let defaults = "chacha20-poly1305@openssh.com,aes128-ctr,aes128-gcm@openssh.com";
        let expected = "aes128-gcm@openssh.com,chacha20-poly1305@openssh.com,aes128-ctr";
        assert_eq!(move_fast_cipher_first(defaults).as_deref(), Some(expected));
        assert_eq!(move_fast_cipher_first("aes128-ctr"), None);
    }

    #[tokio::test]
    async fn configured_ciphers_are_not_overridden() {
        let dir = tempfile::tempdir().unwrap();
        let config = dir.path().join("config");
        write_private(&config, b"Ciphers aes256-ctr\n").unwrap();
        assert_eq!(choose_with_config(&config).await, None);
        write_private(&config, b"User ops\n").unwrap();
        let preferred = choose_with_config(&config).await;
        assert!(preferred.is_none_or(|list| list.starts_with(FAST_CIPHER)));
    }
}
