// The console tree, with the keys of the ARIA tree pattern.
import { Icon, isMenuKey, menuPosition, moveFocus } from "hvlab-parts";

export default {
  components: { Icon },
  props: ["model"],
  emits: ["go", "toggle", "menu"],
  data: () => ({ focused: null }),
  template: `
    <div role="tree" aria-label="Console tree" class="hv-tree" @focusout="focused = null">
      <div v-for="line in model.lines" :key="line.id" role="treeitem" class="hv-tree-line"
        :aria-label="line.label" :aria-description="line.status?.text" :aria-level="line.level"
        :aria-expanded="line.expanded" :aria-selected="line.id === model.selected"
        :tabindex="line.id === tabStop ? 0 : -1" :style="{ paddingLeft: 12 * line.level - 10 + 'px' }"
        :title="line.status ? line.label + ': ' + line.status.text : line.label"
        @focus="focused = line.id" @click="$emit('go', line.target)"
        @dblclick="line.expanded !== null && $emit('toggle', line.target)"
        @contextmenu.prevent="menu(line, $event)" @keydown="onKey(line, $event)">
        <span v-if="line.expanded === null" class="hv-twisty"></span>
        <span v-else class="hv-twisty" @click.stop="$emit('toggle', line.target)" @dblclick.stop>
          <Icon :name="line.expanded ? 'expand_more' : 'chevron_right'" />
        </span>
        <Icon :name="line.icon" /><span class="hv-tree-label">{{ line.label }}</span>
        <span v-if="line.status" class="hv-cell" :class="line.status.tone"><Icon :name="line.status.icon" /></span>
      </div>
    </div>`,
  computed: {
    tabStop() {
      const ids = this.model.lines.map((line) => line.id);
      return [this.focused, this.model.selected].find((id) => ids.includes(id)) ?? ids[0];
    },
  },
  methods: {
    menu(line, event) {
      this.$emit("menu", line.target, ...menuPosition(event));
    },
    onKey(line, event) {
      const items = [...this.$el.children];
      const at = this.model.lines.indexOf(line);
      if (moveFocus(event, items)) return;
      if (isMenuKey(event)) this.menu(line, event);
      else if (event.key === "Enter" || event.key === " ") this.$emit("go", line.target);
      else if (event.key === "ArrowRight" && line.expanded) items[at + 1]?.focus();
      else if (event.key === "ArrowRight" && line.expanded === false) this.$emit("toggle", line.target);
      else if (event.key === "ArrowLeft" && line.expanded) this.$emit("toggle", line.target);
      else if (event.key === "ArrowLeft")
        items[this.model.lines.findLastIndex((other, i) => i < at && other.level < line.level)]?.focus();
      else return;
      event.preventDefault();
    },
  },
};
