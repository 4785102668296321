// Adds the browser's time zone, suggestions, values of plots, copying, long searches and live updates to the pages.
const main = document.querySelector("main");
const MAX_TAIL_ROWS = 500;
const PAGE_ROWS = 50;
const DONE_MS = 10000; // For so long, a live page confirms the change that has led to it.
const STALE_AFTER_MS = 10000; // It counts from the time when an update was due.

// The server formats times, so the first page is loaded again once it can know the zone.
function announceZone() {
  const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  const cookie = `castor-browser-zone=${zone}`;
  const announced = () => document.cookie.split("; ").includes(cookie);
  if (announced()) return;
  // biome-ignore lint/suspicious/noDocumentCookie: A page without TLS has no Cookie Store API.
  document.cookie = `${cookie}; path=/; max-age=31536000; samesite=lax`;
  if (announced() && zone !== "UTC" && "repeatable" in document.documentElement.dataset) location.reload();
}

// The server chooses the few best names, so that the size of the cluster does not matter here.
async function suggest({ target: input }) {
  if (!input.list) return;
  const q = input.value;
  const response = await fetch(`/names?${new URLSearchParams({ kind: input.list.id.split("-")[0], q })}`)
    .catch(() => null);
  if (!response?.ok || response.redirected) return;
  const names = await response.json();
  if (input.value === q) input.list.replaceChildren(...names.map((name) => new Option(name)));
}

let pointer = null;

// Shows the sample under the pointer in every plot of its card, and the marks near it.
function showValues() {
  const hovered = pointer && document.elementFromPoint(pointer.x, pointer.y)?.closest(".plot");
  const box = hovered?.querySelector("svg").getBoundingClientRect();
  const x = box && ((pointer.x - box.left) / box.width) * 1000;
  for (const plot of main.querySelectorAll(".plot")) {
    const [svg, cursor, output] = ["svg", ".cursor", "output"].map((part) => plot.querySelector(part));
    output.hidden = plot.closest("section") !== hovered?.closest("section");
    cursor.removeAttribute("d");
    if (output.hidden) continue;
    const point = JSON.parse(svg.dataset.points).reduce((a, b) => (Math.abs(b.x - x) < Math.abs(a.x - x) ? b : a));
    const marks = [...svg.querySelectorAll(".mark")].filter((m) => plot === hovered && Math.abs(m.dataset.x - x) < 30);
    output.textContent = [`${point.time}  ${point.text}`, ...marks.map((m) => m.dataset.text)].join("\n");
    const area = svg.getBoundingClientRect();
    const at = area.left - plot.getBoundingClientRect().left + (point.x / 1000) * area.width;
    const [left, right] = point.x > 500 ? ["", `${plot.clientWidth - at + 8}px`] : [`${at + 8}px`, ""];
    Object.assign(output.style, { left, right });
    cursor.setAttribute("d", `M${point.x} 0V1000`);
  }
}

function point(event) {
  pointer = { x: event.clientX, y: event.clientY };
  showValues();
}

// A click or Enter copies a command. Only a page with TLS or on loopback has a clipboard, so others use the selection.
async function copy(event) {
  const command = event.target.closest?.("code.command");
  if (!command || (event.type === "keydown" && event.key !== "Enter")) return;
  getSelection().selectAllChildren(command);
  const viaSelection = () => document.execCommand("copy");
  const done = await (navigator.clipboard?.writeText(command.textContent).then(() => true, viaSelection) ?? viaSelection());
  const message = document.querySelector("#copied");
  message.textContent = done ? message.dataset.text : message.dataset.failed;
  if (done) getSelection().removeAllRanges(); // A selection would hold the live updates.
  setTimeout(() => (message.textContent = ""), 2000);
}

const controls = () => [...main.querySelectorAll("a, button")];
const identity = (control) => control.href ?? control.form?.action;
// An update would replace what was typed. A field that has its first value again holds nothing back.
const isEdited = (field) =>
  field.options
    ? field.selectedIndex !== Math.max(0, [...field.options].findIndex((option) => option.defaultSelected))
    : field.value !== field.defaultValue;
let updatedAt = Date.now();

function showStale() {
  document.querySelector("#stale").hidden = false;
}

// An update can hang, or wait for the user. The page must not look well meanwhile.
function checkAge() {
  const live = main.dataset.refresh > 0 && document.querySelector("#live").checked;
  if (live && Date.now() - updatedAt > main.dataset.refresh * 1000 + STALE_AFTER_MS) showStale();
}

function paused() {
  const edited = [...main.querySelectorAll("input, select, textarea")].some(isEdited);
  return edited || document.hidden || !document.querySelector("#live").checked ||
    !getSelection().isCollapsed || main.querySelector("input:focus, select:focus, :active");
}

// A tail receives only the new rows, and keeps the earlier ones below them.
function keepRows(next) {
  if (!next.dataset.tail) throw new Error("the tail must ask again");
  const earlier = main.querySelector(".scroll");
  if (!earlier) return;
  const body = next.querySelector("tbody");
  if (!body) return next.querySelector(".empty").replaceWith(earlier);
  body.append(...earlier.querySelectorAll("tbody tr"));
  while (body.rows.length > MAX_TAIL_ROWS) body.deleteRow(-1);
}

// Refreshes a live page in place. It keeps the keyboard focus, and waits while the user is busy.
async function refresh() {
  const url = new URL(main.dataset.tail ?? location, location);
  if (performance.now() > DONE_MS) url.searchParams.delete("done");
  const response = await fetch(url, { signal: AbortSignal.timeout(30000) });
  if (response.redirected) return location.assign(response.url);
  const next = new DOMParser().parseFromString(await response.text(), "text/html").querySelector("main");
  if (paused()) return;
  const key = identity(document.activeElement);
  const peers = () => controls().filter((control) => identity(control) === key);
  const focused = peers().indexOf(document.activeElement);
  if (main.dataset.tail) keepRows(next);
  if (response.ok) Object.assign(main.dataset, next.dataset); // After a failure the page tries again.
  main.replaceChildren(...next.childNodes);
  updatedAt = Date.now();
  peers()[focused]?.focus({ preventScroll: true });
  showValues();
}

// Adds the next part of a search to the page. The form and the buttons stay, because they may be in use.
function addMatches(bar, next) {
  const [section, part] = [bar.parentElement, next.querySelector("section:last-of-type")];
  const rows = section.querySelector("tbody");
  if (rows) rows.append(...part.querySelectorAll("tbody tr"));
  else section.querySelector(".empty").replaceWith(part.querySelector(".scroll, .empty"));
  section.querySelector(".pager").replaceWith(part.querySelector(".pager"));
  for (const notice of main.querySelectorAll("#stale ~ .notice")) notice.remove();
  main.querySelector("#stale").after(...next.querySelectorAll("#stale ~ .notice"));
  const nextBar = part.querySelector("#search");
  bar.dataset.more = nextBar?.dataset.more ?? "";
  if (nextBar) bar.querySelector("progress").replaceWith(nextBar.querySelector("progress"));
  else bar.remove();
}

// Asks for one part of a search after another, until the page has enough rows or the user stops it.
async function search(bar, wantedRows) {
  const [stop, resume, failure] = bar.querySelectorAll("button, p");
  const rows = () => bar.parentElement.querySelectorAll("tbody tr").length;
  const swap = (from, to) => {
    to.hidden = !bar.dataset.more;
    if (document.activeElement === from) to.focus();
    from.hidden = true;
  };
  const stopper = new AbortController();
  stop.onclick = () => stopper.abort();
  resume.onclick = () => search(bar, rows() + PAGE_ROWS);
  failure.hidden = true;
  swap(resume, stop);
  try {
    while (bar.dataset.more && rows() < wantedRows) {
      const response = await fetch(bar.dataset.more, { signal: stopper.signal });
      if (response.redirected) return location.reload(); // The session has ended.
      if (!response.ok) throw new Error(response.statusText);
      addMatches(bar, new DOMParser().parseFromString(await response.text(), "text/html"));
    }
  } catch {
    failure.hidden = stopper.signal.aborted;
  }
  swap(stop, resume);
}

announceZone();
for (const bar of main.querySelectorAll("#search")) search(bar, PAGE_ROWS);
setInterval(checkAge, 500);
for (const type of ["input", "focusin"]) main.addEventListener(type, suggest);
for (const type of ["click", "keydown"]) main.addEventListener(type, copy);
for (const type of ["pointermove", "pointerdown"]) document.addEventListener(type, point);

while (main.dataset.refresh > 0) {
  await new Promise((resolve) => setTimeout(resolve, main.dataset.refresh * 1000));
  if (!paused()) await refresh().catch(showStale);
}
