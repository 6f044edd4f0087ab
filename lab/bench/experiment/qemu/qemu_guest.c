/* A minimal guest for QEMU to migrate: a bare-metal multiboot kernel.

   Its working set starts at 4 MiB. It halts between ticks, so an idle guest uses no CPU. */

#include "qemu_load.h"

#define SET_AT 0x00400000u
#define PIT_HZ 1193182u
#define TICK_HZ 1000u
#define TIMER_VECTOR 0x20u

__attribute__((section(".multiboot"), used)) static const u32 multiboot[] = {
    0x1BADB002u, 0u, 0u - 0x1BADB002u};

struct boot_info {
  u32 flags, mem_lower, mem_upper, boot_device, command_line;
};

static u8 stack[16384] __attribute__((aligned(16), used));
static struct { u16 low, segment, kind, high; } gates[256] __attribute__((aligned(8)));
static volatile u32 ticks;

__asm__(
    ".global _start\n"
    "_start: cli\n  mov $stack + 16384, %esp\n  push %ebx\n  call run\n"
    "gdt: .quad 0, 0x00CF9A000000FFFF, 0x00CF92000000FFFF\n"
    "gdt_pointer: .word 23\n .long gdt\n"
    ".global enter_segments\n"
    "enter_segments: lgdt gdt_pointer\n  ljmp $8, $1f\n"
    "1: mov $16, %ax\n  mov %ax, %ds\n  mov %ax, %es\n  mov %ax, %ss\n  ret\n"
    ".global on_timer\n"
    "on_timer: push %eax\n  incl ticks\n  mov $0x20, %al\n  outb %al, $0x20\n"
    "  pop %eax\n  iret\n");

void enter_segments(void);
void on_timer(void);

static void start_timer(void) {
  const u32 at = (u32)on_timer;
  gates[TIMER_VECTOR].low = (u16)at;
  gates[TIMER_VECTOR].segment = 8;
  gates[TIMER_VECTOR].kind = 0x8E00;
  gates[TIMER_VECTOR].high = (u16)(at >> 16);
  struct __attribute__((packed)) { u16 limit; u32 base; } idt = {sizeof gates - 1, (u32)gates};
  __asm__ volatile("lidt %0" : : "m"(idt));
  out8(0x20, 0x11), out8(0xA0, 0x11);         /* initialise both PICs */
  out8(0x21, TIMER_VECTOR), out8(0xA1, 0x28); /* vector offsets */
  out8(0x21, 4), out8(0xA1, 2);               /* cascade wiring */
  out8(0x21, 1), out8(0xA1, 1);
  out8(0x21, 0xFE), out8(0xA1, 0xFF);         /* mask all but the timer */
  out8(0x43, 0x34);
  out8(0x40, (u8)(PIT_HZ / TICK_HZ)), out8(0x40, (u8)((PIT_HZ / TICK_HZ) >> 8));
  __asm__ volatile("sti");
}

/* QEMU 7 does not mark a page dirty again while it stays in TCG's TLB, and loses such writes.
   Toggling CR0.WP empties the TLB, and has no other effect without paging. */
static inline void flush_tlb(void) {
  __asm__ volatile("mov %%cr0, %%eax\n xor $0x10000, %%eax\n mov %%eax, %%cr0" ::: "eax", "memory");
}

void run(const struct boot_info *boot) {
  const char *args = boot->flags & 4 ? (const char *)boot->command_line : "";
  while (*args && *args != ' ') ++args; /* skip the kernel's name */
  struct load load = {0};
  load.per_tick = number(&args);
  load.pages = number(&args);
  load.uniform_per_s = number(&args);
  begin(&load, (volatile u32 *)SET_AT);
  enter_segments();
  start_timer();
  for (u32 seen = 0;;) {
    if (load.uniform_per_s) flush_tlb();
    __asm__ volatile("hlt");
    for (; seen != ticks; ++seen) tick(&load);
  }
}
