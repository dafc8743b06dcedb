//! Assembles the services of one node.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use futures_util::future::BoxFuture;
use sluice_identity::{IdentityError, Keyring, PeerLayer, Sealer};
use sluice_model::owner::OwnerId;
use sluice_plan::{error::AdminError, planner::Tools};
use sluice_proto::{
    admin::{GetLogEventsReply, GetLogEventsRequest, GetMetricsReply, GetMetricsRequest},
    model::Revision,
};
use sluice_raft::Raft;
use sluice_rpc::{
    admin::{
        alarms_server::AlarmsServer, apis_server::ApisServer, audit_server::AuditServer, backups_server::BackupsServer,
        callers_server::CallersServer, cluster_client::ClusterClient, cluster_server::ClusterServer,
        cluster_time_server::ClusterTimeServer, config_server::ConfigServer, console_server::ConsoleServer,
        event_sources_server::EventSourcesServer, fleet_server::FleetServer, functions_server::FunctionsServer,
        grants_server::GrantsServer, iam_server::IamServer, keys_server::KeysServer,
        operator_recovery_server::OperatorRecoveryServer, operators_server::OperatorsServer,
        problems_server::ProblemsServer, stages_server::StagesServer, teams_server::TeamsServer,
        usage_server::UsageServer, vpc_links_server::VpcLinksServer,
    },
    portal::developers_server::DevelopersServer,
    raft::peer_server::PeerServer,
};
use sluice_telemetry::Metrics;
use tokio_util::task::TaskTracker;
use tonic::service::Routes;
use tower::Layer as _;

use crate::{
    access::operators::KnownOperators,
    entry::{
        EntryPoint,
        audit::AuditLayer,
        catch_up::NewcomerLayer,
        denial_recorder::Recorder,
        forward::{Forward, ForwardLayer, MessageBudget, PeerCalls},
        stack_store::StackStore,
    },
    node::{
        function_hosts::ConnectedHosts,
        replica::{PEER_MESSAGE_BYTES_MAX, Replica},
        secrets::ClusterSecrets,
        sessions::Sessions,
    },
    proposal::apply_lock::Turns,
    services::{
        admin::{About, Admin},
        alarms::AlarmProgress,
        backups,
        cluster::{Strangers, problems, telemetry_handover::TelemetryHandover},
        functions::sealing,
        import_limit::Imports,
        key_rotation,
    },
};

/// Settings of the admin services.
#[derive(Debug, Clone)]
pub struct AdminSettings {
    /// The ID of this node.
    pub node_id: String,
    /// The cluster keys, which encrypt secrets and are sent to joining control nodes.
    pub keys: Keyring,
    /// The lifetime of the certificates that this node signs.
    pub certificate_lifetime: Duration,
}

/// In-memory state that other components of the node maintain.
pub struct SoftState {
    /// Data node sessions.
    pub sessions: Arc<dyn Sessions>,
    /// The progress of alarm evaluation.
    pub alarm_progress: Arc<dyn AlarmProgress>,
}

/// One node's admin services, backed by Raft. Clones share state.
///
/// Methods that reach the planner return a [`BoxFuture`]. An `async fn` would compile the planner again in each calling crate.
#[derive(Clone)]
pub struct Services {
    admin: Admin<Raft>,
    recorder: Recorder,
    budget: MessageBudget,
}

impl Services {
    /// Creates the admin services on top of `raft`.
    pub fn new(raft: Raft, soft_state: SoftState, settings: AdminSettings, metrics: &Metrics) -> Self {
        let admin = admin(raft, soft_state, settings);
        let recorder = Recorder::new(metrics);
        let rejections = recorder.clone();
        admin.outside.observe(metrics, Box::new(move |entry| rejections.take(entry)));
        Self { admin, recorder, budget: MessageBudget::default() }
    }

    /// Sets the port of this node's AWS management API, which the cluster's status reports.
    #[must_use]
    pub fn with_management_port(self, port: u16) -> Self {
        self.admin.about.management_port.get_or_init(|| port);
        self
    }

    /// Sets the default of the account's `dataNodesInVpc`.
    #[must_use]
    pub fn with_vpc_default(self, is_in_vpc: bool) -> Self {
        self.admin.tools.is_in_vpc_by_default.store(is_in_vpc, std::sync::atomic::Ordering::Relaxed);
        self
    }

    /// Returns the client with which alarms publish to SNS.
    pub fn topic_client(&self) -> crate::TopicClient {
        crate::TopicClient(self.admin.outside_gate())
    }

    /// Lists the harmful warnings of past changes among the problems. Only for a temporary node, because they are never removed.
    pub fn retain_warnings(&self) {
        self.admin.trial_warnings.enable();
    }

    /// Makes every call of an outside service fail before it connects.
    pub fn disable_outside_calls(&self) {
        self.admin.outside.disable();
    }

    /// Sets the function that queries the cluster's metrics, with which `Apis.Diff` counts requests.
    pub fn set_metrics_source<F>(&self, query: impl Fn(GetMetricsRequest) -> F + Send + Sync + 'static)
    where
        F: Future<Output = Result<GetMetricsReply, tonic::Status>> + Send + 'static,
    {
        self.admin.metrics.get_or_init(|| Box::new(move |request| Box::pin(query(request))));
    }

    /// Sets the function that reads the stored log events of functions, either of one owner or of all.
    pub fn set_function_log_source<F>(
        &self,
        query: impl Fn(GetLogEventsRequest, Option<OwnerId>) -> F + Send + Sync + 'static,
    ) where
        F: Future<Output = Result<GetLogEventsReply, tonic::Status>> + Send + 'static,
    {
        self.admin.function_logs.get_or_init(|| Box::new(move |request, owner| Box::pin(query(request, owner))));
    }

    /// Sets the function that copies the metrics and logs of a control node, given its ID, before the node is removed.
    pub fn set_telemetry_handover<F>(&self, hand_over: impl Fn(String) -> F + Send + Sync + 'static)
    where
        F: Future<Output = TelemetryHandover> + Send + 'static,
    {
        self.admin.telemetry_handover.get_or_init(|| Box::new(move |node_id| Box::pin(hand_over(node_id))));
    }

    /// Returns the entry point that every transport must call.
    ///
    /// `routes` are [`Services::routes`] and the other services of the admin port. `peer_layer` authenticates operators and nodes.
    pub fn entry_point(&self, routes: Routes, peer_layer: &PeerLayer) -> EntryPoint {
        EntryPoint::new(&self.admin, routes, peer_layer, self.recorder.clone(), self.budget.clone())
    }

    /// Returns the admin services and server reflection, without access control. Serve them through [`Services::entry_point`].
    pub fn routes(&self) -> Routes {
        routes(&self.admin)
    }

    /// Returns the planner's services and caches.
    pub fn tools(&self) -> Arc<Tools> {
        Arc::clone(&self.admin.tools)
    }

    /// Returns the storage of CloudFormation stacks.
    pub fn stack_store(&self) -> StackStore {
        StackStore::new(&self.admin, self.recorder.clone())
    }

    /// Returns the layer that forwards calls to the leader. The entry point includes it.
    pub fn forward_layer(&self) -> ForwardLayer {
        ForwardLayer::new(self.admin.replica.clone(), self.budget.clone())
    }

    /// Returns a client for this node's own calls, which are forwarded to the leader but not authenticated. Each request needs
    /// a [`sluice_identity::Peer`] extension.
    pub fn cluster_client(&self) -> ClusterClient<Forward<Routes, Raft>> {
        ClusterClient::new(self.forward_layer().layer(self.routes()))
    }

    /// Returns the layer that audits rejected calls. The entry point includes it.
    pub fn audit_layer(&self) -> AuditLayer {
        AuditLayer::new(self.recorder.clone(), &self.admin.about.node_id)
    }

    /// Writes rejected calls to the audit trail until the future is dropped.
    pub fn write_audit(&self) -> impl Future<Output = ()> + Send + use<> {
        self.recorder.clone().write(self.admin.replica.clone(), self.admin.about.node_id.clone())
    }

    /// Writes the rejected calls that [`Self::write_audit`] is still collecting.
    pub async fn flush_audit(&self) {
        self.recorder.flush(&self.admin.replica, &self.admin.about.node_id).await;
    }

    /// Returns the layer that lets this node catch up with the leader before rejecting an unknown token. The entry point includes this
    /// layer.
    pub fn newcomer_layer(&self) -> NewcomerLayer {
        NewcomerLayer::of(self.admin.replica.clone())
    }

    /// Returns a sealer that encrypts with the cluster's current key.
    ///
    /// # Errors
    /// This node has not received that key yet.
    pub fn sealer(&self) -> Result<Sealer, IdentityError> {
        Sealer::under(self.admin.secrets.keys(), &Replica::view(&self.admin.replica).sealing_key())
    }

    /// Returns the time according to a majority of the control nodes, in Unix milliseconds.
    pub fn clock_ms(&self) -> u64 {
        self.admin.replica.clock_ms()
    }

    /// Returns the operator lookup for `PeerLayer`.
    pub fn operators(&self) -> KnownOperators {
        KnownOperators::of(self.admin.replica.clone())
    }

    /// Returns the `Peer` service for the peer port. Forwarded calls run on the current Tokio runtime.
    pub fn peer_service(&self) -> PeerServer<PeerCalls> {
        PeerCalls::server(self.routes(), self.admin.clone())
    }

    /// Syncs this node's keyring with the cluster. On the leader, also completes key rotations, encrypts plaintext function variables,
    /// upgrades teams and deletes unused function code.
    /// Runs until dropped, which is safe at any time.
    pub fn keep_keys(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            // Boxed, because an unoptimized build copies these large futures several times on the caller's stack.
            let collect = Box::pin(crate::services::functions::collect::run(self.admin.clone()));
            let teams = Box::pin(crate::services::config::team_upgrade::run(self.admin.clone()));
            let rotation = Box::pin(key_rotation::run(self.admin.clone()));
            tokio::join!(rotation, Box::pin(sealing::run(self.admin)), collect, teams);
        })
    }

    /// Publishes the API references of developer portals while this node is the leader. May be dropped at any time.
    pub fn publish_references(self) -> BoxFuture<'static, ()> {
        let revisions = self.admin.replica.revisions();
        Box::pin(crate::services::portal::references::run(self.admin, revisions))
    }

    /// Exports the number of the cluster's problems while this node is the leader. May be dropped at any time.
    pub fn export_problems(self, metrics: Metrics) -> BoxFuture<'static, ()> {
        Box::pin(problems::export_metric(self.admin, metrics))
    }

    /// Takes the scheduled backups while this node is the leader, and checks their destination. May be dropped at any time.
    pub fn schedule_backups(self, metrics: Metrics) -> BoxFuture<'static, ()> {
        Box::pin(backups::schedule::run(self.admin, metrics))
    }

    /// Wipes the configuration on behalf of the client at `address`, which is not authenticated. Only for `sluice dev`.
    ///
    /// # Errors
    /// The cluster uses TLS or has no leader.
    pub fn reset(&self, address: SocketAddr) -> BoxFuture<'_, Result<Revision, AdminError>> {
        Box::pin(backups::reset(&self.admin, address))
    }

    /// Waits for background tasks such as imports and backups. New tasks are still accepted, so close the listener first.
    pub async fn drain(&self) {
        self.admin.tasks.close();
        self.admin.tasks.wait().await;
    }
}

/// Builds the state shared by all services.
pub(crate) fn admin<R: Replica>(replica: R, soft_state: SoftState, settings: AdminSettings) -> Admin<R> {
    let SoftState { sessions, alarm_progress } = soft_state;
    let secrets = ClusterSecrets::new(settings.keys);
    let tools = Tools::new(Box::new(secrets.clone()), Box::new(ConnectedHosts(Arc::clone(&sessions))));
    let node_id = settings.node_id;
    let certificate_lifetime = settings.certificate_lifetime;
    let about = Arc::new(About { node_id, certificate_lifetime, ..About::default() });
    let tools = Arc::new(tools);
    let imports = Imports::default();
    let tasks = TaskTracker::new();
    Admin {
        replica,
        tools,
        secrets,
        sessions,
        alarm_progress,
        imports,
        tasks,
        about,
        rotation: Arc::default(),
        strangers: Strangers::default(),
        turns: Turns::default(),
        api_locks: Arc::default(),
        portals: Arc::default(),
        outside: Arc::default(),
        metrics: Arc::default(),
        function_logs: Arc::default(),
        telemetry_handover: Arc::default(),
        trial_warnings: Arc::default(),
        stack_links: Arc::default(),
    }
}

/// Builds the gRPC routes of the admin services.
pub(crate) fn routes<R: Replica>(admin: &Admin<R>) -> Routes {
    // Apply requests and list pages can be large. The handlers limit their contents.
    let config = ConfigServer::new(admin.clone())
        .max_decoding_message_size(PEER_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(PEER_MESSAGE_BYTES_MAX);
    let changes = sluice_rpc::admin::changes_server::ChangesServer::new(admin.clone())
        .max_decoding_message_size(PEER_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(PEER_MESSAGE_BYTES_MAX);
    let mut routes = Routes::builder();
    routes
        .add_service(config)
        .add_service(changes)
        .add_service(ConsoleServer::new(admin.clone()))
        .add_service(StagesServer::new(admin.clone()))
        .add_service(ApisServer::new(admin.clone()))
        .add_service(sluice_rpc::admin::access_server::AccessServer::new(admin.clone()))
        .add_service(KeysServer::new(admin.clone()))
        .add_service(BackupsServer::new(admin.clone()))
        .add_service(sluice_rpc::admin::restore_previews_server::RestorePreviewsServer::new(admin.clone()))
        .add_service(sluice_rpc::admin::backup_schedules_server::BackupSchedulesServer::new(admin.clone()))
        .add_service(FleetServer::new(admin.clone()))
        .add_service(ClusterServer::new(admin.clone()))
        .add_service(sluice_rpc::admin::rotations_server::RotationsServer::new(admin.clone()))
        .add_service(sluice_rpc::sync::admission_server::AdmissionServer::new(admin.clone()))
        .add_service(sluice_rpc::sync::own_status_server::OwnStatusServer::new(admin.clone()))
        .add_service(ClusterTimeServer::new(admin.clone()))
        .add_service(EventSourcesServer::new(admin.clone()))
        .add_service(ProblemsServer::new(admin.clone()))
        .add_service(OperatorsServer::new(admin.clone()))
        .add_service(OperatorRecoveryServer::new(admin.clone()))
        .add_service(GrantsServer::new(admin.clone()))
        .add_service(AuditServer::new(admin.clone()))
        .add_service(CallersServer::new(admin.clone()))
        .add_service(UsageServer::new(admin.clone()))
        .add_service(TeamsServer::new(admin.clone()))
        .add_service(VpcLinksServer::new(admin.clone()))
        .add_service(FunctionsServer::new(admin.clone()))
        .add_service(IamServer::new(admin.clone()))
        .add_service(AlarmsServer::new(admin.clone()))
        .add_service(sluice_rpc::admin::alarm_webhooks_server::AlarmWebhooksServer::new(admin.clone()))
        .add_service(sluice_rpc::admin::errors_server::ErrorsServer::new(admin.clone()))
        .add_service(DevelopersServer::new(admin.clone()))
        .add_service(reflection().build_v1().expect("our own descriptors are complete"))
        .add_service(reflection().build_v1alpha().expect("our own descriptors are complete"));
    routes.routes().prepare()
}

fn reflection() -> tonic_reflection::server::Builder<'static> {
    tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(sluice_rpc::DESCRIPTORS)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
}
