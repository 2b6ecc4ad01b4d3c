//! The names that the structs and enums of a type accept, as serde passes them to the deserializer.

use crate::encoding::tokens::Tokens;

/// One struct or enum in a value that was read.
#[derive(Clone, Copy)]
pub struct Declaration {
    /// Where its bytes begin in memory.
    pub(crate) address: usize,
    /// Its fields or variants, with their aliases.
    pub names: &'static [&'static str],
    pub(crate) is_enum: bool,
}

/// Collects declarations in the order of their addresses. An ordinary decode has no list.
pub(crate) struct DeclarationSink<'a>(pub(crate) Option<&'a mut Vec<Declaration>>);

impl DeclarationSink<'_> {
    #[inline]
    pub(crate) fn add_struct(&mut self, at: &Tokens<'_>, fields: &'static [&'static str]) {
        if let Some(all) = &mut self.0 {
            add(all, at, fields);
        }
    }

    #[inline]
    pub(crate) fn add_enum(&mut self, at: &Tokens<'_>, variants: &'static [&'static str]) {
        if let Some(all) = &mut self.0 {
            add(all, at, variants).is_enum = true;
        }
    }
}

#[cold]
fn add<'a>(
    all: &'a mut Vec<Declaration>,
    at: &Tokens<'_>,
    names: &'static [&'static str],
) -> &'a mut Declaration {
    all.push(Declaration { address: at.address(), names, is_enum: false });
    all.last_mut().expect("one was just added")
}
