//! Puts one part's report into a page that it shares with other parts and with prose.
//!
//! Two HTML comments enclose each part's section, and a run replaces only what is between them.
//! Several commands time the same fault, so a report first loses what the manual has elsewhere.

/// Returns `page` with `section` as the section of `part`. A page without one gets it at the end.
pub(super) fn with_section(page: &str, part: &str, section: &str) -> String {
    let (open, close) = (format!("<!--{part}-->"), format!("<!--/{part}-->"));
    let section = format!("{open}\n\n{}\n\n{close}", section.trim_end().replace("\n## ", "\n### "));
    match (page.split_once(&open), page.split_once(&close)) {
        (Some((before, _)), Some((_, after))) => format!("{before}{section}{after}"),
        _ => format!("{page}\n## {part}\n\n{section}\n"),
    }
}

/// Removes each paragraph, table, row and column whose text starts with one of `omitted`.
pub(super) fn abridge(report: &str, omitted: &[&str]) -> String {
    let is_kept = |text: &str| !omitted.iter().any(|start| text.starts_with(*start));
    let mut kept = String::new();
    for block in report.split("\n\n").filter(|block| is_kept(block)) {
        let head: Vec<&str> = block.lines().next().unwrap_or_default().split('|').collect();
        let is_shown = |column: usize| head.get(column).is_none_or(|title| is_kept(title.trim()));
        for line in block.lines().filter(|line| is_kept(line)) {
            let cells = line.split('|').enumerate().filter(|(column, _)| is_shown(*column));
            kept += &Vec::from_iter(cells.map(|(_, cell)| cell)).join("|");
            kept.push('\n');
        }
        kept.push('\n');
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_replaces_only_its_own_section() {
        let page = with_section("# speed\n", "reaction-100", "other") + "\nA method.\n";
        let page = with_section(&page, "reaction", "old") + "\nA limit.\n";
        assert!(page.contains("\nother\n") && page.contains("\nold\n"), "{page}");
        assert_eq!(with_section(&page, "reaction", "new\n"), page.replace("old", "new"));
    }

    #[test]
    fn paragraphs_rows_and_columns_are_omitted() {
        let report = "Note: a\nb\n\nTimes.\n\n| after | min | max |\n| kill | 1 | 2 |\n| leave | 3 | 4 |\n";
        let abridged = abridge(report, &["Note:", "| kill |", "min"]);
        assert_eq!(abridged, "Times.\n\n| after | max |\n| leave | 4 |\n\n");
    }
}
