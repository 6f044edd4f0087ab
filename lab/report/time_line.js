// Zooms and pans the time lines of a report. Without it, each shows its whole run.

const SHORTEST_S = 0.001;
const TICKS_MAX = 8;
const LAST_TICK_SHARE = 0.93;

// The same rule as `round_ticks` in time_line.py.
function roundTicks(from, shown) {
  const power = 10 ** Math.floor(Math.log10(shown / TICKS_MAX));
  const step = power * [1, 2, 5, 10].find((factor) => factor * power * TICKS_MAX >= shown);
  const ticks = [];
  for (let number = Math.ceil(from / step); number * step <= from + shown * LAST_TICK_SHARE; number++) {
    ticks.push(Number((number * step).toFixed(6)));
  }
  return ticks;
}

function drawTick(at) {
  const tick = document.createElement("span");
  tick.style.setProperty("--at", at);
  tick.textContent = `${at} s`;
  return tick;
}

function makeZoomable(timeLine) {
  const whole = Number(timeLine.dataset.lasts);
  const axis = timeLine.querySelector(".ticks");
  let from = 0;
  let shown = whole;
  let held = null;

  function show() {
    from = Math.min(whole - shown, Math.max(0, from));
    timeLine.style.setProperty("--from", from);
    timeLine.style.setProperty("--shown", shown);
    axis.replaceChildren(...roundTicks(from, shown).map(drawTick));
  }

  function reset() {
    shown = whole;
    show();
  }

  function shareAt(event) {
    const box = axis.getBoundingClientRect();
    return (event.clientX - box.left) / box.width;
  }

  function zoom(event) {
    if (!event.ctrlKey && !event.metaKey) return; // the wheel alone scrolls the page
    event.preventDefault();
    const at = from + shown * shareAt(event);
    shown = Math.min(whole, Math.max(SHORTEST_S, shown * (event.deltaY < 0 ? 0.8 : 1.25)));
    from = at - shown * shareAt(event);
    show();
  }

  timeLine.addEventListener("wheel", zoom, { passive: false });
  timeLine.addEventListener("pointerdown", (event) => {
    held = from + shown * shareAt(event);
  });
  timeLine.addEventListener("pointermove", (event) => {
    if (held === null) return;
    from = held - shown * shareAt(event);
    show();
  });
  window.addEventListener("pointerup", () => {
    held = null;
  });
  timeLine.addEventListener("dblclick", reset);
  window.addEventListener("beforeprint", reset);
}

for (const timeLine of document.querySelectorAll(".time-line")) makeZoomable(timeLine);
