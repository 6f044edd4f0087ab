/* The same guest as a Linux init process, without libc. */

#include "qemu_load.h"

enum { MMAP = 9, IOPERM = 173, CLOCK_GETTIME = 228, CLOCK_NANOSLEEP = 230 };
enum { READ_WRITE = 3, PRIVATE_ANONYMOUS = 0x22, MONOTONIC = 1, UNTIL = 1 };
#define TICK_NS 1000000l
#define SECOND_NS 1000000000l

__asm__(
    ".global _start\n"
    "_start: mov %rsp, %rdi\n  and $-16, %rsp\n  call run\n");

static long sys(long what, long a, long b, long c, long d, long e, long f) {
  register long r10 __asm__("r10") = d, r8 __asm__("r8") = e, r9 __asm__("r9") = f;
  __asm__ volatile("syscall"
                   : "+a"(what)
                   : "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8), "r"(r9)
                   : "rcx", "r11", "memory");
  return what;
}

void run(long *stack) {
  const char **argv = (const char **)(stack + 1);
  struct load load = {0};
  if (stack[0] > 2) load.per_tick = number(&argv[1]), load.pages = number(&argv[2]);
  const long bytes = (long)(load.pages + 1) * PAGE;
  begin(&load, (volatile u32 *)sys(MMAP, 0, bytes, READ_WRITE, PRIVATE_ANONYMOUS, -1, 0));
  sys(IOPERM, 0x3F8, 1, 1, 0, 0, 0);

  struct { long s, ns; } next;
  sys(CLOCK_GETTIME, MONOTONIC, (long)&next, 0, 0, 0, 0);
  for (;; tick(&load)) {
    next.ns += TICK_NS;
    if (next.ns >= SECOND_NS) next.ns -= SECOND_NS, ++next.s;
    sys(CLOCK_NANOSLEEP, MONOTONIC, UNTIL, (long)&next, 0, 0, 0);
  }
}
