//! A cluster learns of a change a little later, so tests repeat a read until it shows the change.

use std::fmt::Debug;

use super::*;

/// Repeats a command until it exits with `code` and prints `text`. Returns stdout and stderr.
#[track_caller]
pub(crate) fn eventually(command: &mut Command, code: i32, text: &str) -> String {
    let what = format!("{:?} exits with {code} and says {text:?}", command.get_args().collect::<Vec<_>>());
    let ask = || {
        let (ended, stdout, stderr) = streams(command);
        (ended, stdout + &stderr)
    };
    until(&what, ask, |(ended, said)| *ended == code && said.contains(text)).1
}

/// Repeats `ask` until its answer is the awaited one.
///
/// Many tests wait at once, and must leave the processor to their members. So the pause grows with
/// the wait, up to twenty times the cost of asking.
#[track_caller]
pub(crate) fn until<T: Debug>(what: &str, ask: impl FnMut() -> T, is_awaited: impl Fn(&T) -> bool) -> T {
    poll([20, 400].map(Duration::from_millis), what, ask, is_awaited)
}

/// Notices a change within milliseconds. The check must be cheap: for a command, use [`until`].
#[track_caller]
pub(crate) fn wait_until(what: &str, done: impl FnMut() -> bool) {
    poll([Duration::from_millis(5); 2], what, done, |done| *done);
}

#[track_caller]
fn poll<T: Debug>(
    [shortest_pause, longest_pause]: [Duration; 2],
    what: &str,
    mut ask: impl FnMut() -> T,
    is_awaited: impl Fn(&T) -> bool,
) -> T {
    let began = Instant::now();
    loop {
        let asked = Instant::now();
        let answer = ask();
        if is_awaited(&answer) {
            return answer;
        }
        assert!(asked < began + DEADLINE, "waited in vain ({what}); the last answer was {answer:?}");
        let pause = began.elapsed().min(20 * asked.elapsed());
        std::thread::sleep(pause.clamp(shortest_pause, longest_pause));
    }
}
