// Shows only whole panels of an HTML report, from the title `from` to the title `to`. An empty title stands for the start or the
// end of the page. Stores the height of the result, or an error message, in the body's attribute `data-crop`.
(from, to) => {
  const main = document.querySelector("main");
  const gap = parseFloat(getComputedStyle(main).rowGap);
  for (const table of main.querySelectorAll(".scroll")) table.style.maxHeight = "none";

  const panels = [...main.querySelectorAll(".card, .tile, figure")].map((panel) => {
    const { top, bottom } = panel.getBoundingClientRect();
    return { top, bottom, title: panel.querySelector("h2, figcaption strong, summary")?.textContent ?? "" };
  });
  const first = panels.findIndex((panel) => panel.title.startsWith(from));
  const last = to ? panels.slice(first).find((panel) => panel.title.startsWith(to)) : panels.at(-1);
  if (first < 0 || !last) {
    document.body.dataset.crop = `no such panel among: ${panels.map((panel) => panel.title).filter(Boolean).join("; ")}`;
    return;
  }

  // An edge moves outwards while it cuts a panel, such as a taller neighbour.
  const cutAt = (y) => panels.find((panel) => panel.top < y && y < panel.bottom);
  let top = panels[first].top;
  let bottom = last.bottom;
  while (cutAt(top)) top = cutAt(top).top;
  while (cutAt(bottom)) bottom = cutAt(bottom).bottom;
  const start = from ? Math.ceil(top - gap) : 0;
  main.style.translate = `0 ${-start}px`;
  document.body.dataset.crop = Math.floor(bottom + gap) - start;
}
