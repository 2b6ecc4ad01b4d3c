//! Mistakes in a block, and the errors that name their cure.

use crate::block::expansion::try_expand;
use crate::block::options::Target;

fn expanded(target: Target, options: &str, item: &str) -> Result<String, String> {
    let expanded = try_expand(target, options.parse().unwrap(), item.parse().unwrap());
    expanded.map(|tokens| tokens.to_string()).map_err(|error| error.to_string())
}

#[track_caller]
fn assert_cure(target: Target, options: &str, item: &str, cure: &str) {
    let error = match expanded(target, options, item) {
        Ok(code) => code.split_once("compile_error").expect(item).1.to_owned(),
        Err(error) => error,
    };
    assert!(error.contains(cure), "{item}: {error}");
}

#[test]
fn a_method_that_cannot_be_a_message_names_the_cure() {
    for (target, method, cure) in [
        (Target::Entity, "pub fn add(&mut self) {}", "call `entity.persist(event)`"),
        (Target::Entity, "pub fn new() -> u8 {}", "take `&self` or `entity: &mut Live<Self>` first"),
        (Target::Entity, "pub fn add(self) {}", "take `&self` or `entity: &mut Live<Self>` first"),
        (Target::Entity, "pub async fn add(&self) {}", "`send` a message"),
        (Target::Entity, "pub fn add(w: Workflow<Self>) {}", "write `async`"),
        (Target::Entity, "pub async fn add(w: Workflow<Self>) -> u8 {}", "`Result<T, StepError>`"),
        (Target::Entity, "pub fn add(&self) -> ResponseFuture<u8> {}", "`send` a message"),
        (Target::Entity, "pub fn add(&self, name: &str) {}", "such as `String`"),
        (Target::Entity, "pub fn add(&self) -> Option<(u8, &str)> {}", "such as `String`"),
        (Target::Entity, "pub fn add(&self) -> Self {}", "write the name of the type"),
        (Target::Entity, "pub fn add<T>(&self, value: T) {}", "with concrete types"),
        (Target::Entity, "pub fn add(&self, name: impl Into<String>) {}", "write a concrete type"),
        (Target::Entity, "pub fn add(&self, (a, b): (u8, u8)) {}", "give the parameter a name"),
        (Target::Entity, "pub fn add(&self) -> Option<Streaming<u8>> {}", "return a page"),
        (Target::Entity, "pub fn add(&self, all: Streaming<u8>) {}", "return a page"),
        (Target::Entity, "pub fn api(&self) {}", "rename this method"),
        (Target::Entity, "#[cfg(test)] pub fn add(&self) {}", "move `#[cfg]` into the body"),
        (Target::Entity, "#[wire(name = \"a\")] pub fn add(&self) {}", "write `id = "),
        (Target::Entity, "fn add(&self) {}", "write `pub` before"),
        (Target::Entity, "fn apply(&mut self) {} pub fn add(&self) {}", "write `fn apply(&mut self, event"),
        (Target::Entity, "#[index] fn by(&self, n: u8) -> u8 {}", "takes only `&self`"),
        (Target::Entity, "#[index] fn by(&self) -> &str {}", "such as `String`"),
        (Target::Entity, "#[index] fn by(&self) -> Vec<u8> {}", "one key of bytes"),
        (Target::Entity, "#[index(unique)] fn by(&self) -> u8 {}", "version = 2"),
        (Target::Entity, "#[unique] fn name(&self) -> String {}", "stored under that name"),
        (
            Target::Entity,
            "pub fn add(&self, #[caller] a: Principal, #[caller] b: Principal) {}",
            "has one caller",
        ),
        (Target::Entity, "pub fn add(&self, #[caller] #[serde(default)] a: Principal) {}", "without other"),
        (Target::Entity, "pub fn add(&self, #[caller] a: String) {}", "caller: Principal"),
        (Target::Actor, "pub fn add(&self, #[caller] a: Principal) {}", "only an entity"),
        (Target::Actor, "pub async fn add(&self, c: &mut Context<Self>) {}", "has no context"),
        (Target::Actor, "pub async fn add(&self) -> ResponseFuture<u8> {}", "remove `async`"),
        (Target::Actor, "pub fn new() -> u8 {}", "to another `impl` block"),
    ] {
        assert_cure(target, "\"cart\"", &format!("impl Cart {{ {method} }}"), cure);
    }
}

#[test]
fn a_misplaced_attribute_or_option_names_the_cure() {
    let block = "impl Cart { pub fn add(&self) {} }";
    for (options, item, cure) in [
        ("", block, "write the kind, as in"),
        ("\"cart\", clients, gateway", block, "not both"),
        (
            "\"cart\", clients",
            "impl Cart { pub fn add(&self, #[caller] a: Principal) {} }",
            "write `gateway`",
        ),
        ("cart", block, "write the kind in quotes"),
        ("\"a/b\"", block, "write 1 to 63 letters"),
        ("\"a@\"", block, "write 1 to 63 letters"),
        ("\"a@b@c\"", block, "write 1 to 63 letters"),
        ("", "impl Cart for Basket { #[index(version = 2)] fn by(&self) -> u8 {} }", "move the version"),
        ("\"\"", block, "write 1 to 63 letters"),
        ("\"cart\", mailbox = 3", block, "then `clients`"),
        ("\"cart\"", "struct Cart;", "move the attribute to the `impl` block"),
        ("\"cart\"", "impl<T> Cart<T> {}", "remove the generic parameters"),
        ("\"cart\"", "impl shop::Cart {}", "import the type"),
        ("\"cart\"", "impl Cart for Basket {}", "move this to the attribute of the trait"),
        ("", "impl Cart for Basket { #[wire(id = \"a\")] fn add(&self) {} }", "move the id"),
        ("", "impl Cart for Basket { fn add(&self, #[serde(default)] n: u8) {} }", "parameter in the trait"),
        ("\"cart\", clients", "trait Cart {}", "move this to the attribute of the `impl` block"),
        ("\"cart\"", "trait Cart { fn add(&self) {} }", "move this to the `impl` block"),
        ("\"cart\"", "trait Cart { type Event; }", "move this out of the trait"),
    ] {
        assert_cure(Target::Entity, options, item, cure);
    }
    assert_cure(Target::Actor, "", block, "write the name of the interface");
    assert_cure(Target::Actor, "\"cart\", mailboxes = 3", block, "`mailbox = …`");
}

#[test]
fn ids_and_fields_follow_the_names_in_the_signature() {
    let block = "impl Cart { pub fn add_item(&self, _type: u8, mut n: u8) {} fn helper(&self) {} }";
    let code = expanded(Target::Entity, "\"cart\"", block).unwrap();
    assert!(code.contains("id = \"cart.AddItem\""), "{code}");
    assert!(code.contains("struct CartAddItem { pub r#type : u8 , pub n : u8 }"), "{code}");
    assert!(!code.contains("CartHelper"), "{code}");
}

#[test]
fn a_rejected_method_gives_one_error_and_leaves_the_other_items() {
    let block = "impl Cart { pub fn add(&self) {} pub fn copy(&self, #[serde(default)] n: u8) -> Self {} }";
    let code = expanded(Target::Entity, "\"cart\"", block).unwrap();
    assert_eq!(code.matches("compile_error").count(), 1, "{code}");
    for item in ["struct CartAdd", "struct CartRef", "HostedEntity for Cart", "-> CartCopy"] {
        assert!(code.contains(item), "{item}: {code}");
    }
    assert!(!code.contains("serde (default)"), "{code}");
}

#[test]
fn a_constant_counts_as_a_collection_only_if_its_name_holds_outside_its_method() {
    for (body, found) in [
        ("ROWS.get(it, 1); assert!(ROWS.range(..).first(it).is_some());", 1),
        ("crate::tables::ROWS.clear(it); Self::ROWS.clear(it); Cart::ROWS.clear(it);", 3),
        ("rows.get(it); it.ROWS.get(it); ROWS.len(); Other::ROWS.get(it); <T as U>::ROWS.get(it);", 0),
        ("const ROWS: Rows = rows(); ROWS.clear(it);", 0),
        ("use crate::tables; tables::ROWS.clear(it);", 0),
        ("use tables::*; ROWS.clear(it);", 0),
        ("#[cfg(test)] ROWS.clear(it);", 0),
        ("PRICES.get(1);", 0),
        ("tables!(); ROWS.clear(it);", 0),
        ("use crate::Tables; Self::ROWS.clear(it);", 0),
        ("return ::tables::ROWS.clear(it);", 0),
    ] {
        let block = format!("impl Cart {{ pub fn add(it: &mut Live<Self>) {{ {body} }} }}");
        let code = expanded(Target::Entity, "\"cart\"", &block).unwrap();
        assert_eq!(code.matches("CollectionProbe").count(), found, "{body}");
    }
}

#[test]
fn a_block_that_passes_its_entity_on_may_use_any_collection() {
    for (body, is_complete) in [
        ("ROWS.put(it, it.count, it.id()); ROWS.range(..).page(it, 1);", true),
        ("it.this().add().send(it); Self::add(it);", true),
        ("flow.change(step(1), move |cart| ROWS.clear(cart));", true),
        ("flow.change(step(1), |cart| helper(cart));", false),
        ("flow.change(step(1), helper);", false),
        ("helper(it);", false),
        ("Self::helper(it);", false),
        ("it.helper();", false),
        ("helper!(it);", false),
        ("let other = it;", false),
        ("rows().range(..).first(it);", false),
        ("use tables::*; ROWS.clear(it);", false),
    ] {
        let block = format!("impl Cart {{ pub fn add(it: &mut Live<Self>) {{ {body} }} }}");
        let code = expanded(Target::Entity, "\"cart\"", &block).unwrap();
        let list = code.split_once("WithoutCollection").unwrap().1.split_once(']').unwrap().0;
        assert_eq!(!list.contains("None"), is_complete, "{body}");
    }
}
