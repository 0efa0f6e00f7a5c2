//! What the operator learns when a service loses instances: to drains, with its hosts, or behind a lost majority.

use crate::jobs::expect;
use crate::missing_services::host;
use crate::support::*;

#[test]
fn the_last_drain_says_so_and_status_has_the_way_back() {
    let dir = tempfile::tempdir().unwrap();
    let a = host(&dir, "a", None, "web db");
    let [b, c] = ["b", "c"].map(|name| host(&dir, name, Some(&a), "web"));
    wait_one_view([&a, &b, &c].into_iter());
    assert!(!says(&mut ask(&a, "drain web"), 0, "").contains("the last"));
    expect(
        &a.http,
        "status",
        0,
        "Note: web is drained on a.\n  → to let it serve again, run gms undrain web there",
    );

    let answers = std::thread::scope(|threads| {
        let drains = [&b, &c].map(|it| ask(it, "drain web"));
        drains.map(|mut it| threads.spawn(move || says(&mut it, 0, ""))).map(|it| it.join().unwrap())
    });
    assert_has(&answers.concat(), &["was the last: no other host serves web"]);
    expect(&a.http, "status", 0, "web is drained on a, b, c, and serves nowhere.");
    says(&mut ask(&a, "drain"), 0, "a was the last: no other host serves ");
    expect(
        &a.http,
        "status",
        0,
        "db is drained on a, and serves nowhere.\n  → to let it serve again, run gms undrain there",
    );
}
