//! Applies an invariant to each [lineage](crate::lineages) by itself.
//!
//! Invariants about owners, tokens and jobs follow one history, and after a false bootstrap there
//! are several. So each lineage gets its own observer, which only its members call. The observer
//! of the cluster that remains goes on through the reunion, and judges it like any takeover.

use std::collections::BTreeMap;

use crate::coverage::Tally;
use crate::lineages::Lineage;
use crate::observe::{Look, Observer};
use crate::scenario::Fault;

/// `O` must not need [`Observer::step`].
#[derive(Debug, Default)]
pub(super) struct EachLineage<O> {
    observers: BTreeMap<Lineage, O>,
    /// The faults so far, from which a new observer learns the crontabs.
    faults: Vec<Fault>,
}

impl<O: Observer + Default> Observer for EachLineage<O> {
    fn name(&self) -> &'static str {
        O::default().name()
    }

    fn inflicted(&mut self, look: Look<'_>, fault: &Fault) {
        self.observers.values_mut().for_each(|observer| observer.inflicted(look, fault));
        self.faults.push(fault.clone());
    }

    fn handled(&mut self, look: Look<'_>, by: usize, outputs: usize) -> Result<(), String> {
        let Some(lineage) = look.lineage_of(by) else { return Ok(()) };
        let observer = self.observers.entry(lineage).or_insert_with(|| {
            let mut new = O::default();
            self.faults.iter().for_each(|fault| new.inflicted(look, fault));
            new
        });
        observer.handled(look, by, outputs)
    }

    fn tally(&self) -> Tally {
        let mut total = Tally::default();
        self.observers.values().for_each(|observer| total.add(&observer.tally()));
        total
    }
}
