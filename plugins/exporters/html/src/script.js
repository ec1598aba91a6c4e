// @ts-check
"use strict";

/**
 * A point of a line. `x` and `y` are fractions of the plot's width and height, from its top left corner.
 * @typedef {{x: number, y: number, value: string, heading: string | undefined, startsSegment: boolean}} Point
 * @typedef {{name: string, style: string, points: Point[], reach: number}} Line
 * @typedef {{figure: HTMLElement, plot: HTMLElement, lines: Line[]}} Chart
 */

/** Width and height of the view box of every chart. */
const VIEW_BOX = 1000;

/** @type {(root: ParentNode, selector: string) => HTMLElement[]} */
const all = (root, selector) => /** @type {HTMLElement[]} */ ([...root.querySelectorAll(selector)]);

/** @type {(parent: Element, tag: string, className: string, text?: string) => HTMLElement} */
const append = (parent, tag, className, text = "") =>
  parent.appendChild(Object.assign(document.createElement(tag), { className, textContent: text }));

/** @type {<T>(items: T[], distance: (item: T) => number) => T} */
const nearest = (items, distance) => items.reduce((best, item) => (distance(item) < distance(best) ? item : best));

/** @type {(path: HTMLElement) => Line} */
const readLine = (path) => {
  const values = (path.dataset.values ?? "").split("\n");
  const headings = path.dataset.headings?.split("\n");
  const points = [...(path.getAttribute("d") ?? "").matchAll(/(M?)([\d.]+),([\d.]+)/g)].map(([, move, x, y], index) => ({
    x: Number(x) / VIEW_BOX, y: Number(y) / VIEW_BOX, value: values[index], heading: headings?.[index], startsSegment: move === "M",
  }));
  const steps = points.slice(1).map((point, index) => point.x - points[index].x).sort((a, b) => a - b);
  // The end of a segment also stands for the time just beyond it: a little more than half the usual step.
  const reach = (steps[steps.length >> 1] ?? 0.02) * 0.6;
  return { name: path.dataset.name ?? "", style: path.getAttribute("class") ?? "", points, reach };
};

/** @type {(line: Line, x: number) => boolean} */
const hasValueAt = ({ points, reach }, x) =>
  points.some((point) => Math.abs(point.x - x) <= reach) || points.find((point) => point.x > x)?.startsSegment === false;

/** @type {Chart[]} */
const charts = all(document, ".chart").map((figure) => (
  { figure, plot: all(figure, ".plot")[0], lines: all(figure, "path[data-name]").map(readLine).reverse() }
));

const clearTooltips = () => all(document, ".hover").forEach((element) => element.remove());

/**
 * Adds a tooltip beside the fraction `x` of the parent's width, and keeps it inside the window.
 * @type {(parent: HTMLElement, x: number, fill: (tooltip: HTMLElement) => void) => void}
 */
const addTooltip = (parent, x, fill) => {
  const tooltip = append(parent, "output", "hover");
  fill(tooltip);
  const box = parent.getBoundingClientRect();
  const left = x * box.width + (x > 0.5 ? -12 - tooltip.offsetWidth : 12);
  const maxLeft = document.documentElement.clientWidth - box.left - tooltip.offsetWidth - 4;
  tooltip.style.left = `${Math.max(4 - box.left, Math.min(left, maxLeft))}px`;
};

/** @type {(chart: Chart, x: number) => string} */
const describeTime = ({ figure, plot, lines }, x) => {
  const seconds = Number(figure.dataset.offset) + x * Number(figure.dataset.seconds);
  const start = figure.dataset.start;
  const clock = start && `${new Date(Number(start) + seconds * 1000).toISOString().slice(11, 19)} UTC`;
  const position = x * plot.clientWidth;
  const bands = all(plot, ".band").filter((band) => {
    // The cursor snaps to points, so an instant is shown with the points next to it.
    const margin = band.matches(".instant") ? 2 * lines[0].reach * plot.clientWidth : 0;
    return band.offsetLeft - margin <= position && position <= band.offsetLeft + band.offsetWidth + margin;
  });
  return [clock, `${seconds.toFixed(1)} s`, ...bands.map((band) => band.dataset.name)].filter(Boolean).join(" · ");
};

/**
 * Shows the values at `x`. Without a time axis, they are those of the points with this heading.
 * @type {(chart: Chart, x: number, heading?: string) => void}
 */
const showValues = (chart, x, heading) => {
  append(chart.plot, "i", "hover cursor").style.left = `${x * 100}%`;
  addTooltip(chart.plot, x, (tooltip) => {
    append(tooltip, "strong", "", heading ?? describeTime(chart, x));
    for (const line of chart.lines) {
      const point = line.points.find((point) => heading && point.heading === heading)
        ?? nearest(line.points, (point) => Math.abs(point.x - x));
      if (heading ? point.heading !== heading : !hasValueAt(line, x)) continue;
      const row = append(tooltip, "div", "");
      append(row, "i", `swatch ${line.style}`);
      append(row, "span", "", line.name);
      append(row, "b", "", point.value);
      const dot = append(chart.plot, "i", `hover dot ${line.style}`);
      Object.assign(dot.style, { left: `${point.x * 100}%`, top: `${point.y * 100}%` });
    }
  });
};

/**
 * Charts with a time axis share it, so all of them show their values at the same time.
 * @type {(chart: Chart, point: Point) => void}
 */
const select = (chart, point) => {
  clearTooltips();
  const linked = chart.figure.dataset.seconds ? charts.filter((other) => other.figure.dataset.seconds) : [chart];
  for (const other of linked) showValues(other, point.x, point.heading);
};

/** @type {(element: HTMLElement, show: (event: PointerEvent) => void) => void} */
const onPointer = (element, show) => {
  element.addEventListener("pointermove", show);
  element.addEventListener("pointerdown", show);
  // A finger leaves the screen after every tap, so its tooltip stays until the next tap.
  element.addEventListener("pointerleave", (event) => event.pointerType === "touch" || clearTooltips());
};
document.addEventListener("pointerdown", clearTooltips, { capture: true });

for (const chart of charts) {
  const points = chart.lines.flatMap((line) => line.points).sort((a, b) => a.x - b.x);
  onPointer(chart.plot, (event) => {
    const box = chart.plot.getBoundingClientRect();
    const [x, y] = [(event.clientX - box.left) / box.width, (event.clientY - box.top) / box.height];
    // The height only decides between points that are above each other, such as repeated steps of a search.
    select(chart, nearest(points, (point) => Math.abs(point.x - x) + Math.abs(point.y - y) / VIEW_BOX));
  });
  const stops = [...new Map(points.map((point) => [point.heading ?? point.x, point])).values()];
  let stop = -1;
  chart.plot.addEventListener("keydown", (event) => {
    if (event.key === "Escape" || event.key === "Tab") clearTooltips();
    if (event.key !== "ArrowLeft" && event.key !== "ArrowRight") return;
    stop = Math.max(0, Math.min(stops.length - 1, stop + (event.key === "ArrowLeft" ? -1 : 1)));
    select(chart, stops[stop]);
  });
}

for (const row of all(document, "[data-details]")) {
  onPointer(row, (event) => {
    clearTooltips();
    const box = row.getBoundingClientRect();
    addTooltip(row, (event.clientX - box.left) / box.width, (tooltip) => tooltip.append(row.dataset.details ?? ""));
  });
}

// Sort a table by the clicked column. Numbers sort in descending order first, and text in ascending order.
for (const table of document.querySelectorAll("table")) {
  const headers = all(table, "thead th");
  headers.forEach((header, column) => header.querySelector("button")?.addEventListener("click", () => {
    const rows = [...table.tBodies[0].rows];
    const isNumeric = rows[0].cells[column].dataset.value !== undefined;
    const descending = header.ariaSort ? header.ariaSort === "ascending" : isNumeric;
    for (const other of headers) other.ariaSort = null;
    header.ariaSort = descending ? "descending" : "ascending";
    /** @type {(a: HTMLElement, b: HTMLElement) => number} */
    const compare = (a, b) => isNumeric
      ? Number(a.dataset.value) - Number(b.dataset.value)
      : a.innerText.localeCompare(b.innerText, "en", { numeric: true });
    table.tBodies[0].append(...rows.sort((a, b) => compare(a.cells[column], b.cells[column]) * (descending ? -1 : 1)));
  }));
}
