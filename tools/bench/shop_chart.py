"""Draws the checkouts of each second of one run as an SVG chart."""

import math
from collections.abc import Iterator

from lib.shop_clients import Answers, p99_ms
from overload_chart import SYSTEMS, svg

LEFT, RIGHT, TOP, BOTTOM = 70, 780, 50, 290


def chart(title: str, shop: Answers, flushes: list[int], postgres: Answers | None) -> str:
    runs = {"synod": shop} | ({"PostgreSQL": postgres} if postgres else {})
    seconds = max(len(it.timeline) for it in runs.values())
    highest = max(max(it.timeline) for it in runs.values())
    step: int = next(digit * 10**power for power in range(9) for digit in (1, 2, 5) if 6 * digit * 10**power >= highest)
    top = math.ceil(highest / step) * step

    def x_of(second: float) -> int:
        return round(LEFT + (RIGHT - LEFT) * second / seconds)

    def y_of(count: int) -> int:
        return round(BOTTOM - (BOTTOM - TOP) * count / top)

    def elements() -> Iterator[str]:
        bands = "".join(f"M{x_of(it)} {TOP}H{x_of(it + 1)}V{BOTTOM}H{x_of(it)}z" for it, count in enumerate(flushes[:seconds]) if count)
        yield f'<path d="{bands}M540 350h26v16h-26z" fill="#dce9f7"/><text x="574" y="362">a synod node ends a flush</text>'
        for count in range(0, top + 1, step):
            yield f'<path d="M{LEFT} {y_of(count)}H{RIGHT}" stroke="#ddd"/>'
            yield f'<text x="{LEFT - 6}" y="{y_of(count) + 4}" text-anchor="end">{count:,}</text>'
        for second in range(0, seconds + 1, math.ceil(seconds / 6)):
            yield f'<text x="{x_of(second)}" y="{BOTTOM + 20}" text-anchor="middle">{second} s</text>'
        for place, ((name, run), (_, _, colour, dashes)) in enumerate(zip(runs.items(), SYSTEMS)):
            line = " ".join(f"{x_of(second + 0.5)},{y_of(count)}" for second, count in enumerate(run.timeline))
            stroke = f'fill="none" stroke="{colour}" stroke-width="2" stroke-dasharray="{dashes}"'
            yield f'<polyline points="{line}" {stroke}/><path d="M{LEFT} {358 + 20 * place}h26" {stroke}/>'
            figures = f"{round(run.rate(), -1):,.0f}/s, p99 {p99_ms(run.paid):.0f} ms, worst second {run.worst_second():.2f} of the median"
            yield f'<text x="{LEFT + 34}" y="{362 + 20 * place}">{name}: {figures}</text>'

    return svg(title, *elements())
