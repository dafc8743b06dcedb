//! `function logs`: the recent output of a function on all data nodes.

use serde_json::{Value, json};
use sluice_proto::admin::{GetLogEventsRequest, LogEvent};
use sluice_rpc::admin::functions_client::FunctionsClient;

use crate::{
    client::session::Session,
    error::CliError,
    output::{escape::one_line, timestamp},
};

/// Prints a function's log lines, oldest first, optionally filtered by request ID.
pub(super) async fn show(
    session: &Session,
    message: GetLogEventsRequest,
    request: Option<&str>,
) -> Result<(), CliError> {
    let send = async |channel, request| FunctionsClient::new(channel).get_log_events(request).await;
    let reply = session.client.read(session.timeout, message, send).await?;
    let events = reply.events.iter().filter(|event| request.is_none_or(|id| event.request_id == id));
    let items: Vec<Value> = events.clone().map(event_json).collect();
    let mut lines: Vec<String> = events.map(line).collect();
    lines.extend(reply.missing.iter().map(|node| format!("(data node {node} did not respond)")));
    if lines.is_empty() {
        lines.push("(no recent output)".to_owned());
    }
    session.output.either(&json!({"items": items, "missing": reply.missing}), &lines.join("\n"));
    Ok(())
}

fn event_json(event: &LogEvent) -> Value {
    json!({
        "timestamp": event.timestamp,
        "message": event.message,
        "level": (!event.level.is_empty()).then_some(&event.level),
        "requestId": event.request_id,
        "node": event.node_id,
    })
}

/// Formats an event. Each line of a record gets the time and request ID, so that a record cannot forge another event.
fn line(event: &LogEvent) -> String {
    let request_id = if event.request_id.is_empty() { "-" } else { &event.request_id };
    let time = timestamp::utc(i64::try_from(event.timestamp / 1_000).unwrap_or(i64::MAX));
    // Without a prefix, a message states its own level.
    let level = if event.prefix.is_empty() { String::new() } else { format!("{}  ", one_line(&event.level)) };
    let rows = event.message.split('\n').map(|row| format!("{time}  {request_id}  {level}{}", one_line(row)));
    rows.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_function_writes_stays_one_line() {
        let event = LogEvent { message: "a\r\u{1b}[2Kb".into(), ..LogEvent::default() };
        assert_eq!(line(&event), "1970-01-01 00:00:00Z  -  a\\r\\u001b[2Kb");
    }
}
