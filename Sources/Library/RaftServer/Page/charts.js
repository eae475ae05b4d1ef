// Line charts over the clock.

// The share of the width at which the pointer stands in all charts, counted from the right; null if it is elsewhere.
let pointed;
// Returns a round number that is at least the value.
function ceiling(value, base) {
  const unit = base ** Math.floor(Math.log(value) / Math.log(base));
  return unit * ([1, 2, 4, 6, 10, 20, 40, 60, 100, 200, 400, 600].find(step => step * unit >= value) ?? base);
}
function point(share) {
  pointed = share == null ? null : Math.min(1, Math.max(0, share));
  drawView();
}
const pointing = {
  onpointermove(event) {
    const box = event.currentTarget.getBoundingClientRect();
    point((box.right - event.clientX) / box.width);
  },
  onpointerleave: () => point(null),
  onblur: () => point(null),
  onkeydown(event) {
    const step = { ArrowLeft: 1, ArrowRight: -1 }[event.key];
    if (step) point((pointed ?? 0) + step / 30);
  },
};
// Draws the `width` milliseconds before `now`. Each line has a name, and a value for each entry of `ago`.
function chart(title, format, lines, { now, ago, interval, width }) {
  const x = ms => (100 - 100 * ms / width).toFixed(2);
  const indexes = [...ago.keys()].filter(index => ago[index] <= width);
  const top = ceiling(Math.max(10, ...lines.flatMap(([, values]) => indexes.map(index => values[index] ?? 0))), format === size ? 1024 : 1000);
  const chosen = pointed == null ? indexes.at(-1) : indexes.findLast(index => Math.abs(ago[index] - pointed * width) <= interval / 2);
  const paths = lines.map(([, values], number) => {
    // A time without figures is a gap, not a line across it.
    const runs = [];
    for (const index of indexes.filter(index => values[index] != null)) {
      if (runs.at(-1)?.at(-1) === index - 1 && ago[index - 1] - ago[index] <= interval) runs.at(-1).push(index);
      else runs.push([index]);
    }
    const trace = run => run.map(index => `${x(ago[index])} ${(100 - 100 * values[index] / top).toFixed(1)}`).join("L");
    return [
      lines.length === 1 && make(`path.area.c${number}`, { d: runs.map(run => `M${x(ago[run[0]])} 100L${trace(run)}V100Z`).join("") }),
      make(`path.line.c${number % 6}`, { d: runs.map(run => `M${trace(run)}h0`).join("") }),
    ];
  });
  const step = [6e4, 3e5, 9e5].find(each => width / each <= 5), ticks = [];
  for (let ms = now % step; ms < width; ms += step) ticks.push(ms);
  const marks = (activity.events ?? []).filter(event => event.level !== "info").map(event => Math.max(0, now - event.time)).filter(ms => ms <= width);
  const verticals = (style, times) => make(`path.${style}`, { d: times.map(ms => `M${x(ms)} 0V100`).join("") });
  return make("figure.card", make("figcaption", make("h3", title), make("span.soft", pointed == null ? "" : clock(now - pointed * width))),
    make("div.plot", { tabindex: 0, role: "img", "aria-label": `${title}. The arrow keys move through time.`, ...pointing },
      make("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none" }, make("path.rules", { d: "M0 0H100M0 50H100M0 100H100" }),
        verticals("rules", ticks), verticals("marks", marks), paths, verticals("pointer", pointed == null ? [] : [pointed * width])),
      make("span.top", format(top))),
    make("div.axis", ticks.filter(ms => Math.abs(ms / width - .5) < .47).map(ms => make("span", { style: `left: ${x(ms)}%` }, dated(now - ms).slice(11, 16)))),
    make("ul", lines.map(([name, values], number) => make(`li.dot.c${number % 6}`, name, make("b", format(values[chosen]))))));
}
const fittingMinutes = ago => [5, 15].find(each => (ago[0] ?? 0) <= each * 6e4) ?? 60;
