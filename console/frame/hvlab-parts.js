// Parts that the console's components share.

// The glyph comes from CSS, so that its name is not part of the text.
export const Icon = {
  props: ["name"],
  template: `<i class="hv-icon" aria-hidden="true" :data-icon="name"></i>`,
};

export const Cell = {
  components: { Icon },
  props: ["cell", "tabbable"],
  emits: ["go"],
  template: `
    <span class="hv-cell" :class="cell.tone">
      <Icon v-if="cell.icon" :name="cell.icon" />
      <button v-if="cell.link" type="button" role="link" class="hv-link" :tabindex="tabbable ? 0 : -1"
        @click.stop="$emit('go', cell.link)">{{ cell.text }}</button>
      <span v-else>{{ cell.text }}</span>
      <span v-if="cell.progress !== undefined" class="hv-bar" aria-hidden="true">
        <span :style="{ width: 100 * cell.progress + '%' }"></span>
      </span>
    </span>`,
};

// Where a context menu opens: at the pointer or, from the keyboard, below the element.
export function menuPosition(event) {
  if (event.button === 2 || event.ctrlKey) return [event.clientX, event.clientY];
  const box = event.currentTarget.getBoundingClientRect();
  return [box.left + 24, box.bottom];
}

export function isMenuKey(event) {
  return event.key === "ContextMenu" || (event.key === "F10" && event.shiftKey);
}

// Move the focus within `items` for the arrow keys, Home and End. Returns whether it was such a key.
export function moveFocus(event, items, wraps = false) {
  const at = items.indexOf(document.activeElement);
  const last = items.length - 1;
  const to = {
    ArrowDown: at < last ? at + 1 : wraps ? 0 : last,
    ArrowUp: at > 0 ? at - 1 : wraps ? last : 0,
    PageDown: Math.min(at + 10, last),
    PageUp: Math.max(at - 10, 0),
    Home: 0,
    End: last,
  }[event.key];
  if (to === undefined) return false;
  event.preventDefault();
  items[to]?.focus();
  return true;
}

// One level of a menu. It opens to the right of `box` if it fits there, and otherwise to its left.
const MenuLevel = {
  name: "MenuLevel",
  components: { Icon },
  props: ["entries", "label", "box", "nested", "focused"],
  emits: ["choose", "back"],
  data: () => ({ open: null, openBox: null, byKey: false, left: 0, top: 0 }),
  template: `
    <div class="hv-menu" role="menu" tabindex="-1" :aria-label="label"
      :style="{ left: left + 'px', top: top + 'px' }" @keydown="onKey" @contextmenu.prevent>
      <template v-for="entry in entries" :key="entry.label">
        <hr v-if="entry.divider && entry !== entries[0]">
        <button type="button" role="menuitem" tabindex="-1" class="hv-entry"
          :aria-disabled="!!entry.disabled" :title="entry.disabled || null"
          :aria-haspopup="entry.children.length ? 'menu' : null"
          :aria-expanded="entry.children.length ? open === entry.label : null"
          @mouseenter="hover(entry, $event)" @click="activate(entry, $event)"
          @keydown.right="entry.children.length && activate(entry, $event)">
          <Icon :name="entry.icon" /><span>{{ entry.label }}</span>
          <Icon v-if="entry.children.length" name="chevron_right" />
        </button>
        <MenuLevel v-if="open === entry.label" :key="byKey" :entries="entry.children" :label="entry.label"
          :box="openBox" :nested="true" :focused="byKey" @back="closeChild"
          @choose="(labels) => $emit('choose', [entry.label, ...labels])" />
      </template>
    </div>`,
  mounted() {
    const { width, height } = this.$el.getBoundingClientRect();
    const fits = this.box.right + width <= innerWidth - 4;
    this.left = Math.max(4, fits ? this.box.right : this.box.left - width);
    this.top = Math.max(4, Math.min(this.box.top, innerHeight - height - 4));
    if (this.focused) this.items()[0]?.focus({ preventScroll: true });
  },
  methods: {
    items() {
      return [...this.$el.querySelectorAll(":scope > button")];
    },
    openChild(entry, button, byKey) {
      const box = button.getBoundingClientRect();
      this.openBox = { left: box.left, right: box.right, top: box.top - 5 };
      this.open = entry.children.length && !entry.disabled ? entry.label : null;
      this.byKey = byKey;
    },
    closeChild() {
      this.$el.querySelector(":scope > [aria-expanded=true]")?.focus();
      this.open = null;
    },
    hover(entry, event) {
      event.currentTarget.focus({ preventScroll: true });
      this.openChild(entry, event.currentTarget, false);
    },
    activate(entry, event) {
      if (entry.disabled) return;
      if (entry.children.length) this.openChild(entry, event.currentTarget, !event.detail);
      else this.$emit("choose", [entry.label]);
    },
    onKey(event) {
      if (event.key === "Tab") return;
      event.stopPropagation();
      if (event.key === "Escape" || (event.key === "ArrowLeft" && this.nested)) this.$emit("back");
      else if (moveFocus(event, this.items(), true)) this.open = null;
    },
  },
};

// A menu that takes the focus, and gives it back when it closes.
export const Popup = {
  components: { MenuLevel },
  props: ["entries", "label", "box"],
  emits: ["choose", "close"],
  template: `
    <Teleport to="body">
      <MenuLevel :entries="entries" :label="label" :box="box" :focused="true" @back="close"
        @keydown.tab.prevent="close" @choose="(labels) => { close(); $emit('choose', labels); }" />
    </Teleport>`,
  created() {
    this.opener = document.activeElement;
    addEventListener("pointerdown", this.onPointer, true);
  },
  unmounted() {
    removeEventListener("pointerdown", this.onPointer, true);
  },
  methods: {
    onPointer(event) {
      if (!event.target.closest(".hv-menu")) this.$emit("close");
    },
    close() {
      this.opener?.focus({ preventScroll: true });
      this.$emit("close");
    },
  },
};

// A button for an entry. One with children opens them as a menu.
export const EntryButton = {
  components: { Icon, Popup },
  props: ["entry"],
  emits: ["choose"],
  data: () => ({ box: null }),
  template: `
    <button type="button" class="hv-entry" :aria-disabled="!!entry.disabled" :title="entry.disabled || null"
      :aria-haspopup="entry.children.length ? 'menu' : null"
      :aria-expanded="entry.children.length ? !!box : null" @click="activate">
      <Icon :name="entry.icon" /><span>{{ entry.label }}</span>
      <Icon v-if="entry.children.length" name="chevron_right" />
    </button>
    <Popup v-if="box" :entries="entry.children" :label="entry.label" :box="box" @close="box = null"
      @choose="(labels) => $emit('choose', { labels: [entry.label, ...labels] })" />`,
  methods: {
    activate(event) {
      if (this.entry.disabled) return;
      if (this.entry.children.length) this.box = event.currentTarget.getBoundingClientRect();
      else this.$emit("choose", { labels: [this.entry.label] });
    },
  },
};
