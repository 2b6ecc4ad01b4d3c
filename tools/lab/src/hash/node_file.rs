//! The file of nodes that `synod hash` reads: a name, a weight and a zone in each row.

use synod::protocols::shard::RingNode;

use crate::delimited::{Delimited, Record};
use crate::table::printable;
use crate::text::TextError;

/// Where the cells of a node stand in its row.
struct Columns {
    name: usize,
    weight: Option<usize>,
    zone: Option<usize>,
    count: usize,
}

/// The nodes of a file. Its first row may name the columns.
pub(crate) fn nodes(text: &str, given: Option<char>) -> Result<Vec<RingNode>, TextError> {
    let lines = text.lines().map(|line| if line.trim_start().starts_with('#') { "" } else { line });
    let text = lines.collect::<Vec<_>>().join("\n");
    let Delimited { delimiter, records } = Delimited::read(&text, given)?;
    let mut columns = Columns { name: 0, weight: Some(1), zone: Some(2), count: 3 };
    let (mut nodes, mut decimal_mark) = (Vec::new(), None);
    for (place, record) in records.iter().enumerate() {
        let fault = |reason| TextError { line: record.line, reason };
        let cells = cells(record, delimiter).map_err(fault)?;
        match Columns::of_header(&cells) {
            Some(header) if place == 0 => {
                header.check_unused(&cells).map_err(fault)?;
                columns = header;
            }
            Some(Columns { weight: Some(_), .. }) => {
                return Err(fault("this row names the columns: remove the lines above it".to_owned()));
            }
            Some(_) | None => nodes.push(columns.node(&cells, &mut decimal_mark).map_err(fault)?),
        }
    }
    if let (Some((last, others)), Some(record)) = (nodes.split_last(), records.last())
        && ["total", "sum"].iter().any(|word| last.name.eq_ignore_ascii_case(word))
        && !others.is_empty()
    {
        return Err(TextError {
            line: record.line,
            reason: "this row is a total and no node: remove it".to_owned(),
        });
    }
    Ok(nodes)
}

/// The cells of a row, without the empty ones at its end. Spaces separate those of a row without a delimiter.
fn cells<'a>(record: &'a Record, delimiter: char) -> Result<Vec<&'a str>, String> {
    let mut cells: Vec<&str> = match &record.fields[..] {
        [only] if !only.quoted && only.text.trim().contains([',', ';', '\t']) => {
            return Err(format!("other lines have {delimiter:?} between their fields: use it here too"));
        }
        [only] if !only.quoted => only.text.split_whitespace().collect(),
        fields => fields.iter().map(|field| field.text.trim()).collect(),
    };
    cells.iter_mut().for_each(|cell| *cell = cell.trim_matches('"'));
    while cells.last() == Some(&"") {
        cells.pop();
    }
    Ok(cells)
}

impl Columns {
    /// The columns that a row names, if it has the word name or weight.
    fn of_header(cells: &[&str]) -> Option<Self> {
        let find = |word: &str| cells.iter().position(|cell| cell.eq_ignore_ascii_case(word));
        let weight = find("weight");
        find("name").or(weight)?;
        let zone =
            find("zone").or((weight == Some(1) && cells.len() <= 3 && find("name") != Some(2)).then_some(2));
        let unnamed = || (0..).find(|&place| Some(place) != weight && Some(place) != zone);
        let name = find("name").or_else(|| find("node")).or_else(unnamed)?;
        Some(Self { name, weight, zone, count: cells.len().max(zone.map_or(0, |zone| zone + 1)) })
    }

    /// A column of another name may be the weight or zone that the header lacks.
    fn check_unused(&self, header: &[&str]) -> Result<(), String> {
        let used = [Some(self.name), self.weight, self.zone];
        match header.iter().enumerate().find(|(place, _)| !used.contains(&Some(*place))) {
            Some((_, name)) if used.contains(&None) => Err(format!(
                "the column {:?} is not known: call it weight or zone, or remove it",
                printable(name)
            )),
            Some(_) | None => Ok(()),
        }
    }

    fn node(&self, cells: &[&str], decimal_mark: &mut Option<char>) -> Result<RingNode, String> {
        if cells.len() > self.count {
            return Err(format!("a line is NAME [WEIGHT [ZONE]], and this one has {} fields", cells.len()));
        }
        let cell =
            |place: Option<usize>| place.and_then(|place| cells.get(place)).copied().unwrap_or_default();
        let (name, zone) = (cell(Some(self.name)).to_owned(), cell(self.zone).to_owned());
        if name.is_empty() {
            return Err("the name is missing".to_owned());
        }
        Ok(RingNode { name, weight: weight(cell(self.weight), decimal_mark)?, zone })
    }
}

/// A number with the decimal point or comma that the weights before it have. Default 1.
fn weight(text: &str, decimal_mark: &mut Option<char>) -> Result<f64, String> {
    if text.is_empty() {
        return Ok(1.0);
    }
    let shown = printable(text);
    let number =
        text.replacen(',', ".", 1).parse().map_err(|_| format!("the weight {shown:?} is no number"))?;
    let is_mixed = text
        .chars()
        .find(|mark| ['.', ','].contains(mark))
        .is_some_and(|mark| *decimal_mark.get_or_insert(mark) != mark);
    if is_mixed || text.split_once(',').is_some_and(|(whole, rest)| rest.len() == 3 && whole != "0") {
        return Err(format!(
            "the weight {shown:?} may have thousands or decimals: write all weights with a decimal point and no other mark"
        ));
    }
    Ok(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_reads_the_same_whatever_separates_its_fields() {
        let expected = vec![RingNode { name: "node-1".into(), weight: 1.5, zone: "eu".into() }];
        for text in [
            "node-1 1.5 eu",
            "# name; weight\nnode-1,1.5,eu",
            "node-1   1.5  eu",
            "Zone,Weight,Remark,Name\neu,1.5,new,node-1",
            "host weight rack\nnode-1 1.5 eu",
            "node-1,\"1,5\",eu,\n,,,\n",
            "sep=;\nname;weight;zone;\nnode-1;1,5;eu;\n",
        ] {
            assert_eq!(nodes(text, None).as_ref(), Ok(&expected), "{text}");
        }
        for (text, delimiter) in [("node-1; 1,5; eu", ';'), ("\"node-1\"\t1,5\teu", '\t')] {
            assert_eq!(nodes(text, Some(delimiter)).as_ref(), Ok(&expected), "{text}");
            assert!(nodes(text, None).is_err_and(|it| it.reason.contains("--delimiter")), "{text}");
        }
        let read = nodes("a,,\"eu;west\"\nb\nc 2", None).unwrap();
        assert_eq!((&*read[0].zone, read[1].weight, read[2].weight), ("eu;west", 1.0, 2.0));
        for bad in [
            "a b",
            "a 1 eu x",
            ",1",
            "sep=;\na;1,000",
            "sep=;\na;1,5\nb;1.000",
            "a,1\nTotal,1",
            "Nodes,\nname,weight\na,1",
            "a,1\nb;2",
            "a,1,eu;west",
            "name,capacity\na,4",
            "name,weight,region,notes\na,4,eu,new",
        ] {
            assert!(nodes(bad, None).is_err(), "{bad}");
        }
    }
}
