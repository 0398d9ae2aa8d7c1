//! Cluster types: configured hosts, observed members, and the model used for planning.

pub mod certificate;
pub mod description;
pub mod discover;
pub mod doubt;
pub mod hooks;
pub mod host;
pub mod inventory;
pub(crate) mod key_places;
pub mod member;
pub mod member_hosts;
pub mod member_lookup;
pub mod metrics;
pub mod model;
pub mod observed;
pub mod old_data_place;
pub mod problem_code;
pub mod proxy;
pub mod runs;
pub mod side;
pub mod statefulset;
pub mod tls;
pub mod upgrade;
pub mod url_policy;
pub mod version;

/// Implements the `String` conversions that let serde use a type's `Display` and `FromStr`.
macro_rules! impl_string_conversions {
    ($($type:ty: $error:ty,)*) => {
        $(
            impl From<$type> for String {
                fn from(value: $type) -> Self {
                    value.to_string()
                }
            }

            impl TryFrom<String> for $type {
                type Error = $error;

                fn try_from(text: String) -> Result<Self, $error> {
                    text.parse()
                }
            }
        )*
    };
}

impl_string_conversions! {
    member::Id: member::InvalidId,
    version::Version: version::InvalidVersion,
    upgrade::WantedVersion: version::InvalidVersion,
}
