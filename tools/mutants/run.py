#!/usr/bin/env python3
"""Checks that the tests catch mutants: patches that each remove one rule from the code.

The chosen mutants share one build in a copy of the tree, where each is behind a switch.
So a patch may change only function bodies, in one file of a library. It begins with:

    rule: more than half decide
    by: protocols simulation::no_seed SYNOD_SEEDS=0..2000

`by:` has a test target (for unit tests, the package), the start of the tests' names, and any environment variables.
One test of these lines has to fail with the mutant and pass without it. Otherwise the exit status is 1.
"""

import argparse
import random
import signal
import sys
import tempfile
import time
from pathlib import Path

import patches
from build import TARGET, Binary, Build
from patches import Mutant, MutantError, Tests
from trials import Catch, find_catch, in_first_tier


def main() -> int:
    options = parse_options()
    mutants = choose(options)
    print(f"{len(mutants)} mutants are chosen", file=sys.stderr)
    if options.list or not mutants:
        sys.stdout.write("".join(f"{it.name}\n" for it in mutants))
        return 0
    TARGET.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="mutants-", dir=TARGET) as folder:
        is_short = options.check or (options.group is None and (options.names or options.changed or options.draw))
        build = Build(Path(folder), mutants, "dev" if is_short else "sweep")
        if options.check:
            build.check()
            return 0
        tests = [test for it in mutants for test in it.tests]
        binaries = {}
        for target in sorted({it.target for it in tests}):
            if options.names or options.changed or options.group is not None:
                # For a few mutants, optimising pays only for sweeps and model checks.
                build.set_optimisation(1 if any(it.is_long and it.target == target for it in tests) else 0)
            binaries[target] = build.binary(target)
        caught = 0
        slow: set[Tests] = set()
        for mutant in mutants:
            catch = try_and_report(in_first_tier(mutant, binaries) if options.draw else mutant, binaries, slow)
            caught += catch is not None
            if catch and options.record:
                mutant.record(options.key, catch.test)
    print(f"{caught} of {len(mutants)} mutants were caught")
    return int(caught < len(mutants))


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument("names", nargs="*", default=[], metavar="NAME", help="Patches, without `.patch`. Without any choice, all.")
    choice.add_argument("--group", type=int, metavar="N", help="30 or more mutants. Consecutive N give all in turn.")
    choice.add_argument("--draw", type=int, metavar="N", help="N random mutants, against only the quick tests.")
    parser.add_argument("--seed", type=int, default=0, help="For --draw.")
    parser.add_argument("--changed", metavar="COMMIT", help="The mutants of files changed since. Adds to another choice.")
    parser.add_argument("--list", action="store_true", help="Only prints the names of the chosen mutants.")
    parser.add_argument("--check", action="store_true", help="Only checks that the mutants compile.")
    parser.add_argument("--record", action="store_true", help="Writes the catching test and seed into the patch.")
    model = "Runs the lines `model:`, which name model checks, instead of `by:`."
    parser.add_argument("--model", dest="key", action="store_const", const="model", default="by", help=model)
    return parser.parse_args()


def choose(options: argparse.Namespace) -> list[Mutant]:
    mutants = patches.read_all(options.key)
    if unknown := set(options.names) - {it.name for it in mutants}:
        raise MutantError(f"no such mutant: {', '.join(sorted(unknown))}")
    chosen = [it for it in mutants if it.name in options.names]
    if options.group is not None:
        chosen = patches.group(mutants, options.group)
    if options.draw:
        chosen = random.Random(options.seed).sample(mutants, options.draw)
    if options.changed is None:
        return chosen or mutants
    return chosen + [it for it in patches.changed(mutants, options.changed) if it not in chosen]


def try_and_report(mutant: Mutant, binaries: dict[str, Binary], slow: set[Tests]) -> Catch | None:
    start = time.monotonic()
    try:
        catch = find_catch(mutant, binaries, slow)
        verdict = f"{catch.test.prefix} {catch.note}".strip() if catch else "SURVIVED"
    except MutantError as error:
        catch, verdict = None, f"ERROR: {error}"
    print(f"{mutant.name:52} {time.monotonic() - start:6.1f} s  {verdict}", flush=True)
    return catch


if __name__ == "__main__":
    # An exception ends the running test and removes the copy.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        sys.exit(main())
    except MutantError as failure:
        sys.exit(str(failure))
