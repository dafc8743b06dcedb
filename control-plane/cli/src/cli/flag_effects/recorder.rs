//! A gRPC server that responds to reads with samples, and records and rejects every other call.

use std::{
    collections::BTreeMap,
    convert::Infallible,
    net::SocketAddr,
    sync::{Arc, Mutex},
};

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Request, Response};
use http_body_util::{BodyExt as _, Full};
use hyper::{body::Incoming, server::conn::http2, service::service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message as _;
use prost_reflect::{DescriptorPool, DynamicMessage, Kind, MapKey, MessageDescriptor, Value as Field};
use serde_json::Value;
use sluice_proto::admin::{GetRequest, ListRequest};
use tokio::net::TcpListener;
use tonic::Code;

/// The prefixes of the methods that change nothing. A read gets an empty response unless it has a sample.
const READS: [&str; 5] = ["Get", "List", "Status", "Find", "History"];
/// The compression flag and the length that precede a gRPC message.
const PREFIX_BYTES: usize = 5;

pub(super) struct Recorder {
    address: SocketAddr,
    state: Arc<Mutex<State>>,
}

struct State {
    schema: DescriptorPool,
    responses: BTreeMap<String, Value>,
    change: Vec<u8>,
}

impl Recorder {
    pub(super) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let schema = DescriptorPool::decode(sluice_proto::DESCRIPTORS).unwrap();
        let state = Arc::new(Mutex::new(State { schema, responses: BTreeMap::new(), change: Vec::new() }));
        let recorder = Self { address: listener.local_addr().unwrap(), state: state.clone() };
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                stream.set_nodelay(true).unwrap();
                let state = state.clone();
                let service = service_fn(move |request: Request<Incoming>| {
                    let state = state.clone();
                    async move {
                        let (head, body) = request.into_parts();
                        let body = body.collect().await.map(|body| body.to_bytes()).unwrap_or_default();
                        let message = state.lock().unwrap().respond(head.uri.path(), &body);
                        let code = if message.is_some() { Code::Ok } else { Code::FailedPrecondition };
                        let mut trailers = HeaderMap::new();
                        trailers.insert("grpc-status", HeaderValue::from(code as i32));
                        let body = Full::new(message.unwrap_or_default());
                        let body = body.with_trailers(std::future::ready(Some(Ok::<_, Infallible>(trailers))));
                        Response::builder().header("content-type", "application/grpc").body(body)
                    }
                });
                tokio::spawn(http2::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(stream), service));
            }
        });
        recorder
    }

    pub(super) fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    pub(super) fn respond_with(&self, responses: BTreeMap<String, Value>) {
        self.state.lock().unwrap().responses = responses;
    }

    /// Returns the methods and messages of the changes since the last call, if there were any.
    pub(super) fn take_change(&self) -> Option<Vec<u8>> {
        Some(std::mem::take(&mut self.state.lock().unwrap().change)).filter(|change| !change.is_empty())
    }
}

impl State {
    fn respond(&mut self, path: &str, body: &[u8]) -> Option<Bytes> {
        let (service, method) = path[1..].split_once('/').unwrap();
        let name = path.rsplit('.').next().unwrap();
        let message = body.get(PREFIX_BYTES..).unwrap_or_default();
        let kind = match name {
            "Config/Get" => GetRequest::decode(message).unwrap().r#ref.unwrap_or_default().kind().as_str_name(),
            "Config/List" => ListRequest::decode(message).unwrap().kind().as_str_name(),
            _ => "",
        };
        let sample = self.responses.get(&format!("{name} {kind}")).or(self.responses.get(name));
        if !READS.iter().any(|prefix| method.starts_with(prefix)) {
            self.change.extend([path.as_bytes(), body].concat());
            // A sample lets a command continue to its next change.
            sample?;
        }
        let method = self.schema.get_service_by_name(service).unwrap().methods().find(|known| known.name() == method);
        let response = build(&method.unwrap().output(), sample.unwrap_or(&Value::Null)).encode_to_vec();
        Some([&[0][..], &u32::try_from(response.len()).unwrap().to_be_bytes(), &response].concat().into())
    }
}

/// Builds a message from its JSON form.
fn build(descriptor: &MessageDescriptor, json: &Value) -> DynamicMessage {
    let mut message = DynamicMessage::new(descriptor.clone());
    for (name, value) in json.as_object().into_iter().flatten() {
        let field =
            descriptor.get_field_by_json_name(name).unwrap_or_else(|| panic!("{} has no {name}", descriptor.name()));
        let value = match (value, field.kind()) {
            (Value::Array(items), kind) => Field::List(items.iter().map(|item| single(&kind, item)).collect()),
            (Value::Object(entries), Kind::Message(entry)) if field.is_map() => {
                let kind = entry.map_entry_value_field().kind();
                Field::Map(
                    entries.iter().map(|(key, item)| (MapKey::String(key.clone()), single(&kind, item))).collect(),
                )
            }
            (value, kind) => single(&kind, value),
        };
        message.set_field(&field, value);
    }
    message
}

fn single(kind: &Kind, json: &Value) -> Field {
    let number = || json.as_u64().unwrap();
    match kind {
        Kind::Message(descriptor) => Field::Message(build(descriptor, json)),
        Kind::String => Field::String(json.as_str().unwrap().to_owned()),
        Kind::Bool => Field::Bool(json.as_bool().unwrap()),
        Kind::Double => Field::F64(json.as_f64().unwrap()),
        Kind::Int32 => Field::I32(number().try_into().unwrap()),
        Kind::Int64 => Field::I64(number().try_into().unwrap()),
        Kind::Uint32 => Field::U32(number().try_into().unwrap()),
        Kind::Uint64 => Field::U64(number()),
        other => panic!("samples cannot contain a field of type {other:?}"),
    }
}
