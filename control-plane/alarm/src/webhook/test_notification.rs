//! Sends a test notification to an alarm's webhooks, once and without changing its state.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use sluice_http_client::egress;
use sluice_model::check::alarm::cloudwatch::is_arn;
use sluice_proto::{
    admin::AlarmActionLine,
    raft::{AlarmAction, AlarmState, Table, alarm_action::Outcome},
};
use uuid::Uuid;

use super::{Signed, Webhooks};
use crate::{message::message, replica::Replica, watched::Watched};

const REASON: &str = "Test notification: the state of the alarm has not changed.";

impl Webhooks {
    /// Returns the outcome for each URL. An alarm that is not evaluated sends nothing.
    pub(crate) async fn send_test<R: Replica>(&self, replica: &R, name: &str, time_ms: u64) -> Vec<AlarmActionLine> {
        let view = replica.view();
        let secret = self.signing_key(&view, name);
        let network = view.network_policy(Table::Alarm, name);
        let alarms = tokio::task::spawn_blocking(move || Watched::all(&view)).await.unwrap_or_default();
        let Some(watched) = alarms.into_iter().find(|watched| watched.alarm.alarm_name == name) else {
            return Vec::new();
        };
        let body = message(&watched, &AlarmState { reason: REASON.to_owned(), time_ms, ..watched.state.clone() });
        let signed = secret.map(|secret| Signed::new(&secret, &Uuid::now_v7().to_string(), time_ms / 1_000, &body));
        let alarm = watched.alarm;
        let mut urls =
            BTreeSet::from_iter([alarm.alarm_actions, alarm.ok_actions, alarm.insufficient_data_actions].concat());
        urls.retain(|action| !is_arn(action));
        let signed = signed.as_ref();
        let calls = urls.into_iter().map(|url| async move {
            let action = AlarmAction { url, outcome: Outcome::Pending.into(), ..AlarmAction::default() };
            let result = self.call(name, &action, signed).await;
            let outcome = if result.is_ok() { Outcome::Delivered } else { Outcome::GivenUp };
            let error = result.err().unwrap_or_default();
            AlarmActionLine { url: action.url, outcome: outcome.as_str_name().to_owned(), time_ms, error }
        });
        egress::restrict(network, join_all(calls)).await
    }
}
