//! A TCP or TLS connection and the identity of its remote end.

use std::{
    io,
    net::SocketAddr,
    pin::Pin,
    task::{Context, Poll},
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};
use tokio_rustls::TlsStream;
use tonic::transport::server::Connected;

use crate::{OperatorCertificate, Peer, revoked::CloseTimer, trusted_cas::RetirementWatch};

/// A connection's remote address and authentication result. tonic adds it to each request's extensions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConnectionPeer {
    /// The remote address.
    pub address: SocketAddr,
    /// The result of the connection's TLS client authentication.
    pub proof: Proof,
    /// Closes the connection once its caller turns out to be a removed node.
    pub(crate) close_timer: CloseTimer,
}

impl ConnectionPeer {
    /// Describes a connection from `address`, authenticated by `proof`.
    pub fn new(address: SocketAddr, proof: Proof) -> Self {
        Self { address, proof, close_timer: CloseTimer::default() }
    }
}

/// How the remote end of a connection authenticated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Proof {
    /// The connection has no TLS, so the identity in the request metadata is trusted.
    Plaintext,
    /// TLS without a client certificate.
    NoCertificate,
    /// A certificate of a node of this cluster.
    Certificate(Peer),
    /// An operator's certificate from this cluster. The operator may since have been deleted.
    Operator(OperatorCertificate),
}

/// A connection opened by a `Dialer` or accepted by a `Listener`.
#[derive(Debug)]
pub struct Connection {
    stream: Stream,
    peer: ConnectionPeer,
}

#[derive(Debug)]
enum Stream {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>, RetirementWatch),
}

impl Connection {
    pub(crate) fn plain(stream: TcpStream, address: SocketAddr) -> Self {
        Self { stream: Stream::Plain(stream), peer: ConnectionPeer::new(address, Proof::Plaintext) }
    }

    pub(crate) fn tls(stream: TlsStream<TcpStream>, peer: ConnectionPeer, retirement: RetirementWatch) -> Self {
        Self { stream: Stream::Tls(Box::new(stream), retirement), peer }
    }

    /// Returns the remote end's address and authentication result.
    pub fn peer(&self) -> &ConnectionPeer {
        &self.peer
    }
}

impl Connected for Connection {
    type ConnectInfo = ConnectionPeer;

    fn connect_info(&self) -> ConnectionPeer {
        self.peer.clone()
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.peer.close_timer.is_over() {
            // An empty read signals EOF.
            return Poll::Ready(Ok(()));
        }
        match &mut self.stream {
            Stream::Plain(stream) => Pin::new(stream).poll_read(context, buffer),
            Stream::Tls(stream, retirement) => {
                let certificate = stream.get_ref().1.peer_certificates().and_then(|chain| chain.first());
                if certificate.is_some_and(|certificate| !retirement.allows(certificate)) {
                    return Poll::Ready(Ok(()));
                }
                Pin::new(stream).poll_read(context, buffer)
            }
        }
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match &mut self.stream {
            Stream::Plain(stream) => Pin::new(stream).poll_write(context, bytes),
            Stream::Tls(stream, _) => Pin::new(stream).poll_write(context, bytes),
        }
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match &mut self.stream {
            Stream::Plain(stream) => Pin::new(stream).poll_write_vectored(context, bytes),
            Stream::Tls(stream, _) => Pin::new(stream).poll_write_vectored(context, bytes),
        }
    }

    fn is_write_vectored(&self) -> bool {
        match &self.stream {
            Stream::Plain(stream) => stream.is_write_vectored(),
            Stream::Tls(stream, _) => stream.is_write_vectored(),
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.stream {
            Stream::Plain(stream) => Pin::new(stream).poll_flush(context),
            Stream::Tls(stream, _) => Pin::new(stream).poll_flush(context),
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.stream {
            Stream::Plain(stream) => Pin::new(stream).poll_shutdown(context),
            Stream::Tls(stream, _) => Pin::new(stream).poll_shutdown(context),
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpListener,
    };

    use super::*;

    #[tokio::test]
    async fn rejected_connection_closes_after_a_grace_period() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut caller = TcpStream::connect(address).await.unwrap();
        let (stream, from) = listener.accept().await.unwrap();
        let mut connection = Connection::plain(stream, from);
        connection.peer().close_timer.start();
        let mut read = [0; 8];
        caller.write_all(b"while").await.unwrap();
        assert_eq!(connection.read(&mut read).await.unwrap(), 5);
        connection.write_all(b"refused").await.unwrap();
        caller.read_exact(&mut read[..7]).await.unwrap();
        assert_eq!(&read[..7], b"refused");
        loop {
            caller.write_all(b"x").await.unwrap();
            if connection.read(&mut read).await.unwrap() == 0 {
                break;
            }
        }
    }
}
