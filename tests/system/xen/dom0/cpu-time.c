// Prints the total CPU time of the given processes in microseconds, including threads that have
// exited. /proc/PID/stat has the same value, but only in units of 10 ms.
//
// usage: cpu-time PID...
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

int main(int argc, char** argv) {
  long long total_ns = 0;
  for (int i = 1; i < argc; ++i) {
    clockid_t clock;
    struct timespec time;
    if (clock_getcpuclockid(atoi(argv[i]), &clock) != 0 || clock_gettime(clock, &time) != 0) {
      fprintf(stderr, "cannot read the CPU time of process %s\n", argv[i]);
      return 1;
    }
    total_ns += time.tv_sec * 1000000000LL + time.tv_nsec;
  }
  printf("%lld\n", total_ns / 1000);
  return 0;
}
