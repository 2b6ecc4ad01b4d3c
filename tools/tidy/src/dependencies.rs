//! Checks the dependencies of each crate, inside and outside the workspace.
//!
//! A dev-dependency may be any external crate, and any workspace crate of a lower layer.

use toml::{Table, Value};

use crate::workspace::{Member, Violation, Workspace};

/// The allowed dependencies of one workspace crate.
#[derive(Debug)]
pub(crate) struct CrateRules {
    pub(crate) package: &'static str,
    /// Each dependency must have a lower layer.
    layer: u8,
    /// The workspace crates that it may use.
    internal: &'static [&'static str],
    /// The external crates that it may use.
    external: External,
}

#[derive(Debug)]
enum External {
    /// These and no others, for the crates of the lowest layer.
    Only(&'static [&'static str]),
    /// Anything that does not belong to a lower layer.
    Except(&'static [&'static str]),
}

/// QUIC and certificates are the transport's, the encoding and the actors' tables are the runtime's.
const OF_LOWER_LAYERS: &[&str] = &["quinn", "quinn-proto", "rcgen", "rmp-serde", "rmpv", "dashmap"];

/// The crates that `synod` is made of. Each may use those of lower layers.
const CORE: &[&str] = &[
    "synod-macros",
    "synod-protocols",
    "synod-transport",
    "synod-wire",
    "synod-telemetry",
    "synod-storage",
    "synod-actors",
    "synod-cluster",
    "synod-entities",
];

/// What belongs to the transport, or to the crates above `synod`.
const OUTSIDE_CORE: &[&str] = &["quinn", "quinn-proto", "rcgen", "rmpv", "actix-web", "clap"];

/// Has no code and only unifies features. Every crate may depend on it, and it on every external crate.
const FEATURES: &str = "synod-features";

/// All crates, from the lowest layer up.
pub(crate) const CRATES: &[CrateRules] = &[
    CrateRules { package: FEATURES, layer: 0, internal: &[], external: External::Except(&[]) },
    CrateRules {
        package: "synod-testkit",
        layer: 0,
        internal: &[],
        external: External::Only(&["rustix", "tokio"]),
    },
    CrateRules {
        package: "synod-protocols",
        layer: 0,
        internal: &[],
        external: External::Only(&[
            "serde",
            "bytes",
            "thiserror",
            "xxhash-rust",
            "sha2",
            "blake3",
            "ed25519-dalek",
        ]),
    },
    CrateRules {
        package: "synod-transport",
        layer: 0,
        internal: &[],
        external: External::Only(&[
            "bytes",
            "futures-util",
            "getrandom",
            "parking_lot",
            "quinn",
            "quinn-proto",
            "rcgen",
            "rustls",
            "rustls-webpki",
            "socket2",
            "thiserror",
            "time",
            "tokio",
            "tracing",
            "x509-parser",
        ]),
    },
    CrateRules {
        package: "synod-macros",
        layer: 0,
        internal: &[],
        external: External::Only(&["syn", "quote", "proc-macro2"]),
    },
    CrateRules { package: "synod-tidy", layer: 0, internal: &[], external: External::Only(&[]) },
    CrateRules { package: "synod-wire", layer: 1, internal: CORE, external: External::Except(OUTSIDE_CORE) },
    CrateRules {
        package: "synod-telemetry",
        layer: 2,
        internal: CORE,
        external: External::Except(OUTSIDE_CORE),
    },
    CrateRules {
        package: "synod-storage",
        layer: 3,
        internal: CORE,
        external: External::Except(OUTSIDE_CORE),
    },
    CrateRules {
        package: "synod-actors",
        layer: 4,
        internal: CORE,
        external: External::Except(OUTSIDE_CORE),
    },
    CrateRules {
        package: "synod-cluster",
        layer: 5,
        internal: CORE,
        external: External::Except(OUTSIDE_CORE),
    },
    CrateRules {
        package: "synod-entities",
        layer: 6,
        internal: CORE,
        external: External::Except(OUTSIDE_CORE),
    },
    CrateRules { package: "synod", layer: 7, internal: CORE, external: External::Except(OUTSIDE_CORE) },
    CrateRules {
        package: "synod-http",
        layer: 8,
        internal: &["synod", "synod-macros"],
        external: External::Except(OF_LOWER_LAYERS),
    },
    CrateRules {
        package: "synod-redis",
        layer: 9,
        internal: &["synod", "synod-macros", "synod-http"],
        external: External::Except(OF_LOWER_LAYERS),
    },
    CrateRules {
        package: "synod-commands",
        layer: 9,
        internal: &["synod", "synod-macros", "synod-http"],
        external: External::Except(OF_LOWER_LAYERS),
    },
    CrateRules {
        package: "synod-discovery",
        layer: 10,
        internal: &["synod", "synod-macros", "synod-http"],
        external: External::Except(OF_LOWER_LAYERS),
    },
    CrateRules {
        package: "synod-dashboard",
        layer: 11,
        internal: &["synod", "synod-macros", "synod-http"],
        external: External::Except(OF_LOWER_LAYERS),
    },
    CrateRules {
        package: "synod-app",
        layer: 12,
        internal: &[
            "synod",
            "synod-macros",
            "synod-http",
            "synod-discovery",
            "synod-dashboard",
            "synod-traces",
            "synod-redis",
            "synod-commands",
        ],
        external: External::Except(OF_LOWER_LAYERS),
    },
    CrateRules {
        package: "synod-traces",
        layer: 11,
        internal: &["synod"],
        external: External::Except(OF_LOWER_LAYERS),
    },
    CrateRules {
        package: "synod-proxy",
        layer: 13,
        internal: &["synod", "synod-macros", "synod-http", "synod-commands", "synod-app", "synod-discovery"],
        // It has rcgen, because the mesh's authority shares nothing with that of the links.
        external: External::Except(&["quinn", "quinn-proto", "rmp-serde", "rmpv", "dashmap"]),
    },
    CrateRules {
        package: "synod-store",
        layer: 14,
        internal: &["synod", "synod-macros", "synod-http", "synod-app"],
        external: External::Except(OF_LOWER_LAYERS),
    },
    CrateRules {
        package: "synod-bft",
        layer: 13,
        internal: &["synod", "synod-http", "synod-app"],
        external: External::Except(OF_LOWER_LAYERS),
    },
    CrateRules {
        package: "auction",
        layer: 15,
        internal: &["synod-app", "synod-proxy"],
        external: External::Except(OF_LOWER_LAYERS),
    },
    CrateRules {
        package: "chat",
        layer: 15,
        internal: &["synod-app", "synod-proxy"],
        external: External::Except(OF_LOWER_LAYERS),
    },
    CrateRules {
        package: "hello",
        layer: 15,
        internal: &["synod-app"],
        external: External::Except(OF_LOWER_LAYERS),
    },
    CrateRules {
        package: "shop",
        layer: 15,
        internal: &["synod-app", "synod-proxy"],
        external: External::Except(OF_LOWER_LAYERS),
    },
    CrateRules {
        package: "synod-tools",
        layer: 16,
        internal: &[
            "synod",
            "synod-http",
            "synod-app",
            "synod-commands",
            "synod-proxy",
            "synod-store",
            "synod-bft",
        ],
        external: External::Except(OF_LOWER_LAYERS),
    },
    CrateRules {
        package: "synod-cli",
        layer: 17,
        internal: &[
            "synod",
            "synod-http",
            "synod-app",
            "synod-commands",
            "synod-tools",
            "synod-redis",
            "synod-dashboard",
            "synod-proxy",
            "synod-store",
            "synod-bft",
        ],
        external: External::Except(OF_LOWER_LAYERS),
    },
    CrateRules {
        package: "synod-app-samples",
        layer: 15,
        internal: &["synod-app"],
        external: External::Except(OF_LOWER_LAYERS),
    },
    CrateRules {
        package: "synod-costs",
        layer: 15,
        internal: &["synod-app"],
        external: External::Except(OF_LOWER_LAYERS),
    },
    CrateRules {
        package: "guest",
        layer: 15,
        internal: &["synod-app"],
        external: External::Except(OF_LOWER_LAYERS),
    },
    CrateRules {
        package: "synod-samples",
        layer: 15,
        internal: &["synod", "synod-http", "synod-bft"],
        external: External::Except(OF_LOWER_LAYERS),
    },
    CrateRules {
        package: "synod-compatible",
        layer: 17,
        internal: &["synod", "synod-app"],
        external: External::Except(OF_LOWER_LAYERS),
    },
    CrateRules { package: "synod-tests", layer: 17, internal: &[], external: External::Only(&[]) },
    CrateRules { package: "synod-allocations", layer: 17, internal: &[], external: External::Only(&[]) },
    CrateRules { package: "synod-socket-tests", layer: 17, internal: &[], external: External::Only(&[]) },
];

/// Checks the manifest of every member.
pub(crate) fn check(workspace: &Workspace, found: &mut Vec<Violation>) {
    for member in &workspace.members {
        let path = format!("{}/Cargo.toml", member.folder);
        let Some(rules) = rules_of(&member.name) else {
            found.push(Violation::new(
                &path,
                1,
                "dependency",
                format!("there are no rules for the crate `{}`", member.name),
            ));
            continue;
        };
        for (section, dependencies) in sections(&member.manifest) {
            for (key, value) in dependencies {
                let package = package(key, value, &workspace.shared);
                if let Some(what) = refusal(rules, section, package) {
                    found.push(Violation::new(&path, line_of(member, key), "dependency", what));
                }
            }
        }
    }
}

fn rules_of(package: &str) -> Option<&'static CrateRules> {
    CRATES.iter().find(|rules| rules.package == package)
}

/// Why `rules` forbid `package` in `section`, if it does.
fn refusal(rules: &CrateRules, section: Section, package: &str) -> Option<String> {
    let ours = rules_of(package);
    match (section, ours) {
        _ if package == FEATURES => None,
        (Section::Build, None) if rules.package == FEATURES => None,
        // The examples in the API docs of its parts are written as a user writes them.
        (Section::Dev, Some(_)) if package == "synod" && rules.internal == CORE => None,
        (Section::Dev, Some(other)) if other.layer >= rules.layer => {
            Some(format!("{} is tested with {package}, which is not in a lower layer", rules.package))
        }
        (Section::Dev, _) => None,
        (Section::Build, _) => Some(format!("{} has a build dependency, {package}", rules.package)),
        (Section::Normal, Some(other)) if rules.internal.contains(&package) && other.layer < rules.layer => {
            None
        }
        (Section::Normal, Some(_)) => Some(format!("{} may not depend on {package}", rules.package)),
        (Section::Normal, None) => match &rules.external {
            External::Only(allowed) if allowed.contains(&package) => None,
            External::Only(allowed) => {
                Some(format!("{} may not use {package}, only {}", rules.package, allowed.join(", ")))
            }
            External::Except(banned) if banned.contains(&package) => {
                Some(format!("{} may not use {package}, which belongs to another layer", rules.package))
            }
            External::Except(_) => None,
        },
    }
}

#[derive(Clone, Copy, Debug)]
enum Section {
    Normal,
    Dev,
    Build,
}

/// Every dependency table of a manifest, those of `[target.…]` included.
fn sections(manifest: &Table) -> Vec<(Section, &Table)> {
    let targets = manifest.get("target").and_then(Value::as_table);
    let tables = targets.into_iter().flat_map(|t| t.values()).filter_map(Value::as_table);
    let kinds = [
        ("dependencies", Section::Normal),
        ("dev-dependencies", Section::Dev),
        ("build-dependencies", Section::Build),
    ];
    std::iter::once(manifest)
        .chain(tables)
        .flat_map(|table| kinds.map(|(name, section)| (section, table.get(name).and_then(Value::as_table))))
        .filter_map(|(section, table)| Some((section, table?)))
        .collect()
}

/// The package behind a key: a dependency may be renamed, here or in the workspace.
fn package<'a>(key: &'a str, value: &'a Value, shared: &'a Table) -> &'a str {
    let named = |value: &'a Value| value.get("package").and_then(Value::as_str);
    named(value).or_else(|| shared.get(key).and_then(named)).unwrap_or(key)
}

fn line_of(member: &Member, key: &str) -> usize {
    let starts = |line: &str| {
        let rest = line.trim_start().strip_prefix(key);
        rest.is_some_and(|rest| rest.starts_with(['.', ' ', '=']))
    };
    member.manifest_text.lines().position(starts).map_or(1, |index| index + 1)
}

#[cfg(test)]
mod tests {
    use crate::tree::Tree;
    use crate::workspace::Workspace;

    fn lines(package: &str, dependencies: &str) -> Vec<String> {
        let manifest = format!("[package]\nname = \"{package}\"\n{dependencies}");
        let tree = Tree::of(&[
            (
                "Cargo.toml",
                "[workspace]\nmembers = [\"a\"]\n[workspace.dependencies]\nclock = { package = \"tokio\", version = \"1\" }",
            ),
            ("a/Cargo.toml", &manifest),
        ]);
        let (workspace, mut found) = Workspace::parse(&tree);
        super::check(&workspace, &mut found);
        found.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_leaf_may_not_depend_on_another_leaf() {
        let found =
            lines("synod-protocols", "[dependencies]\nserde = \"1\"\nsynod-transport.workspace = true");
        assert_eq!(found, ["a/Cargo.toml:5: dependency: synod-protocols may not depend on synod-transport"]);
    }

    #[test]
    fn a_leaf_uses_only_what_its_rules_list_even_under_another_name() {
        let found = lines("synod-protocols", "[dependencies]\nclock.workspace = true");
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(
            found[0].starts_with("a/Cargo.toml:4: dependency: synod-protocols may not use tokio"),
            "{found:?}"
        );
        let found = lines("synod-transport", "[target.'cfg(unix)'.dependencies]\nactix = \"0.13\"");
        assert!(
            found[0].starts_with("a/Cargo.toml:4: dependency: synod-transport may not use actix"),
            "{found:?}"
        );
    }

    #[test]
    fn gateway_cli_and_samples_reach_the_leaves_through_the_runtime() {
        for package in ["synod-http", "synod-cli", "synod-samples"] {
            for leaf in ["synod-protocols", "synod-transport", "synod-macros", "quinn", "rmp-serde"] {
                let found = lines(package, &format!("[dependencies]\n{leaf} = \"1\""));
                // Libraries take `#[boxed]` directly, so that it is no part of the runtime's API.
                let is_allowed = (package, leaf) == ("synod-http", "synod-macros");
                assert_eq!(found.len(), usize::from(!is_allowed), "{package} with {leaf}: {found:?}");
            }
        }
        assert!(lines("synod-samples", "[dependencies]\nsynod = \"1\"\nsynod-http = \"1\"").is_empty());
        assert_eq!(lines("synod-http", "[dependencies]\nsynod-cli = \"1\"").len(), 1);
    }

    #[test]
    fn a_dev_dependency_points_down_and_may_be_any_outside_crate() {
        assert!(lines("synod-protocols", "[dev-dependencies]\nproptest = \"1\"").is_empty());
        assert!(lines("synod-http", "[dev-dependencies]\nsynod-transport = \"1\"").is_empty());
        assert_eq!(lines("synod-protocols", "[dev-dependencies]\nsynod = \"1\"").len(), 1);
        assert_eq!(lines("synod-protocols", "[build-dependencies]\ncc = \"1\"").len(), 1);
    }

    #[test]
    fn a_part_of_synod_uses_only_lower_parts() {
        assert!(lines("synod-cluster", "[dependencies]\nsynod-actors = \"1\"").is_empty());
        assert_eq!(lines("synod-actors", "[dependencies]\nsynod-cluster = \"1\"").len(), 1);
        assert_eq!(lines("synod-app", "[dependencies]\nsynod-cluster = \"1\"").len(), 1);
    }

    #[test]
    fn a_crate_without_rules_is_refused() {
        assert_eq!(
            lines("synod-extras", ""),
            ["a/Cargo.toml:1: dependency: there are no rules for the crate `synod-extras`"]
        );
    }
}
