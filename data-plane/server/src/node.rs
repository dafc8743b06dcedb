//! Assembles a data node from its traffic cores, operations port and configuration source.
//!
//! A node owns all of its state, so one process can run several. On shutdown, readiness fails first, the node keeps
//! accepting for the drain delay, and requests in flight get the drain timeout to finish. Signals, the exit status and
//! log output belong to the binary.

mod budget;
mod cloud_map;
mod confinement;
mod crawlers;
mod disk_space;
mod drain;
mod exporters;
mod failed_requests;
mod firewall;
mod functions;
mod initialization;
mod peers;
mod preflight;
mod report;
mod socket_store;
mod sockets;
mod test_invoke;
mod upkeep;
mod web_sockets;

use std::{
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use futures_util::future::BoxFuture;
use sluice_function::{Backlog, Host, Logs};
use sluice_health::Health;
use sluice_integrate::{CloudMap, MemoryBudget, Prober, UnhealthyTargets, UpstreamSettings};
use sluice_peer::Peers;
use sluice_pipeline::{
    AddressConnections, AddressRate, FailedRequestLog, GatewaySettings, LocalFunctions, PrivateNetwork, SnapshotSource,
    limits::Buckets,
};
use sluice_telemetry::{Metrics, bound, metric};
use sluice_websocket::WebSockets;
use tokio::{runtime::Handle, sync::watch};
use tokio_util::{
    sync::{CancellationToken, DropGuard},
    task::{AbortOnDropHandle, TaskTracker},
};
use tracing::{info, warn};

use crate::{
    cluster::{
        configuration::Configuration,
        expulsion::{Expulsion, ExpulsionWatch, or_never},
    },
    connection::{ConnectionLimits, flood_guard::FloodLimits, handshake::ProxyHeader, watchdog::ClientTimeouts},
    error::StartFailure,
    listener::Addresses,
    node::{
        drain::Drain,
        exporters::{Exporters, Sinks},
        preflight::Preflight,
        report::NodeReport,
        sockets::Sockets,
        upkeep::{every, export_function_metrics, start_upkeep, warn_if_insecure},
    },
    settings::{Options, Settings},
    telemetry::{
        limit_counters::LimitCounters,
        operations_port::{self, Report},
    },
    tls,
    traffic::{
        self, CoreHandle, Lifecycle, NodeState, balancer::Balancer, cache::NodeCache, handover::Handover,
        limits::NodeLimits, overload::Overload,
    },
};

pub use socket_store::use_socket_store;

/// How often histogram samples are aggregated, so that they do not accumulate when nothing scrapes the metrics.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(5);
/// How long an ephemeral node waits for control nodes to store its last metrics and logs. It has no next start to send them.
const LAST_DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);
/// The same for a node that an operator removes. With the default drain delay, it ends within the removal's default timeout.
const REMOVAL_DELIVERY_TIMEOUT: Duration = Duration::from_secs(30);

/// A running data node.
#[derive(Debug)]
pub struct DataNode {
    addresses: Addresses,
    drain: Arc<Drain>,
    /// The tasks that follow drain orders and report the backlog. A shutdown takes over from both.
    watchers: [Option<AbortOnDropHandle<()>>; 2],
    cores: Vec<CoreHandle>,
    tasks: TaskTracker,
    stop: DropGuard,
    configuration: Configuration,
    peers: Option<Peers>,
    /// The log output of functions that run on this node.
    logs: Logs,
    exporters: Exporters,
}

impl DataNode {
    /// Starts a node that receives its configuration from a cluster. It serves as soon as it has a cached or newly received configuration.
    ///
    /// Call this inside a multi-threaded tokio runtime, which runs everything except client traffic.
    ///
    /// # Errors
    /// [`StartFailure`]. Nothing is left running after an error.
    pub async fn start(settings: Settings) -> Result<Self, StartFailure> {
        Self::boxed_start(settings.into()).await
    }

    /// Like [`Self::start`], with all options.
    ///
    /// # Errors
    /// [`StartFailure`]. Nothing is left running after an error.
    pub async fn start_with_options(options: Options) -> Result<Self, StartFailure> {
        Self::boxed_start(options).await
    }

    /// Boxes the future, so that its code is compiled here and not in each program that awaits it.
    #[inline(never)]
    fn boxed_start(options: Options) -> BoxFuture<'static, Result<Self, StartFailure>> {
        Box::pin(async move {
            let settings = options.settings.clone();
            let sockets = Sockets::bind(&settings).await?;
            let port = peers::port(&settings).await?;
            sockets.exclude_from_teams(port.local_address());
            let metrics = Metrics::new();
            // Validate before joining, because a join token works only once.
            let preflight = Preflight::run(&settings, &metrics)?;
            let peer_address = peers::address(&port, &settings);
            let configuration = Configuration::follow(&options, &sockets.addresses, &peer_address, &metrics).await?;
            let peers = peers::start(port, &settings, &configuration, &metrics)?;
            Self::assemble(options, sockets, preflight, (configuration, peers), metrics)
        })
    }

    /// Starts a standalone node that serves `source`, for tests and benchmarks.
    ///
    /// # Errors
    /// [`StartFailure`]; nothing is left running then.
    pub async fn start_with(settings: Settings, source: Arc<dyn SnapshotSource>) -> Result<Self, StartFailure> {
        let sockets = Sockets::bind(&settings).await?;
        let metrics = Metrics::new();
        let preflight = Preflight::run(&settings, &metrics)?;
        Self::assemble(settings.into(), sockets, preflight, (Configuration::fixed(source), None), metrics)
    }

    fn assemble(
        options: Options,
        sockets: Sockets,
        mut preflight: Preflight,
        (mut configuration, peers): (Configuration, Option<Peers>),
        metrics: Metrics,
    ) -> Result<Self, StartFailure> {
        let (lifecycle, watched) = watch::channel(Lifecycle::Serving);
        let tasks = TaskTracker::new();
        let stop = CancellationToken::new();
        let reloader = preflight.client_tls.take_reloader(stop.clone());
        let limits = node_limits(&configuration);
        let discovery = CloudMap::new(Handle::current(), &preflight.upstream_tls);
        let prober = prober(&preflight, discovery.clone(), configuration.source());
        let (health, unhealthy) = Health::new(configuration.leader(), prober, &metrics);
        let (functions, host) = functions::create(&options, &configuration.health(), &metrics)?.unzip();
        let overload = Overload::new(options.limits_queue_delay, configuration.health(), &metrics);
        let settings = options.settings;
        let invoker = functions.clone().map(|functions| Arc::new(functions) as Arc<dyn LocalFunctions>);
        let exporters = Exporters::start(&settings, &mut preflight, &configuration, &sockets, &metrics);
        let exporters = exporters.map_err(StartFailure::Core)?;
        let code_source = configuration.code_source(&settings);
        let host = host.map(|host| host.logging_to(exporters.sinks().lines).with_code_source(code_source));
        let cache = NodeCache::new(peers.as_ref(), settings.limits_cache);
        let web_sockets = web_sockets::host(&settings, configuration.source(), peers.as_ref(), &metrics);
        let services =
            (configuration.source(), limits, cache, invoker, unhealthy, exporters.sinks(), Arc::clone(&web_sockets));
        preflight.waf.clone().start(&options.waf_dns_servers, &configuration, &metrics, &tasks, &stop);
        let portals = configuration.portals(&settings);
        let handover = sockets.handover;
        let workers = (sockets.balancer, overload, handover.clone());
        let backends = (discovery.clone(), options.backend_proxy_services);
        let shared = Arc::new(shared(&settings, preflight, services, workers, backends, portals));
        let start = |(index, sockets)| traffic::start(index, sockets, Arc::clone(&shared), watched.clone());
        let cores: Result<Vec<_>, _> = sockets.cores.into_iter().enumerate().map(start).collect();
        let cores = cores.map_err(StartFailure::Core)?;
        metrics.gauge(&metric::BUILD, &[env!("CARGO_PKG_VERSION")]).set(1.0);
        let host = functions::with_loopback(functions.zip(host), &settings, &configuration, &shared, (&tasks, &stop))?;
        let host = host.map(|host| functions::with_role_keys(host, &settings, &configuration, &shared, &metrics));
        let logs = host.as_ref().map(Host::logs).unwrap_or_default();
        let backlog = host.as_ref().map(Host::backlog);
        if let Some(tests) = configuration.tests() {
            let spool_bytes = settings.telemetry_spool;
            tasks.spawn(test_invoke::run(Arc::clone(&shared), logs.clone(), spool_bytes, tests, stop.clone()));
        }
        start_upkeep(&shared, configuration.health(), &tasks, &stop);
        let proxies = shared.gateway.trusted_proxies.clone();
        let report = Arc::new(NodeReport {
            lifecycle: watched,
            admission: configuration.watch_admission(&settings, &tasks, &stop),
            freshness: configuration.freshness(),
            source: configuration.source(),
            cores: cores.iter().map(|core| Arc::clone(&core.counters)).collect(),
            function_metrics: export_function_metrics(host.as_ref(), &exporters, &shared, &tasks, &stop),
            shared,
            bounds: LimitCounters::register(&metrics),
            metrics: metrics.clone(),
        });
        let page = Arc::clone(&report);
        exporters.report(move || page.metrics());
        let limit_hits = metrics.counter(&metric::BOUNDS_HIT, &[bound::OPERATIONS_CONNECTIONS]);
        tasks.spawn(operations_port::serve(sockets.operations, report, proxies, limit_hits, stop.clone()));
        tasks.spawn(tls::preload::run(configuration.source(), configuration.health(), metrics.clone(), stop.clone()));
        tasks.spawn(every(UPKEEP_INTERVAL, stop.clone(), move || metrics.upkeep()));
        drop(reloader.map(|reloader| tasks.spawn(reloader)));
        tasks.spawn(health.with_keepalive(configuration.keepalives().health).run(stop.clone()));
        tasks.spawn(cloud_map::run(discovery, configuration.source(), stop.clone()));
        tasks.spawn(disk_space::run(settings.data_dir.clone(), configuration.health(), stop.clone()));
        if let Some(host) = host {
            start_function_host(host, &configuration, &tasks, stop.clone());
        }
        warn_if_insecure(&settings, &tasks, &stop);
        let addresses = sockets.addresses;
        info!(?addresses, cores = cores.len(), "data node started");
        let drain = Arc::new(new_drain(lifecycle, &settings, &cores, handover, backlog, web_sockets));
        tasks.spawn(report_events(Arc::clone(&drain), configuration.health(), stop.clone()));
        let watchers = [spawn_order_task(&configuration, &drain), exporters.report_backlog(configuration.health())];
        let stop = stop.drop_guard();
        Ok(Self { addresses, drain, watchers, cores, tasks, stop, configuration, peers, logs, exporters })
    }

    /// The plaintext client address.
    pub fn http(&self) -> SocketAddr {
        self.addresses.http
    }

    /// The HTTPS client address, if enabled.
    pub fn https(&self) -> Option<SocketAddr> {
        self.addresses.https
    }

    /// The plaintext address for private APIs, if enabled.
    pub fn private_http(&self) -> Option<SocketAddr> {
        self.addresses.private_http
    }

    /// The HTTPS address for private APIs, if enabled.
    pub fn private_https(&self) -> Option<SocketAddr> {
        self.addresses.private_https
    }

    /// The address of the operations port.
    pub fn operations(&self) -> SocketAddr {
        self.addresses.operations
    }

    /// Returns whether the node has a configuration to serve.
    pub fn is_configured(&self) -> bool {
        self.configuration.source().load().is_some()
    }

    /// Waits until a traffic core exits unexpectedly, which is a bug. Cancel-safe.
    pub async fn failed(&mut self) {
        let ended = self.cores.iter_mut().map(|core| &mut core.ended);
        let _ = futures_util::future::select_all(ended).await;
    }

    /// Like [`Self::expelled`], but reports every cause as a removal.
    pub fn removed(&self) -> impl Future<Output = StartFailure> + use<> {
        let expelled = self.expelled();
        let removal = self.configuration.removal();
        async move {
            expelled.await;
            removal.into()
        }
    }

    /// Waits until the cluster removes this node, or finds an older process with its identity. The node must then stop.
    pub fn expelled(&self) -> impl Future<Output = Expulsion> + use<> {
        or_never(self.configuration.expulsion().map(ExpulsionWatch::expelled))
    }

    /// Drains the node, then stops it. An ephemeral node also leaves the cluster.
    pub async fn shutdown(self) {
        drop(self.watchers);
        let health = self.configuration.health();
        health.send_modify(|health| health.has_undelivered_reports = true);
        self.configuration.report_draining();
        if let Some(peers) = &self.peers {
            peers.leave();
        }
        let _cutoff = AbortOnDropHandle::new(tokio::spawn(Arc::clone(&self.drain).cut_off_web_sockets()));
        // A rejected node receives no revocations, so it cannot wait for the load balancer.
        let closed = tokio::select! {
            biased;
            _ = or_never(self.configuration.expulsion().map(ExpulsionWatch::rejected)) => self.drain.close_now(),
            closed = self.drain.close() => closed,
        };
        for core in self.cores {
            // The thread exits right after it drops this channel's sender.
            let _ = core.ended.await;
            let _ = tokio::task::spawn_blocking(|| core.thread.join()).await;
        }
        self.drain.finish_events(closed).await;
        if let Some(peers) = self.peers {
            peers.stop().await;
        }
        self.logs.hand_over();
        let should_leave = self.configuration.should_leave();
        let is_delivered = deliver_last_reports(self.exporters, &self.configuration).await;
        health.send_modify(|health| health.has_undelivered_reports = !is_delivered);
        self.drain.report_events(&health);
        let pending_events = health.borrow().pending_events;
        if should_leave && is_delivered && pending_events == 0 {
            self.configuration.leave().await;
        } else {
            if should_leave {
                warn!(
                    pending_events,
                    is_delivered,
                    "this ephemeral node stays a member, because it has unfinished \
                    events or undelivered metrics and logs; they are lost unless it starts before its timeout"
                );
            }
            self.configuration.stop().await;
        }
        self.tasks.close();
        drop(self.stop);
        self.tasks.wait().await;
        info!("data node stopped");
    }
}

/// Flushes the exporters, and returns whether a control node has all metrics and logs. A node that will not start again waits longer.
async fn deliver_last_reports(exporters: Exporters, configuration: &Configuration) -> bool {
    if !configuration.is_ordered_to_leave() {
        return exporters.finish(configuration.should_leave().then_some(LAST_DELIVERY_TIMEOUT)).await;
    }
    // The flush itself always gets its time, also for the sake of the other exporters.
    let is_removed = async {
        tokio::time::sleep(LAST_DELIVERY_TIMEOUT).await;
        or_never(configuration.expulsion().map(ExpulsionWatch::rejected)).await
    };
    tokio::select! {
        is_delivered = exporters.finish(Some(REMOVAL_DELIVERY_TIMEOUT)) => is_delivered,
        _ = is_removed => false,
    }
}

/// Samples the number of pending events several times for each heartbeat, until `stop`.
async fn report_events(
    drain: Arc<Drain>,
    health: watch::Sender<sluice_proto::admin::NodeHealth>,
    stop: CancellationToken,
) {
    every(Duration::from_millis(250), stop, move || drain.report_events(&health)).await;
}

fn new_drain(
    lifecycle: watch::Sender<Lifecycle>,
    settings: &Settings,
    cores: &[CoreHandle],
    handover: Option<Arc<Handover>>,
    backlog: Option<Backlog>,
    web_sockets: Arc<WebSockets>,
) -> Drain {
    let counters = cores.iter().map(|core| Arc::clone(&core.counters)).collect();
    Drain::new(lifecycle, settings.drain_delay, counters)
        .with_handover(handover, settings.drain_timeout)
        .with_events(backlog, settings.drain_timeout)
        .with_web_sockets(web_sockets, settings.drain_timeout)
}

/// Runs the function host on a blocking thread, until `stop`.
fn start_function_host(host: Host, configuration: &Configuration, tasks: &TaskTracker, stop: CancellationToken) {
    let host = host.with_health(configuration.health());
    let source = configuration.source();
    tasks.spawn_blocking(move || functions::run(host, source, stop));
}

/// Spawns the task that drains the node at the cluster's command.
fn spawn_order_task(configuration: &Configuration, drain: &Arc<Drain>) -> Option<AbortOnDropHandle<()>> {
    let (orders, drain_state) = configuration.orders()?;
    let drain = Arc::clone(drain);
    Some(AbortOnDropHandle::new(tokio::spawn(async move { drain.follow_orders(orders, drain_state).await })))
}

fn node_limits(configuration: &Configuration) -> NodeLimits {
    let buckets = Arc::new(Buckets::new(Instant::now()));
    match configuration.buckets() {
        Some(registry) => NodeLimits::Cluster { buckets: registry, seen: buckets },
        None => NodeLimits::Alone(buckets),
    }
}

fn prober(preflight: &Preflight, cloud_map: CloudMap, source: Arc<dyn SnapshotSource>) -> Prober {
    let prober = Prober::new(&preflight.upstream_tls).with_cloud_map(cloud_map);
    prober.with_configuration(move || source.load().map(|served| served.snapshot))
}

/// The configuration source, limits, cache, telemetry sinks and other services from which [`NodeState`] is built.
type NodeServices = (
    Arc<dyn SnapshotSource>,
    NodeLimits,
    NodeCache,
    Option<Arc<dyn LocalFunctions>>,
    watch::Receiver<Arc<UnhealthyTargets>>,
    Sinks,
    Arc<WebSockets>,
);

fn shared(
    settings: &Settings,
    preflight: Preflight,
    (source, limits, cache, functions, unhealthy, sinks, web_sockets): NodeServices,
    (balancer, overload, handover): (Arc<Balancer>, Overload, Option<Arc<Handover>>),
    (cloud_map, proxies_services): (CloudMap, bool),
    portals: Arc<sluice_portal::PortalServer>,
) -> NodeState {
    let cores = settings.core_count();
    let failed_request_bytes = usize::try_from(settings.limits_stories).expect("the range ends within 32 bits");
    NodeState {
        gateway: GatewaySettings {
            path_addresses: settings.path_addresses.into(),
            trusted_proxies: preflight.trusted_proxies,
            body_bytes_max: settings.limits_body,
            trace_sampling: settings.trace_sampling,
            is_edge: settings.edge_location.is_some(),
        },
        acceptor: preflight.client_tls.acceptor(Arc::clone(&source)),
        source,
        limits,
        balancer,
        events: sinks.events,
        access_logs: sinks.lines,
        spans: sinks.spans,
        failed_requests: (0..cores).map(|_| Arc::new(FailedRequestLog::new(failed_request_bytes / cores))).collect(),
        private_network: Arc::new(PrivateNetwork {
            vpc: settings.private_vpc.clone(),
            vpc_endpoint: settings.private_vpc_endpoint.clone(),
        }),
        address_connections: Arc::new(AddressConnections::new(settings.limits_address_connections)),
        address_rate: AddressRate::new(settings.limits_connection_rate, settings.limits_connection_burst),
        proxy_header: if settings.proxy_protocol { ProxyHeader::Required } else { ProxyHeader::Unknown },
        signer: preflight.upstream_tls.signer(Handle::current()),
        cloud_map,
        proxies_services,
        tls: preflight.upstream_tls,
        upstreams: UpstreamSettings {
            idle_for: settings.timeouts_backend_idle,
            body_stall: settings.timeouts_stream_idle,
            connections_max: budget::ConnectionBudget::new(settings).backends,
            ..UpstreamSettings::default()
        },
        memory_budget: Arc::new(MemoryBudget::new(settings.limits_held_bodies)),
        upload_spool: Arc::new(budget::upload_spool(settings)),
        cache,
        functions,
        web_sockets,
        portals,
        firewall: preflight.waf.firewall,
        backend_guards: Arc::default(),
        key_sets: sluice_pipeline::KeySets::default(),
        unhealthy,
        timeouts: ClientTimeouts {
            handshake: settings.timeouts_handshake,
            head: settings.timeouts_head,
            idle: settings.timeouts_idle,
            send: settings.timeouts_send,
        },
        handshakes_max: settings.limits_handshakes as usize,
        connection: ConnectionLimits {
            requests_max: settings.limits_requests,
            flood_limits: FloodLimits { resets: settings.limits_resets, idle_reads: settings.limits_idle_reads },
            streams_max: settings.limits_streams,
            header_list_bytes_max: settings.limits_header_list,
            stream_window_bytes: settings.limits_stream_window,
            connection_window_bytes: settings.limits_connection_window,
        },
        drain_timeout: settings.drain_timeout,
        overload,
        handover,
    }
}
