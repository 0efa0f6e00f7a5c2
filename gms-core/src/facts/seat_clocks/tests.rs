use super::*;
use crate::testing::{id, timing, view_with};

const HOUR: i64 = 3_600_000_000;
/// The true time at the origin of the monotonic clock.
const BASE: i64 = 100 * HOUR;
/// A slow answer. The voter reads its clock at the start of it or at the end.
const ROUND_TRIP: Duration = Duration::from_millis(200);

fn t_us() -> i64 {
    timing().member_timeout.as_micros() as i64
}

/// What m0 knows of hosts whose clocks are wrong by `errors`.
#[derive(Clone)]
struct Model<'a> {
    view: &'a View,
    now: Timestamp,
    errors: Vec<i64>,
    is_lost: Vec<bool>,
    known: SeatClocks,
    keeps_wrong_readings: bool,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Set(usize, i64),
    LoseOrReturn(usize),
    Wait,
}

impl<'a> Model<'a> {
    fn new(view: &'a View, errors: &[i64]) -> Self {
        let (errors, is_lost) = (errors.to_vec(), vec![false; errors.len()]);
        let known = SeatClocks::default();
        Self { view, now: Timestamp::ZERO, errors, is_lost, known, keeps_wrong_readings: false }
    }

    fn time(&self, error: i64) -> u64 {
        (BASE + (self.now.as_nanos() / 1_000) as i64 + error) as u64
    }

    fn clocks(&self) -> Clocks {
        self.known.read(self.now, self.view, &id(0), WallClock::new(self.time(self.errors[0]), self.now))
    }

    fn ask(&mut self) {
        let requested_at = self.now;
        self.now = requested_at + ROUND_TRIP;
        for (host, voter) in self.view.records().enumerate().skip(1).filter(|(n, _)| !self.is_lost[*n]) {
            let early = if host % 2 == 0 { ROUND_TRIP.as_micros() as i64 } else { 0 };
            let reading =
                Reading::new(voter.id, self.time(self.errors[host] - early), requested_at, self.now);
            self.known.record(voter.seat.as_ref().unwrap(), reading);
        }
        let clocks = self.clocks();
        let is_heard =
            |id: &MemberId| self.keeps_wrong_readings || !self.is_lost[self.view.place(id).unwrap()];
        self.known.forget_wrong(self.view, &clocks, is_heard);
    }

    /// The first way of up to `depth` steps in which a promise breaks. Only a minority is wrong or lost at a time.
    fn attack(&self, depth: usize, states: &mut usize) -> Result<(), Vec<Step>> {
        let hosts = 0..self.errors.len();
        let sets = hosts.clone().flat_map(|host| [-HOUR, 0, t_us() / 2, HOUR].map(|to| Step::Set(host, to)));
        for step in sets.chain(hosts.skip(1).map(Step::LoseOrReturn)).chain([Step::Wait]) {
            let mut next = self.clone();
            match step {
                Step::Set(host, error) if next.errors[host] == error => continue,
                Step::Set(host, error) => next.errors[host] = error,
                Step::LoseOrReturn(host) => next.is_lost[host] ^= true,
                Step::Wait => next.now = next.now + timing().member_timeout * KEPT_FOR,
            }
            let wrong = next.errors.iter().filter(|error| error.abs() == HOUR).count();
            let lost = next.is_lost.iter().filter(|is_lost| **is_lost).count();
            if wrong.max(lost) * 2 >= next.errors.len() {
                continue;
            }
            *states += 1;
            next.ask();
            let rest = match next.keeps_promises(lost) {
                true if depth > 1 => next.attack(depth - 1, states),
                true => Ok(()),
                false => Err(Vec::new()),
            };
            rest.map_err(|rest| [vec![step], rest].concat())?;
        }
        Ok(())
    }

    fn keeps_promises(&self, lost: usize) -> bool {
        let clocks = self.clocks();
        let (time, begins) = (clocks.cluster_time_us().unwrap(), clocks.schedules_start_us());
        let latest_right = self.time(t_us() / 2);
        let is_on_time = time >= self.time(-(ROUND_TRIP.as_micros() as i64)) && begins.is_some();
        time <= latest_right
            && (lost > 0 || is_on_time)
            && begins.is_none_or(|begins| (latest_right..=self.time(2 * t_us())).contains(&begins))
    }
}

#[test]
//= docs/protocol.md#sc-12
fn no_minority_of_clocks_hurries_or_stops_time() {
    for (seats, depth, at_least) in [(3, 5, 30_000), (5, 3, 4_000)] {
        let (view, mut states) = (view_with(seats, seats, timing()), 0);
        let mut model = Model::new(&view, &vec![0; seats.into()]);
        model.ask();
        model.attack(depth, &mut states).unwrap();
        assert!(states > at_least, "{states}");
    }
}

#[test]
fn a_lost_seats_wrong_reading_would_do_harm() {
    let view = view_with(3, 3, timing());
    let mut model = Model { keeps_wrong_readings: true, ..Model::new(&view, &[0, 0, HOUR]) };
    model.ask();
    assert!(model.attack(3, &mut 0).is_err());
    assert!(Model { keeps_wrong_readings: false, ..model }.attack(3, &mut 0).is_ok());
}

#[test]
fn clocks_in_sync_give_exactly_the_own_time() {
    let view = view_with(3, 3, timing());
    let mut model = Model::new(&view, &[0; 3]);
    assert_eq!((model.clocks().cluster_time_us(), model.clocks().schedules_start_us()), (None, None));
    model.ask();
    assert_eq!(model.clocks().cluster_time_us(), Some(model.time(0)));
    assert_eq!(model.clocks().schedules_start_us(), Some(model.time(t_us() * 5 / 4)));
}

#[test]
//= docs/protocol.md#sc-13
fn a_lost_seat_outvotes_a_slow_clock_for_a_while() {
    let view = view_with(3, 3, timing());
    let mut model = Model::new(&view, &[0; 3]);
    model.ask();
    (model.is_lost[2], model.errors[1]) = (true, -HOUR);
    model.ask();
    assert_eq!(
        (model.clocks().cluster_time_us(), model.clocks().own_error_us(true)),
        (Some(model.time(0)), Some(0))
    );
    model.now = model.now + timing().member_timeout * KEPT_FOR;
    for (errors, own_error) in [([0, -HOUR, 0], HOUR), ([-HOUR, 0, 0], -HOUR)] {
        model.errors = errors.to_vec();
        model.ask();
        let clocks = model.clocks();
        assert_eq!((clocks.cluster_time_us(), clocks.schedules_start_us()), (Some(model.time(-HOUR)), None));
        assert_eq!((clocks.own_error_us(true), clocks.own_error_us(false)), (Some(own_error), Some(0)));
    }
}
