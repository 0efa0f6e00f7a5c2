//! The manual and the folders of records must agree with the list of releases.

use std::collections::BTreeSet;

use super::*;

#[test]
fn the_manual_lists_the_same_releases() {
    let page = fs::read_to_string(gms_lab::in_repository("docs/upgrades.md")).unwrap();
    let table = page.lines().skip_while(|line| !line.starts_with("| release | commit |"));
    let rows: Vec<_> = table.skip(2).take_while(|line| !line.is_empty()).collect();
    let row = |release: Release| {
        let wire_version = release.wire_version.map(|it| format!("{it} ")).unwrap_or_default();
        format!("| {} | {} | {wire_version}|", release.version, release.commit)
    };
    let listed: Vec<_> = Release::all().map(row).collect();
    assert_eq!(rows, listed, "docs/upgrades.md (left) and releases.txt (right)");
}

#[test]
fn each_folder_of_records_belongs_to_a_release() {
    let entries = fs::read_dir(gms_lab::in_repository("testing/released")).unwrap().map(Result::unwrap);
    let folders = entries.filter(|entry| entry.path().is_dir());
    let names: BTreeSet<_> = folders.map(|folder| folder.file_name().into_string().unwrap()).collect();
    let commits: BTreeSet<_> = Release::all().map(|release| release.commit.to_owned()).collect();
    assert_eq!(names, commits, "the folders (left) and releases.txt (right)");
}
