// Lists the calls, requests and log lines of a selected time. All times are in ms. Text reaches the page only through
// textContent, never as HTML.
const data = JSON.parse(document.getElementById("data").textContent);
const precise = (ms) => (ms / 1000).toFixed(3) + " s";
const duration = (ms) => (ms >= 1000 ? (ms / 1000).toPrecision(3) + " s" : ms >= 0.01 ? ms.toPrecision(3) + " ms" : (ms * 1000).toFixed(0) + " µs");
const number = (value) => value.toLocaleString("en");
const clamp = (value, low, high) => Math.min(high, Math.max(low, value));

function accumulate(column) {
  let sum = 0;
  return column.map((difference) => (sum += difference));
}

const names = data.points.names, OPEN = 3;
const points = { ...data.points.columns };
Object.assign(points, { count: points.time.length, time: accumulate(points.time).map((us) => us / 1000), index: accumulate(points.index), latency: points.latency.map((us) => Math.max(us, 1) / 1000) });
const callText = (i) => `${[names.f[points.f[i]], names.key[points.key[i]], names.asked[points.asked[i]]].filter(Boolean).join(" ")} → ${names.answer[points.answer[i]]}`;

const viewers = (() => {
  // A log line gets its time when Fencepost reads it, up to this long after it was written.
  const LOG_LAG = 100;
  // At first, the wrong answer is selected with at least this much time before it.
  const LEAD_UP = 250;
  const PAGE_ROWS = 300, CLICK_PX = 8;
  const spaced = (source) => source.replace(/^client-/, "client ");
  const element = (tag, className, text) => Object.assign(document.createElement(tag), { className, textContent: text });

  // A row lasts from `from` to `to`, and is about `source` and `nodes`. Making the rows of a whole run takes
  // longer than the rest of the page, so that waits for a search.
  let whole = null;
  const everything = () => (whole ??= rows(-Infinity, Infinity));
  function rows(from, to) {
    const all = [];
    for (const fault of data.faults) if (fault.state !== "skipped")
      all.push({ kind: "state", from: fault.start, to: fault.end, source: "fault", nodes: fault.targets.split(", ").map(spaced), text: `${fault.kind}${fault.targets && " of " + fault.targets}${fault.healed !== null ? ", until " + precise(fault.end) : ""}${fault.state === "took effect" ? "" : ` (${fault.state})`}` });
    for (const leader of data.leaders)
      all.push({ kind: "state", from: leader.time, to: leader.time, source: leader.node, text: `is seen to lead${leader.term === null ? "" : ", term " + leader.term}` });
    const clients = names.process.map((client) => `client ${client}`), nodes = names.node.map((node) => [node]);
    for (let i = 0; i < points.count && points.time[i] <= to; i++) if (from <= points.time[i] + points.latency[i])
      all.push({ kind: "call", from: points.time[i], to: points.time[i] + points.latency[i], source: clients[points.process[i]], nodes: nodes[points.node[i]], call: i, text: null });
    for (const [time, client, node, text] of data.messages) all.push({ kind: "message", from: time, to: time, source: spaced(client), nodes: [node], text });
    for (const log of data.logs) for (const [time, text, gravity] of log.lines)
      if (from - 1 <= time && time <= to + LOG_LAG) all.push({ kind: "log", from: time, to: time, source: spaced(log.source), text, gravity });
    return all.sort((a, b) => a.from - b.from);
  }
  const textOf = (row) => (row.text ??= callText(row.call));
  const isDuring = (row, from, to) => row.from <= to + (row.kind === "log" ? LOG_LAG : 0) && from <= row.to + (row.kind === "log");

  function line(row, wrong, words) {
    const isWrong = row.kind === "call" && wrong.has(points.index[row.call]);
    const item = element("li", `${row.kind}${isWrong ? " wrong" : ""}${row.gravity ? " grave" : ""}`, ""), text = element("span", "text", "");
    const full = textOf(row), at = words.length ? full.toLowerCase().indexOf(words[0]) : -1;
    if (at < 0) text.append(full);
    else text.append(full.slice(0, at), element("mark", "", full.slice(at, at + words[0].length)), full.slice(at + words[0].length));
    if (row.kind === "call") text.append(element("small", "", "  " + [points.ending[row.call] !== OPEN && duration(row.to - row.from), row.nodes[0]].filter(Boolean).join(" · ")));
    item.append(element("time", "", row.from < 0 ? "start-up" : precise(row.from)), element("b", "", row.source), text);
    return item;
  }

  function viewer(host, onSelect) {
    const part = (name) => host.querySelector(`[name=${name}]`), list = host.querySelector("ol"), notes = host.querySelector(".notes");
    const wrong = new Set(JSON.parse(host.dataset.wrong));
    let from = -Infinity, to = Infinity, limit = PAGE_ROWS;
    const sources = new Set([...data.logs.map((log) => spaced(log.source)), ...names.node.filter(Boolean), ...names.process.map((client) => `client ${client}`)]);
    for (const source of [...sources].sort(new Intl.Collator("en", { numeric: true }).compare)) part("source").append(new Option(source));

    function update() {
      const words = part("search").value.toLowerCase().split(/\s+/).filter(Boolean), source = part("source").value;
      const kinds = { state: true, call: part("calls").checked, message: part("calls").checked, log: part("logs").checked };
      const matches = (words.length || to === Infinity ? everything() : rows(from, to)).filter((row) => kinds[row.kind] && (!source || row.source === source || row.nodes?.includes(source))
        && words.every((word) => (row.lower ??= `${row.source} ${textOf(row)}`.toLowerCase()).includes(word)));
      const shown = matches.filter((row) => isDuring(row, from, to)), isWhole = to === Infinity;
      host.querySelector("output").textContent = isWhole ? "The whole run" : `${precise(Math.max(0, from))} to ${precise(to)}`;
      list.replaceChildren(...shown.slice(0, limit).map((row) => line(row, wrong, words)));
      notes.replaceChildren(...remarks(source).map((text) => element("p", "", text)));
      if (!shown.length) notes.prepend(element("p", "", words.length ? "No match at this time." : "Nothing was recorded at this time."));
      Object.assign(part("more"), { hidden: shown.length <= limit, textContent: `show more (${number(shown.length - limit)} left)` });
      part("all").textContent = words.length && !isWhole ? `whole run (${number(matches.length)})` : "whole run";
    }
    // An empty list must not suggest that nothing happened where the page only has no room.
    function remarks(source) {
      const lacks = (periods) => periods && !periods.some(([start, end]) => start <= from && to <= end);
      const cut = data.logs.filter((log) => lacks(log.periods) && (!source || source === spaced(log.source)));
      return [
        cut.length && `This page lacks lines of ${cut.map((log) => spaced(log.source)).join(", ")} for this time; the links lead to the whole logs.`,
        lacks(data.points.periods) && "This page has only a sample of the calls for this time; history.jsonl has all.",
        lacks(data.message_periods) && "This page lacks requests for this time; wire.jsonl has all.",
      ].filter(Boolean);
    }
    function select(start, end) {
      [from, to, limit] = [start, end, PAGE_ROWS];
      update();
      onSelect(from, to);
      const red = list.querySelector(".wrong");
      list.parentElement.scrollTop = red ? red.offsetTop - list.offsetTop - list.parentElement.clientHeight / 2 : 0;
    }
    for (const name of ["search", "source", "calls", "logs"]) part(name).addEventListener("input", () => { limit = PAGE_ROWS; update(); });
    part("more").addEventListener("click", () => { limit += PAGE_ROWS; update(); });
    part("all").addEventListener("click", () => select(-Infinity, Infinity));
    part("wider").addEventListener("click", () => { const more = Math.max(to - from, 50); select(from - more, Math.min(to + more, Math.max(to, data.end))); });
    return select;
  }

  // Connects a bug's picture and its list of events to its viewer. `data-axis` pairs times with positions.
  function connect(section) {
    const svg = section.querySelector("svg.lanes"), axis = svg ? JSON.parse(svg.dataset.axis) : [];
    function along(value, given, wanted) {
      const after = clamp(axis.findLastIndex((pair) => pair[given] <= value) + 1, 1, axis.length - 1), [low, high] = [axis[after - 1], axis[after]];
      return low[wanted] + clamp((value - low[given]) / (high[given] - low[given] || 1), 0, 1) * (high[wanted] - low[wanted]);
    }
    const band = document.createElementNS(svg?.namespaceURI ?? null, "rect");
    function shade(from, to) {
      const left = along(from, 0, 1), width = Math.max(2, along(to, 0, 1) - left), isOutside = to === Infinity || to < axis[0][0] || from > axis.at(-1)[0];
      for (const [name, value] of Object.entries({ class: "selection", x: left, width: isOutside ? 0 : width, height: svg.dataset.height })) band.setAttribute(name, value);
    }
    const select = viewer(section.querySelector(".moment"), svg ? shade : () => {});
    const selectAround = (target) => select(target.dataset.from - 1, +target.dataset.to + 1);
    for (const row of section.querySelectorAll(".failure [data-from]")) {
      row.tabIndex = 0;
      row.addEventListener("click", () => selectAround(row));
      row.addEventListener("keydown", (event) => { if (event.key === "Enter") selectAround(row); });
    }
    if (!svg) return select(-Infinity, Infinity);
    svg.append(band);
    const position = (event) => new DOMPoint(event.clientX, event.clientY).matrixTransform(svg.getScreenCTM().inverse()).x;
    const between = (one, other) => [along(Math.min(one, other), 1, 0), along(Math.max(one, other), 1, 0)];
    let drag = null;
    svg.addEventListener("pointerdown", (event) => {
      if (event.button || position(event) < axis[0][1]) return;
      drag = { x: position(event), label: event.target.closest(".label") };
      svg.setPointerCapture(event.pointerId);
    });
    svg.addEventListener("pointermove", (event) => { if (drag) shade(...between(drag.x, position(event))); });
    svg.addEventListener("pointercancel", () => { drag = null; });
    svg.addEventListener("pointerup", (event) => {
      if (!drag) return;
      if (Math.abs(position(event) - drag.x) > CLICK_PX / 2) select(...between(drag.x, position(event)));
      else if (drag.label) selectAround(drag.label);
      else select(...between(drag.x - CLICK_PX, drag.x + CLICK_PX));
      drag = null;
    });
    const red = [...svg.querySelectorAll(".label.wrong")].at(-1)?.dataset, last = axis.at(-2)[0];
    select(Math.min(red?.from ?? last, (red?.to ?? last) - LEAD_UP), +(red?.to ?? last));
    svg.parentElement.scrollLeft = svg.parentElement.scrollWidth; // a narrow screen starts at the violation
  }

  for (const section of document.querySelectorAll(".told")) connect(section);
  return { viewer };
})();
