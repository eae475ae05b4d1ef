// The part of the script that draws `/charts`.
let past, minutes, pointed;
// Returns a round number that is at least the value.
function ceiling(value, base) {
  const unit = base ** Math.floor(Math.log(value) / Math.log(base));
  return unit * ([1, 2, 3, 5, 10, 20, 30, 50, 100, 200, 300, 500].find(step => step * unit >= value) ?? base);
}
function drawChart(figure, [title, format, lines], width) {
  const part = selector => figure.querySelector(selector);
  const x = ago => (360 - 360 * ago / width).toFixed(1);
  const places = [...past.ago_ms.keys()].filter(place => past.ago_ms[place] <= width);
  const top = ceiling(Math.max(10, ...lines.flatMap(line => places.map(place => line[1][place]))), format === size ? 1024 : 1000);
  const chosen = pointed == null ? places.at(-1)
    : places.findLast(place => Math.abs(past.ago_ms[place] - pointed * width) <= past.interval_ms / 2);
  const colored = (element, number) => (element.style.setProperty("--hue", `var(--c${number % 5})`), element);
  part("h3").textContent = title;
  part(".top").textContent = `0 to ${format(top)}`;
  part(".axis span").textContent = `${span(width)} ago`;
  part(".pointer").setAttribute("d", pointed == null ? "" : `M${x(pointed * width)} 0V100`);
  part(".marks").setAttribute("d", activity.events.filter(event => event.level !== "info")
    .map(event => Math.max(0, activity.now - event.time)).filter(ago => ago <= width).map(ago => `M${x(ago)} 0V100`).join(""));
  fill(part("g"), lines.map(([, values], number) => {
    const path = document.createElementNS(part("svg").namespaceURI, "path");
    // A time without figures is a gap, not a line across it.
    const follows = place => place > places[0] && values[place - 1] != null
      && past.ago_ms[place - 1] - past.ago_ms[place] <= past.interval_ms;
    path.setAttribute("d", places.filter(place => values[place] != null).map(place =>
      `${follows(place) ? "L" : "M"}${x(past.ago_ms[place])} ${(100 - 100 * values[place] / top).toFixed(1)}h0`).join(""));
    return colored(path, number);
  }));
  fill(part("ul"), lines.map(([name, values], number) => colored(make("li", [name, make("b", format(values[chosen]))]), number)));
}
function addChart() {
  const figure = find("charts").appendChild(find("chart").content.firstElementChild.cloneNode(true));
  const plot = figure.querySelector("svg");
  plot.onpointermove = plot.onpointerleave = event => {
    const box = plot.getBoundingClientRect();
    pointed = event.type === "pointerleave" ? null : Math.min(1, Math.max(0, (box.right - event.clientX) / box.width));
    drawCharts();
  };
  return figure;
}
function drawCharts() {
  if (!past) return;
  const shown = minutes ?? [5, 15].find(each => (past.ago_ms[0] ?? 0) <= each * 6e4) ?? 60;
  const ofNodes = name => past.nodes.map(node => [node.addr, node[name]]);
  const charts = [
    ["Requests a second", count, [["reads", past.reads], ["writes", past.writes]]],
    ["Latency, p99", time, [["reads", past.read_us], ["writes", past.write_us]]],
    ["Data", size, [["size", past.data_bytes]]],
    ["Processor", percent, ofNodes("cpu")], ["Memory", size, ofNodes("memory")],
  ];
  if (past.nodes.some(node => node.disk_free.some(free => free != null))) charts.push(["Free disk space", size, ofNodes("disk_free")]);
  else find("charts").children[charts.length]?.remove();
  charts.forEach((chart, place) => drawChart(find("charts").children[place] ?? addChart(), chart, shown * 6e4));
  for (const button of find("spans").children) button.ariaCurrent = +button.value === shown;
  say("moment", pointed == null ? "" : `${clock(activity.now - pointed * shown * 6e4)} UTC`);
}
for (const button of find("spans").children) button.onclick = () => { minutes = +button.value; drawCharts(); };
