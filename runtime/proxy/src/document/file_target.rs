//! The keys of a target that serves static files.

use crate::document::error::{Checked, read};
use crate::document::syntax::{TargetSyntax, Text};
use crate::document::template::{Template, TemplateScope};

#[derive(Debug)]
pub(crate) struct FileTarget {
    pub(crate) name: Template,
    /// The file for a page that does not exist.
    pub(crate) fallback: Option<String>,
}

impl FileTarget {
    pub(super) fn read(name: &Text, syntax: &TargetSyntax, scope: TemplateScope<'_>) -> Checked<Self> {
        let rule = "fallback is the name of one file, such as \"index.html\"";
        let constant =
            |text: &String| Template::parse(text, scope)?.constant().ok_or_else(|| rule.to_owned());
        Ok(Self {
            name: read(name, |it| Template::parse(it, scope))?,
            fallback: syntax.fallback.as_ref().map(|it| read(it, constant)).transpose()?,
        })
    }
}
