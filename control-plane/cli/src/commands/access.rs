//! Commands that control who may call an API, and how often: API keys, usage plans, IAM and account settings.

pub(crate) mod account;
mod enforcement;
pub(crate) mod iam;
pub(crate) mod key;
pub(crate) mod plan;
pub(crate) mod portal;
mod related;
pub(crate) mod usage;
