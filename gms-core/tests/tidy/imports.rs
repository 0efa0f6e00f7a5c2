//! Imports run one way between sibling modules, at any depth of any crate.
//!
//! A module's children count as part of it, because they often continue its `impl` blocks.

use std::collections::{BTreeMap, BTreeSet};

use super::{code_only, expect_none, is_identifier, product_files, read, table_after};

/// A path from the crate's root.
type Path = Vec<String>;

/// Returns the name and code of each module, by its crate.
fn crates() -> BTreeMap<String, Vec<(String, String)>> {
    let mut crates: BTreeMap<String, Vec<(String, String)>> = BTreeMap::new();
    for file in product_files() {
        let Some((root, name)) = file.name.split_once("/src/") else { continue };
        let name = name.trim_end_matches(".rs").trim_end_matches("/mod");
        let name = if ["lib", "main"].contains(&name) { "" } else { name };
        crates.entry(root.to_owned()).or_default().push((name.to_owned(), code_only(file.product())));
    }
    crates
}

#[test]
fn imports_run_one_way() {
    let crates = crates();
    assert!(crates.len() >= 13 && imports(&crates["gms-core"]).len() > 200, "the sources have moved");
    let all = crates
        .iter()
        .flat_map(|(root, modules)| cycles(modules).into_iter().map(move |it| format!("{root}: {it}")));
    expect_none("cycles: move what both sides need into a module below them", all);
}

#[test]
fn the_core_keeps_its_documented_order() {
    let heading = "In `gms-core`, a module imports only those above it or in its row:";
    let rows = table_after(&read("ARCHITECTURE.md"), heading);
    let row_of = |module: &str| {
        let row = rows.iter().position(|row| row[0].contains(&format!("`{module}`")));
        row.unwrap_or_else(|| panic!("ARCHITECTURE.md has no row for `{module}`"))
    };
    let at_the_root = imports(&crates()["gms-core"]).into_iter().filter(|(from, _)| !from.contains('/'));
    let downwards = at_the_root.filter(|(from, to)| row_of(from) < row_of(to));
    expect_none("imports against the order", downwards.map(|(from, to)| format!("{from} imports {to}")));
}

#[test]
fn cycles_are_found_however_they_are_written() {
    let modules = [
        ("", "pub use health::a::A;"),
        ("health", "pub(crate) use b::B; struct Own;"),
        ("health/a", "use crate::health::{leaf::{X, Y}, B as C};"),
        ("health/b", "use super::Own;"),
        ("health/b/child", "use super::B; fn f() { super::super::c::g() }"),
        ("health/c", "use super::d::*;"),
        ("health/d", "use crate::A;"),
        ("health/leaf", "pub(in crate::health) use super::Own;"),
    ];
    assert_eq!(
        cycles(&modules.map(|(name, code)| (name.to_owned(), code.to_owned()))),
        [
            "health/a imports health/b",
            "health/b imports health/c",
            "health/c imports health/d",
            "health/d imports health/a",
        ]
    );
}

/// The imports that lie on a cycle. Modules are given as names like `health/peers` with their code.
fn cycles(modules: &[(String, String)]) -> Vec<String> {
    let imports = imports(modules);
    let cyclic = imports.iter().filter(|(from, to)| reaches(&imports, to, from));
    cyclic.map(|(from, to)| format!("{from} imports {to}")).collect()
}

fn imports(modules: &[(String, String)]) -> BTreeSet<(String, String)> {
    let mut named: BTreeMap<Path, Vec<Path>> = BTreeMap::from([(Path::new(), Vec::new())]);
    for (name, code) in modules {
        let module: Path = name.split_terminator('/').map(String::from).collect();
        let paths = paths(&module, code);
        named.entry(module).or_default().extend(paths);
    }
    let mut imports = BTreeSet::new();
    for (from, to) in named.iter().flat_map(|(from, paths)| paths.iter().map(move |to| (from, to))) {
        // Both count, so that a re-export hides no cycle.
        for to in std::iter::successors(Some(to), |path| re_exported(&named, path)).take(8) {
            let common = from.iter().zip(to).take_while(|(a, b)| a == b).count();
            if let (Some(importer), Some(sibling)) = (from.get(..=common), to.get(..=common))
                && named.contains_key(sibling)
            {
                imports.insert((importer.join("/"), sibling.join("/")));
            }
        }
    }
    imports
}

/// Where the module in `path` has the item from, unless the item is its own.
fn re_exported<'a>(named: &'a BTreeMap<Path, Vec<Path>>, path: &Path) -> Option<&'a Path> {
    let depth = (0..=path.len()).rfind(|depth| named.contains_key(&path[..*depth]))?;
    let item = path.get(depth)?;
    // `use std::fmt` reads like a path to a child.
    let is_ours = |source: &Path| {
        !source.starts_with(&path[..depth])
            || source.get(..=depth).is_some_and(|child| named.contains_key(child))
    };
    named[&path[..depth]].iter().find(|it| it.last() == Some(item) && is_ours(it))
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

/// Returns every path in the code of `module` that starts with `crate` or `super`, or follows `use`.
fn paths(module: &Path, code: &str) -> Vec<Path> {
    let mut found = Vec::new();
    for (at, _) in code.match_indices("crate::").chain(code.match_indices("super::")) {
        if !code[..at].ends_with("::") {
            read_tree(module.clone(), &code[at..], &mut found);
        }
    }
    for (at, _) in code.match_indices("use ").filter(|(at, _)| !code[..*at].ends_with(is_identifier)) {
        read_tree(module.clone(), &code[at + 4..], &mut found);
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
