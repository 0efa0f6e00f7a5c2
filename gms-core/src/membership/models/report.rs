//! Runs a model as a test, and prints how many states it explored.
//!
//! A search that finds nothing may have looked in the wrong place. So a sound model must also reach
//! its interesting states, and a model with an injected bug must break a named property.

use std::collections::{BTreeMap, HashMap};
use std::fmt::Debug;
use std::hash::Hash;
use std::time::Duration;

use super::{digest_of, is_full};
use stateright::report::{ReportData, ReportDiscovery, Reporter};
use stateright::{Checker, CheckerBuilder, HasDiscoveries, Model};

/// Threads of a run: as many as a small machine has.
const THREADS: usize = 2;

/// After about this many steps, the short form of a large model stops.
const SHORT_STEPS: usize = 5_000;

/// A model that several threads can search, and whose counterexamples can be printed.
pub(super) trait Checkable: Model<State: Data + Hash, Action: Data> + Send + Sync + 'static {}
impl<M: Model<State: Data + Hash, Action: Data> + Send + Sync + 'static> Checkable for M {}

pub(super) trait Data: Clone + Debug + PartialEq + Send + Sync {}
impl<T: Clone + Debug + PartialEq + Send + Sync> Data for T {}

/// Prints what a run explored: `cargo test -- --nocapture` shows it.
struct Summary<'a>(&'a str);

impl<M: Model> Reporter<M> for Summary<'_> {
    fn report_checking(&mut self, data: ReportData) {
        if data.done {
            let ReportData { total_states, unique_states, max_depth, duration, .. } = data;
            let seconds = duration.as_secs_f32();
            println!(
                "{}: {unique_states} states, {total_states} steps, depth {max_depth}, {seconds:.1} s",
                self.0
            );
        }
    }

    fn report_discoveries(&mut self, _: &M, _: BTreeMap<&'static str, ReportDiscovery<M>>) {}

    fn delay(&self) -> Duration {
        Duration::from_millis(20)
    }
}

fn run<M: Checkable>(name: &str, checker: CheckerBuilder<M>) -> impl Checker<M> {
    checker.threads(THREADS).spawn_bfs().join_and_report(&mut Summary(name))
}

/// Explores all of `model`: everything it calls *always* holds, everything it calls *sometimes* is
/// reached.
pub(super) fn holds<M: Checkable>(name: &str, model: M) {
    run_safely(name, model.checker()).assert_properties();
}

/// Like [`holds`] in the long runs. Otherwise it checks only the states nearest to the start.
pub(super) fn large_holds<M: Checkable>(name: &str, model: M) {
    if is_full() {
        return holds(name, model);
    }
    let checker = run_safely(name, model.checker().target_state_count(SHORT_STEPS));
    assert!(checker.state_count() >= SHORT_STEPS, "{name} is small enough for `holds`");
}

/// Runs the checker, and fails at the first state that breaks an *always* property.
fn run_safely<M: Checkable>(name: &str, checker: CheckerBuilder<M>) -> impl Checker<M> {
    let checker = run(name, checker.finish_when(HasDiscoveries::AnyFailures));
    for (property, path) in checker.discoveries() {
        let is_failure = checker.discovery_classification(property).to_string() == "counterexample";
        assert!(!is_failure, "{name}: {property:?} is broken by\n{:#?}", path.into_actions());
    }
    checker
}

/// Explores `model`, which has a flaw, until `property` breaks.
pub(super) fn breaks<M: Checkable>(name: &str, model: M, property: &'static str) {
    let checker = run(name, model.checker().finish_when(HasDiscoveries::AnyOf([property].into())));
    let Some(path) = checker.discovery(property) else {
        panic!("{name}: {property:?} holds in all of {} states", checker.unique_state_count());
    };
    println!("{name}: broken in {} steps", path.into_actions().len());
}

/// Searches for a dead end: a state that can't reach any `is_well` state by `is_usual` steps alone.
/// Returns the steps that lead to the dead end.
pub(super) fn dead_end<M: Checkable>(
    name: &str,
    model: &M,
    is_well: impl Fn(&M::State) -> bool,
    is_usual: impl Fn(&M::Action) -> bool,
) -> Option<Vec<M::Action>> {
    let mut states = model.init_states();
    let mut known: HashMap<u64, usize> = states.iter().map(digest_of).zip(0..).collect();
    // For each state: the step that first reached it, and its predecessors by usual steps.
    let mut first: Vec<Option<(usize, M::Action)>> = vec![None; states.len()];
    let mut usual: Vec<Vec<usize>> = vec![Vec::new(); states.len()];
    let mut from = 0;
    while from < states.len() {
        let mut actions = Vec::new();
        model.actions(&states[from], &mut actions);
        for action in actions {
            let Some(next) = model.next_state(&states[from], action.clone()) else { continue };
            let to = *known.entry(digest_of(&next)).or_insert(states.len());
            if to == states.len() {
                states.push(next);
                first.push(Some((from, action.clone())));
                usual.push(Vec::new());
            }
            if is_usual(&action) {
                usual[to].push(from);
            }
        }
        from += 1;
    }
    let mut recovers: Vec<bool> = states.iter().map(is_well).collect();
    let mut reached: Vec<usize> = (0..states.len()).filter(|place| recovers[*place]).collect();
    while let Some(to) = reached.pop() {
        for from in &usual[to] {
            if !std::mem::replace(&mut recovers[*from], true) {
                reached.push(*from);
            }
        }
    }
    let stuck = recovers.iter().filter(|recovers| !**recovers).count();
    println!("{name}: {} states, {stuck} of them dead ends", states.len());
    let mut end = recovers.iter().position(|recovers| !recovers)?;
    let mut path = Vec::new();
    while let Some((from, action)) = &first[end] {
        path.push(action.clone());
        end = *from;
    }
    path.reverse();
    Some(path)
}
