//! Pads the cells of Markdown tables, so that their columns line up in a terminal.

/// Returns `text` with each whole table aligned.
pub(crate) fn tables(text: &str) -> String {
    let lines = Vec::from_iter(text.split_inclusive('\n'));
    let mut aligned = String::new();
    for block in lines.chunk_by(|a, b| a.starts_with('|') && b.starts_with('|')) {
        match block {
            [_, rule, _, ..] if rule.starts_with("| ---") => aligned += &table(block),
            _ => aligned += &block.concat(),
        }
    }
    aligned
}

fn table(lines: &[&str]) -> String {
    let mut widths = Vec::new();
    for line in lines {
        for (column, cell) in cells(line).enumerate() {
            if column == widths.len() {
                widths.push(0);
            }
            widths[column] = cell.chars().count().max(widths[column]);
        }
    }
    let mut text = String::new();
    for (row, line) in lines.iter().enumerate() {
        let is_rule = row == 1;
        for (cell, &width) in cells(line).zip(&widths) {
            text += &if is_rule { format!("| {cell:-<width$} ") } else { format!("| {cell:width$} ") };
        }
        text += "|\n";
    }
    text
}

fn cells(line: &str) -> impl Iterator<Item = &str> {
    line.trim_end().split_terminator('|').skip(1).map(str::trim)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_line_up_and_prose_stays() {
        let text = "a | b\n\n|  | UDP |\n| --- | --- |\n| a kill | – |\n\nEnd.";
        assert_eq!(tables(text), "a | b\n\n|        | UDP |\n| ------ | --- |\n| a kill | –   |\n\nEnd.");
    }
}
