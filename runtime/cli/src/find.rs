//! `synod entities find`: queries an index.

use std::num::NonZeroUsize;

use clap::Args;
use serde_json::Value;
use synod::services::entities::{IndexCursor, IndexEntry, IndexPage};

use crate::client::Path;
use crate::failure::Failure;
use crate::output::{Form, note, print, print_json};
use crate::pools::PoolClient;
use crate::table::printable;

/// Maximum number of entries that a node gives at a time.
const PAGE_MAX: usize = 1000;

#[derive(Args, Debug)]
pub(crate) struct FindArguments {
    /// Name of the kind.
    kind: String,
    /// Name of the index.
    index: String,
    /// The key or its first parts: the text of one part, or a JSON array such as '["ann", 7]'. Default: all keys.
    #[arg(allow_negative_numbers = true)]
    prefix: Option<String>,
    /// The placement key, for a placed index.
    #[arg(long, value_name = "KEY", allow_hyphen_values = true)]
    within: Option<String>,
    /// The part after the prefix starts with this text.
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    starts_with: Option<String>,
    /// The parts after the prefix are at least these.
    #[arg(long, value_name = "KEY", allow_hyphen_values = true)]
    from: Option<String>,
    /// The parts after the prefix are at most these.
    #[arg(long, value_name = "KEY", allow_hyphen_values = true)]
    to: Option<String>,
    /// The parts after the prefix are less than these.
    #[arg(long, value_name = "KEY", allow_hyphen_values = true, conflicts_with = "to")]
    below: Option<String>,
    /// Begin with the greatest key.
    #[arg(long)]
    descending: bool,
    /// Accept any order, as for a key with an enum whose variants are not declared alphabetically.
    #[arg(long, conflicts_with = "descending")]
    any_order: bool,
    /// List the entries even if the index leaves out an entity.
    #[arg(long)]
    allow_partial: bool,
    /// Stop after this many entries. Default: list all.
    #[arg(long, value_name = "N")]
    limit: Option<NonZeroUsize>,
    /// Continue at the cursor that an earlier listing gave.
    #[arg(long, value_name = "CURSOR")]
    after: Option<IndexCursor>,
}

impl FindArguments {
    pub(crate) fn run(mut self, client: &PoolClient<'_>) -> Result<(), Failure> {
        let mut left = self.limit.map_or(usize::MAX, NonZeroUsize::get);
        let line =
            |it: &IndexEntry<Value>| format!("{}\t{}\n", printable(&it.id), printable(&it.key.to_string()));
        while left > 0 {
            let page: IndexPage<Value> = client.read(self.path().with("limit", left.min(PAGE_MAX)))?;
            match client.form {
                Form::People => print(page.entries.iter().map(line).collect::<String>())?,
                Form::Programs => print_json(&page)?,
            }
            left = if page.next.is_some() { left.saturating_sub(page.entries.len()) } else { 0 };
            self.after = page.next;
            if left == 0 && page.is_partial {
                note("The index leaves out some entities: see `synod status`");
            }
        }
        if let (Some(next), Form::People) = (self.after, client.form) {
            note(format!("There are more entries. To continue, add --after {next}"));
        }
        Ok(())
    }

    fn path(&self) -> Path {
        let path = Path::new("/admin/entities/index").with("kind", &self.kind).with("index", &self.index);
        let after = self.after.as_ref().map(IndexCursor::to_string);
        let parameters = [
            ("within", self.within.as_deref()),
            ("prefix", self.prefix.as_deref()),
            ("starts_with", self.starts_with.as_deref()),
            ("from", self.from.as_deref()),
            ("to", self.to.as_deref()),
            ("below", self.below.as_deref()),
            ("order", self.descending.then_some("desc").or(self.any_order.then_some("any"))),
            ("allow_partial", self.allow_partial.then_some("true")),
            ("after", after.as_deref()),
        ];
        let given = parameters.into_iter().filter_map(|(name, text)| Some((name, text?)));
        given.fold(path, |path, (name, text)| path.with(name, text))
    }
}
