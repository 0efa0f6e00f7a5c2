//! Members come, die, stop, leave and come again.

use crate::support::*;

#[test]
fn a_killed_member_is_removed_from_the_survivors_view_with_evidence() {
    let mut members = cluster(3);
    members[2].signal(Signal::KILL);
    for member in &mut members[..2] {
        let view = member.wait_gone("crashed", "m3");
        assert_eq!(view["removals"][0]["member"], "m3");
        assert!(view["removals"][0]["evidence"]["sentence"].is_string(), "{view}");
        assert_eq!(view["members"].as_array().unwrap().len(), 2);
    }
}

#[test]
fn evidence_that_is_not_printed_can_still_be_asked_for() {
    let mut members = cluster_with(3, &["--no-evidence"]);
    members[2].signal(Signal::KILL);
    for member in &mut members[..2] {
        assert_eq!(member.wait_gone("crashed", "m3").get("removals"), None);
        let has_crash = |list: &Value| list.as_array().unwrap().iter().any(|it| it["crashed"][0] == "m3");
        let ask = || member.get("/v1/history?events=100");
        let history =
            until("the crash is recorded", ask, |it| has_crash(&it["views"]) && has_crash(&it["events"]));
        for list in ["views", "events"] {
            let view = history[list].as_array().unwrap().iter().find(|it| it["crashed"][0] == "m3").unwrap();
            let checker = &view["removals"][0]["evidence"]["checker"];
            assert!(checker == "m1" || checker == "m2", "{view}");
        }
        let story = member.get("/v1/explain/m3");
        assert!(
            story["summary"].as_str().unwrap().starts_with("m3 does not serve: it was removed"),
            "{story}"
        );
    }
}

#[test]
fn a_killed_coordinator_is_succeeded() {
    let mut members = cluster(3);
    let first = coordinator(&members);
    let killed = members.remove(first);
    killed.signal(Signal::KILL);
    let views: Vec<_> = members.iter_mut().map(|m| m.wait_gone("crashed", &killed.name)).collect();
    assert_eq!(views[0]["digest"], views[1]["digest"]);
    assert!(members.iter().any(|m| views[0]["coordinator"] == m.name.as_str()), "{}", views[0]);
}

#[test]
fn a_stopped_member_is_removed_and_rejoins_as_a_new_incarnation_when_continued() {
    let mut members = cluster(3);
    members[1].signal(Signal::STOP);
    members[0].wait_gone("crashed", "m2");
    members[2].wait_gone("crashed", "m2");
    members[1].signal(Signal::CONT);
    let excluded = members[1].wait_event("excluded");
    assert_eq!(excluded["me"], "m2");
    members[1].wait_event("rejoined");
    members[0].wait_gone("joined", "m2");
}

#[test]
fn an_excluded_member_whose_name_is_taken_says_so_and_comes_back_when_it_is_free() {
    let mut members = cluster(3);
    members[1].signal(Signal::STOP);
    members[0].wait_gone("crashed", "m2");
    let mut usurper = Member::start("m2", &[&seeds(&members)]);
    usurper.wait_event("joined");
    members[1].signal(Signal::CONT);
    members[1].wait_event("excluded");
    let line = members[1].wait_log("gms::join_tried_again");
    assert_has(&line, &["the name \"m2\" is in use by a live member", "WARN"]);
    usurper.signal(Signal::TERM);
    members[1].wait_event("rejoined");
}

#[test]
fn a_member_that_leaves_is_listed_as_left_and_ends_with_zero() {
    let mut members = cluster(3);
    members[2].signal(Signal::TERM);
    for member in &mut members[..2] {
        member.wait_gone("left", "m3");
    }
    assert_eq!(members[2].wait_event("stopped")["reason"], "left");
    assert_eq!(members[2].ended(), Some(0));
}

#[test]
fn a_coordinator_that_leaves_is_listed_as_left_and_succeeded() {
    let mut members = cluster(3);
    let first = coordinator(&members);
    let mut leaver = members.remove(first);
    leaver.signal(Signal::INT);
    for member in &mut members {
        let view = member.wait_gone("left", &leaver.name);
        assert_ne!(view["coordinator"], leaver.name.as_str());
    }
    assert_eq!(leaver.ended(), Some(0));
}

#[test]
fn a_restart_on_the_same_address_replaces_its_predecessor_in_one_view() {
    let mut members = cluster(3);
    let addr = members[2].addr.clone();
    members[2].end_by(Signal::KILL);
    let mut again = Member::start_at("m3", &addr, &[&seeds(&members)], &[]);
    again.wait_view(&["m1", "m2", "m3"]);
    members[0].wait_gone("crashed", "m3");
    // The newcomer may install its view before this member does.
    let view = until("m3 is back", || members[0].get("/v1/view"), |view| view["members"][2].is_object());
    let entries = view["members"].as_array().unwrap();
    assert_eq!(entries.iter().filter(|m| m["addr"] == addr.as_str()).count(), 1, "{view}");
}

#[test]
fn two_signals_at_once_are_one_wish_to_leave() {
    let mut members = cluster(3);
    members[2].signal(Signal::TERM);
    members[2].signal(Signal::INT);
    members[0].wait_gone("left", "m3");
    assert_eq!(members[2].ended(), Some(0));
}

#[test]
fn a_second_signal_ends_a_member_that_is_still_leaving() {
    let first = Member::start("m1", &[]);
    let mut second = Member::start_at("m2", "127.0.0.1:0", &[&first.addr], &["--leave-timeout", "50s"]);
    second.wait_view(&["m1", "m2"]);
    // Without the other half nobody can decide the view that would let it go.
    first.signal(Signal::STOP);
    second.signal(Signal::TERM);
    let began = Instant::now();
    while second.is_running() && began.elapsed() < Duration::from_secs(40) {
        second.signal(Signal::INT);
        std::thread::sleep(Duration::from_millis(20));
    }
    assert!(!second.is_running(), "it waits for its leave timeout");
    assert_eq!(second.ended(), Some(1));
}

/// Kills these members and starts them again at once; all must be in one cluster afterwards, with a larger token.
fn restart(members: &mut [Member], which: &[usize]) {
    let token = members[0].get("/v1/view")["token"].as_u64().unwrap();
    let seeds = seeds(members);
    for n in which {
        members[*n].signal(Signal::KILL);
    }
    for n in which {
        members[*n].ended();
        let (name, addr) = (members[*n].name.clone(), members[*n].addr.clone());
        members[*n] = Member::start_at(&name, &addr, &[&seeds], &[]);
    }
    let after = wait_one_view(members.iter())["token"].as_u64().unwrap();
    assert!(after > token, "the token went from {token} to {after}");
}

#[test]
fn one_cluster_recovers_whatever_restarts() {
    let mut members = cluster(3);
    for which in [&[0][..], &[1, 2], &[0, 1, 2], &[2]] {
        restart(&mut members, which);
    }
}

#[test]
fn every_accepted_tag_stays() {
    let members = cluster(3);
    let asked = &members[(coordinator(&members) + 1) % 3];
    // No view can show the first tags before the later ones come.
    let first = &members[coordinator(&members)];
    first.signal(Signal::STOP);
    for n in 0..12 {
        let body = format!(r#"{{"set": {{"t{n}": "v"}}}}"#);
        wait_until("the tag is accepted", || asked.http("POST /v1/tags", &body).0 == 202);
    }
    first.signal(Signal::CONT);
    let request = format!("GET /v1/members/{}", asked.name);
    asked.wait_answer(&request, |member| member["tags"]["t11"] == "v");
    assert_eq!(asked.http(&request, "").1["tags"].as_object().unwrap().len(), 12);
}

#[test]
fn a_member_that_rejoins_learns_who_died_meanwhile() {
    let mut seed = cluster(1).remove(0);
    let [mut frozen, killed] = ["m2", "m3"].map(|name| Member::start(name, &[&seed.addr]));
    frozen.wait_view(&["m1", "m2", "m3"]);
    frozen.signal(Signal::STOP);
    seed.wait_gone("crashed", "m2");
    killed.signal(Signal::KILL);
    seed.wait_gone("crashed", "m3");
    frozen.signal(Signal::CONT);
    frozen.wait_event("rejoined");
    let view = frozen.wait_event("view_installed");
    assert!(view["gone"].to_string().contains("m3"), "{view}");
    let own_story = frozen.get("/v1/explain/m2");
    assert!(!own_story.to_string().contains("was missing from the"), "{own_story}");
}

//= docs/protocol.md#vw-24
#[test]
fn only_a_second_removal_lengthens_the_wait() {
    // A member that is isolated for T returns without any wait, and the second wait lasts only 2 T.
    // The test awaits neither, so it takes a T that outlasts it.
    let cluster = Cluster::with_flags(2, "--member-timeout 5m --heartbeat-interval 200ms");
    let join = format!("--join {}", cluster.list(&[0]));
    let [seed, mut guest] = [0, 1].map(|n| cluster.run(n, &join));
    let [first, second] = ["joined", "rejoined"].map(|event| {
        guest.wait_event(event);
        let remove = || seed.http("POST /v1/members/m1/remove", r#"{"reason": "test"}"#);
        until("a removal", remove, |answer| answer.0 == 202);
        let line = guest.wait_log("joins again in ");
        words(line.split_once("joins again in ").unwrap().1)[0].parse::<f64>().unwrap()
    });
    assert!(first <= 1.0 && second == 600.0, "it waited {first} s, and then {second} s");
    // The member logs the wait before it publishes its state.
    eventually(&mut ask(&guest, "status"), 2, "It joins again in ");
}

#[test]
fn a_member_stops_cleanly_after_its_voters() {
    for transport in ["udp", "quic"] {
        let cluster = Cluster::new(3);
        let flags = format!("--transport {transport} --join {}", cluster.list(&[0]));
        let mut members = [0, 1, 2].map(|n| cluster.run(n, &flags));
        wait_one_view(members.iter());
        assert_eq!(members.each_mut().map(|member| member.end_by(Signal::TERM)), [Some(0); 3], "{transport}");
    }
}
