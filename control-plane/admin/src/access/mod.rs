//! The caller of an admin method: its identity, origin and permissions.

pub(crate) mod account_rule;
pub(crate) mod alarm_topics;
pub(crate) mod call;
pub(crate) mod deployment_session;
pub(crate) mod federated;
pub(crate) mod forwarded;
pub(crate) mod function_variables;
pub(crate) mod grants;
pub(crate) mod iam;
pub(crate) mod implied_actions;
pub(crate) mod operators;
pub(crate) mod origin;
pub(crate) mod outside_actions;
pub(crate) mod passed_roles;
pub(crate) mod permission;
mod policies;
pub(crate) mod principal;
pub(crate) mod restrictions;
pub(crate) mod shared_barrier;
pub(crate) mod stack_step;
