#!/usr/bin/env python3
"""Reads the output of tools/bench/overload.py, and prints an SVG chart of the answers in time over the offered load."""

import json
import math
import sys
from collections.abc import Iterator
from statistics import median
from typing import TypedDict

TITLE = "Answers within 1 s, as a share of each system's own capacity"
PANELS = {"hot": "One hot entity or row", "many": "1,000 entities in one shard, or 1,000 rows"}
# The prefix of its cases, its name, its colour and its dashes.
SYSTEMS = [("", "synod", "#0b62c4", "none"), ("postgres-", "PostgreSQL with a pool", "#b85400", "6 4")]
PANEL_WIDTH = 400


class Run(TypedDict):
    case: str
    factor: float
    capacity: int
    in_time: float


def main() -> None:
    runs: list[Run] = [json.loads(line) for line in sys.stdin]
    missing = {prefix + case for prefix, *_ in SYSTEMS for case in PANELS} - {it["case"] for it in runs}
    if missing:
        sys.exit(f"the input lacks these cases: {', '.join(sorted(missing))}")
    panels = (
        "\n".join([f'<g transform="translate({place * PANEL_WIDTH})">', *axes(heading), *curves(case, runs), "</g>"])
        for place, (case, heading) in enumerate(PANELS.items())
    )
    print(svg(TITLE, *panels), end="")


def svg(title: str, *elements: str) -> str:
    """A picture of 800 by 400 with a heading."""
    return "\n".join([
        '<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 800 400" role="img" font-family="sans-serif" font-size="13" fill="#222">',
        f"<title>{title}</title>",
        '<rect width="800" height="400" fill="#fff"/>',
        f'<text x="400" y="26" text-anchor="middle" font-size="16" font-weight="bold">{title}</text>',
        *elements,
        "</svg>\n",
    ])


def axes(heading: str) -> Iterator[str]:
    yield f'<text x="220" y="58" text-anchor="middle" font-size="14">{heading}</text>'
    for percent in range(0, 101, 25):
        y = y_of(percent / 100)
        yield f'<path d="M60 {y}H380" stroke="#ddd"/>'
        yield f'<text x="54" y="{y + 4}" text-anchor="end">{percent} %</text>'
    for factor in 0.7, 1.3, 3, 10:
        yield f'<text x="{x_of(factor)}" y="308" text-anchor="middle">{factor}×</text>'
    yield '<text x="220" y="330" text-anchor="middle">offered load ÷ capacity (logarithmic)</text>'


def curves(case: str, all_runs: list[Run]) -> Iterator[str]:
    for place, (prefix, name, colour, dashes) in enumerate(SYSTEMS):
        runs = [it for it in all_runs if it["case"] == prefix + case]
        points = sorted((x_of(it["factor"]), y_of(it["in_time"])) for it in runs)
        line = " ".join(f"{x},{y}" for x, y in points)
        stroke = f'fill="none" stroke="{colour}" stroke-width="2.5" stroke-dasharray="{dashes}"'
        yield f'<polyline points="{line}" {stroke}/>'
        yield from (f'<circle cx="{x}" cy="{y}" r="4" fill="{colour}"/>' for x, y in points)
        capacity = round(median(it["capacity"] for it in runs), -1)
        legend_y = 358 + 20 * place
        yield f'<path d="M60 {legend_y}h26" {stroke}/>'
        yield f'<text x="94" y="{legend_y + 4}">{name}: capacity {capacity:,.0f}/s</text>'


def x_of(factor: float) -> int:
    return round(115 + 250 * math.log10(factor))


def y_of(share: float) -> int:
    return round(290 - 180 * share)


if __name__ == "__main__":
    main()
