use super::*;

const FINISHED: &str = r#""finished","scheduled_at":"@02Z","attempt":1,"code":0"#;
const RETRIED: &str = r#""finished","scheduled_at":"@02Z","attempt":2,"code":0"#;
const LATER: &str = r#""interrupted","scheduled_at":"@04Z","attempt":1"#;
const MISSED: &str = r#""missed","before":"@06Z","count":2"#;
const FOUNDING: &str = r#""unknown","until":"@07.5Z""#;

/// The account of the second 2, given the tokens and attempts of its runs.
fn account(runs: &[&str], logged: &[&str]) -> Result<&'static str, &'static str> {
    let mut ledger = Ledger::default();
    for run in runs {
        ledger.add_run(&format!("1970-01-01T00:00:02Z {run}")).unwrap();
    }
    for fields in logged.iter().map(|fields| fields.replace('@', "1970-01-01T00:00:")) {
        ledger.add_logged(&format!(r#"{{"fields":{{"run":{fields}}}}}"#)).unwrap();
    }
    ledger.account_for(1, false)
}

#[test]
fn each_time_has_one_account() {
    assert_eq!(account(&["7 1"], &[FINISHED, FINISHED]), Ok("finished"));
    assert_eq!(account(&["8 2", "7 1"], &[RETRIED]), Ok("finished by a retry"));
    assert_eq!(account(&[], &[MISSED]), Ok("missed"));
    assert_eq!(account(&["7 1"], &[FOUNDING]), Ok("before a founding"));
}

#[test]
fn repeats_and_gaps_are_found() {
    assert_eq!(account(&["7 1", "8 1"], &[FOUNDING]), Err("was repeated without a higher attempt"));
    assert_eq!(account(&["7 1", "8 2"], &[FINISHED]), Err("was repeated after a view had closed it"));
    assert_eq!(account(&["7 1", "8 2"], &[FINISHED, RETRIED]), Err("has two results"));
    assert_eq!(account(&[], &[FINISHED]), Err("counts as a success, but never began"));
    assert_eq!(account(&["7 1"], &[MISSED]), Err("counts as missed, but began"));
    assert_eq!(account(&[], &[LATER, FOUNDING]), Err("is not accounted for"));
}
