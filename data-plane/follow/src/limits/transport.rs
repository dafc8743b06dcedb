//! The transport of rate limits and quotas. It is a trait so that a simulation can supply its own network.

use std::time::Duration;

use sluice_identity::{Channel, Dialer, NodeRole, Purpose};
use sluice_proto::limit::{FromCoordinator, FromNode, SettleReply, SettleRequest};
use sluice_rpc::limit::coordinator_client::CoordinatorClient;
use tokio_stream::{Stream, wrappers::ReceiverStream};
use tonic::{Status, Streaming};

/// The additional time for the TLS handshake with an overloaded leader, whose work would be lost if the node gave up.
const TLS_DELAY_MAX: Duration = Duration::from_secs(8);

/// Opens rate limit streams to control nodes, and sends them usage batches.
pub trait LimitTransport: Send + Sync + 'static {
    /// A lazily established connection to one control node. Clones share it.
    type Connection: Clone + Send + Sync + 'static;
    /// The messages from a control node.
    type Incoming: Stream<Item = Result<FromCoordinator, Status>> + Send + Unpin + 'static;

    /// Returns a connection to `address`, or `None` if the address is invalid or not allowed.
    fn connection(&self, address: &str) -> Option<Self::Connection>;

    /// Opens a stream that sends `outgoing`.
    fn share(
        &self,
        connection: Self::Connection,
        outgoing: ReceiverStream<FromNode>,
    ) -> impl Future<Output = Result<Self::Incoming, Status>> + Send;

    /// Sends one usage batch.
    fn settle(
        connection: Self::Connection,
        batch: SettleRequest,
    ) -> impl Future<Output = Result<SettleReply, Status>> + Send;
}

impl LimitTransport for Dialer {
    type Connection = Channel;
    type Incoming = Streaming<FromCoordinator>;

    fn connection(&self, address: &str) -> Option<Channel> {
        self.channel_with_tls_delay(address, NodeRole::Control, Purpose::Sync, TLS_DELAY_MAX).ok()
    }

    async fn share(&self, channel: Channel, outgoing: ReceiverStream<FromNode>) -> Result<Self::Incoming, Status> {
        let mut client = CoordinatorClient::new(channel).max_decoding_message_size(usize::MAX);
        Ok(client.share(outgoing).await?.into_inner())
    }

    async fn settle(channel: Channel, batch: SettleRequest) -> Result<SettleReply, Status> {
        Ok(CoordinatorClient::new(channel).settle(batch).await?.into_inner())
    }
}
