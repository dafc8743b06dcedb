//! Plans API keys, usage plans, and the portals at which developers obtain keys.

mod api_key;
pub(super) mod caller_coverage;
mod caller_plan;
mod key_rotation;
mod portal;
mod usage_plan;
mod usage_plan_key;

pub use api_key::{key_fields, key_row, without_secrets};
pub(crate) use portal::developer::is_developer_key;
pub use portal::developer::{Developer, developer_keys, printable};
pub use usage_plan_key::{joined, shared_stage};
