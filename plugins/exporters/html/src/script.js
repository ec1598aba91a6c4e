"use strict";
// Show a tooltip with the values under the pointer.
for (const figure of document.querySelectorAll("figure[data-chart]")) {
  const chart = JSON.parse(figure.dataset.chart);
  const svg = figure.querySelector("svg");
  const tooltip = figure.querySelector("output");
  svg.addEventListener("pointermove", (event) => {
    const box = svg.getBoundingClientRect();
    const pointerX = (event.clientX - box.left) / box.width * chart.width;
    const [start, end] = chart.area;
    const fraction = Math.min(1, Math.max(0, (pointerX - start) / (end - start)));
    const x = chart.x[0] + fraction * (chart.x[1] - chart.x[0]);
    const nearest = (points) => points.reduce((a, b) => Math.abs(b[0] - x) < Math.abs(a[0] - x) ? b : a);
    const lines = chart.lines.filter((line) => line.points.length > 0).map((line) => [line.name, nearest(line.points)]);
    const nearestX = lines[0][1][0];
    const head = chart.words.length > 0 ? chart.words[Math.round(nearestX)] : String(nearestX);
    tooltip.textContent = [head, ...lines.map(([name, [, text]]) => name + ": " + text)].join("\n");
    tooltip.style.display = "block";
    const left = event.clientX - figure.getBoundingClientRect().left;
    tooltip.style.left = Math.max(0, Math.min(left + 12, figure.clientWidth - tooltip.offsetWidth - 4)) + "px";
  });
  svg.addEventListener("pointerleave", () => { tooltip.style.display = "none"; });
}
// Sort a table by the clicked column; numeric columns sort in descending order first.
for (const button of document.querySelectorAll("th button")) {
  button.addEventListener("click", () => {
    const head = button.parentElement;
    const column = [...head.parentElement.children].indexOf(head);
    const body = head.closest("table").tBodies[0];
    const descending = column > 0 ? head.ariaSort !== "descending" : head.ariaSort === "ascending";
    for (const other of head.parentElement.children) other.removeAttribute("aria-sort");
    head.ariaSort = descending ? "descending" : "ascending";
    const value = (row) => column > 0 ? Number(row.children[column].dataset.value) : row.children[0].textContent;
    const compare = (a, b) => column > 0 ? value(a) - value(b) : value(a).localeCompare(value(b));
    const rows = [...body.rows].sort((a, b) => descending ? compare(b, a) : compare(a, b));
    body.append(...rows);
  });
}
