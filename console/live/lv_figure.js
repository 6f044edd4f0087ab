// Shows markup that the server has built and escaped. An update changes only what differs, so
// that the focus, scroll positions and tooltips survive it.
import { isMenuKey } from "hvlab-parts";

function morph(old, next) {
  const children = [...next.childNodes];
  children.forEach((child, at) => {
    const known = old.childNodes[at];
    if (!known) old.append(child);
    else if (known.nodeName !== child.nodeName) known.replaceWith(child);
    else if (known.nodeType === Node.TEXT_NODE) known.data === child.data || (known.data = child.data);
    else if (!known.isEqualNode(child)) {
      for (const { name } of [...known.attributes]) child.hasAttribute(name) || known.removeAttribute(name);
      for (const { name, value } of child.attributes) known.getAttribute(name) === value || known.setAttribute(name, value);
      morph(known, child);
    }
  });
  while (old.childNodes.length > children.length) old.lastChild.remove();
}

const STEPS = { ArrowLeft: [0, -1], ArrowRight: [0, 1], ArrowUp: [-1, 0], ArrowDown: [1, 0] };

export default {
  props: ["model"],
  emits: ["go", "menu", "press", "visible"],
  template: `<div class="lv" @click="onClick" @contextmenu="openMenu" @keydown="onKey" @focusin="rove"></div>`,
  watch: { "model.html": "draw" },
  mounted() {
    this.draw();
    document.addEventListener("visibilitychange", this.report);
    if (document.hidden) this.report();
  },
  unmounted() {
    document.removeEventListener("visibilitychange", this.report);
  },
  methods: {
    report() {
      this.$emit("visible", !document.hidden);
    },
    draw() {
      const next = document.createElement("template");
      next.innerHTML = this.model?.html ?? "";
      morph(this.$el, next.content);
      this.rove();
    },
    // The diagram is one tab stop, and the arrow keys move within it.
    rove() {
      const buttons = [...this.$el.querySelectorAll(".lv-diagram button")];
      this.stop = [document.activeElement, this.stop].find((one) => buttons.includes(one)) ?? buttons[0];
      for (const button of buttons) button.tabIndex = button === this.stop ? 0 : -1;
    },
    move(button, [down, right]) {
      const rows = [...button.closest("table").rows];
      const cell = button.closest("th, td");
      const inRow = [...cell.parentNode.querySelectorAll("button")];
      if (right) return inRow[inRow.indexOf(button) + right]?.focus();
      for (let at = cell.parentNode.rowIndex + down; rows[at]; at += down) {
        const next = rows[at].cells[cell.cellIndex].querySelector("button");
        if (next) return next.focus();
      }
    },
    onKey(event) {
      if (isMenuKey(event)) this.openMenu(event);
      else if (event.key in STEPS && event.target.matches(".lv-diagram button")) {
        event.preventDefault();
        this.move(event.target, STEPS[event.key]);
      }
    },
    onClick(event) {
      const { go, press } = event.target.closest("button")?.dataset ?? {};
      if (go) this.$emit("go", go);
      else if (press) this.$emit("press", press);
      else if (event.target.closest("[data-menu]")) this.openMenu(event);
    },
    openMenu(event) {
      const button =
        event.target.closest("[data-menu]") ?? event.target.closest(".lv-diagram :is(th, td)")?.querySelector("[data-menu]");
      if (!button) return;
      event.preventDefault();
      button.focus({ preventScroll: true });
      const box = button.getBoundingClientRect();
      const byPointer = event.button === 2 || (event.type === "click" && event.detail > 0);
      this.$emit("menu", button.dataset.menu, ...(byPointer ? [event.clientX, event.clientY] : [box.left, box.bottom]));
    },
  },
};
