//! `wafv2`: web ACLs, their sets and rule groups, and their association with stages. Every resource is regional.

mod associations;
mod errors;
mod kinds;
mod logging;
mod managed;
mod request;
mod resources;
mod tags;

use crate::operation::Service;

pub(super) const SERVICE: Service = Service {
    signing_name: "wafv2",
    operations: &[
        resources::OPERATIONS,
        associations::OPERATIONS,
        logging::OPERATIONS,
        managed::OPERATIONS,
        tags::OPERATIONS,
    ],
    admin_error: errors::from_admin,
};
