//! A transport on Tokio's TCP sockets alone.
//!
//! A message is a kind byte, a length and its bytes. Each connection starts with the address at
//! which its sender listens. Datagrams and frames to one peer share a queue and a connection, and
//! replies go to that address. A check or a watch opens a connection of its own.
//!
//! A real transport would also authenticate its peers, limit their number, forget idle ones, and
//! keep heartbeats from waiting behind large frames.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use gms_core::clock;
use gms_core::member::Endpoint;
use gms_core::transport::{
    CheckHandle, Destination, FRAME_BYTES_MAX, Incoming, Outgoing, ProbeReply, ReplyHandle, SendFailure,
    Transport, TransportError, TransportStats, WatchEnd,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{sleep, timeout};

const HELLO: u8 = b'H';
const DATAGRAM: u8 = b'D';
const FRAME: u8 = b'F';
const CHECK: u8 = b'C';
const ANSWER: u8 = b'A';
const GOODBYE: u8 = b'G';

/// The limit on each queue, and on unanswered checks.
const WAITING_MAX: usize = 1024;
/// How long a peer may take to accept a connection and one message.
const STALL_MAX: Duration = Duration::from_secs(10);

pub(crate) struct TcpTransport {
    addr: SocketAddr,
    /// Waits here until the first `receive` moves it to the member's thread.
    listener: Mutex<Option<std::net::TcpListener>>,
    inbox: tokio::sync::Mutex<mpsc::Receiver<Incoming>>,
    inbound: Arc<Inbound>,
    queues: Mutex<BTreeMap<SocketAddr, mpsc::Sender<Message>>>,
    /// Each task and pending call holds a receiver, so `close` can wait for them all.
    is_closed: watch::Sender<bool>,
}

/// What the tasks of accepted connections share.
struct Inbound {
    inbox: mpsc::Sender<Incoming>,
    /// A reply handle is an index into this list.
    senders: Mutex<Vec<SocketAddr>>,
    /// The last check handle, and the connections that wait for an answer.
    checks: Mutex<(u64, BTreeMap<u64, TcpStream>)>,
}

/// A kind, the bytes, and where to report the result.
type Message = (u8, Bytes, Option<oneshot::Sender<Result<(), SendFailure>>>);

impl TcpTransport {
    pub(crate) fn bind(addr: SocketAddr) -> io::Result<Self> {
        let socket = if addr.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        socket.set_reuseaddr(true)?;
        socket.bind(addr)?;
        // A Tokio socket belongs to the runtime that opened it, which here is the application's.
        let listener = socket.listen(1024)?.into_std()?;
        let (sender, inbox) = mpsc::channel(WAITING_MAX);
        Ok(Self {
            addr: listener.local_addr()?,
            listener: Mutex::new(Some(listener)),
            inbox: inbox.into(),
            inbound: Arc::new(Inbound { inbox: sender, senders: Mutex::default(), checks: Mutex::default() }),
            queues: Mutex::default(),
            is_closed: watch::Sender::new(false),
        })
    }

    fn queue_to(&self, to: SocketAddr) -> mpsc::Sender<Message> {
        let start = || {
            let (sender, queue) = mpsc::channel(WAITING_MAX);
            tokio::spawn(unless_closed(self.is_closed.subscribe(), deliver(self.addr, to, queue)));
            sender
        };
        lock(&self.queues).entry(to).or_insert_with(start).clone()
    }
}

#[async_trait]
impl Transport for TcpTransport {
    fn endpoint(&self) -> Endpoint {
        Endpoint::single(self.addr)
    }

    fn name(&self) -> &'static str {
        "tcp"
    }

    async fn receive(&self, into: &mut Vec<Incoming>) -> Result<(), TransportError> {
        if let Some(listener) = lock(&self.listener).take() {
            let listener =
                TcpListener::from_std(listener).map_err(|error| TransportError::Failed(error.to_string()))?;
            let accepting = accept(listener, Arc::clone(&self.inbound), self.is_closed.subscribe());
            tokio::spawn(unless_closed(self.is_closed.subscribe(), accepting));
        }
        let receiving = async { self.inbox.lock().await.recv_many(into, WAITING_MAX).await };
        unless_closed(self.is_closed.subscribe(), receiving).await.map(drop).ok_or(TransportError::Closed)
    }

    async fn send(&self, batch: &mut Vec<Outgoing>) -> Result<(), TransportError> {
        if *self.is_closed.borrow() {
            return Err(TransportError::Closed);
        }
        for Outgoing { to, bytes } in batch.drain(..) {
            // The member's loop awaits this call, so a full queue must drop the datagram.
            let _ = self.queue_to(to).try_send((DATAGRAM, bytes, None));
        }
        Ok(())
    }

    async fn send_frame(&self, to: Destination, frame: Bytes, deadline: Duration) -> Result<(), SendFailure> {
        let to = match to {
            Destination::Address(to) => to,
            Destination::Reply(reply) => {
                *lock(&self.inbound.senders).get(reply.0 as usize).ok_or(SendFailure::Broken)?
            }
        };
        let (report, result) = oneshot::channel();
        let sending = async {
            self.queue_to(to).send((FRAME, frame, Some(report))).await.map_err(|_| SendFailure::NotQueued)?;
            result.await.unwrap_or(Err(SendFailure::Broken))
        };
        timeout(deadline, sending).await.unwrap_or(Err(SendFailure::TimedOut))
    }

    async fn probe(&self, address: SocketAddr, question: Bytes, deadline: Duration) -> ProbeReply {
        let asking = async {
            let mut stream = connect(self.addr, address).await?;
            write(&mut stream, CHECK, &question).await?;
            read(&mut stream).await
        };
        match unless_closed(self.is_closed.subscribe(), timeout(deadline, asking)).await {
            Some(Ok(Ok((ANSWER, answer)))) => ProbeReply::Answer(answer),
            Some(Ok(Ok((GOODBYE, _)))) => ProbeReply::Reset,
            Some(Ok(Ok(_))) => ProbeReply::Garbage,
            Some(Ok(Err(error))) => match error.kind() {
                // The cluster takes this for a death, so no other error may lead here.
                ErrorKind::ConnectionRefused => ProbeReply::Refused,
                ErrorKind::ConnectionReset | ErrorKind::BrokenPipe | ErrorKind::UnexpectedEof => {
                    ProbeReply::Reset
                }
                ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable => ProbeReply::Unreachable,
                ErrorKind::InvalidData => ProbeReply::Garbage,
                _ => ProbeReply::LocalFault,
            },
            Some(Err(_)) => ProbeReply::TimedOut,
            None => ProbeReply::LocalFault,
        }
    }

    async fn answer_check(&self, handle: CheckHandle, answer: Bytes) {
        let Some(mut stream) = lock(&self.inbound.checks).1.remove(&handle.0) else { return };
        // This fails only if the peer has stopped waiting.
        let _ = write(&mut stream, ANSWER, &answer).await;
    }

    async fn watch(&self, address: SocketAddr) -> WatchEnd {
        let watching = async {
            match connect(self.addr, address).await {
                Ok(mut stream) => match read(&mut stream).await {
                    Ok((GOODBYE, _)) => WatchEnd::Goodbye,
                    _ => WatchEnd::Broken,
                },
                Err(error) if error.kind() == ErrorKind::ConnectionRefused => WatchEnd::Refused,
                Err(_) => WatchEnd::Failed,
            }
        };
        unless_closed(self.is_closed.subscribe(), watching).await.unwrap_or(WatchEnd::Failed)
    }

    fn watch_shows_crashes(&self) -> bool {
        true
    }

    fn stats(&self) -> TransportStats {
        TransportStats::default()
    }

    async fn close(&self) {
        self.is_closed.send_replace(true);
        lock(&self.listener).take();
        // This wakes the connections that wait for room in the inbox.
        self.inbox.lock().await.close();
        self.is_closed.closed().await;
        lock(&self.inbound.checks).1.clear();
    }
}

async fn accept(listener: TcpListener, inbound: Arc<Inbound>, is_closed: watch::Receiver<bool>) {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => drop(tokio::spawn(serve(stream, Arc::clone(&inbound), is_closed.clone()))),
            // Descriptors may have run out. Retrying at once would starve the member's loop.
            Err(_) => sleep(Duration::from_millis(100)).await,
        }
    }
}

/// Passes the messages of an accepted connection to the member.
async fn serve(mut stream: TcpStream, inbound: Arc<Inbound>, is_closed: watch::Receiver<bool>) -> Option<()> {
    let mut sender = None;
    while let Some(message) = unless_closed(is_closed.clone(), read(&mut stream)).await {
        let ((kind, bytes), received_at) = (message.ok()?, clock::now());
        let incoming = match (kind, sender) {
            (HELLO, None) => {
                let mut from: SocketAddr = str::from_utf8(&bytes).ok()?.parse().ok()?;
                if from.ip().is_unspecified() {
                    from.set_ip(stream.peer_addr().ok()?.ip().to_canonical());
                }
                sender = Some(from);
                continue;
            }
            (DATAGRAM, Some(from)) => Incoming::Datagram { from, received_at, bytes },
            (FRAME, Some(from)) => {
                Incoming::Frame { from, reply: inbound.reply_to(from), received_at, bytes }
            }
            (CHECK, Some(from)) => {
                // Only the member may answer. Otherwise a hung one would look healthy.
                let handle = inbound.keep_for_answer(stream);
                return inbound.inbox.send(Incoming::Check { from, handle, bytes }).await.ok();
            }
            _ => return None,
        };
        inbound.inbox.send(incoming).await.ok()?;
    }
    // A watcher takes a close without this for a crash.
    write(&mut stream, GOODBYE, &[]).await.ok()
}

impl Inbound {
    fn reply_to(&self, from: SocketAddr) -> ReplyHandle {
        let mut senders = lock(&self.senders);
        let index = senders.iter().position(|known| *known == from).unwrap_or_else(|| {
            senders.push(from);
            senders.len() - 1
        });
        ReplyHandle(index as u64)
    }

    fn keep_for_answer(&self, stream: TcpStream) -> CheckHandle {
        let (last, waiting) = &mut *lock(&self.checks);
        *last += 1;
        waiting.insert(*last, stream);
        // The member ignores malformed checks, so some are never answered.
        if waiting.len() > WAITING_MAX {
            waiting.pop_first();
        }
        CheckHandle(*last)
    }
}

/// Writes the messages for one peer in order, and connects again after each failure.
async fn deliver(me: SocketAddr, to: SocketAddr, mut queue: mpsc::Receiver<Message>) -> Option<()> {
    let mut connection: Option<TcpStream> = None;
    loop {
        let (kind, bytes, report) = tokio::select! {
            biased;
            // The peer writes here only to say goodbye. Its next run needs a new connection.
            Some(_) = async { Some(connection.as_mut()?.read_u8().await) } => {
                connection = None;
                continue;
            }
            message = queue.recv() => message?,
        };
        let writing = async {
            let mut stream = match connection.take() {
                Some(stream) => stream,
                None => connect(me, to).await?,
            };
            write(&mut stream, kind, &bytes).await?;
            connection = Some(stream);
            io::Result::Ok(())
        };
        let result = match timeout(STALL_MAX, writing).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => Err(SendFailure::Refused),
            Ok(Err(_)) => Err(SendFailure::Broken),
            Err(_) => {
                // Each of the messages behind it would wait just as long.
                while queue.try_recv().is_ok() {}
                Err(SendFailure::TimedOut)
            }
        };
        if let Some(report) = report {
            let _ = report.send(result);
        }
    }
}

async fn connect(me: SocketAddr, to: SocketAddr) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect(to).await?;
    stream.set_nodelay(true)?;
    write(&mut stream, HELLO, me.to_string().as_bytes()).await?;
    Ok(stream)
}

async fn write(stream: &mut TcpStream, kind: u8, bytes: &[u8]) -> io::Result<()> {
    stream.write_all(&[&[kind][..], &(bytes.len() as u32).to_be_bytes(), bytes].concat()).await
}

async fn read(stream: &mut TcpStream) -> io::Result<(u8, Bytes)> {
    let (kind, length) = (stream.read_u8().await?, stream.read_u32().await? as usize);
    if length > FRAME_BYTES_MAX {
        return Err(ErrorKind::InvalidData.into());
    }
    let mut bytes = vec![0; length];
    stream.read_exact(&mut bytes).await?;
    Ok((kind, bytes.into()))
}

/// Runs `work`, or returns `None` once the transport is closed or dropped.
async fn unless_closed<T>(mut is_closed: watch::Receiver<bool>, work: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        _ = is_closed.wait_for(|is_closed| *is_closed) => None,
        result = work => Some(result),
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
