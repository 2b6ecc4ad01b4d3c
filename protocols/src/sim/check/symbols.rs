//! Values of a history as small numbers, and texts as nodes of a trie, so that equal ones are found equal at once.

use std::collections::BTreeMap;
use std::fmt;

/// A value that clients read and write.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Value {
    /// No value.
    Nil,
    /// A whole number.
    Integer(i64),
    /// Text.
    Text(String),
    /// Anything else, as it is written; equal when written equally.
    Other(String),
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nil => f.write_str("nil"),
            Self::Integer(number) => write!(f, "{number}"),
            Self::Text(text) => write!(f, "{text:?}"),
            Self::Other(text) => f.write_str(text),
        }
    }
}

/// A value's number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Symbol(pub(crate) u32);

impl Symbol {
    /// The number of [`Value::Nil`].
    pub(crate) const NIL: Self = Self(0);
    /// The number of all values that perhaps were written and of which nobody speaks any more: one is as good as another.
    pub(crate) const UNSPOKEN: Self = Self(1);
}

/// The values of a history, numbered.
#[derive(Debug)]
pub(crate) struct Symbols {
    numbers: BTreeMap<Value, Symbol>,
    values: Vec<Value>,
}

impl Symbols {
    /// Nil, and the one that stands for many, which no value of a history is equal to.
    pub(crate) fn new() -> Self {
        let unspoken = Value::Other("whatever nobody reads".to_owned());
        Self { numbers: BTreeMap::from([(Value::Nil, Symbol::NIL)]), values: vec![Value::Nil, unspoken] }
    }

    /// The number of a value; a value without one gets the next.
    pub(crate) fn number(&mut self, value: &Value) -> Symbol {
        if let Some(&symbol) = self.numbers.get(value) {
            return symbol;
        }
        let symbol = Symbol(u32::try_from(self.values.len()).expect("a history has fewer than 2^32 values"));
        self.numbers.insert(value.clone(), symbol);
        self.values.push(value.clone());
        symbol
    }

    /// The numbers of values that ascend, found in one walk; a value without one comes back.
    pub(crate) fn known<'a>(
        &self,
        ascending: impl Iterator<Item = &'a Value>,
    ) -> impl Iterator<Item = Result<Symbol, &'a Value>> {
        let mut numbers = self.numbers.iter().peekable();
        ascending.map(move |value| {
            while numbers.next_if(|(known, _)| *known < value).is_some() {}
            let found = numbers.peek().filter(|(known, _)| *known == value);
            found.map(|(_, symbol)| **symbol).ok_or(value)
        })
    }

    /// The value of a number given out here.
    pub(crate) fn value(&self, symbol: Symbol) -> &Value {
        &self.values[symbol.0 as usize]
    }

    /// How many there are.
    pub(crate) fn len(&self) -> usize {
        self.values.len()
    }
}

/// A text, as the last node of its path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Text(u32);

/// A text but the empty one: the text before its last byte, and that byte.
#[derive(Clone, Copy, Debug)]
struct TrieNode {
    above: Text,
    byte: u8,
    length: u32,
    /// A beginning of it much farther up, so that any beginning is found in few leaps.
    leap: Text,
}

/// Texts that share their beginnings.
#[derive(Debug)]
pub(crate) struct Texts {
    /// From a node by a byte to the next; the root is 0 and node n + 1 was the n-th made.
    next: BTreeMap<(Text, u8), Text>,
    nodes: Vec<TrieNode>,
    /// The whole text that was asked for last, with the node of each byte: the next one mostly begins like it.
    last: Vec<(u8, Text)>,
}

impl Texts {
    /// A byte that is in no text, for the one that stands for all that nobody reads.
    const NOWHERE: u8 = u8::MAX;

    /// The empty text, and the unread one.
    pub(crate) fn new() -> Self {
        let mut texts = Self { next: BTreeMap::new(), nodes: Vec::new(), last: Vec::new() };
        texts.child(Self::EMPTY, Self::NOWHERE);
        texts
    }

    /// The text that stands for all that are replaced before anybody reads them.
    pub(crate) fn unread(&self) -> Text {
        self.next[&(Self::EMPTY, Self::NOWHERE)]
    }

    /// The empty text.
    pub(crate) const EMPTY: Text = Text(0);

    /// A text with more behind it.
    pub(crate) fn append(&mut self, text: Text, more: &str) -> Text {
        more.bytes().fold(text, |at, byte| self.child(at, byte))
    }

    /// A text from its first byte on.
    pub(crate) fn whole(&mut self, text: &str) -> Text {
        let shared =
            self.last.iter().zip(text.bytes()).take_while(|((known, _), byte)| known == byte).count();
        self.last.truncate(shared);
        for byte in text.bytes().skip(shared) {
            let at = self.last.last().map_or(Self::EMPTY, |(_, text)| *text);
            let next = self.child(at, byte);
            self.last.push((byte, next));
        }
        self.last.last().map_or(Self::EMPTY, |(_, text)| *text)
    }

    /// Whether a text begins with another one.
    pub(crate) fn begins(&self, text: Text, beginning: Text) -> bool {
        let length = self.length(beginning);
        let mut at = text;
        while at != Self::EMPTY && self.length(at) > length {
            let node = self.node(at);
            at = if self.length(node.leap) >= length { node.leap } else { node.above };
        }
        at == beginning
    }

    fn child(&mut self, above: Text, byte: u8) -> Text {
        if let Some(&text) = self.next.get(&(above, byte)) {
            return text;
        }
        let node = TrieNode { above, byte, length: self.length(above) + 1, leap: self.leap(above) };
        self.nodes.push(node);
        let number = u32::try_from(self.nodes.len()).expect("texts of a history have fewer than 2^32 bytes");
        self.next.insert((above, byte), Text(number));
        Text(number)
    }

    /// Where a text with one more byte leaps to: as far again as the text above and its own leap, when those are equally far.
    fn leap(&self, above: Text) -> Text {
        if above == Self::EMPTY {
            return above;
        }
        let first = self.node(above).leap;
        let second = if first == Self::EMPTY { first } else { self.node(first).leap };
        let even = self.length(above) - self.length(first) == self.length(first) - self.length(second);
        if even { second } else { above }
    }

    fn length(&self, text: Text) -> u32 {
        if text == Self::EMPTY { 0 } else { self.node(text).length }
    }

    fn node(&self, text: Text) -> &TrieNode {
        &self.nodes[text.0 as usize - 1]
    }

    /// A text's words.
    pub(crate) fn spell(&self, text: Text) -> String {
        let mut bytes = Vec::new();
        let mut at = text;
        while at != Self::EMPTY {
            let node = self.node(at);
            bytes.push(node.byte);
            at = node.above;
        }
        bytes.reverse();
        if bytes.first() == Some(&Self::NOWHERE) {
            return "whatever nobody reads".to_owned();
        }
        String::from_utf8(bytes).expect("texts are put together from whole texts")
    }

    /// About how many bytes they take.
    pub(crate) fn bytes(&self) -> usize {
        self.nodes.len() * 48
    }
}
