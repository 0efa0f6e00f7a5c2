//! Three hosts edit, break and restart their crontabs under the real proposer. A set of jobs is a byte, with a bit each.

use std::collections::BTreeMap;

use super::*;
use crate::model::roles::candidacy::{Candidacy, Report};
use crate::model::roles::job::JobUpdate;
use crate::model::roles::request::{RequestDetails, RequestKind};
use crate::roles::testing::Fixture;
use crate::roles::{CrontabCopy, JobState, RoleRequest, job_rows};
use crate::testing::id;
use crate::time::{Timestamp, WallClock};
use crate::wire::roles::v2::testing::Requests;

const ROLE: &str = "crontab:all";

#[test]
//= docs/protocol.md#sc-21
fn a_dropped_job_returns_only_on_purpose() {
    let mut site = Site::with(0b11);
    site.stop(2);
    (0..2).for_each(|n| site.restart(n, folder(0b01)));
    assert_eq!(site.known(), 0b01);
    // After a long night, the stale host is alone, and its folder is mounted late.
    (0..2).for_each(|n| site.stop(n));
    site.outwait_grace();
    site.restart(2, Folder { is_mounted: false, ..folder(0b11) });
    site.load(2, folder(0b11));
    assert_eq!((site.known(), site.owned()), (0b11, 0b01));
    site.restart(0, folder(0b11));
    assert_eq!((site.owned(), site.paused()), (0b11, 0));
}

#[test]
fn an_edit_of_another_file_revives_nothing() {
    let mut site = Site::with(0x11);
    site.stop(2);
    (0..2).for_each(|n| site.load(n, folder(0x01)));
    site.load(2, folder(0x13));
    (0..2).for_each(|n| site.load(n, folder(0x03)));
    assert_eq!(site.owned(), 0x03);
}

#[test]
fn one_restored_host_outvotes_nobody() {
    let mut site = Site::with(0b11);
    site.must_stay = 0b11;
    site.restart(2, folder(0b01));
    (0..2).for_each(|n| site.stop(n));
    (0..2).for_each(|n| site.load(n, folder(0b11)));
    assert_eq!(site.owned(), 0b11);
}

#[test]
fn a_new_host_from_an_old_image_decides_nothing() {
    let mut site = Site::with(0b011);
    (0..3).for_each(|n| site.load(n, folder(0b101)));
    site.must_stay = 0b101;
    site.replace(2, folder(0b011));
    (0..2).for_each(|n| site.stop(n));
    assert_eq!(site.owned(), 0b001);
}

#[test]
fn only_a_removed_job_is_held_back() {
    let mut site = Site::with(0b1);
    [0b0011, 0b0101].into_iter().for_each(|jobs| site.load(0, folder(jobs)));
    site.load(1, folder(0b1001));
    assert_eq!((site.known(), site.owned()), (0b1101, 0b1101));
    site.load(0, folder(0b0011));
    assert_eq!(site.owned(), 0b1011);
}

#[test]
fn a_pause_outlasts_a_hold() {
    let mut site = Site::with(0b111);
    site.order("j0", Order::Pause);
    (0..2).for_each(|n| site.load(n, folder(0)));
    site.order("j1", Order::Pause);
    site.load(2, folder(0));
    assert_eq!(site.known(), 0);
    (0..3).for_each(|n| site.load(n, folder(0b111)));
    assert_eq!((site.owned(), site.paused()), (0b111, 0b011));
}

#[test]
fn one_command_ends_a_hold() {
    let mut site = Site::new();
    (0..2).for_each(|n| site.load(n, folder(0b1)));
    site.stop(0);
    site.load(1, folder(0));
    site.stop(1);
    site.load(0, folder(0b1));
    assert_eq!(site.owned(), 0);
    site.order("j0", Order::Resume);
    site.load(1, folder(0));
    assert_eq!((site.owned(), site.paused()), (0b1, 0));
}

#[test]
//= docs/protocol.md#sc-18
fn an_order_counts_only_if_its_member_knew_the_last() {
    let mut site = Site::with(0b11);
    let given_in = |order, site: &Site| JobUpdate {
        order: Some((site.test.facts.view.token().0 as u32, order)),
        order_given_in: Some(site.test.facts.view.token()),
        ..JobUpdate::default()
    };
    let (early, late) = (site.test.facts.view.token(), given_in(Order::Resume, &site));
    site.update("j0", given_in(Order::Pause, &site));
    // Another job's order is no obstacle.
    site.update("j1", JobUpdate { order: Some((0, Order::Pause)), ..late });
    site.update("j0", late);
    assert_eq!(site.paused(), 0b11);
    let job_record = site.test.facts.view.job_record("j0").unwrap();
    assert_eq!(
        [Order::Resume, Order::Pause].map(|order| job_record.has_refused(order, early)),
        [true, false]
    );
    site.update("j0", given_in(Order::Resume, &site));
    // An order that names no view always counts.
    site.order("j1", Order::Resume);
    assert_eq!(site.paused(), 0);
}

#[test]
//= docs/protocol.md#sc-18
fn a_late_request_to_forget_spares_a_pause() {
    let mut site = Site::with(0b1);
    (0..3).for_each(|n| site.stop(n));
    let forget = |site: &Site| JobUpdate {
        forget: true,
        forget_given_in: Some(site.test.facts.view.token()),
        ..JobUpdate::default()
    };
    let late = forget(&site);
    site.order("j0", Order::Pause);
    site.update("j0", late);
    assert_eq!(site.paused(), 0b1);
    site.update("j0", forget(&site));
    assert_eq!(site.known(), 0);
}

#[test]
fn a_typo_protects_only_its_own_file() {
    let mut site = Site::with(0b11_0111);
    for jobs in [0b11_0111, 0b01_0011] {
        (0..3).for_each(|n| site.restart(n, Folder { typos: 0b1, ..folder(jobs) }));
    }
    assert_eq!((site.known(), site.owned()), (0b01_0111, 0b01_0010));
}

#[test]
//= docs/protocol.md#sc-20
fn new_hosts_deploy_and_roll_back() {
    let mut site = Site::with(1);
    (1..3).for_each(|n| site.stop(n));
    // Each starts before the last one stops.
    for (round, jobs) in (1..).zip((2..60).chain([58, 59, 3])) {
        site.replace(round % 2, folder(jobs));
        site.stop(1 - round % 2);
        assert_eq!(site.owned(), jobs);
        if round % 20 == 1 {
            site.outwait_grace();
            assert_eq!(site.known(), jobs);
        }
    }
}

#[test]
fn a_hold_outlasts_the_hosts_that_made_it() {
    let mut site = Site::with(0b11);
    (0..3).for_each(|n| site.load(n, folder(0b01)));
    (0..30).for_each(|n| site.replace(n % 3, folder(0b01)));
    site.replace(0, folder(0b11));
    site.outwait_grace();
    assert_eq!(site.owned(), 0b01);
    site.replace(1, folder(0b11));
    site.outwait_grace();
    assert_eq!(site.owned(), 0b11);
}

#[test]
fn hidden_jobs_make_room_but_spare_stale_hosts() {
    let mut site = Site::with(0b1);
    site.stop(2);
    site.load(1, folder(0));
    for round in 0..12 {
        let mut copy = CrontabCopy::default();
        copy.add_path(true);
        copy.add_file(&[0x0F], true);
        (0..100).for_each(|n| copy.add_job(&format!("r{round}-{n}"), 0));
        let (whole, mut all) = copy.reports(ROLE, &[0], b"");
        all.insert(ROLE.into(), whole);
        site.claims[0] = all;
        site.decide(site.test.amended(&id(0), |record| ask(record, &site.claims[0])));
        site.settle();
        assert_eq!(site.test.facts.view.job_records().filter(|it| it.1.progress.is_some()).count(), 100);
    }
    assert_eq!(site.test.facts.view.room_for_schedules(), 0);
    site.wait(2 * HIDDEN_MS);
    site.load(2, folder(0b1));
    assert_eq!((site.owned(), site.test.facts.view.schedule_count()), (0, 100 + HIDDEN_KEPT));
}

#[test]
fn a_host_stays_stale_through_many_deployments() {
    let mut site = Site::with(0x80);
    site.stop(2);
    (1..50).for_each(|jobs| (0..2).for_each(|n| site.load(n, folder(jobs))));
    site.load(2, folder(0x80));
    assert_eq!(site.owned(), 49);
}

#[test]
//= docs/protocol.md#sc-20
fn an_empty_crontab_keeps_its_history() {
    let mut site = Site::with(0);
    (0..3).for_each(|n| site.stop(n));
    site.load(0, folder(0));
    site.load(0, folder(0b1));
    site.stop(0);
    // This host has missed the edit.
    site.load(1, folder(0));
    assert_eq!(site.known(), 0b1);
}

#[test]
fn a_stopped_crontab_is_listed_only_with_jobs() {
    for (jobs, is_listed) in [(0, false), (0b1, true)] {
        let mut site = Site::with(0b11);
        (0..3).for_each(|n| site.load(n, folder(jobs)));
        assert!(site.test.facts.view.job_names().contains(ROLE));
        (0..3).for_each(|n| site.stop(n));
        assert_eq!(site.test.facts.view.job_names().contains(ROLE), is_listed);
    }
}

#[test]
fn unrelated_files_with_one_name_keep_running() {
    let mut site = Site::new();
    site.load(0, folder(0b01));
    site.load(1, folder(0b10));
    site.restart(0, folder(0b01));
    assert_eq!(site.owned(), 0b11);
    site.outwait_grace();
    site.stop(0);
    site.restart(1, folder(0b100));
    site.outwait_grace();
    assert_eq!(site.known(), 0b101);
}

#[test]
fn random_edits_follow_the_majority() {
    let seeds = std::env::var("GMS_CRONTAB_SEEDS").map_or(8, |seeds| seeds.parse().unwrap());
    for seed in 0..seeds {
        // Few jobs make many rollbacks.
        let mut rng = fastrand::Rng::with_seed(seed);
        let (mut site, mut disks, mut is_up) = (Site::with(0x33), [folder(0x33); 3], [true; 3]);
        // For each host: the jobs that it last had, and those that it has ever removed.
        let (mut has, mut removed) = ([0x33_u8; 3], [0_u8; 3]);
        site.story.insert_str(0, &format!("seed {seed}"));
        for _ in 0..40 {
            let n = rng.usize(..3);
            match rng.u8(..8) {
                0 | 1 => disks[n] = folder(rng.u8(..) & 0x33),
                2 => disks[n].typos = rng.u8(..) & disks[n].jobs,
                3 => disks[n].is_mounted = false,
                4 | 5 => disks[n] = folder(disks[rng.usize(..3)].jobs),
                _ => is_up[n] ^= true,
            }
            if is_up[n] {
                let files =
                    [0x0F, 0xF0].into_iter().filter(|it| disks[n].is_mounted && disks[n].typos & it == 0);
                let lost = has[n] & files.sum::<u8>() & !disks[n].jobs;
                (has[n], removed[n]) = (has[n] & !lost | disks[n].readable(), removed[n] | lost);
            }
            let most = |[a, b, c]: [u8; 3]| a & b | a & c | b & c;
            site.must_stay = most(has) | !(removed[0] | removed[1] | removed[2]);
            match (is_up[n], rng.bool()) {
                (false, _) => site.stop(n as u8),
                (true, true) => site.restart(n as u8, disks[n]),
                (true, false) => site.load(n as u8, disks[n]),
            }
            let offered = (0..3).filter(|n| is_up[*n]).fold(0, |all, n| all | disks[n].readable());
            let dropped = most([0, 1, 2].map(|n| removed[n] & !has[n]));
            assert_eq!(site.must_stay & offered & !site.owned(), 0, "a job stands still: {}", site.story);
            assert_eq!(dropped & site.owned(), 0, "a job is back: {}", site.story);
            assert_eq!(dropped & !offered & site.known(), 0, "a job is left over: {}", site.story);
        }
    }
}

/// Two files with up to four jobs each.
#[derive(Clone, Copy, PartialEq, Debug)]
struct Folder {
    jobs: u8,
    typos: u8,
    is_mounted: bool,
}

const fn folder(jobs: u8) -> Folder {
    Folder { jobs, typos: 0, is_mounted: true }
}

impl Folder {
    const fn readable(self) -> u8 {
        if self.is_mounted { self.jobs & !self.typos } else { 0 }
    }

    fn reports(self, host: u8) -> BTreeMap<String, CrontabReport> {
        let mut copy = CrontabCopy::default();
        copy.add_path(self.is_mounted);
        for file in [0x0F, 0xF0].into_iter().filter(|_| self.is_mounted) {
            copy.add_file(&[file], self.typos & file == 0);
            (0..8)
                .filter(|n| self.readable() & file & (1 << n) != 0)
                .for_each(|n| copy.add_job(&format!("j{n}"), 0));
        }
        let (whole, mut all) = copy.reports(ROLE, &[host], b"");
        all.insert(ROLE.into(), whole);
        all
    }
}

struct Site {
    test: Fixture,
    names: [u8; 3],
    claims: [BTreeMap<String, CrontabReport>; 3],
    /// No view may forget these jobs.
    must_stay: u8,
    rng: fastrand::Rng,
    story: String,
}

impl Site {
    fn new() -> Self {
        let mut test = Fixture::new(3, &RoleRequest::new("other"));
        test.facts.clock = WallClock::new(1 << 50, Timestamp::ZERO);
        test.hear(10_000, None);
        let (claims, rng) = (Default::default(), fastrand::Rng::with_seed(0));
        Self { test, names: [0, 1, 2], claims, must_stay: 0, rng, story: String::new() }
    }

    fn with(jobs: u8) -> Self {
        let mut site = Self::new();
        (0..3).for_each(|n| site.load(n, folder(jobs)));
        site
    }

    fn restart(&mut self, n: u8, folder: Folder) {
        self.stop(n);
        self.load(n, folder);
    }

    fn stop(&mut self, n: u8) {
        self.story.push_str(&format!("\n{n} stops"));
        self.claim(n, &BTreeMap::new());
    }

    fn load(&mut self, n: u8, folder: Folder) {
        self.story.push_str(&format!("\n{n} loads {folder:x?}"));
        self.claim(n, &folder.reports(self.names[usize::from(n)]));
    }

    /// The claims change one by one, in any order.
    fn claim(&mut self, n: u8, new: &BTreeMap<String, CrontabReport>) {
        let mut roles: Vec<_> = new.keys().chain(self.claims[usize::from(n)].keys()).cloned().collect();
        self.rng.shuffle(&mut roles);
        for role in roles {
            let claims = &mut self.claims[usize::from(n)];
            let old = claims.remove(&role);
            claims.extend(new.get(&role).map(|report| (role.clone(), report.clone())));
            if old.as_ref() != new.get(&role) {
                self.decide(self.test.amended(&id(n), |record| ask(record, &self.claims[usize::from(n)])));
            }
        }
        self.settle();
    }

    fn settle(&mut self) {
        assert!((0..6).any(|_| !self.decide(self.test.empty())), "the views never end: {}", self.story);
    }

    /// A host with a new name takes the place of another.
    fn replace(&mut self, n: u8, folder: Folder) {
        self.names[usize::from(n)] = self.names.iter().max().unwrap() + 1;
        self.restart(n, folder);
    }

    fn wait(&mut self, ms: u64) {
        self.test.hear(self.test.facts.now.since(Timestamp::ZERO).as_millis() as u64 + ms, None);
        self.settle();
    }

    fn outwait_grace(&mut self) {
        self.wait((self.test.facts.timing().member_timeout * (GRACE + 1)).as_millis() as u64);
    }

    fn order(&mut self, job: &str, order: Order) {
        self.update(job, JobUpdate { order: Some((0, order)), ..JobUpdate::default() });
    }

    fn update(&mut self, job: &str, update: JobUpdate) {
        self.decide(self.test.amended(&id(0), |record| {
            let requests =
                Requests { updates: [(job.into(), update)].into(), details: record.decode_details() };
            let kinds: Vec<_> = (0..record.roles.len()).map(|index| record.kind_at(index)).collect();
            record.set_requests(record.roles.clone(), &kinds, &requests);
        }));
    }

    /// Returns whether any role or job record has changed.
    fn decide(&mut self, mut change: Change) -> bool {
        let before = self.known();
        change.roles = self.test.assign(&change);
        change.roles.extend(job_rows(&self.test.facts, &change, &self.test.tracker.restorer, &[]));
        let has_news = !change.roles.is_empty();
        self.test.install(change);
        assert_eq!(before & self.must_stay & !self.known(), 0, "a job is lost: {}", self.story);
        has_news
    }

    fn known(&self) -> u8 {
        jobs(|job| self.test.facts.view.role_mark(job).is_some())
    }

    /// The jobs that have an owner, and are not held back.
    fn owned(&self) -> u8 {
        jobs(|job| self.test.facts.view.job(job).state == JobState::Scheduled)
    }

    fn paused(&self) -> u8 {
        jobs(|job| self.test.facts.view.job_record(job).and_then(|it| it.progress?.paused_ms).is_some())
    }
}

fn jobs(is: impl Fn(&str) -> bool) -> u8 {
    (0..8).filter(|n| is(&format!("j{n}"))).map(|n| 1 << n).sum()
}

fn ask(record: &mut Member, claims: &BTreeMap<String, CrontabReport>) {
    let request = |(role, crontab): (&String, &CrontabReport)| {
        let report = Report { crontab: Some(crontab.clone().into()), ..Report::default() };
        let candidacy =
            Candidacy { schedule: (role != ROLE).then(|| "daily".into()), report, ..Candidacy::default() };
        RequestDetails { candidates: Some(vec![candidacy]), ..RequestDetails::default() }
    };
    let requests =
        Requests { details: claims.iter().map(request).enumerate().collect(), ..Requests::default() };
    let kinds = vec![RequestKind { is_client: true, is_lock: false }; claims.len()];
    record.set_requests(claims.keys().map(RoleRequest::new).collect(), &kinds, &requests);
}
