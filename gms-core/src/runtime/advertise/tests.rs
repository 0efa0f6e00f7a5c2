use super::*;

fn endpoint(addr: &str) -> Endpoint {
    Endpoint::single(addr.parse().unwrap())
}

fn by_table(target: SocketAddr) -> Option<IpAddr> {
    let source = match target.to_string().as_str() {
        "10.0.0.1:7790" => "10.0.0.9",
        "[fd00::1]:7790" => "fd00::9",
        "192.0.2.1:9" => "192.168.1.9",
        _ => return None,
    };
    Some(source.parse().unwrap())
}

#[test]
fn what_is_set_wins() {
    let set = Advertise { ip: "203.0.113.5".parse().unwrap(), port: None };
    assert_eq!(choose(endpoint("0.0.0.0:7790"), Some(set), &[]), endpoint("203.0.113.5:7790"));
    let mapped = Advertise { port: Some(80), ..set };
    assert_eq!(choose(endpoint("10.0.0.1:7790"), Some(mapped), &[]), endpoint("203.0.113.5:80"));
}

#[test]
fn a_bound_address_is_taken_as_it_is() {
    assert_eq!(choose(endpoint("127.0.0.1:7790"), None, &[]), endpoint("127.0.0.1:7790"));
    assert_eq!(choose(endpoint("[::ffff:10.0.0.1]:1"), None, &[]), endpoint("10.0.0.1:1"));
}

#[test]
fn an_unspecified_address_becomes_a_usable_one() {
    let chosen = |bound: &str, seeds: &[&str]| {
        let seeds: Vec<SocketAddr> = seeds.iter().map(|seed| seed.parse().unwrap()).collect();
        choose_with(endpoint(bound), None, &seeds, &by_table).addr.to_string()
    };
    assert_eq!(chosen("0.0.0.0:7790", &["10.0.0.1:7790"]), "10.0.0.9:7790");
    assert_eq!(chosen("[::]:7790", &["10.0.0.1:7790"]), "10.0.0.9:7790");
    assert_eq!(chosen("[::]:7790", &["[fd00::1]:7790"]), "[fd00::9]:7790");
    assert_eq!(chosen("0.0.0.0:7790", &["[fd00::1]:7790"]), "192.168.1.9:7790", "no IPv6 on that socket");
    assert_eq!(chosen("0.0.0.0:7790", &["10.9.9.9:1"]), "192.168.1.9:7790", "no way to the seed");
    assert_eq!(chosen("0.0.0.0:7790", &[]), "192.168.1.9:7790");
    let nowhere = choose_with(endpoint("0.0.0.0:7790"), None, &[], &|_| None);
    assert_eq!(nowhere, endpoint("127.0.0.1:7790"));
}

#[test]
fn a_loopback_host_name_hides_no_interface() {
    let own_name: SocketAddr = "127.0.1.1:7790".parse().unwrap();
    let other = "10.0.0.1:7790".parse().unwrap();
    let chosen = |seeds: &[SocketAddr]| choose_with(endpoint("0.0.0.0:1"), None, seeds, &by_table);
    assert_eq!(chosen(&[own_name, other]), endpoint("10.0.0.9:1"));
    assert_eq!(chosen(&[own_name]), endpoint("192.168.1.9:1"), "the others do not resolve yet");
    assert_eq!(chosen(&["127.0.0.1:7790".parse().unwrap()]), endpoint("127.0.0.1:1"), "all are here");
}

#[test]
//= docs/protocol.md#wr-11
fn only_a_better_address_replaces_one() {
    let better = |usable: Option<&str>, seeds: &[&str]| {
        let seeds: Vec<SocketAddr> = seeds.iter().map(|seed| seed.parse().unwrap()).collect();
        better_ip(Ipv6Addr::UNSPECIFIED.into(), usable.map(|ip| ip.parse().unwrap()), &seeds, &by_table)
    };
    let towards_seed = "10.0.0.9".parse().ok();
    assert_eq!(better(None, &["10.0.0.1:7790"]), towards_seed);
    assert_eq!(better(Some("192.168.1.9"), &["10.0.0.1:7790"]), towards_seed, "a second network came up");
    assert_eq!(better(Some("fd00::9"), &["10.0.0.1:7790", "[fd00::1]:7790"]), None, "it leads to one seed");
    assert_eq!(better(Some("10.0.0.9"), &["10.9.9.9:1"]), None, "the default route is only a guess");
    assert_eq!(better(None, &["127.0.0.1:7790"]), None, "the cluster is on this host");
}

#[test]
fn a_link_local_address_is_never_advertised() {
    let seeds = ["[fd00::1]:7790".parse().unwrap()];
    let route = |target: SocketAddr| target.is_ipv6().then(|| "fe80::9".parse().unwrap());
    assert_eq!(choose_with(endpoint("[::]:1"), None, &seeds, &route), endpoint("[::1]:1"));
}
