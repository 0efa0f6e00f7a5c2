//! Addresses of names, with a resolver that the tests make up.

use std::sync::Mutex;

use super::*;

fn addr(text: &str) -> SocketAddr {
    text.parse().unwrap()
}

fn name(text: &str) -> SeedName {
    SeedName::parse(text).unwrap()
}

#[tokio::test]
async fn names_are_resolved_beside_and_again_when_asked() {
    let answers = Arc::new(Mutex::new(vec![vec![addr("10.0.0.3:1")], vec![addr("10.0.0.2:1")]]));
    let lookup: Lookup = Arc::new(move |name, _| match name {
        "known" => Ok(answers.lock().unwrap().pop().unwrap_or_default()),
        _ => Err(io::Error::other("no such name")),
    });
    let mut resolver = Resolver::new(Here::at(addr("10.0.0.9:1")), lookup);
    resolver.follow(&[name("10.0.0.1:1"), name("known:1"), name("unknown:1")]).unwrap();
    resolver.wait().await;
    assert_eq!(resolver.addresses(), [(name("known:1"), addr("10.0.0.2:1"))], "addresses need no resolver");
    resolver.again();
    resolver.wait().await;
    assert_eq!(resolver.addresses(), [(name("known:1"), addr("10.0.0.3:1"))]);
    resolver.follow(&[name("unknown:1")]).unwrap();
    assert_eq!(resolver.addresses(), [], "a name that is no seed any more is forgotten");
}

#[tokio::test]
async fn a_seed_has_one_address() {
    for (own, expected) in [("10.0.0.9:1", "10.0.0.2:1"), ("[fd00::9]:1", "[fd00::2]:1")] {
        let lookup: Lookup = Arc::new(|_, _| Ok(vec![addr("[fd00::2]:1"), addr("10.0.0.2:1")]));
        let mut resolver = Resolver::new(Here::at(addr(own)), lookup);
        resolver.follow(&[name("host:1")]).unwrap();
        resolver.wait().await;
        assert_eq!(resolver.addresses(), [(name("host:1"), addr(expected))]);
    }
}

#[test]
fn a_first_look_collects_what_resolves() {
    let lookup: Lookup = Arc::new(|name, _| match name {
        "h" => Ok(vec![addr("10.0.0.2:1")]),
        _ => Err(io::Error::other("no such name")),
    });
    let seeds = ["h:1", "nowhere:1", "10.0.0.1:1"].map(name);
    assert_eq!(first_look(&seeds, &lookup), [addr("10.0.0.1:1"), addr("10.0.0.2:1")]);
}
