//! What a data node tells an OpenTelemetry receiver, such as the OpenTelemetry Collector: spans, metrics, and lines of logs.
//!
//! It speaks OTLP over gRPC or HTTP. Promise: traffic cores wait for nobody; queues are bounded, what is lost is counted, and a receiver that is away
//! changes nothing for requests. Absent: a disk, so that what waits is lost with the process; what is told of a request (`sluice-pipeline`).
//! The messages are those of `opentelemetry-proto`, not of OpenTelemetry's SDK: that one takes no histogram that was counted elsewhere.

mod attribute;
mod exporter;
mod grpc;
mod http_protobuf;
mod lines;
mod page;
mod points;
mod receiver;
mod retry;
mod sender;
mod spans;

pub use exporter::Exporter;
pub use receiver::{Protocol, Receiver, ReceiverFailure};
