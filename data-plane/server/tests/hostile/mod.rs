//! Hostile clients: what they are answered, what reaches a backend, and that other clients do not notice.

mod bystander;
mod floods;
mod requests;
mod slow;
