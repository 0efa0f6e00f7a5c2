//! A port proxy in user space, as container engines run one for a published port.

use std::io;
use std::net::SocketAddr;

use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::task::JoinSet;

/// Forwards TCP, and one client's UDP, from the returned address to `to`. Dropping the tasks
/// closes the connections with FIN.
pub(crate) async fn start(to: SocketAddr) -> (SocketAddr, JoinSet<io::Result<()>>) {
    loop {
        let tcp = TcpListener::bind((to.ip(), 0)).await.unwrap();
        let at = tcp.local_addr().unwrap();
        let Ok(udp) = UdpSocket::bind(at).await else { continue };
        let mut tasks = JoinSet::new();
        tasks.spawn(forward_tcp(tcp, to));
        tasks.spawn(forward_udp(udp, to));
        return (at, tasks);
    }
}

async fn forward_tcp(listener: TcpListener, to: SocketAddr) -> io::Result<()> {
    let mut connections = JoinSet::new();
    loop {
        let (mut client, _) = listener.accept().await?;
        let mut server = TcpStream::connect(to).await?;
        connections.spawn(async move { tokio::io::copy_bidirectional(&mut client, &mut server).await });
    }
}

async fn forward_udp(socket: UdpSocket, server: SocketAddr) -> io::Result<()> {
    let mut packet = vec![0; 1 << 16];
    let (_, client) = socket.peek_from(&mut packet).await?;
    loop {
        let (length, from) = socket.recv_from(&mut packet).await?;
        socket.send_to(&packet[..length], if from == server { client } else { server }).await?;
    }
}
