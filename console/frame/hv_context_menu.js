// The page's context menu. It opens whenever the server counts `opening` up.
import { Popup } from "hvlab-parts";

export default {
  components: { Popup },
  props: ["model"],
  emits: ["go", "choose"],
  data: () => ({ closed: 0 }),
  template: `
    <div hidden>
      <Popup v-if="model.opening > closed && model.entries.length" :key="model.opening" :entries="model.entries"
        :label="model.label" :box="{ left: model.x, right: model.x, top: model.y }"
        @close="closed = model.opening" @choose="(labels) => $emit('choose', { labels })" />
    </div>`,
};
