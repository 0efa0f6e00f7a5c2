//! The example's sockets: UDP for datagrams, and TCP connections whose first byte says what they are for.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread;
use std::time::Duration;

#[cfg(target_os = "linux")]
use gms_core::Timestamp;
use gms_core::engine::{CheckTarget, Input};
use gms_core::evidence::ProbeOutcome;
use gms_core::protocol::codec::{self, EncodeError};
use gms_core::protocol::message::{CheckAnswer, DATAGRAM_BYTES_MAX, FRAME_BYTES_MAX, Message};
use gms_core::transport::{CheckHandle, Destination, ReplyHandle, SendFailure, WatchEnd};

/// Sockets, and the way for threads to tell the loop what happened.
pub(crate) struct Sockets {
    udp: UdpSocket,
    inbox: Sender<Input>,
    /// Connections that the engine may answer on, by the handle it knows them by.
    answerable: Mutex<(u64, BTreeMap<u64, TcpStream>)>,
}

impl Sockets {
    /// Listens at `addr` over UDP and TCP.
    pub(crate) fn open(addr: SocketAddr, inbox: Sender<Input>) -> io::Result<Arc<Self>> {
        let sockets = Arc::new(Self { udp: UdpSocket::bind(addr)?, inbox, answerable: Mutex::default() });
        let listener = TcpListener::bind(addr)?;
        let reader = Arc::clone(&sockets);
        thread::spawn(move || reader.read_datagrams());
        let acceptor = Arc::clone(&sockets);
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let sockets = Arc::clone(&acceptor);
                thread::spawn(move || sockets.serve(stream));
            }
        });
        Ok(sockets)
    }

    /// Runs `work` in a thread and hands its result to the loop, if there is one.
    pub(crate) fn spawn(self: &Arc<Self>, work: impl FnOnce(&Arc<Self>) -> Option<Input> + Send + 'static) {
        let sockets = Arc::clone(self);
        thread::spawn(move || {
            if let Some(input) = work(&sockets) {
                sockets.tell(input);
            }
        });
    }

    fn tell(&self, input: Input) {
        // Nobody listens any more once the member has stopped.
        let _ = self.inbox.send(input);
    }

    /// Sends a message in a datagram, if it fits. A real driver needs a socket that doesn't block when it is full.
    pub(crate) fn send(&self, to: SocketAddr, message: &Message) {
        if let Ok(bytes) = encode(message)
            && bytes.len() <= DATAGRAM_BYTES_MAX
        {
            let _ = self.udp.send_to(&bytes, to);
        }
    }

    /// Sends a message on a stream, for an output that wants no result.
    pub(crate) fn send_unreported(self: &Arc<Self>, to: SocketAddr, message: Message, deadline: Duration) {
        self.spawn(move |sockets| {
            let _ = sockets.send_on_stream(Destination::Address(to), &message, deadline);
            None
        });
    }

    fn read_datagrams(&self) {
        let mut buffer = [0; DATAGRAM_BYTES_MAX];
        loop {
            let Ok((length, from)) = self.udp.recv_from(&mut buffer) else { continue };
            let Ok(message) = codec::decode_message(&buffer[..length]) else { continue };
            self.tell(match message {
                Message::Datagram(datagram) => Input::Datagram { from, received_at: now(), datagram },
                Message::Frame(frame) => Input::FrameInDatagram(frame),
                Message::Note(note) => Input::Note(note),
            });
        }
    }

    /// Sends a message on a connection of its own, or back on the one that brought the question.
    pub(crate) fn send_on_stream(
        self: &Arc<Self>,
        to: Destination,
        message: &Message,
        deadline: Duration,
    ) -> Result<(), SendFailure> {
        let bytes = encode(message).map_err(|_| SendFailure::Local)?;
        let sent = match to {
            Destination::Reply(ReplyHandle(handle)) => {
                let stream = self.answerable().1.get(&handle).map(TcpStream::try_clone);
                stream.ok_or(SendFailure::Broken)?.and_then(|mut stream| write(&mut stream, &bytes))
            }
            Destination::Address(address) => connect(address, b'F', deadline).and_then(|mut stream| {
                write(&mut stream, &bytes)?;
                // Answers come back on it.
                let sockets = Arc::clone(self);
                thread::spawn(move || sockets.read_frames(stream));
                Ok(())
            }),
        };
        sent.map_err(|error| match error.kind() {
            ErrorKind::ConnectionRefused => SendFailure::Refused,
            ErrorKind::TimedOut | ErrorKind::WouldBlock => SendFailure::TimedOut,
            ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable => SendFailure::Unreachable,
            _ => SendFailure::Broken,
        })
    }

    /// Hands the engine's answer to whoever asked.
    pub(crate) fn answer_check(&self, CheckHandle(handle): CheckHandle, answer: &CheckAnswer) {
        if let Some(mut stream) = self.answerable().1.remove(&handle) {
            // The asker may never read, and must not block the loop.
            let _ = stream.set_nonblocking(true);
            let _ = write(&mut stream, &codec::encode_check_answer(answer));
        }
    }

    /// Serves a connection that somebody else made.
    fn serve(&self, mut stream: TcpStream) {
        let mut purpose = [0];
        match stream.read_exact(&mut purpose).map(|()| purpose[0]) {
            Ok(b'F') => self.read_frames(stream),
            Ok(b'C') => {
                let question = read(&mut stream).ok().and_then(|q| codec::decode_check_request(&q).ok());
                if let Some(request) = question {
                    self.tell(Input::CheckAsked { handle: CheckHandle(self.keep(stream)), request });
                }
            }
            // Somebody watches this process: the kernel closes the connection if the process dies.
            Ok(b'W') => drop(stream.read(&mut purpose)),
            // The same with a handshake. Status 1 says that the end of this connection proves nothing.
            Ok(b'P') if read(&mut stream).and_then(|_| write(&mut stream, &[1; 19])).is_ok() => {
                drop(stream.read(&mut purpose));
            }
            _ => {}
        }
    }

    fn read_frames(&self, mut stream: TcpStream) {
        let (Ok(from), Ok(answers)) = (stream.peer_addr(), stream.try_clone()) else { return };
        let handle = self.keep(answers);
        while let Ok(bytes) = read(&mut stream) {
            let Ok(message) = codec::decode_message(&bytes) else { break };
            let received_at = now();
            self.tell(match message {
                Message::Frame(frame) => {
                    Input::Frame { from, reply: ReplyHandle(handle), received_at, frame }
                }
                Message::Datagram(datagram) => Input::DatagramOnStream { received_at, datagram },
                Message::Note(note) => Input::Note(note),
            });
        }
        self.answerable().1.remove(&handle);
    }

    fn keep(&self, stream: TcpStream) -> u64 {
        let mut answerable = self.answerable();
        answerable.0 += 1;
        let handle = answerable.0;
        answerable.1.insert(handle, stream);
        handle
    }

    fn answerable(&self) -> MutexGuard<'_, (u64, BTreeMap<u64, TcpStream>)> {
        self.answerable.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Asks a member on a fresh connection whether it lives.
pub(crate) fn probe(target: &CheckTarget, deadline: Duration) -> ProbeOutcome {
    let mut stream = match connect(target.address, b'C', deadline) {
        Ok(stream) => stream,
        Err(error) => {
            return match error.kind() {
                // Two members that see this prove a death: report it for nothing else.
                ErrorKind::ConnectionRefused => ProbeOutcome::Refused,
                ErrorKind::TimedOut => ProbeOutcome::TimedOut,
                ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable => ProbeOutcome::Unreachable,
                _ => ProbeOutcome::LocalFault,
            };
        }
    };
    let question = codec::encode_check_request(&target.request);
    match write(&mut stream, &question).and_then(|()| read(&mut stream)) {
        Ok(answer) => match codec::decode_check_answer(&answer) {
            Ok(CheckAnswer::Ok) => ProbeOutcome::Ok,
            Ok(CheckAnswer::Other(id)) => ProbeOutcome::Other(id),
            Ok(CheckAnswer::Sick) => ProbeOutcome::Sick,
            Ok(CheckAnswer::Elsewhere) => ProbeOutcome::Elsewhere,
            Ok(CheckAnswer::Joining) => ProbeOutcome::Joining,
            Err(_) => ProbeOutcome::Garbage,
        },
        Err(error) if matches!(error.kind(), ErrorKind::TimedOut | ErrorKind::WouldBlock) => {
            ProbeOutcome::TimedOut
        }
        Err(_) => ProbeOutcome::Reset,
    }
}

/// Holds a connection to a member until it ends, or until nobody wants it any more.
pub(crate) fn watch(address: SocketAddr, wanted: &Weak<()>) -> WatchEnd {
    let mut stream = match connect(address, b'W', Duration::from_secs(3)) {
        Ok(stream) => stream,
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => return WatchEnd::Refused,
        Err(_) => return WatchEnd::Failed,
    };
    let mut word = [0];
    while wanted.strong_count() > 0 {
        match stream.read(&mut word) {
            Ok(1) if word == *b"G" => return WatchEnd::Goodbye,
            Err(error) if matches!(error.kind(), ErrorKind::TimedOut | ErrorKind::WouldBlock) => {}
            _ => return WatchEnd::Broken,
        }
    }
    WatchEnd::Goodbye
}

fn encode(message: &Message) -> Result<Vec<u8>, EncodeError> {
    let mut bytes = Vec::new();
    match message {
        Message::Datagram(datagram) => codec::encode_datagram(datagram, &mut bytes)?,
        Message::Frame(frame) => codec::encode_frame(frame, &mut bytes)?,
        Message::Note(note) => codec::encode_note(note, &mut bytes)?,
    }
    Ok(bytes)
}

fn connect(to: SocketAddr, purpose: u8, deadline: Duration) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect_timeout(&to, deadline)?;
    stream.set_read_timeout(Some(deadline))?;
    stream.write_all(&[purpose])?;
    Ok(stream)
}

/// Writes a message with its length in front.
fn write(stream: &mut TcpStream, bytes: &[u8]) -> io::Result<()> {
    let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes(), bytes].concat())
}

/// Reads a message that [`write`] wrote.
fn read(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let length = u32::from_be_bytes(length) as usize;
    if length > FRAME_BYTES_MAX {
        return Err(ErrorKind::InvalidData.into());
    }
    let mut bytes = vec![0; length];
    stream.read_exact(&mut bytes)?;
    Ok(bytes)
}

// rustix lacks the right clock for macOS, so there the example needs the default features.
#[cfg(not(target_os = "linux"))]
pub(crate) use gms_core::clock::now;

/// The time since the machine started, sleep included.
#[cfg(target_os = "linux")]
pub(crate) fn now() -> Timestamp {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
    let [seconds, nanos] = [time.tv_sec, time.tv_nsec].map(|part| u64::try_from(part).unwrap_or(0));
    Timestamp::from_nanos(seconds * 1_000_000_000 + nanos)
}

/// Bytes from the system's randomness.
pub(crate) fn random<const N: usize>() -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    File::open("/dev/urandom")?.read_exact(&mut bytes)?;
    Ok(bytes)
}
