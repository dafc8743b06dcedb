//! `acm`: Certificate Manager, for the certificates of custom domains. No operation returns a private key.

mod certificates;
mod describe;
mod errors;
mod store;
mod tags;
mod x509;

use crate::operation::Service;

pub(super) const SERVICE: Service = Service {
    signing_name: "acm",
    operations: &[certificates::OPERATIONS, describe::OPERATIONS, tags::OPERATIONS],
    admin_error: errors::from_admin,
};
