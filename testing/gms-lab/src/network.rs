//! The networks that people have: several addresses, tunnels, NAT, a closed port, a dead name server.
//!
//! Each [`Network`] starts from the plain lab and changes a few things in it. A router or a NAT is a
//! namespace of its own, which takes over its host's cable. So cuts and losses work as before.
//!
//! Some networks do their harm only when something changes. [`Lab::disturb`] and [`Lab::reboot`] cause
//! those changes, and do nothing in the other networks. So one test can run in all of them.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::process::Command;

use crate::filters::table;
use crate::{Lab, LabError, enter, ip, ip_batch, nft, run};

/// A router's address on the side of its host.
const ROUTER: Ipv4Addr = Ipv4Addr::new(172, 17, 0, 1);
/// The first address of a host behind a NAT.
const INNER: Ipv4Addr = Ipv4Addr::new(172, 17, 0, 2);

/// A kind of network. List a new one in `deploy/tests/ordinary.toml`, if a cluster works in it.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, strum::IntoStaticStr, strum::EnumString)]
#[strum(serialize_all = "kebab-case")]
pub enum Network {
    /// Each host has one IPv4 address, and nothing is in the way.
    #[default]
    Plain,
    /// The listed address is each host's second one, and a firewall drops what comes from the first.
    SecondAddress,
    /// Hosts have IPv6, and send from temporary addresses that expire after 6 s.
    TemporaryAddresses,
    /// A tunnel carries 1280 bytes, and answers larger packets with ICMP.
    SmallMtu,
    /// A tunnel carries 1280 bytes, and drops larger packets silently.
    SilentMtu,
    /// The same with 1200 bytes, which is less than QUIC needs.
    TinyMtu,
    /// Each host is behind a NAT with a published port. [`Lab::disturb`] gives its datagrams new source ports.
    RebindingNat,
    /// The last host is behind a NAT with a published port. At [`Lab::reboot`] it gets another inner
    /// address, but the NAT keeps its entries for the old one.
    StaleNat,
    /// The last host can send, but its firewall drops what comes to the members' port.
    BlockedInbound,
    /// Hosts are listed by name. From [`Lab::disturb`] on, the name server doesn't answer.
    SilentDns,
}

impl Network {
    /// Its name in reports and on command lines.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

impl Lab {
    /// Turns a new lab into this kind of network. The members are to listen on `port`, which NATs publish.
    ///
    /// # Errors
    ///
    /// A command failed, and the lab is of no more use.
    pub fn set_network(&mut self, network: Network, port: u16) -> Result<(), LabError> {
        (self.network, self.port) = (network, port);
        self.hosts().try_for_each(|host| self.set_up(host))
    }

    /// The kind of this network.
    pub const fn network(&self) -> Network {
        self.network
    }

    fn set_up(&mut self, host: usize) -> Result<(), LabError> {
        let is_last = host == self.hosts;
        match self.network {
            Network::SecondAddress => self.add_first_address(host),
            Network::TemporaryAddresses => self.use_temporary_addresses(host),
            Network::SmallMtu => self.add_tunnel(host, 1280),
            Network::SilentMtu => self.drop_packets_over(host, 1280),
            Network::TinyMtu => self.drop_packets_over(host, 1200),
            Network::RebindingNat => self.add_nat(host, "masquerade random"),
            Network::StaleNat if is_last => self.add_nat(host, "masquerade"),
            Network::BlockedInbound if is_last => {
                self.drop_at_bridge(host, &format!("oifname v{host} th dport {}", self.port))
            }
            Network::SilentDns => self.use_names(host),
            Network::Plain | Network::StaleNat | Network::BlockedInbound => Ok(()),
        }
    }

    /// Makes NATs forget their datagrams' ports, or silences the name server.
    ///
    /// # Errors
    ///
    /// A command failed.
    pub fn disturb(&mut self) -> Result<(), LabError> {
        self.changes += 1;
        match self.network {
            Network::RebindingNat => {
                // A new zone has no entries, so this needs no tool to delete them. The second rule keeps
                // ICMP errors with the datagrams that they quote.
                let zone = format!("ct zone set {}", self.changes % u32::from(u16::MAX));
                let rules = format!("ip protocol udp {zone}\nip protocol icmp @th,136,8 17 {zone}\n");
                let zones = table("ip zones", "filter hook prerouting priority raw", &rules);
                self.hosts().try_for_each(|host| nft(&self.router(host), &zones))
            }
            Network::SilentDns => self.in_names(": >hosts"),
            _ => Ok(()),
        }
    }

    /// Does what the network does when a host comes back. Call it while the host's member is down.
    ///
    /// # Errors
    ///
    /// A command failed.
    pub fn reboot(&mut self, host: usize) -> Result<(), LabError> {
        if self.network != Network::StaleNat || !self.is_behind_nat(host) {
            return Ok(());
        }
        self.changes += 1;
        self.publish_port(host, Ipv4Addr::from_bits(INNER.to_bits() + self.changes % 250))
    }

    /// Where the others reach a host's member.
    pub fn listed_addr(&self, host: usize) -> SocketAddr {
        let ip = Self::ip_of(host);
        let ipv6 = Ipv6Addr::new(0xfd67, 0, 0, 0, 0, 0, 0, ip.octets()[3].into());
        let has_ipv6 = self.network == Network::TemporaryAddresses;
        SocketAddr::new(if has_ipv6 { ipv6.into() } else { ip.into() }, self.port)
    }

    /// Where a program on the same host reaches that member, until [`Lab::reboot`].
    pub fn local_addr(&self, host: usize) -> SocketAddr {
        if self.is_behind_nat(host) { (INNER, self.port).into() } else { self.listed_addr(host) }
    }

    /// The flags that a user gives `gms` in this network. The first `seeds` hosts are the seeds.
    pub fn address_flags(&self, host: usize, seeds: usize) -> Vec<String> {
        let (listed, port) = (self.listed_addr(host), self.port);
        let seed = |seed| match self.network {
            Network::SilentDns => format!("h{seed}.test:{port}"),
            _ => self.listed_addr(seed).to_string(),
        };
        let mut flags = vec![format!("--join={}", (1..=seeds).map(seed).collect::<Vec<_>>().join(","))];
        if self.is_behind_nat(host) {
            flags.extend([format!("--bind=0.0.0.0:{port}"), format!("--advertise={listed}")]);
        } else if self.network == Network::TemporaryAddresses {
            // The member has to choose its address.
            flags.push(format!("--bind=[::]:{port}"));
        } else {
            flags.push(format!("--bind={listed}"));
        }
        flags
    }

    fn add_first_address(&self, host: usize) -> Result<(), LabError> {
        let (first, listed) = (format!("10.214.76.{host}"), Self::ip_of(host));
        let add = format!("addr add {first}/16 dev eth0\naddr add {listed}/16 dev eth0\n");
        ip_batch(&self.namespace(host), &format!("{add}addr del {listed}/24 dev eth0\n"))?;
        self.drop_at_bridge(host, &format!("ip saddr {first}"))
    }

    fn use_temporary_addresses(&self, host: usize) -> Result<(), LabError> {
        // Without duplicate detection, the kernel makes the next address 2 s before one is deprecated.
        let settings = "cd /proc/sys/net/ipv6/conf/eth0
            echo 0 | tee accept_dad dad_transmits >max_desync_factor
            echo 5 >temp_prefered_lft; echo 6 >temp_valid_lft; echo 2 >use_tempaddr";
        sh(&self.namespace(host), settings)?;
        let address = |host| self.listed_addr(host).ip();
        let own = format!("addr add {}/64 dev eth0 mngtmpaddr nodad\n", address(host));
        ip_batch(&self.namespace(host), &(own + &self.neighbours(host, address)))
    }

    fn add_tunnel(&self, host: usize, mtu: u16) -> Result<(), LabError> {
        let listed = Self::ip_of(host);
        self.add_router(host)?;
        self.set_address(host, listed)?;
        // A link that loses its last address also loses its fixed neighbours.
        let commands = format!(
            "addr add {ROUTER}/32 dev eth0\naddr del {listed}/24 dev eth0\nroute add {listed} dev lan\n\
             route add default dev eth0\nlink set eth0 mtu {mtu}\n"
        );
        ip_batch(&self.router(host), &commands)
    }

    fn drop_packets_over(&self, host: usize, mtu: u16) -> Result<(), LabError> {
        // Otherwise the kernel hands the bridge many packets as one large one.
        ip_batch(&self.namespace(host), "link set eth0 gso_max_segs 1\n")?;
        self.drop_at_bridge(host, &format!("iifname v{host} ip length > {mtu}"))
    }

    fn add_nat(&self, host: usize, masquerade: &str) -> Result<(), LabError> {
        self.add_router(host)?;
        let rule = format!("ip saddr {ROUTER}/24 {masquerade}\n");
        nft(&self.router(host), &table("ip outbound", "nat hook postrouting priority 100", &rule))?;
        self.publish_port(host, INNER)
    }

    fn publish_port(&self, host: usize, inner: Ipv4Addr) -> Result<(), LabError> {
        self.set_address(host, inner)?;
        let (listed, port) = (Self::ip_of(host), self.port);
        let rule = format!("ip daddr {listed} th dport {port} dnat to {inner}\n");
        nft(&self.router(host), &table("ip inbound", "nat hook prerouting priority -100", &rule))
    }

    /// The file `hosts` stands in for a name server that works. The real one is an address that no host has.
    fn use_names(&mut self, host: usize) -> Result<(), LabError> {
        const SERVER: &str = "10.214.77.253";
        if self.names.is_none() {
            let failed = |said| LabError { command: "making a folder".into(), said };
            self.names = Some(tempfile::tempdir().map_err(|error| failed(error.to_string()))?);
        }
        self.in_names(&format!(
            "echo {} h{host}.test >>hosts
            echo hosts: files dns >nsswitch.conf; echo nameserver {SERVER} >resolv.conf",
            Self::ip_of(host)
        ))?;
        let silent = format!("neigh replace {SERVER} lladdr 02:00:00:00:00:01 dev eth0 nud permanent\n");
        ip_batch(&self.namespace(host), &silent)
    }

    fn in_names(&self, script: &str) -> Result<(), LabError> {
        let folder = self.names.as_ref().expect("the network has names");
        run(Command::new("sh").args(["-ec", script]).current_dir(folder), "")
    }

    /// Lets the rest of a command look names up in this lab, if the lab has any.
    pub(crate) fn show_names(&self, command: &mut Command) {
        let mount = r#"for file in hosts nsswitch.conf resolv.conf; do mount --bind "$0/$file" /etc/$file; done
            exec "$@""#;
        if let Some(names) = &self.names {
            command.args(["unshare", "--mount", "sh", "-ec", mount]).arg(names.path());
        }
    }

    /// Gives a host's cable and address to a new router, and connects the host to that.
    fn add_router(&self, host: usize) -> Result<(), LabError> {
        let (router, namespace) = (self.router(host), self.namespace(host));
        ip(&["netns", "add", &router])?;
        ip_batch(&namespace, &format!("link set eth0 netns {router}\n"))?;
        let lan = format!(
            "link add lan type veth peer name eth0 netns {namespace}\naddr add {ROUTER}/24 dev lan\nlink set lan up\n"
        );
        ip_batch(&router, &(self.host_commands(host) + &lan))?;
        sh(&router, "echo 1 >/proc/sys/net/ipv4/ip_forward")
    }

    /// Gives a host behind a router this address, in place of the one that it has.
    fn set_address(&self, host: usize, ip: Ipv4Addr) -> Result<(), LabError> {
        let commands = format!(
            "link set eth0 up\naddr flush dev eth0 scope global\naddr add {ip}/32 dev eth0\n\
             route replace default via {ROUTER} dev eth0 onlink\n"
        );
        ip_batch(&self.namespace(host), &commands)
    }

    fn drop_at_bridge(&self, host: usize, packets: &str) -> Result<(), LabError> {
        let name = format!("bridge network{host}");
        nft(&self.bridge(), &table(&name, "filter hook forward priority 0", &format!("{packets} drop\n")))
    }

    fn is_behind_nat(&self, host: usize) -> bool {
        self.network == Network::RebindingNat || (self.network == Network::StaleNat && host == self.hosts)
    }

    fn router(&self, host: usize) -> String {
        format!("{}-r{host}", self.prefix)
    }
}

fn sh(namespace: &str, script: &str) -> Result<(), LabError> {
    run(enter(namespace).args(["sh", "-ec", script]), "")
}
