//! The `Copies` service, through which the leader reads and fills this node's store.

use prost::Message as _;
use sluice_proto::telemetry::{
    Asker, GetStoreStatusReply, GetStoreStatusRequest, ListLinesReply, ListLinesRequest, ReadLinesReply,
    ReadLinesRequest, ReadMetricsReply, ReadMetricsRequest, SetLedgerRequest, WriteLinesRequest, WriteMetricsRequest,
    WriteReply,
};
use sluice_rpc::telemetry::copies_server::{Copies, CopiesServer};
use tonic::{Request, Response, Status};

use super::metric_rows;
use crate::{
    Observer,
    lines::copying::{self, RowReader},
    observer::Inner,
    store::{Store, StoreError},
};

/// The maximum size of a message between stores. It fits 100,000 sums, a page of log lines, or one hour of a data node.
pub(crate) const MESSAGE_BYTES_MAX: usize = 64 << 20;

impl Observer {
    /// Returns the gRPC service through which the leader copies records. It must not run on Raft's threads.
    pub fn copies_service(&self) -> CopiesServer<Self> {
        CopiesServer::new(self.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX)
    }

    /// Runs `work` on the store. The permits of queries also limit these calls, which would otherwise pile up on a disk that hangs.
    async fn serve_copy<T: Send + 'static, E: Into<Status> + Send + 'static>(
        &self,
        origin: Asker,
        work: impl FnOnce(&Inner, &Store) -> Result<T, E> + Send + 'static,
    ) -> Result<Response<T>, Status> {
        let inner = self.inner.clone();
        self.read_store(origin, move |store| work(&inner, store)).await.map(Response::new)
    }

    async fn store_copy(
        &self,
        bytes: usize,
        write: impl FnOnce(&Store) -> Result<(), StoreError> + Send + 'static,
    ) -> Result<Response<WriteReply>, Status> {
        self.inner.check_disk()?;
        self.serve_copy(Asker::Operator, move |inner, store| {
            let _one_at_a_time = inner.copy_turn();
            write(store)?;
            inner.copied_bytes.increment(bytes as u64);
            Ok::<_, StoreError>(WriteReply {})
        })
        .await
    }
}

#[tonic::async_trait]
impl Copies for Observer {
    async fn get_status(
        &self,
        request: Request<GetStoreStatusRequest>,
    ) -> Result<Response<GetStoreStatusReply>, Status> {
        let request = request.into_inner();
        self.check_cluster(&request.cluster_id)?;
        if request.is_leaving {
            self.inner.leaving.renew();
        }
        // Operators' queries must not make the store look absent.
        self.serve_copy(Asker::Alarm, move |inner, store| {
            if request.is_leaving {
                inner.wait_for_reports();
            }
            let status = Some(inner.status(store)?);
            let leaving_period = inner.leaving.period().unwrap_or_default();
            Ok::<_, StoreError>(GetStoreStatusReply { status, is_disk_full: inner.is_disk_full(), leaving_period })
        })
        .await
    }

    async fn set_ledger(&self, request: Request<SetLedgerRequest>) -> Result<Response<WriteReply>, Status> {
        let request = request.into_inner();
        self.check_cluster(&request.cluster_id)?;
        let ledger = request.ledger.ok_or_else(|| Status::invalid_argument("the request has no ledger"))?;
        self.serve_copy(Asker::Operator, move |inner, store| {
            let _one_at_a_time = inner.copy_turn();
            store.set_ledger(&ledger).map(|()| WriteReply {})
        })
        .await
    }

    async fn list_lines(&self, request: Request<ListLinesRequest>) -> Result<Response<ListLinesReply>, Status> {
        let request = request.into_inner();
        self.check_cluster(&request.cluster_id)?;
        self.serve_copy(Asker::Operator, move |_, store| copying::list(store, request.log(), &request.after_key)).await
    }

    async fn read_lines(&self, request: Request<ReadLinesRequest>) -> Result<Response<ReadLinesReply>, Status> {
        let request = request.into_inner();
        self.check_cluster(&request.cluster_id)?;
        self.serve_copy(Asker::Operator, move |inner, store| {
            let retention = inner.log_retention(inner.settled_ms().unwrap_or(0)).for_storage();
            RowReader { store, log: request.log(), retention, encoding: inner.row_encoding() }.read(&request.keys)
        })
        .await
    }

    async fn write_lines(&self, request: Request<WriteLinesRequest>) -> Result<Response<WriteReply>, Status> {
        let request = request.into_inner();
        self.check_cluster(&request.cluster_id)?;
        self.store_copy(request.encoded_len(), move |store| copying::write(store, request.log(), &request.rows)).await
    }

    async fn read_metrics(&self, request: Request<ReadMetricsRequest>) -> Result<Response<ReadMetricsReply>, Status> {
        let request = request.into_inner();
        self.check_cluster(&request.cluster_id)?;
        let read = move |_: &Inner, store: &Store| {
            metric_rows::read(store, &request.parts).map(|steps| ReadMetricsReply { steps })
        };
        self.serve_copy(Asker::Operator, read).await
    }

    async fn write_metrics(&self, request: Request<WriteMetricsRequest>) -> Result<Response<WriteReply>, Status> {
        let request = request.into_inner();
        self.check_cluster(&request.cluster_id)?;
        self.store_copy(request.encoded_len(), move |store| metric_rows::write(store, &request.steps)).await
    }
}
