// Menu entries as buttons: a section of the Actions pane, or a box of links.
import { EntryButton, moveFocus } from "hvlab-parts";

export default {
  components: { EntryButton },
  props: ["model"],
  emits: ["go", "choose"],
  template: `
    <section v-show="model.entries.length" class="hv-entries" :aria-label="model.title || null">
      <div v-if="model.title" class="hv-card-head"><h2 class="hv-card-title">{{ model.title }}</h2></div>
      <p v-if="model.text" class="hv-muted">{{ model.text }}</p>
      <div class="hv-entry-list" @keydown="onKey">
        <template v-for="(entry, i) in model.entries" :key="entry.label">
          <hr v-if="entry.divider && i">
          <EntryButton :entry="entry" @choose="(choice) => $emit('choose', choice)" />
        </template>
      </div>
    </section>`,
  methods: {
    onKey(event) {
      moveFocus(event, [...this.$el.querySelectorAll("button")]);
    },
  },
};
