"""Merges the mutants of a Rust file into one source, in which an environment variable selects one at run time.

Untch, Offutt and Harrold, "Mutation analysis using mutant schemata", 1993.
"""

import re

from patches import Mutant, MutantError

VARIABLE = "ACTIVE_MUTANT"

# Goes at the end of the root file of each mutated crate.
SWITCH = f"""
fn active_mutant() -> &'static str {{
    static NAME: std::sync::OnceLock<String> = std::sync::OnceLock::new();
    NAME.get_or_init(|| std::env::var("{VARIABLE}").unwrap_or_default())
}}
"""

# Comments and literals are tokens only so that brackets inside them do not count.
TOKEN = re.compile(
    r"""//[^\n]* | /\*.*?\*/ | \b[bc]?r(\#*)".*?"\1 | "(?:\\.|[^"\\])*" | '(?:\\.[^']*|[^'\\])'
    | \bfn(?=\ [\w$]) | [][(){};]""",
    re.VERBOSE | re.DOTALL,
)


def merge(source: str, mutants: list[Mutant]) -> str:
    """Turns each function body that a mutant changes into a `match` over the name of the active mutant."""
    parts = split(source)
    arms = [""] * len(parts)
    for mutant in mutants:
        patched = split(mutant.patched_source())
        if patched[::2] != parts[::2] or patched == parts:
            raise MutantError(f"{mutant.name}: a patch has to change function bodies, and nothing else")
        for index, body in enumerate(patched):
            if body != parts[index]:
                arms[index] += f'"{mutant.name}" => {{{body}}}\n'
    for index, arm in enumerate(arms):
        if arm:
            # A `const fn` could not read the switch.
            parts[index - 1] = parts[index - 1].replace("const fn ", "fn ")
            parts[index] = f" match crate::active_mutant() {{ {arm} _ => {{{parts[index]}}} }} "
    return "".join(parts)


def split(source: str) -> list[str]:
    """Cuts a source so that the parts at odd indices are the bodies of its outermost functions, without braces."""
    cuts = [0]
    depth = 0
    function_depth: int | None = None
    for token in TOKEN.finditer(source):
        text = token[0]
        depth -= text in (")", "]", "}")
        if text == "fn" and function_depth is None:
            function_depth = depth
        elif depth == function_depth:
            if text in ("{", "}"):
                cuts.append(token.end() if text == "{" else token.start())
            if text in (";", "}"):
                function_depth = None
        depth += text in ("(", "[", "{")
    return [source[start:end] for start, end in zip(cuts, [*cuts[1:], len(source)])]
