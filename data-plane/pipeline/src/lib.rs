//! The journey of a request through a data node, a file per phase:
//! `route → guard → authorize → admit → validate → map_request → integrate → map_response`.
//!
//! Promise: each phase takes the proof of the one before by value, so that none can be left out; only `respond` turns a
//! fault into bytes; a request pins one snapshot for its life; nothing on its way is shared between cores but read-only
//! data and the words of the rate limits. Absent: sockets (`sluice-data`), backends (`sluice-integrate`), compiling
//! (`sluice-compile`).

mod access_log;
mod address;
mod address_connections;
mod address_rate;
mod answer_body;
mod bound;
mod cached;
mod client;
mod coding;
mod core;
mod events;
mod exchange;
mod execution_log;
mod fault;
mod function;
mod gateway;
mod header_spelling;
mod journey;
mod limited;
pub mod limits;
mod lines;
mod payload;
mod phase;
mod place;
mod received;
mod redact;
mod request_id;
pub mod tally;
mod time;
mod trace;
mod trace_context;
mod traced;
mod values;
mod view;

mod route;

mod guard;

mod authorize;

mod admit;

mod validate;

mod map_request;

mod integrate;

mod map_response;
mod mapping;

mod respond;
mod stories;

pub use address::PathAddresses;
pub use address_connections::{AddressConnections, AddressSeat};
pub use address_rate::{ADDRESSES_MAX, AddressRate};
pub use answer_body::AnswerBody;
pub use bound::{BOUNDS, Bound};
pub use client::{NotANetwork, TrustedProxies};
pub use core::GatewaySettings;
pub use events::{Event, EventSink, Events, Series};
pub use function::{LocalEvent, LocalFunctions, NotQueued, Outcome, Running};
pub use gateway::{Connection, Gateway, Parts, PrivateNetwork, Scheme};
pub use header_spelling::HeaderSpelling;
pub use lines::{Batch, LineHead, LineSink, Log};
pub use received::{BODY_BYTES_MAX, HEADER_VALUE_BYTES_MAX, TARGET_BYTES_MAX};
pub use stories::{Stories, Story};
pub use trace::{Step, Trace};
pub use traced::{Callee, SpanSink, TracedPhase, TracedRequest};
pub use view::{Served, SnapshotSource};
