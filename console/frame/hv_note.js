// A notice with optional buttons and progress bar.
import { EntryButton, Icon } from "hvlab-parts";

export default {
  components: { EntryButton, Icon },
  props: ["model"],
  emits: ["go", "choose"],
  template: `
    <div class="hv-note" :class="model.tone" :role="role">
      <Icon :name="model.icon" />
      <div class="hv-note-text">
        <strong v-if="model.title">{{ model.title }}</strong>
        <span>{{ model.text }}</span>
        <span v-if="model.progress !== null" class="hv-bar" role="progressbar" :aria-label="model.title"
          :aria-valuenow="Math.round(100 * model.progress)">
          <span :style="{ width: 100 * model.progress + '%' }"></span>
        </span>
      </div>
      <EntryButton v-for="entry in model.entries" :key="entry.label" :entry="entry"
        @choose="(choice) => $emit('choose', choice)" />
    </div>`,
  computed: {
    role() {
      // A screen reader should not announce every step of a progress bar.
      if (this.model.progress !== null) return "group";
      return this.model.tone === "bad" ? "alert" : "status";
    },
  },
};
