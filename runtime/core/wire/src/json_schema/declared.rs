//! Reads serde's attributes in a declaration, for one direction.

use serde_json::Value;

use crate::fingerprint::json_type::{JsonType, JsonTypeFn};

/// Which of a type's two forms a schema describes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum JsonDirection {
    Request,
    Answer,
}

/// A type, a variant or a field.
#[derive(Clone, Copy)]
pub(super) struct DeclaredItem<'a> {
    pub(super) item: &'a Value,
    pub(super) members: &'static [JsonTypeFn],
    pub(super) direction: JsonDirection,
}

impl<'a> DeclaredItem<'a> {
    pub(super) fn has(self, key: &str) -> bool {
        self.item.get(key).is_some()
    }

    pub(super) fn text(self, key: &str) -> Option<&'a str> {
        let side = self.direction.choose("deserialize", "serialize");
        self.item.get(key).or_else(|| self.item.get(format!("{key}.{side}")))?.as_str()
    }

    /// The other names under which serde reads it.
    pub(super) fn aliases(self) -> impl Iterator<Item = &'a str> {
        let keys = self.item.as_object().filter(|_| self.direction == JsonDirection::Request);
        keys.into_iter().flatten().filter_map(|(key, _)| key.strip_prefix("alias."))
    }

    /// Its `fields` or `variants` that travel.
    pub(super) fn parts(self, key: &str) -> Vec<Self> {
        let skip = self.direction.choose("skip_deserializing", "skip_serializing");
        let all = self.item[key].as_array().into_iter().flatten().map(|item| Self { item, ..self });
        all.filter(|it| !it.has("skip") && !it.has(skip)).collect()
    }

    /// The type of a field, or the one into which serde converts a type.
    pub(super) fn json_type(self) -> JsonType {
        let keys = self.direction.choose(&["type", "from", "try_from"][..], &["type", "into"]);
        let position = keys.iter().find_map(|key| self.item[*key].as_u64());
        position.map_or(JsonType::Any, |position| self.members[position as usize]())
    }

    /// Whether a field of `owner` is in every value.
    pub(super) fn is_required(self, owner: Self) -> bool {
        let is_option = matches!(self.json_type(), JsonType::Option(_))
            || (self.has("option") && !self.has("with") && !self.has("deserialize_with"));
        let has_default = is_option || self.has("default") || owner.has("default");
        !self.direction.choose(has_default, self.has("skip_serializing_if"))
    }

    /// `rule` is the value of `rename_all`.
    pub(super) fn field_name(self, rule: Option<&str>) -> String {
        let name = self.text("name").unwrap_or_default();
        let pascal: String = name.split('_').map(|it| with_first(it, str::make_ascii_uppercase)).collect();
        self.renamed(rule, name, &pascal)
    }

    pub(super) fn variant_name(self, rule: Option<&str>) -> String {
        let (name, mut snake) = (self.text("name").unwrap_or_default(), String::new());
        for letter in name.chars() {
            snake.extend((letter.is_uppercase() && !snake.is_empty()).then_some('_'));
            snake.push(letter.to_ascii_lowercase());
        }
        self.renamed(rule, &snake, name)
    }

    fn renamed(self, rule: Option<&str>, snake: &str, pascal: &str) -> String {
        let name = self.text("name").unwrap_or_default();
        match (self.text("rename"), rule.unwrap_or_default()) {
            (Some(own), _) => own.to_owned(),
            (_, "lowercase") => name.to_ascii_lowercase(),
            (_, "UPPERCASE") => name.to_ascii_uppercase(),
            (_, "PascalCase") => pascal.to_owned(),
            (_, "camelCase") => with_first(pascal, str::make_ascii_lowercase),
            (_, "snake_case") => snake.to_owned(),
            (_, "SCREAMING_SNAKE_CASE") => snake.to_ascii_uppercase(),
            (_, "kebab-case") => snake.replace('_', "-"),
            (_, "SCREAMING-KEBAB-CASE") => snake.to_ascii_uppercase().replace('_', "-"),
            _ => name.to_owned(),
        }
    }
}

impl JsonDirection {
    pub(super) fn choose<T>(self, request: T, answer: T) -> T {
        match self {
            Self::Request => request,
            Self::Answer => answer,
        }
    }
}

fn with_first(word: &str, change: fn(&mut str)) -> String {
    let mut word = word.to_owned();
    if let Some(first) = word.get_mut(..1) {
        change(first);
    }
    word
}
