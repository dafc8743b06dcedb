//! Commands for the backends of integrations: functions, layers, VPC links and AWS credentials.

pub(crate) mod credential;
pub(crate) mod function;
pub(crate) mod layer;
pub(crate) mod vpc_link;
