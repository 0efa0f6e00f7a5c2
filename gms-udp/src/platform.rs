//! The TCP options that only Linux has. Without them, a stalled connection is replaced later.

pub(crate) use system::*;

#[cfg(all(target_os = "linux", not(gms_portable)))]
mod system {
    use std::time::Duration;

    use mio::net::TcpStream;
    use socket2::SockRef;

    /// Sets `TCP_CORK`: the kernel sends only full segments until it is cleared.
    pub(crate) fn set_cork(stream: &TcpStream, is_on: bool) {
        let _ = SockRef::from(stream).set_tcp_cork(is_on);
    }

    pub(crate) fn set_user_timeout(stream: &TcpStream, timeout: Duration) {
        let _ = SockRef::from(stream).set_tcp_user_timeout(Some(timeout));
    }

    /// How many retransmission timeouts have passed since the last acknowledgement.
    pub(crate) fn timeouts_in_a_row(stream: &TcpStream) -> Option<u8> {
        use nix::sys::socket::getsockopt;
        use nix::{getsockopt_impl, libc, sockopt_impl};

        // `struct tcp_info` grows with the kernel, which fills in only as much as the caller asks for.
        sockopt_impl!(TcpInfoStart, GetOnly, libc::IPPROTO_TCP, libc::TCP_INFO, [u8; 4]);
        let [_state, _congestion_state, retransmits, _probes] = getsockopt(stream, TcpInfoStart).ok()?;
        Some(retransmits)
    }
}

#[cfg(any(not(target_os = "linux"), gms_portable))]
mod system {
    use std::time::Duration;

    use mio::net::TcpStream;

    pub(crate) fn set_cork(_: &TcpStream, _: bool) {}

    pub(crate) fn set_user_timeout(_: &TcpStream, _: Duration) {}

    pub(crate) fn timeouts_in_a_row(_: &TcpStream) -> Option<u8> {
        None
    }
}
