use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use super::*;
use crate::runtime::clock;
use crate::runtime::feeding::Watch;
use crate::time::Timestamp;

const TIMEOUT: Duration = Duration::from_secs(60);

fn watched() -> (Watchdog, Watch, UnboundedReceiver<Request>) {
    let (requests, mut receiver) = unbounded_channel();
    let dog = Watchdog::new(TIMEOUT, &Requests::new(requests));
    assert!(receiver.try_recv().is_ok(), "the loop learns of it");
    let mut watch = Watch::default();
    watch.add(Arc::clone(&dog.feeding));
    (dog, watch, receiver)
}

//= docs/protocol.md#fd-28
#[test]
fn a_member_is_sick_until_fed_again() {
    let (dog, mut watch, mut receiver) = watched();
    assert_eq!(watch.look(clock::now()), None);
    assert_eq!(watch.look(watch.deadline()), Some(true));
    assert_eq!(watch.deadline(), Timestamp::FAR_FUTURE, "nothing to wait for until it is fed");
    assert!(receiver.try_recv().is_err());
    dog.feed();
    assert!(receiver.try_recv().is_ok(), "the loop is woken");
    assert_eq!(watch.look(clock::now()), Some(false));
}

#[test]
fn a_dropped_watchdog_is_watched_no_more() {
    let (dog, mut watch, mut receiver) = watched();
    assert_eq!(watch.look(clock::now() + TIMEOUT * 2), Some(true));
    drop(dog);
    assert!(receiver.try_recv().is_ok(), "the loop is woken");
    assert_eq!(watch.look(clock::now() + TIMEOUT * 2), Some(false));
    assert_eq!(watch.deadline(), Timestamp::FAR_FUTURE);
}

#[test]
fn a_paused_process_does_not_starve_its_watchdog() {
    let (_dog, mut watch, _receiver) = watched();
    let late = watch.deadline();
    watch.forgive(TIMEOUT);
    assert_eq!(watch.look(late), None);
}
