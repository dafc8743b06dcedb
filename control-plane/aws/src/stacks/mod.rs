//! CloudFormation stacks.
//!
//! Any control node checks a template and records an operation. The leader's runner then makes the changes through the same
//! handlers as clients do, with the rights of the operation's caller.
//!
//! | module | responsibility |
//! |---|---|
//! | `api`, `grpc` | CloudFormation's operations, and the `Stacks` admin service |
//! | `runner` | runs operations on the leader |
//! | `lifecycle` | starts operations |
//! | `plan`, `transform` | turns a request into a checked template and its changes |
//! | `evaluation`, `outputs` | evaluates a template against the existing resources |
//! | `resources`, `outside` | the resource types |
//! | `context`, `resource_type` | the interface of a resource type |
//! | `teams` | the rules for team members |
//! | `store`, `record` | the stored state |

mod api;
mod context;
mod errors;
mod evaluation;
mod grpc;
mod lifecycle;
mod outputs;
mod outside;
mod plan;
mod record;
mod resource_type;
mod resources;
mod runner;
mod secrets;
mod store;
mod teams;
mod transform;

pub use self::grpc::add_stacks_service;
pub(crate) use self::{
    api::{SERVICE, iam_actions},
    context::Engine,
    runner::supervise,
};
