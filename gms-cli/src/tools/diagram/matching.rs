//! Merges several members' traces into one causal order, for a sequence diagram.
//!
//! Their clocks differ. So each received message is paired with its sending, which must come first.

use std::collections::{BTreeMap, VecDeque};

use crate::trace::Line;

/// The merged traces of several members. The lines of each trace keep their order.
pub(super) struct Matched<'a> {
    /// All lines in an order in which causes come first: which trace, and the line.
    pub(super) ordered: Vec<(usize, &'a Line)>,
    /// For each line in `ordered`, whether it is one half of a matched pair of send and receive.
    pub(super) is_pair: Vec<bool>,
}

/// The index of a trace, and the index of a line in it.
type Place = (usize, usize);

/// Which message this is, for its sender and its recipient alike.
#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Key<'a> {
    /// Between members: numbers are counted per recipient and channel.
    Numbered { sender: &'a str, recipient: &'a str, channel: &'a str, number: u64 },
    /// To or from non-members. These have no numbers, so they are paired in order.
    Unnumbered { sender: &'a str, recipient: &'a str, channel: &'a str, message: &'a str },
}

/// Matches and orders the lines, by the rules under "Merging" in `docs/reference/api.md`.
pub(super) fn matched(traces: &[Vec<Line>]) -> Matched<'_> {
    let senders = pair(traces);
    let total = traces.iter().map(Vec::len).sum();
    // Each trace's next line, and each merged line's index in `ordered`.
    let mut next = vec![0; traces.len()];
    let mut placed: BTreeMap<Place, usize> = BTreeMap::new();
    let mut ordered = Vec::with_capacity(total);
    let mut is_pair = vec![false; total];
    while let Some(trace) = choose(traces, &next, &senders, &placed) {
        let place = (trace, next[trace]);
        next[trace] += 1;
        if let Some(sent) = senders.get(&place).and_then(|sender| placed.get(sender)) {
            is_pair[*sent] = true;
            is_pair[ordered.len()] = true;
        }
        placed.insert(place, ordered.len());
        ordered.push((trace, &traces[place.0][place.1]));
    }
    Matched { ordered, is_pair }
}

/// Picks the trace with the earliest next line, passing over any receive whose send is not merged yet.
/// If every trace waits for a send, the earliest line wins anyway.
fn choose(
    traces: &[Vec<Line>],
    next: &[usize],
    senders: &BTreeMap<Place, Place>,
    placed: &BTreeMap<Place, usize>,
) -> Option<usize> {
    let waiting = |trace: usize| {
        let cause = senders.get(&(trace, next[trace]));
        cause.is_some_and(|cause| !placed.contains_key(cause))
    };
    let open = (0..traces.len()).filter(|trace| next[*trace] < traces[*trace].len());
    open.min_by_key(|trace| (waiting(*trace), traces[*trace][next[*trace]].at_ns))
}

/// Maps each `received` line to the `sent` line of the same message.
fn pair(traces: &[Vec<Line>]) -> BTreeMap<Place, Place> {
    let addresses = addresses(traces);
    let mut sent: BTreeMap<Key<'_>, VecDeque<Place>> = BTreeMap::new();
    for (place, line) in lines(traces).filter(|(_, line)| line.step == "sent") {
        sent.entry(key(line, true, &addresses)).or_default().push_back(place);
    }
    let mut senders = BTreeMap::new();
    for (place, line) in lines(traces).filter(|(_, line)| line.step == "received") {
        if let Some(sender) = sent.get_mut(&key(line, false, &addresses)).and_then(VecDeque::pop_front) {
            senders.insert(place, sender);
        }
    }
    senders
}

fn key<'a>(line: &'a Line, is_sent: bool, addresses: &BTreeMap<&'a str, &'a str>) -> Key<'a> {
    let peer = line.peer_id.as_deref().unwrap_or_default();
    let (channel, message) = (line.channel.as_str(), line.message.as_str());
    let is_numbered = line.number > 0;
    if is_numbered && !peer.is_empty() {
        let (sender, recipient) = if is_sent { (line.id.as_str(), peer) } else { (peer, line.id.as_str()) };
        return Key::Numbered { sender, recipient, channel, number: line.number };
    }
    if is_sent {
        // The sender may know only an address, so both sides identify the recipient by name.
        let addr = line.peer_addr.as_deref().unwrap_or_default();
        let recipient = addresses.get(addr).copied().unwrap_or(addr);
        return Key::Unnumbered { sender: &line.id, recipient, channel, message };
    }
    Key::Unnumbered { sender: peer, recipient: &line.me, channel, message }
}

/// Which member's name belongs to which address.
pub(super) fn addresses(traces: &[Vec<Line>]) -> BTreeMap<&str, &str> {
    let introduced = traces.iter().flatten().filter(|line| line.step == "incarnation");
    introduced
        .flat_map(|line| {
            [(line.addr.as_str(), line.me.as_str()), (line.check_addr.as_str(), line.me.as_str())]
        })
        .collect()
}

fn lines(traces: &[Vec<Line>]) -> impl Iterator<Item = (Place, &Line)> {
    traces
        .iter()
        .enumerate()
        .flat_map(|(trace, lines)| lines.iter().enumerate().map(move |(n, line)| ((trace, n), line)))
}
