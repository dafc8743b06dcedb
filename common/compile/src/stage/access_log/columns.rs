//! The columns of a format in CSV (RFC 4180).

/// The text of a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Column<'f> {
    Bare(&'f str),
    /// Between its quotes.
    Quoted(&'f str),
}

/// The columns of a format, if it is CSV: it has several, each in quotes, or without a blank or a quote in it.
///
/// Blanks beside commas are left out: readers take a quote for one only where the column begins.
pub(super) fn columns(format: &str) -> Option<Vec<Column<'_>>> {
    let (mut columns, mut rest) = (Vec::new(), format);
    loop {
        let (column, behind) = column(rest.trim())?;
        columns.push(column);
        match behind.trim_start().strip_prefix(',') {
            Some(next) => rest = next,
            None if behind.is_empty() => break,
            None => return None,
        }
    }
    (columns.len() > 1).then_some(columns)
}

/// The column that a text begins with, and what follows.
fn column(text: &str) -> Option<(Column<'_>, &str)> {
    let Some(quoted) = text.strip_prefix('"') else {
        let (bare, behind) = text.split_at(text.find(',').unwrap_or(text.len()));
        let bare = bare.trim_end();
        return (!bare.contains([' ', '"'])).then_some((Column::Bare(bare), behind));
    };
    let mut end = quoted.find('"')?;
    // Two of them are one of the text.
    while quoted[end + 1..].starts_with('"') {
        end += 2 + quoted[end + 2..].find('"')?;
    }
    Some((Column::Quoted(&quoted[..end]), &quoted[end + 1..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_between_commas_and_keep_those_in_quotes() {
        let expected = [Column::Bare("a"), Column::Quoted(r#"b, ""c"" d"#), Column::Bare(""), Column::Quoted("")];
        assert_eq!(columns(r#"a , "b, ""c"" d", ,"""#).unwrap(), expected);
    }

    #[test]
    fn other_texts_with_commas_are_no_csv() {
        for text in ["", "a", "\"a,b\"", "id a, status b", r#"a,"b" c"#, r#"a",b"#, r#"a,"b"#, r#"a "b,c" d"#] {
            assert_eq!(columns(text), None, "{text}");
        }
    }
}
