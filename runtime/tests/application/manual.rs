//! The pages on attributes, workflows, idempotency keys and testing quote these tests.

#[test]
fn each_excerpt_stands_in_a_test() {
    let flat = |text: &str| text.lines().map(str::trim).collect::<Vec<_>>().join("\n");
    let sources = [
        include_str!("actors.rs"),
        include_str!("entities.rs"),
        include_str!("kit.rs"),
        include_str!("shop.rs"),
        include_str!("versions.rs"),
        include_str!("workflows.rs"),
    ];
    let sources = flat(&sources.concat());
    for name in ["attributes", "idempotency", "testing-applications", "workflows"] {
        let path = format!("{}/../docs/guide/{name}.md", env!("CARGO_MANIFEST_DIR"));
        let page = std::fs::read_to_string(path).unwrap();
        let blocks: Vec<_> =
            page.split("```rust\n").skip(1).map(|rest| rest.split_once("```").unwrap().0).collect();
        assert!(!blocks.is_empty());
        for excerpt in blocks.iter().flat_map(|block| block.split("// …\n")) {
            assert!(sources.contains(flat(excerpt).trim()), "in no test:\n{excerpt}");
        }
    }
}
