#!/usr/bin/env bash
# Builds the shop and the template outside the checkout, as users would. Runs each on three processes, and the template's test.
# Then the template resolves its own versions. If they differ from our lock file, it is built and run again.
#
#   .ci/checks/outside_build.sh SYNOD         with synod from its packaged crates, which hold the working tree
#   .ci/checks/outside_build.sh SYNOD git     with synod from a git URL, which gives the last commit
#
# SYNOD is a built command `synod`, which is run against the shop's nodes. The build uses CARGO_TARGET_DIR (default: target),
# so only synod's own crates are compiled again.
set -euo pipefail

if [[ $# -eq 0 || $# -gt 2 || ! ${2:-packages} =~ ^(packages|git)$ ]]; then
    echo "usage: .ci/checks/outside_build.sh SYNOD [packages|git]" >&2
    exit 2
fi
SYNOD=$(realpath "$1")
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
CARGO_TARGET_DIR=$(realpath -m "${CARGO_TARGET_DIR:-target}")
WORK=$(mktemp -d)
readonly SYNOD WORK SOURCE=${2:-packages} ROOT=$PWD
export CARGO_TARGET_DIR CARGO_INCREMENTAL=0

trap 'rm -rf "$WORK"' EXIT

fail() {
    echo "outside: $*" >&2
    exit 1
}

# Builds both applications as one workspace, so that synod is compiled once. Its lock file and its profile are those of our tests,
# so that the target directory has the foreign packages already. The crates of synod are compiled without optimisation.
build() {
    cp Cargo.lock "$APPS"
    workspace '"shop", "template"' >"$APPS/Cargo.toml"
    cargo build --manifest-path "$APPS/Cargo.toml"
}

# Prints the manifest of a workspace with these members.
workspace() {
    cat "$WORK/patches"
    printf '\n[workspace]\nmembers = [%s]\nresolver = "3"\n\n' "$1"
    sed -n '/^\[profile.dev/,/^$/p' Cargo.toml
    printf '%s = { opt-level = 0, debug-assertions = true }\n' "${CRATES[@]}"
}

# Prints the packages that the template in this workspace compiles, with their versions.
versions() {
    cargo tree --manifest-path "$1/template/Cargo.toml" --edges normal,build --prefix none --format '{p}' | cut -d ' ' -f 1,2 | sort -u
}

run_applications() {
    python3 -B .ci/checks/outside_run.py "$SYNOD" "$CARGO_TARGET_DIR"/debug/{outside-shop,my-app}
}

# The template alone and without a lock file, as the manual creates a project.
build_with_own_versions() {
    local fresh=$WORK/fresh
    mkdir "$fresh"
    cp -r "$APPS/template" "$fresh"
    workspace '"template"' >"$fresh/Cargo.toml"
    versions "$APPS" >"$WORK/locked-versions"
    versions "$fresh" >"$WORK/own-versions"
    if diff "$WORK/locked-versions" "$WORK/own-versions"; then
        echo "outside: a new program resolves the versions of our lock file"
    else
        cargo build --manifest-path "$fresh/Cargo.toml"
        run_applications
    fi
}

readonly CRATES=(synod-features synod-protocols synod-transport synod-macros synod-{wire,telemetry,storage,actors,cluster,entities} synod
    synod-http synod-redis synod-commands synod-discovery synod-dashboard synod-traces synod-app synod-proxy)
VERSION=$(cargo pkgid --package synod | sed 's/.*[#@]//')
readonly VERSION APPS=$WORK/applications

# Copies both applications. Their dependencies on synod get this text in place of a path.
copy_applications() {
    mkdir -p "$APPS"
    cp -rL samples/shop "$APPS/shop"
    sed -i -e "s|path = \"../../[a-z/]*\", |$1|" -e '/^\[dev-dependencies/,$d' -e 's|, "synod-app/sim"||' -e 's/^name = "shop"/name = "outside-shop"/' "$APPS/shop/Cargo.toml"
    cp -r samples/template "$APPS/template"
    sed 's/{{.*}}/my-app/' samples/template/Cargo.toml.liquid | diff - samples/template/Cargo.toml || fail "the template's manifests differ"
    sed -i -e "s|path = \"../synod/runtime/app\"|$1version = \"$VERSION\"|" -e '/^\[profile/,$d' "$APPS/template/Cargo.toml"
}

from_git() {
    touch "$WORK/patches"
    copy_applications "git = \"file://$ROOT\", rev = \"$(git rev-parse HEAD)\", "
}

from_packages() {
    local crate
    copy_applications ''
    cargo package --locked --no-verify --allow-dirty --quiet "${CRATES[@]/#/--package=}"
    echo '[patch.crates-io]' >"$WORK/patches"
    for crate in "${CRATES[@]}"; do
        tar -xzf "$CARGO_TARGET_DIR/package/$crate-$VERSION.crate" --touch -C "$WORK"
        echo "$crate = { path = \"../$crate-$VERSION\" }" >>"$WORK/patches"
    done
}

# This compiles synod again, with `sim`. With `--workspace`, the foreign packages keep their features.
test_template() {
    cargo tree --manifest-path "$APPS/template/Cargo.toml" --edges normal --prefix none --format '{p} {f}' >"$WORK/features"
    ! grep -E '^synod.*[ ,]sim\b' "$WORK/features" || fail "the template has sim outside its tests"
    cargo test --manifest-path "$APPS/Cargo.toml" --workspace --bin my-app | tee "$WORK/test.out"
    grep -q '^test result: ok. [1-9]' "$WORK/test.out"
}

"from_$SOURCE"
build
run_applications
test_template
build_with_own_versions
echo "outside: both applications were built from $SOURCE and ran"
