"""A chart of rate and latency over time, in SVG."""

import math
from collections.abc import Iterator, Sequence
from typing import NamedTuple

LEFT, WIDTH, HEIGHT = 70, 660, 130


class Sample(NamedTuple):
    second: float
    rate: float
    p99_ms: float


class Span(NamedTuple):
    name: str
    start: float
    end: float


def label(x: float, y: float, text: str, anchor: str = "start") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}">{text}</text>'


def round_up(value: float) -> float:
    """Returns the next number with a single significant digit."""
    unit = 10.0 ** math.floor(math.log10(value))
    return math.ceil(value / unit) * unit


def panel(title: str, top: int, points: Sequence[tuple[float, float]], spans: Sequence[Span]) -> Iterator[str]:
    seconds, highest = points[-1][0], 4 * round_up(0.3 * max(value for _, value in points))
    scale, bottom = WIDTH / seconds, top + HEIGHT
    yield label(LEFT, top - 8, title)
    for span in spans:
        x, width = LEFT + span.start * scale, (span.end - span.start) * scale
        yield f'<rect x="{x:.1f}" y="{top}" width="{width:.1f}" height="{HEIGHT}" fill="#f3e8cf" stroke="white"/>'
        yield label(x + 3, top + 13, span.name)
    for share in 0, 0.25, 0.5, 0.75, 1:
        y = bottom - share * HEIGHT
        yield f'<path d="M{LEFT} {y}h{WIDTH}" stroke="#ddd"/>'
        yield label(LEFT - 6, y + 4, f"{share * highest:,g}", "end")
        yield label(LEFT + share * WIDTH, bottom + 16, f"{share * seconds:.0f} s", "middle")
    line = " ".join(f"{LEFT + second * scale:.1f},{bottom - value / highest * HEIGHT:.1f}" for second, value in points)
    yield f'<polyline points="{line}" fill="none" stroke="#1f5fa8" stroke-width="2"/>'


def chart(samples: Sequence[Sample], spans: Sequence[Span]) -> str:
    lines = [
        '<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 760 380" font-family="sans-serif" font-size="12">',
        "<title>Rate and p99 of three nodes over time</title>",
        '<rect width="760" height="380" fill="white"/>',
        *panel("requests per second", 30, [(sample.second, sample.rate) for sample in samples], spans),
        *panel("p99, ms", 220, [(sample.second, sample.p99_ms) for sample in samples], spans),
        "</svg>\n",
    ]
    return "\n".join(lines)
