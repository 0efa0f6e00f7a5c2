//! The Rust names for which the manual of 0.2.0 sends its readers to the rustdoc.
//!
//! Nothing here runs. This file stops compiling when one of them goes, or changes its signature.
//! `scripts/released.sh rust` covers the names that the manual shows.

#![expect(dead_code, reason = "the compiler is the check")]

use std::error::Error;
use std::io;
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::os::fd::{BorrowedFd, OwnedFd};
use std::path::PathBuf;
use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use gms_api as api;
use gms_api::client::{self, Blocking, Client, ErrorKind, Events, MemberWatch};
use gms_core::config::TimingOverrides;
use gms_core::member::Endpoint;
use gms_core::seeds::SeedList;
use gms_core::trace::TraceSink;
use gms_core::transport::{
    CertificateStatus, CheckHandle, Destination, Incoming, NoProof, Outgoing, ProbeReply, SendFailure,
    TransportError, TransportStats, Watch, WatchEnd, WatchReport,
};
use gms_core::{
    Advertise, Builder, EventStream, Gms, MemberId, NamedService, Network, Reunite, StartError, Transport,
};
use gms_net::watch::{self, Handshake, ResetOnDrop, Responder, Sharing};
use gms_quic::{Identity, QuicBuilder, QuicTransport};
use gms_udp::{KeyRing, UdpBuilder, UdpTransport};
use socket2::Socket;

fn any<T>() -> T {
    unreachable!("nothing in this file runs")
}

async fn member_settings(time: Duration, addr: SocketAddr) -> Result<(Gms, EventStream), StartError> {
    let builder: Builder = Gms::builder("cluster")
        .name("name")
        .join(["voter"])
        .join_addrs([addr])
        .voters(3_u8)
        .trust_dns(time)
        .reunite(any::<Reunite>())
        .members_only(true)
        .member_timeout(time)
        .timing(any::<TimingOverrides>())
        .tag("key", "value")
        .reports_health()
        .service(NamedService::new("name").port(1_u16).reports_health())
        .seat("seat")
        .seat_addr(addr)
        .token_file("path")
        .state_dir("path")
        .state_home(any::<PathBuf>())
        .durable_schedules(true)
        .join_timeout(time)
        .leave_timeout(time)
        .rejoin(true)
        .advertise(any::<Advertise>())
        .advertise_on(any::<Network>())
        .advertise_name(any())
        .prefer_ipv4(true)
        .raise_seed_priority(true)
        .event_capacity(1_usize)
        .trace(any::<Box<dyn TraceSink>>());
    let _: Option<SeedList> = builder.stored_seeds()?;
    builder.check()?;
    builder.start(any::<Box<dyn Transport>>()).await
}

async fn udp_settings(share: fn(BorrowedFd<'_>) -> io::Result<()>) -> Result<(), gms_udp::BindError> {
    let builder: UdpBuilder = UdpTransport::builder()
        .spare_sockets(true)
        .receive_buffer(1_usize)
        .send_buffer(1_usize)
        .advertise(any::<Endpoint>())
        .keys(any::<KeyRing>())
        .insecure(true)
        .limits(any::<gms_udp::Limits>())
        .share_watches(share);
    let _: UdpTransport = builder.bind("address").await?;
    let _: UdpTransport = UdpTransport::builder().bind_addr(any::<SocketAddr>()).await?;
    Ok(())
}

async fn quic_settings(share: fn(BorrowedFd<'_>) -> io::Result<()>) -> Result<(), gms_quic::BindError> {
    let builder: QuicBuilder = QuicTransport::builder("cluster")
        .identity(any::<Identity>())
        .insecure(true)
        .member_timeout(any::<Duration>())
        .spare_sockets(true)
        .receive_buffer(1_usize)
        .send_buffer(1_usize)
        .advertise(any::<Endpoint>())
        .limits(any::<gms_quic::Limits>())
        .share_watches(share);
    let _: QuicTransport = builder.bind("address").await?;
    let _: QuicTransport = QuicTransport::builder("cluster").bind_addr(any::<SocketAddr>()).await?;
    Ok(())
}

/// The release's example `tcp` shows that no further method needs an implementation.
async fn transport_methods(transport: &dyn Transport, addr: SocketAddr, time: Duration, member: MemberId) {
    let _: Endpoint = transport.endpoint();
    let _: &'static str = transport.name();
    let _: Result<(), TransportError> = transport.receive(&mut Vec::<Incoming>::new()).await;
    let _: Result<(), TransportError> = transport.send(&mut Vec::<Outgoing>::new()).await;
    let _: Result<(), SendFailure> = transport.send_frame(any::<Destination>(), Bytes::new(), time).await;
    let _: Result<(), SendFailure> = transport.send_frame_fresh(addr, Bytes::new(), time).await;
    let _: ProbeReply = transport.probe(addr, Bytes::new(), time).await;
    transport.answer_check(any::<CheckHandle>(), Bytes::new()).await;
    let _: WatchEnd = transport.watch(addr).await;
    transport.identify(member);
    transport.send_from(Some(any::<IpAddr>()));
    transport.reconnect();
    let _: Watch<'_> = transport.open_watch(addr, member).await;
    let _: bool = transport.watch_shows_crashes();
    let _: bool = transport.needs_handshakes();
    let _: bool = transport.is_multiplexed();
    let _: Option<Pin<Box<dyn Future<Output = ()> + Send>>> = transport.hand_over_io();
    let _: bool = transport.needs_io_driver();
    transport.run_on_threads(any::<fn()>());
    let _: Option<CertificateStatus> = transport.certificate_status();
    let _: TransportStats = transport.stats();
    transport.close().await;
}

async fn watches(socket: &Socket, addr: SocketAddr, member: MemberId) {
    let _: io::Result<TcpStream> = watch::connect(addr);
    let question: Handshake = watch::question(member);
    let responder = Responder::new(Sharing::new(|_: BorrowedFd<'_>| Ok(())));
    responder.identify(member);
    let (answer, _): (Handshake, Option<ResetOnDrop>) = responder.answer(socket, addr, &question);
    let handshake: Result<(), NoProof> = watch::check_answer(socket, &answer);
    let report: WatchReport = watch::end_of_file(socket);
    let _: Result<(), NoProof> = Watch::new(handshake, async move { report }).handshake();
    let _: WatchReport = Watch::unproved(async { any::<WatchEnd>() }).ended().await;
}

async fn client_settings_and_streams() -> Result<(), Box<dyn Error>> {
    let client = Client::new("address").with_secret("secret").with_timeout(Duration::ZERO).with_ca(b"pem")?;
    let _: Vec<Client> = Client::from(any::<SocketAddr>()).split();
    let mut events: Events = client.events(Some("id")).await?;
    let _: Events = client.events_with_quiet(Some("id")).await?;
    let _: Option<api::Event> = events.next().await?;
    let _: Option<&str> = events.last_id();
    let _: MemberWatch = client.watch_serving(&[("key", "value")]);
    let _: api::MemberList = client.watch_members().with_stale().next().await?;
    let _: api::View = Blocking::new(client)?.ask(async |client| client.view().await)?;
    let client::Error { address, kind, .. } = any();
    let _: (String, ErrorKind) = (address, kind);
    Ok(())
}

async fn client_requests(client: &Client) -> Result<(), client::Error> {
    let _: api::Claim = client.open_claim(any::<api::ClaimRequest>()).await?;
    let _: api::Claim = client.claim("", any::<u64>(), any::<Duration>()).await?;
    let _: api::Claim = client.renew("", any::<Vec<api::TurnId>>()).await?;
    let _: api::Renewal = client.renew_all(any::<api::RenewalRequest>()).await?;
    let _: api::Woken = client.wake("").await?;
    let _: api::Claim = client.report("", any::<api::Report>()).await?;
    let _: api::Claim = client.propose("", any::<api::Entry>()).await?;
    let _: api::Claim = client.publish("", any::<String>()).await?;
    let _: api::Claim = client.define("", any::<api::Definition>()).await?;
    let _: api::Released = client.release("", any::<Vec<api::TurnId>>()).await?;
    let _: api::Released = client.release_by_secret(any::<Vec<api::StoppedTurn>>()).await?;
    let _: api::Released = client.close_claim("").await?;
    let _: api::TurnId = client.active("").await?;
    let _: (api::Proof, OwnedFd) = client.open_proof().await?;
    let _: String = client.metrics().await?;
    let _: api::Ready = client.ready().await?;
    let _: api::Healthy = client.healthy().await?;
    let _: Vec<api::Target> = client.targets().await?;
    let _: api::Health = client.status().await?;
    let _: api::Outage = client.outage("").await?;
    let _: api::Inbound = client.inbound().await?;
    let _: api::Accepted = client.forget_standbys("").await?;
    let _: api::View = client.view().await?;
    let _: api::Member = client.member("").await?;
    let _: api::Story = client.explain("").await?;
    let _: api::History = client.history(any::<usize>(), any::<usize>()).await?;
    let _: api::Seeds = client.seeds().await?;
    let _: api::Roles = client.roles().await?;
    let _: api::Roles = client.owners().await?;
    let _: api::Role = client.role("").await?;
    let _: api::JobStory = client.explain_role("").await?;
    let _: api::Runs = client.runs("").await?;
    let _: api::RunOutput = client.run_output("", any::<api::OutputRequest>()).await?;
    let _: api::PastRun = client.keep_run("", any::<api::RunOutput>()).await?;
    let _: api::Timeline = client.timeline().await?;
    let _: api::Forgotten = client.forget_role("").await?;
    let _: api::Ordered = client.run_role("").await?;
    let _: api::Ordered = client.stop_run("", any::<Option<u64>>()).await?;
    let _: api::Ordered = client.pause_role("").await?;
    let _: api::Definitions = client.show_role("").await?;
    let _: api::Ordered = client.resume_role("").await?;
    let _: api::Ordered = client.acknowledge_role("").await?;
    let _: api::Keys = client.keys().await?;
    let _: api::Certificates = client.certificates().await?;
    let _: api::Config = client.config().await?;
    let _: api::Left = client.leave().await?;
    let _: api::MemberAccepted = client.drain().await?;
    let _: api::MemberAccepted = client.undrain().await?;
    let _: api::MemberAccepted = client.drain_service("").await?;
    let _: api::MemberAccepted = client.undrain_service("").await?;
    let _: api::MoveAccepted = client.move_role("", "").await?;
    let _: api::TagsAccepted = client.change_tags(any::<api::TagsRequest>()).await?;
    let _: api::LimitAccepted = client.limit_wire_version(any::<Option<u8>>()).await?;
    let _: api::Accepted = client.change_seeds(any::<api::SeedsRequest>()).await?;
    let _: api::SeedsStep = client.step_seeds(any::<&[String]>(), any::<&[String]>()).await?;
    let _: api::Accepted = client.recover(any::<&[String]>()).await?;
    let _: api::Bootstrapped = client.bootstrap().await?;
    let _: api::BootstrapStep = client.step_bootstrap(any::<Option<&[String]>>(), any::<bool>()).await?;
    let _: api::MemberAccepted = client.suspect("", "").await?;
    let _: api::Checked = client.check("").await?;
    let _: api::MemberAccepted = client.remove("", "").await?;
    Ok(())
}
