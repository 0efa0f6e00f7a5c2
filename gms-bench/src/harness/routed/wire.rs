//! Linux's part of the emulated network: one packet socket that reads and writes all cables.
//!
//! Unlike a TUN device, this needs no access to a file in `/dev`, which containers and some
//! distributions deny.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, IoSliceMut};
use std::net::{Ipv4Addr, UdpSocket};
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::socket::{ControlMessageOwned, LinkAddr, MsgFlags, recvmsg, sendto, setsockopt, sockopt};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use socket2::{Domain, Socket, Type};

const ETHERTYPE_IPV4: u16 = 0x0800;
const BUFFER_BYTES: usize = 16 << 20;

/// The far ends of all cables.
#[derive(Debug)]
pub(super) struct Wire {
    socket: Socket,
    /// By the host's place.
    cables: Vec<LinkAddr>,
    control: Vec<u8>,
}

impl Wire {
    /// `names` has the interface of each host's cable.
    pub(super) fn open(names: &[String]) -> io::Result<Self> {
        let protocol = i32::from(ETHERTYPE_IPV4.to_be()).into();
        let socket = Socket::new(Domain::PACKET, Type::RAW, Some(protocol))?;
        socket.set_nonblocking(true)?;
        // Only the machine's real root may exceed `net.core.rmem_max`.
        if setsockopt(&socket, sockopt::RcvBufForce, &BUFFER_BYTES).is_err() {
            socket.set_recv_buffer_size(BUFFER_BYTES)?;
        }
        setsockopt(&socket, sockopt::ReceiveTimestampns, &true)?;
        let links: BTreeMap<String, LinkAddr> = nix::ifaddrs::getifaddrs()?
            .filter_map(|it| Some((it.interface_name, *it.address?.as_link_addr()?)))
            .collect();
        let find = |name| links.get(name).copied().ok_or_else(|| io::Error::other(format!("{name} is gone")));
        let cables = names.iter().map(find).collect::<Result<_, _>>()?;
        Ok(Self { socket, cables, control: nix::cmsg_space!(nix::sys::time::TimeSpec) })
    }

    /// Sleeps until a frame arrives, at most for `time`.
    pub(super) fn wait(&self, time: Duration) -> io::Result<()> {
        let time = Timespec::try_from(time).map_err(io::Error::other)?;
        match poll(&mut [PollFd::new(&self.socket, PollFlags::IN)], Some(&time)) {
            Ok(_) | Err(rustix::io::Errno::INTR) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Reads a frame, if there is one. Returns its length, and how long ago it was sent.
    pub(super) fn receive(&mut self, frame: &mut [u8]) -> io::Result<Option<(usize, Duration)>> {
        let (socket, mut parts) = (self.socket.as_raw_fd(), [IoSliceMut::new(frame)]);
        let message = match recvmsg::<()>(socket, &mut parts, Some(&mut self.control), MsgFlags::empty()) {
            Err(Errno::EAGAIN | Errno::EINTR) => return Ok(None),
            received => received?,
        };
        let mut age = Duration::ZERO;
        for note in message.cmsgs()? {
            if let ControlMessageOwned::ScmTimestampns(sent) = note {
                age = Duration::from_micros(gms_core::clock::unix_us()).saturating_sub(sent.into());
            }
        }
        Ok(Some((message.bytes, age)))
    }

    /// Hands a frame to the host at `place`, if there is one. Returns false if its queue is full.
    pub(super) fn send(&self, place: usize, frame: &[u8]) -> io::Result<bool> {
        let Some(cable) = self.cables.get(place) else { return Ok(true) };
        match sendto(self.socket.as_raw_fd(), frame, cable, MsgFlags::empty()) {
            Ok(_) => Ok(true),
            Err(Errno::EAGAIN | Errno::ENOBUFS) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }
}

/// Binds a socket in another network namespace.
pub(super) fn bind_in(namespace: &File, ip: Ipv4Addr) -> io::Result<UdpSocket> {
    // The socket stays in that namespace when the thread that entered it has ended.
    let bind = || {
        move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))?;
        UdpSocket::bind((ip, 0))
    };
    std::thread::scope(|scope| scope.spawn(bind).join().expect("binding does not panic"))
}
