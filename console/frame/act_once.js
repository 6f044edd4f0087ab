// A button acts once for a double click or a held Enter. The second click may land on another
// button, such as that of a dialog which the first has opened, so the whole page is watched.
function ignore(event, selector) {
  if (event.target.closest(selector)) {
    event.preventDefault();
    event.stopPropagation();
  }
}

const BUTTONS = ".hv-button:not(.hv-repeats), .hv-entry";

addEventListener("click", (event) => event.detail > 1 && ignore(event, BUTTONS), true);
addEventListener(
  "keydown",
  (event) => event.repeat && event.key === "Enter" && ignore(event, `${BUTTONS}, input`),
  true,
);
