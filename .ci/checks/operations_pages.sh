#!/usr/bin/env bash
# Runs the shell blocks of docs/operations that need only plain nodes, word for word, in an empty folder, and checks what they leave.
# The pages name fixed ports, so the blocks get a network and processes of their own.
#
#   .ci/checks/operations_pages.sh target/release/synod
set -euo pipefail
script=$(realpath "${BASH_SOURCE[0]}")
pages=$(dirname "$script")/../../docs/operations
binary=$(realpath "${1:?name the program synod}")

if [ $$ -ne 1 ]; then
    work=$(mktemp -d "${TMPDIR:-/tmp}/synod-operations.XXXXXX")
    trap 'rm -rf "$work"' EXIT
    cd "$work"
    user=()
    [ "$(id -u)" -eq 0 ] || user=(--map-root-user)
    if ! unshare "${user[@]}" --net --pid --fork true; then
        echo "the manual cannot be checked: this machine allows no namespaces" >&2
        exit 1
    fi
    unshare "${user[@]}" --net --pid --fork --kill-child "$script" "$binary" && exit
    tail -n 20 node-*/log
    exit 1
fi

ip link set lo up
mkdir bin
ln -s "$binary" bin/synod
export PATH=$PWD/bin:$PATH no_proxy='*'

# Runs the blocks below the headings of a page that match a pattern.
follow() {
    awk -v wanted="$2" '
        /^ *```/ { inside = !inside; shell = /```sh$/; indent = index($0, "`"); next }
        !inside && /^##? / { chosen = $0 ~ wanted }
        inside && shell && chosen { print substr($0, indent) }
    ' "$pages/$1" >steps
    [ -s steps ] || { echo "$1 has no commands below $2" >&2 && exit 1; }
    set -v
    source ./steps
    set +v
}

has_greeting() {
    for n in "$@"; do
        ready "$n"
        [ "$(synod kv --addr "127.0.0.1:$((8079 + n))" get greeting)" = hello ]
    done
}

follow operations.md 'three nodes'
follow cluster.md .
follow upgrade.md 'Upgrade a cluster'
follow security.md .
has_greeting 1 2 3
synod status

follow services.md 'Release a setting'
[ "$(synod config get prices)" = 'discount = 5' ]
follow sizing.md .

synod group add orders
synod kv --group orders put order 7
synod register put seat taken
follow backup.md 'running cluster'
stop 1
stop 2
stop 3
follow backup.md 'stopped node'
rm -r node-[123]/data
follow backup.md 'Restore'
for n in 1 2 3; do start $n; done
has_greeting 1 2 3
[ "$(synod kv --group orders get order)" = 7 ]
[ "$(synod register get seat)" = taken ]
echo "the steps of the manual work"
