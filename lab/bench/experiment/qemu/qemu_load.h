/* The workload of both QEMU guests: dirty pages and send heartbeats.

   Arguments: pages dirtied per 1 ms tick, and pages in the working set. Every 5 ms one byte goes to
   the first serial port. Its low seven bits are a counter. The high bit is set once a page differs
   from what the guest last wrote, which indicates a lost or stale page.

   The bare-metal guest takes a third argument: pages dirtied at random per second. With it, every
   tick sends a heartbeat. */

typedef unsigned char u8;
typedef unsigned short u16;
typedef unsigned int u32;

#define PAGE 4096u
#define BEAT_TICKS 5u
#define TICKS_PER_S 1000u
#define UNIFORM_PAGES_MAX 65536u

struct load {
  volatile u32 *set;
  u32 per_tick, pages, page, sweep, ticks, beats;
  u32 uniform_per_s, credit, random;
  u8 lost;
};

static inline void out8(u16 port, u8 value) {
  __asm__ volatile("outb %0, %1" : : "a"(value), "Nd"(port));
}

static u32 number(const char **text) {
  u32 value = 0;
  while (**text && (**text < '0' || **text > '9')) ++*text;
  while (**text >= '0' && **text <= '9') value = value * 10 + (u32)(*(*text)++ - '0');
  return value;
}

static void begin(struct load *load, volatile u32 *set) {
  load->set = set;
  load->sweep = 1;
  for (u32 i = 0; i < load->pages; ++i) set[i * (PAGE / 4)] = 0;
}

static void write_uniform(struct load *load) {
  static u8 writes[UNIFORM_PAGES_MAX];
  load->credit += load->uniform_per_s;
  for (; load->credit >= TICKS_PER_S; load->credit -= TICKS_PER_S) {
    load->random = load->random * 1664525u + 1013904223u;
    const u32 page = (load->random >> 8) % load->pages % UNIFORM_PAGES_MAX;
    volatile u32 *word = load->set + page * (PAGE / 4);
    if (*word != writes[page]) load->lost = 0x80;
    *word = ++writes[page];
  }
}

static void tick(struct load *load) {
  write_uniform(load);
  for (u32 i = 0; i < load->per_tick && load->pages; ++i) {
    volatile u32 *word = load->set + load->page * (PAGE / 4);
    if (*word != load->sweep - 1) load->lost = 0x80;
    *word = load->sweep;
    if (++load->page == load->pages) load->page = 0, ++load->sweep;
  }
  if (++load->ticks % BEAT_TICKS == 0 || load->uniform_per_s) {
    out8(0x3F8, (u8)(load->beats++ & 0x7F) | load->lost);
  }
}
