// A box of labelled values.
import { Cell } from "hvlab-parts";

export default {
  components: { Cell },
  props: ["model"],
  emits: ["go"],
  template: `
    <section class="hv-card" :aria-label="model.title">
      <div class="hv-card-head"><h2 class="hv-card-title">{{ model.title }}</h2></div>
      <dl class="hv-facts">
        <div v-for="[label, cell] in model.items" :key="label">
          <dt>{{ label }}</dt>
          <dd><Cell :cell="cell" :tabbable="true" @go="(key) => $emit('go', key)" /></dd>
        </div>
      </dl>
    </section>`,
};
