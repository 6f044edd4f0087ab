// Headline figures, each of which leads to its view.
import { Cell } from "hvlab-parts";

export default {
  components: { Cell },
  props: ["model"],
  emits: ["go"],
  template: `
    <div class="hv-tiles">
      <button v-for="tile in model.tiles" :key="tile.label" type="button" class="hv-card hv-tile"
        @click="$emit('go', tile.target)">
        <span class="hv-muted">{{ tile.label }}</span>
        <span class="hv-figure">{{ tile.figure }}</span>
        <Cell :cell="tile.health" />
      </button>
    </div>`,
};
