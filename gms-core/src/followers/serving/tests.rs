use proptest::prelude::*;

use super::*;
use crate::member::Endpoint;
use crate::member::checks::{HEALTH_TAG, UNCHECKED_TAG};
use crate::member::services::{NamedService, with_services};
use crate::testing::{at, changed, id, view_of};
use crate::wire::container::ReplicaField;

/// A ledger and a follower of the pool `service=web`.
///
/// Each backend is a letter: `s` serves, `d` drains, `q` is quiet, `g` is gray, `h` is both, `f` fails, `u` has restarted and is
/// unchecked, `o` is in another pool, `l` is a replica that shuts down, `-` has left, and
/// `x` was removed for silence. `b` says that it leaves, which no view shows yet. `n` fails at a new port, and `N` serves there.
struct Site {
    ledger: Ledger,
    listed: Vec<u32>,
    millis: u64,
    /// Whether the backends have `web` as a named service, beside others whose states keep changing.
    is_named: bool,
}

fn pool() -> [(String, String); 1] {
    [("service".into(), "web".into())]
}

/// Moves the short form of `backend` into a named service.
fn as_named(backend: &Member, round: u64) -> Arc<Member> {
    let check = match Service::of_check(backend) {
        Service::Failing => CheckResult::Failing(None),
        Service::Unchecked => CheckResult::Unchecked,
        _ => CheckResult::Passing,
    };
    let drains = Service::of(backend, &[]) == Service::Draining;
    let mut own = NamedService::new(backend.tag("service").unwrap());
    (own.port, own.check, own.drains) = (backend.service_addr().map(|it| it.port()), check, drains);
    let mut other = NamedService::new("cache");
    other.drains = round.is_multiple_of(2);
    // This check is that of the short form, and so concerns no named service.
    let health = if round.is_multiple_of(3) { "failing" } else { "passing" };
    let short_form = [(SERVICE_TAG.into(), "mail".into()), (HEALTH_TAG.into(), health.into())];
    let tags = with_services(&short_form, &[other, own]).unwrap();
    Arc::new(Member { tags, drains: backend.drains && !drains, ..backend.clone() })
}

fn backend(n: u8, letter: char) -> Arc<Member> {
    let incarnation = id(if letter == 'u' { n + 100 } else { n });
    let mut member = Member::new(incarnation, n.to_string(), Endpoint::single(([127, 9, 9, n], 1).into()));
    member.drains = "dl".contains(letter);
    if letter == 'l' {
        let (voters, stored) = (3, crate::Token(1));
        member.set_replica(ReplicaField {
            voters,
            trusts_dns: false,
            leaves: true,
            has_broken_disk: false,
            stored,
        });
    }
    member.tags.push(("service".into(), if letter == 'o' { "db" } else { "web" }.into()));
    member.tags.extend("nN".contains(letter).then(|| ("port".into(), "81".into())));
    member.tags.extend("fun".contains(letter).then(|| (HEALTH_TAG.into(), "failing".into())));
    member.tags.extend((letter == 'u').then(|| (UNCHECKED_TAG.into(), "true".into())));
    Arc::new(member)
}

fn having(letters: &str, wanted: &str) -> Vec<u8> {
    (1..).zip(letters.chars()).filter(|(_, letter)| wanted.contains(*letter)).map(|(n, _)| n).collect()
}

fn numbers(choice: &PoolChoice) -> Vec<u8> {
    choice.members.iter().map(|it| it.name.parse().unwrap()).collect()
}

impl Site {
    fn new() -> Self {
        Self::with_form(false)
    }

    fn with_form(is_named: bool) -> Self {
        Self {
            ledger: Ledger::new(at(0), Arc::new(view_of(1))),
            listed: Vec::new(),
            millis: 60_000,
            is_named,
        }
    }

    fn restart_member(&mut self) {
        self.ledger = Ledger::new(at(self.millis), Arc::new(view_of(1)));
    }

    fn after(&mut self, seconds: u64, letters: &str) -> PoolChoice {
        self.millis += seconds * 1000;
        let present = (1..).zip(letters.chars()).filter(|(_, letter)| !"-x".contains(*letter));
        let mut joined: Vec<_> = present.map(|(n, letter)| backend(n, letter)).collect();
        if self.is_named {
            joined = joined.iter().map(|it| as_named(it, self.millis / 1000)).collect();
        }
        let view = if joined.is_empty() { view_of(1) } else { changed(&view_of(1), |it| it.joined = joined) };
        let ids = |wanted| having(letters, wanted).into_iter().map(id).collect::<Vec<_>>();
        self.ledger.observe(at(self.millis), Arc::new(view), ids("qgh"), ids("b"));
        self.ledger.gray =
            ids("gh").into_iter().map(|id| Gray { id, is_silent: ids("h").contains(&id) }).collect();
        let choice = self.ledger.choose(at(self.millis), &pool(), &self.listed, &ids("x"));
        if !choice.is_awaited {
            self.listed = choice.members.iter().map(|it| service_key(it)).collect();
        }
        choice
    }

    /// Plays states a second apart. Returns each list, or `?` for an awaited pool.
    fn play(&mut self, states: &str) -> String {
        let text = |it: PoolChoice| if it.is_awaited { "?".into() } else { format!("{:?}", numbers(&it)) };
        let lists: Vec<String> = states.split(' ').map(|letters| text(self.after(1, letters))).collect();
        lists.join(" ").replace(", ", "")
    }
}

#[test]
fn a_service_that_has_changed_its_form_stays_in() {
    let mut site = Site::new();
    assert_eq!(site.play("s -"), "[1] ?");
    site.is_named = true;
    assert_eq!(site.play("N n"), "[1] [1]");
}

#[test]
//= docs/protocol.md#fd-37
//= docs/protocol.md#fd-45
fn orders_hold_and_advice_gives_way() {
    for (what, states, lists) in [
        ("each reason", "sdqfuo", "[1]"),
        ("a blip", "sss fss ffs fff sff", "[123] [23] [3] [123] [1]"),
        ("a firewall", "sss qss qqs qqq", "[123] [23] [3] [123]"),
        ("bad links", "ssss gsss ggss gggs gggg", "[1234] [234] [34] [1234] [1234]"),
        ("bad links that are silent", "ssss ghhs hhhs", "[1234] [14] [4]"),
        ("a bad link beside failing checks", "sss gfs gff", "[123] [3] [1]"),
        ("a new port", "s n f n N n", "[1] [] [1] [] [1] [1]"),
        ("a restart at a new port", "s - n", "[1] ? ?"),
        ("new services", "sfu ffu", "[1] [1]"),
        ("a hasty rolling restart", "ss ds us ud uu", "[12] [2] [2] [1] [12]"),
        ("a joint restart", "ss -s -- u- uu", "[12] [2] ? [1] [12]"),
        ("replicas with jobs restart", "ss ls ll -- uu", "[12] [2] ? ? [12]"),
        ("leaves without a view", "sss bss bbs bbb", "[123] [23] [3] [123]"),
        ("a leave beside an order", "sss bds bdl", "[123] [3] [1]"),
        ("all drain", "ss dd --", "[12] [] []"),
        ("a drain beside a newcomer", "su du", "[1] []"),
        ("another tag", "su ou", "[1] []"),
        ("the last host is lost", "s q x", "[1] [1] []"),
    ] {
        assert_eq!(Site::new().play(states), lists, "{what}");
        assert_eq!(Site::with_form(true).play(states), lists, "{what}, with named services");
    }
}

#[test]
fn a_followers_list_outlasts_its_members_memory() {
    let mut site = Site::new();
    site.play("ssf");
    site.restart_member();
    assert_eq!(site.play("--- uuu fff"), "? [12] [12]");
    assert!(site.after(9999, "fqf").warning.unwrap().ends_with("they are failing or quiet"));
}

#[test]
//= docs/protocol.md#rp-41
fn a_restart_behind_a_cut_passes_only_news() {
    for (letters, keeps) in
        [("----", true), ("s---", true), ("s---u", true), ("s---s", false), ("d---", false)]
    {
        for mut site in [false, true].map(Site::with_form) {
            site.play("ssss");
            site.restart_member();
            let (listed, mut choice) = (site.listed.clone(), site.after(10, letters));
            site.ledger.spare_follower(&id(1), &pool(), &listed, false, &mut choice);
            assert_eq!(choice.is_awaited, keeps, "{letters}");
        }
    }
}

#[test]
//= docs/protocol.md#rp-41
fn a_new_cluster_drops_no_unknown_member() {
    for (letters, keeps) in [("ss--", true), ("sss-", true), ("sf--", true), ("ssss", false), ("sd--", false)]
    {
        let mut site = Site::new();
        site.play("ssss");
        site.restart_member();
        let listed = site.listed.clone();
        let mut choice = site.after(1, letters);
        site.ledger.spare_follower(&id(1), &pool(), &listed, true, &mut choice);
        assert_eq!(choice.is_awaited, keeps, "{letters}");
    }
}

#[test]
fn a_removal_brings_no_long_dead_server_back() {
    for mut site in [false, true].map(Site::with_form) {
        site.play("ss fs");
        assert_eq!(numbers(&site.after(9999, "fo")), [0_u8; 0]);
    }
}

#[test]
fn a_pool_is_awaited_only_briefly() {
    let mut site = Site::new();
    assert_eq!(site.play("s -"), "[1] ?");
    let warning = Some("no member has the tag service=web: give members tags with --tag".into());
    assert_eq!(site.after(10, "-"), PoolChoice { warning, ..PoolChoice::default() });
}

#[test]
fn only_silent_hosts_are_lost_until_they_return() {
    let mut site = Site::new();
    site.play("ssss sqds");
    assert_eq!(BTreeSet::from_iter(site.after(1, "sxx-").lost), [2, 3].map(|n| [127, 9, 9, n].into()).into());
    assert_eq!(site.after(1, "sux-").lost, [IpAddr::from([127, 9, 9, 3])]);
}

proptest! {
    #[test]
    fn a_named_service_gets_the_lists_of_the_short_form(
        steps in prop::collection::vec((0..25_u64, "[sdlqghbfux-]{4}", prop::bool::weighted(0.1)), 1..12),
    ) {
        let mut sites = [false, true].map(Site::with_form);
        for (seconds, letters, restarts) in steps {
            let [short, named] = sites.each_mut().map(|site| {
                if restarts {
                    site.restart_member();
                }
                let choice = site.after(seconds, &letters);
                (numbers(&choice), choice.warning, choice.is_awaited, choice.lost)
            });
            prop_assert_eq!(short, named);
        }
    }

    /// The model keeps no ledger, only the time at which each backend last served.
    #[test]
    fn the_rule_holds_in_any_history(
        steps in prop::collection::vec((0..25_u64, "[sdlqfux-]{4}", prop::bool::weighted(0.1)), 1..12),
    ) {
        let (mut site, mut served, mut last, mut held) = (Site::new(), [None; 5], Vec::new(), Vec::new());
        for (seconds, letters, restarts) in steps {
            if restarts {
                site.restart_member();
                (served, last) = ([None; 5], Vec::new());
            }
            let choice = site.after(seconds, &letters);
            for n in std::mem::replace(&mut last, having(&letters, "s")) {
                served[usize::from(n)] = Some(site.millis);
            }
            let newest = served.into_iter().max().flatten();
            let is_recent = |n: &u8| served[usize::from(*n)].is_some_and(|it| Some(it + 30_000) >= newest);
            let mut kept = having(&letters, "qfu");
            kept.retain(|n| is_recent(n) || held.contains(n));
            prop_assert_eq!(&numbers(&choice), if last.is_empty() { &kept } else { &last });
            let has_no_pool = having(&letters, "x-").len() == letters.len();
            let is_explained = choice.is_awaited || !kept.is_empty() || has_no_pool;
            prop_assert_eq!(choice.warning.is_some(), last.is_empty() && is_explained);
            if !choice.is_awaited {
                held = numbers(&choice);
            }
            prop_assert!(having(&letters, "d").iter().all(|n| !held.contains(n)), "a drain always holds");
            prop_assert_eq!(site.after(0, &letters).members, choice.members, "asking again changes nothing");
        }
    }
}
