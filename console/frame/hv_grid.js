// One page of a table. The server filters, sorts and pages.
import { Cell, Icon, isMenuKey, menuPosition, moveFocus } from "hvlab-parts";

const FILTER_FROM_ROWS = 9;

export default {
  components: { Cell, Icon },
  props: ["model"],
  emits: ["go", "pick", "menu", "filter", "sort", "page"],
  data: () => ({ text: "", focused: null }),
  template: `
    <section class="hv-card hv-grid">
      <div class="hv-card-head">
        <h2 class="hv-card-title">{{ model.title }}</h2>
        <span class="hv-count">{{ model.total.toLocaleString("en") }}</span>
        <input v-if="filters" v-model="text" type="search" placeholder="Filter"
          :aria-label="'Filter ' + model.title" @input="$emit('filter', text)">
      </div>
      <div class="hv-grid-scroll">
        <table v-if="model.rows.length" role="grid" :aria-label="model.title" :aria-rowcount="model.matches + 1">
          <thead><tr>
            <th v-for="(column, i) in model.columns" :key="column" role="columnheader"
              :aria-sort="i !== model.column ? null : model.descending ? 'descending' : 'ascending'">
              <button type="button" @click="$emit('sort', i)">{{ column }}<Icon v-if="i === model.column"
                :name="model.descending ? 'arrow_downward' : 'arrow_upward'" /></button>
            </th>
          </tr></thead>
          <tbody ref="body">
            <tr v-for="row in model.rows" :key="row.key" :tabindex="row.key === tabStop ? 0 : -1"
              :aria-selected="row.target ? row.target === model.picked : null"
              @focus="focused = row.key" @click="pick(row)" @dblclick="row.target && $emit('go', row.target)"
              @contextmenu="menu(row, $event)" @keydown.self="onKey(row, $event)">
              <td v-for="cell in row.cells" role="gridcell" :class="{ 'hv-long': cell.text.length > 32 }">
                <Cell :cell="cell" :tabbable="row.key === tabStop" @go="(key) => $emit('go', key)" />
              </td>
            </tr>
          </tbody>
        </table>
        <p v-else class="hv-empty">{{ model.total ? "Nothing matches the filter." : model.empty }}</p>
      </div>
      <div v-if="model.matches > model.pageRows" class="hv-pager">
        <span role="status">{{ range }}</span>
        <button v-for="[label, icon, page] in pageButtons" :key="label" type="button" :aria-label="label" :title="label"
          :aria-disabled="page === model.page" @click="$emit('page', page)"><Icon :name="icon" /></button>
      </div>
    </section>`,
  computed: {
    filters() {
      return this.text || this.model.total >= FILTER_FROM_ROWS;
    },
    tabStop() {
      const rows = this.model.rows;
      return (rows.find((row) => row.key === this.focused) ?? rows[0])?.key;
    },
    range() {
      const { page, pageRows, rows, matches } = this.model;
      const [from, to, of] = [page * pageRows + 1, page * pageRows + rows.length, matches].map((n) =>
        n.toLocaleString("en"),
      );
      return `${from} to ${to} of ${of}`;
    },
    pageButtons() {
      const { page, pageRows, matches } = this.model;
      const last = Math.ceil(matches / pageRows) - 1;
      return [
        ["First page", "first_page", 0],
        ["Previous page", "chevron_left", Math.max(page - 1, 0)],
        ["Next page", "chevron_right", Math.min(page + 1, last)],
        ["Last page", "last_page", last],
      ];
    },
  },
  methods: {
    pick(row) {
      if (row?.target) this.$emit("pick", row.target);
    },
    menu(row, event) {
      if (!row.target) return;
      event.preventDefault();
      this.pick(row);
      this.$emit("menu", row.target, ...menuPosition(event));
    },
    onKey(row, event) {
      const items = [...this.$refs.body.children];
      if (moveFocus(event, items)) this.pick(this.model.rows[items.indexOf(document.activeElement)]);
      else if (isMenuKey(event)) this.menu(row, event);
      else if (event.key === "Enter" && row.target) this.$emit("go", row.target);
      else if (event.key === " ") {
        event.preventDefault();
        this.pick(row);
      }
    },
  },
};
