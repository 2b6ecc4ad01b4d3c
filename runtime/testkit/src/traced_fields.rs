//! Counts the traced fields in a schema file.

use std::path::Path;

/// Prints how many stored fields of these kinds are traced. A field is a part without further parts.
///
/// # Panics
/// Below 90 %, or if the file has no field of one of the kinds.
pub fn assert_mostly_traced(program: &str, kinds: &[&str], schema_file: &Path) {
    let schema = std::fs::read_to_string(schema_file).expect("the schema is written");
    let mut fields = Vec::new();
    for kind in kinds {
        let own = fields_of(kind, &schema);
        assert!(!own.is_empty(), "{program} stores no field of {kind}:\n{schema}");
        fields.extend(own);
    }
    let all = fields.len();
    fields.retain(|field| field.contains(": unchecked"));
    let traced = all - fields.len();
    println!("{program}: {traced} of {all} stored fields are traced ({} %)", 100 * traced / all);
    assert!(10 * traced >= 9 * all, "{program} has too many unchecked fields: {fields:?}");
}

fn fields_of<'a>(kind: &str, schema: &'a str) -> Vec<&'a str> {
    let indent = |line: &str| line.len() - line.trim_start().len();
    let head = format!("{kind}: ");
    let below = schema.lines().skip_while(|line| !line.starts_with(&head)).skip(1);
    let lines = Vec::from_iter(below.take_while(|line| line.starts_with(' ')).chain([""]));
    let leaves =
        lines.windows(2).filter(|pair| indent(pair[1]) <= indent(pair[0])).map(|pair| pair[0].trim());
    // Removed names, and variants and messages without content, hold no value.
    leaves
        .filter(|line| ![": name", ": empty", ": ignored"].iter().any(|form| line.ends_with(*form)))
        .collect()
}
