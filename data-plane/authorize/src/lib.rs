//! What authorizers decide of callers, and how long that is kept; tokens and signatures, and the keys that verify them.
//!
//! Promise: a decision is kept for the identity that it was made for, and found by nothing else; what is kept is bounded; of callers
//! with one identity who come at once, one has the authorizer asked. A token is verified by a key of the issuer that the configuration
//! names, and by an algorithm that it allows. Absent: how an authorizer or an issuer is asked, and what its answer means for a request
//! (`sluice-pipeline`).

mod decision;
mod decisions;
mod identity;
mod jwt_error;
mod kept;
mod key_sets;
mod seats;
mod token;

pub use decision::{Decision, Malformed};
pub use decisions::{Decisions, Outcome, Refusal};
pub use identity::Identity;
pub use jwt_error::{Flaw, JwtError};
pub use key_sets::{Fetched, KeySets};
pub use sluice_jwk::{Algorithm, Key, Keys};
pub use sluice_sigv4::{BodyHash, Request, Signature, SigningKeys, Unverified};
pub use token::Token;
