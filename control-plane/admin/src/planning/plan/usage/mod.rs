//! Plans API keys, usage plans, and the portals at which developers obtain keys.

mod api_key;
mod portal;
mod usage_plan;
mod usage_plan_key;

pub(crate) use api_key::{key_row, without_secrets};
pub(crate) use portal::developer::{Developer, is_developer_key, printable};
pub(crate) use usage_plan_key::{joined, shared_stage};
