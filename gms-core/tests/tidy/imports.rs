//! Imports run one way between the modules of a folder.
//!
//! A module's children count as part of it, because they often continue its `impl` blocks.

use std::collections::{BTreeMap, BTreeSet};

use super::{code_only, expect_none, is_identifier, product_files};

/// The folders of `gms-core/src` that must have no cycle, at any depth.
const FOLDERS: &[&str] = &["health", "runtime"];

/// A path from the crate's root.
type Path = Vec<String>;

#[test]
fn imports_run_one_way() {
    let modules = product_files().filter_map(|file| {
        let name = file.name.strip_prefix("gms-core/src/")?.strip_suffix(".rs")?.trim_end_matches("/mod");
        Some((name.to_owned(), code_only(file.product())))
    });
    let modules: BTreeMap<_, _> = modules.collect();
    assert!(FOLDERS.iter().all(|folder| modules.contains_key(*folder)), "a folder has moved");
    expect_none("move what both sides need into a module below them", faults(&modules));
}

#[test]
fn the_program_and_the_server_have_layers() {
    for root in ["gms-cli/src/", "gms-http/src/"] {
        let mut imports = BTreeSet::new();
        for file in product_files() {
            let Some(name) = file.name.strip_prefix(root) else { continue };
            let from: Path =
                name.trim_end_matches(".rs").trim_end_matches("/mod").split('/').map(String::from).collect();
            let tops =
                paths(&from, &code_only(file.product())).into_iter().filter_map(|to| to.first().cloned());
            imports.extend(tops.filter(|top| *top != from[0]).map(|top| (from[0].clone(), top)));
        }
        assert!(imports.len() > 20, "{root} has moved");
        let cyclic = imports.iter().filter(|(from, to)| reaches(&imports, to, from));
        expect_none("cycles", cyclic.map(|(from, to)| format!("{root}{from} imports {to}")));
    }
}

#[test]
fn cycles_are_found_however_they_are_written() {
    let modules = [
        ("health", ""),
        ("health/a", "use crate::health::{leaf::{X, Y}, b::B as C};"),
        ("health/b", ""),
        ("health/b/child", "use super::B; fn f() { super::super::c::g() }"),
        ("health/c", "use super::a::*;"),
        ("health/leaf", "pub(in crate::health) use crate::{Gms, health::Health};"),
    ];
    assert_eq!(
        faults(&modules.map(|(name, code)| (name.to_owned(), code.to_owned())).into()),
        [
            "health/leaf: the re-export crate::Gms could hide a cycle",
            "health/leaf: the re-export crate::health::Health could hide a cycle",
            "cycle: health/a imports health/b",
            "cycle: health/b imports health/c",
            "cycle: health/c imports health/a",
        ]
    );
}

/// Checks modules, given as names like `health/peers` with their code.
fn faults(modules: &BTreeMap<String, String>) -> Vec<String> {
    let mut faults = Vec::new();
    let mut imports = BTreeSet::new();
    for (name, code) in modules {
        let from: Path = name.split('/').map(String::from).collect();
        if !FOLDERS.contains(&from[0].as_str()) {
            continue;
        }
        for to in paths(&from, code) {
            let common = from.iter().zip(&to).take_while(|(a, b)| a == b).count();
            let (Some(importer), Some(sibling)) = (from.get(..=common), to.get(..=common)) else { continue };
            if modules.contains_key(&sibling.join("/")) {
                imports.insert((importer.join("/"), sibling.join("/")));
            } else if common <= 1 {
                faults.push(format!("{name}: the re-export crate::{} could hide a cycle", to.join("::")));
            }
        }
    }
    let cyclic = imports.iter().filter(|(from, to)| reaches(&imports, to, from));
    faults.extend(cyclic.map(|(from, to)| format!("cycle: {from} imports {to}")));
    faults
}

fn reaches(imports: &BTreeSet<(String, String)>, start: &str, goal: &str) -> bool {
    let (mut seen, mut open) = (BTreeSet::new(), vec![start]);
    while let Some(module) = open.pop() {
        if seen.insert(module) {
            open.extend(imports.iter().filter(|(from, _)| from == module).map(|(_, to)| to.as_str()));
        }
    }
    seen.contains(goal)
}

/// Returns every path in the code of `module` that starts with `crate` or `super`.
fn paths(module: &Path, code: &str) -> Vec<Path> {
    let mut found = Vec::new();
    for (at, _) in code.match_indices("crate::").chain(code.match_indices("super::")) {
        if !code[..at].ends_with("::") {
            read_tree(module.clone(), &code[at..], &mut found);
        }
    }
    found
}

/// Reads a tree like `a::{b, c::d}` below `path`, and returns the text after it.
fn read_tree<'a>(mut path: Path, mut text: &'a str, found: &mut Vec<Path>) -> &'a str {
    if text.starts_with('{') {
        while let Some(branch) = text.strip_prefix(['{', ',']) {
            let rest = read_tree(path.clone(), branch.trim_start(), found);
            text = rest.trim_start_matches(|c| c != ',' && c != '}');
        }
        return &text[1..];
    }
    let rest = text.trim_start_matches(|c| is_identifier(c) || c == '*');
    match &text[..text.len() - rest.len()] {
        "crate" => path.clear(),
        "super" => drop(path.pop()),
        "self" | "" => {}
        name => path.push(name.to_owned()),
    }
    if let Some(below) = rest.strip_prefix("::") {
        return read_tree(path, below, found);
    }
    found.push(path);
    rest
}
