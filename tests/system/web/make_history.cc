// Writes the history for the web UI performance tests. Its last change is close to the current
// time.
//
// Usage: web_make_history REPOSITORY CHANGES
#include <chrono>
#include <cstdlib>
#include <exception>
#include <iostream>

#include "tests/support/history/busy_history.hh"

int main(int argc, char** argv) {
  using vxs::history_test::BusyHistoryOptions;
  if (argc != 3 || std::atoi(argv[2]) <= 0) {
    std::cerr << "usage: web_make_history REPOSITORY CHANGES\n";
    return 2;
  }
  BusyHistoryOptions options{.changes = std::atoi(argv[2])};
  const auto now = std::chrono::duration_cast<std::chrono::microseconds>(
      std::chrono::system_clock::now().time_since_epoch());
  // Allow for the records of VM starts and stops in addition to the guest writes.
  options.start_us =
      now.count() - (options.changes + options.changes / 20 + 100) * BusyHistoryOptions::kStepUs;
  try {
    vxs::history_test::write_busy_history(argv[1], options);
  } catch (const std::exception& error) {
    std::cerr << "web_make_history: " << error.what() << '\n';
    return 1;
  }
  return 0;
}
