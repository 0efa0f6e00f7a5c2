//! What stands between hosts beyond a plain cut: losses of one protocol, firewalls that answer, redirected ports.

use crate::{Lab, LabError, nft};

/// The packets that a [`Filter`] applies to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Packets {
    /// Everything, including ICMP.
    All,
    /// UDP only.
    Udp,
    /// TCP only.
    Tcp,
}

/// Silently drops packets on their way from one host to another.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Filter {
    /// The sender.
    pub from: usize,
    /// The recipient.
    pub to: usize,
    /// Which packets it drops.
    pub packets: Packets,
    /// How many of them; 100 is a cut.
    pub percent: u8,
}

/// What a host's firewall does to packets from other hosts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Firewall {
    /// Resets new TCP connections.
    ResetNew,
    /// Resets new TCP connections, and open ones at their next packet.
    ResetAll,
    /// Answers UDP with "port unreachable".
    RejectUdp,
    /// Answers everything with "port unreachable".
    RejectAll,
    /// Resets new TCP connections and drops everything else.
    DropOld,
}

impl Lab {
    /// Replaces all filters in one transaction. They are independent of cuts and of [`Lab::heal`].
    ///
    /// # Errors
    ///
    /// The command failed, and nothing changed.
    pub fn set_filters(&self, filters: &[Filter]) -> Result<(), LabError> {
        let rules: String = filters.iter().map(Filter::rule).collect();
        nft(&self.bridge(), &table("bridge filters", "filter hook forward priority 0", &rules))
    }

    /// Replaces the firewall of a host. The first rule that matches a packet applies.
    ///
    /// # Errors
    ///
    /// The command failed, and nothing changed.
    pub fn set_firewall(&self, host: usize, rules: &[Firewall]) -> Result<(), LabError> {
        let rules: String = rules.iter().map(|firewall| firewall.rule()).collect();
        // IPv4 finds its neighbours by ARP, which never meets these rules. IPv6 must fare the same.
        let neighbours = "icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept";
        let rules = format!("iifname \"lo\" accept\n{neighbours}\n{rules}");
        nft(&self.namespace(host), &table("inet firewall", "filter hook input priority 0", &rules))
    }

    /// Sends the TCP connections that other hosts make to `port` of this host to its port `to`.
    ///
    /// # Errors
    ///
    /// The command failed, and nothing changed.
    pub fn redirect(&self, host: usize, port: u16, to: u16) -> Result<(), LabError> {
        let rule = format!("iifname \"eth0\" tcp dport {port} redirect to :{to}\n");
        nft(&self.namespace(host), &table("inet ports", "nat hook prerouting priority -100", &rule))
    }
}

impl Filter {
    fn rule(&self) -> String {
        let Self { from, to, packets, percent } = *self;
        let protocol = match packets {
            Packets::All => "",
            Packets::Udp => "meta l4proto udp",
            Packets::Tcp => "meta l4proto tcp",
        };
        let verdict = drop_share(percent);
        format!("iifname \"v{from}\" oifname \"v{to}\" {protocol} {verdict}\n")
    }
}

impl Firewall {
    const fn rule(self) -> &'static str {
        match self {
            Self::ResetNew => "tcp flags & (syn | ack) == syn reject with tcp reset\n",
            Self::ResetAll => "meta l4proto tcp reject with tcp reset\n",
            Self::RejectUdp => "meta l4proto udp reject\n",
            Self::RejectAll => "reject\n",
            Self::DropOld => "tcp flags & (syn | ack) == syn reject with tcp reset\ndrop\n",
        }
    }
}

/// The end of a rule that drops `percent` of its packets.
pub(crate) fn drop_share(percent: u8) -> String {
    // nft refuses to compare with a number that the generator can't reach.
    if percent < 100 { format!("numgen random mod 100 < {percent} drop") } else { "drop".into() }
}

/// A script that replaces a table of one chain. Adding it first lets the deletion succeed the first time, too.
pub(crate) fn table(name: &str, kind: &str, rules: &str) -> String {
    format!(
        "add table {name}\ndelete table {name}\ntable {name} {{\nchain main {{\ntype {kind};\n{rules}}}\n}}\n"
    )
}
