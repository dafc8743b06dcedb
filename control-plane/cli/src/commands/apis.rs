//! Commands for APIs and their routes, deployments and stages.

pub(crate) mod api;
pub(crate) mod canary;
pub(crate) mod deploy;
pub(crate) mod deployment;
pub(crate) mod rollout;
pub(crate) mod route;
pub(crate) mod stage;
