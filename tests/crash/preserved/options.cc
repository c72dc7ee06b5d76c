#include "tests/crash/preserved/options.hh"

#include <algorithm>
#include <cstdio>
#include <random>

#include "store/base/cli11/cli11.hh"
#include "tests/support/long_run.hh"

namespace vxs::test::preserved {

int parse_options(int argc, char** argv, Options& options) {
  const auto parser = vxs::cli11::make_app(
      "Kill vxenstored repeatedly under load, and check that clients see no errors or data loss");
  CLI::App& app = *parser;
  app.add_option("--kills", options.kills, "Kill the daemon this many times (0: load only)")
      ->check(CLI::Range(0, 10'000'000));
  app.add_option("--seconds", options.seconds,
                 "Stop after this many seconds (0: after the last kill)");
  app.add_option("--clients", options.clients, "Run this many socket clients")
      ->check(CLI::Range(1, 500));
  app.add_option("--guests", options.guests, "Run this many guests on a fake Xen machine")
      ->check(CLI::Range(0, 500));
  app.add_option("--seed", options.seed, "Set the random seed (0: choose one)");
  app.add_option("--directory", options.directory, "Create the daemon's directories here")
      ->check(CLI::ExistingDirectory);
  app.add_option("--max-delay-ms", options.max_delay_ms,
                 "Kill each daemon at most this long after its first reply")
      ->check(CLI::Range(0, 600'000));
  app.add_option("--check-interval", options.check_interval,
                 "Run a full check after this many kills")
      ->check(CLI::Range(1, 1'000'000));
  app.add_option("--timeout", options.timeout_s, "Treat a reply as lost after this many seconds")
      ->check(CLI::Range(1, 3600));
  app.add_flag("--slow-disk", options.slow_disk, "Block disk syncs for 3 s out of every 10 s");
  app.add_option("--crash-points", options.crash_points,
                 "Crash this many times at each named crash point (overrides --kills)")
      ->check(CLI::Range(1, 100'000));
  app.add_flag("--kill-all", options.kill_all,
               "Kill all processes together; clients reconnect and check their data")
      ->excludes("--guests", "--crash-points");
  app.add_flag("--ha-store", options.ha_store, "Run an HA store with a fake replicator")
      ->excludes("--guests", "--kill-all", "--directory");
  try {
    vxs::cli11::parse(app, argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error);
  }
  // Clients need time to reconnect, and each kill interrupts the history process.
  if (options.kill_all && app.count("--max-delay-ms") == 0) options.max_delay_ms = 250;
  if (options.kill_all && app.count("--check-interval") == 0) options.check_interval = 10;
  if (options.kills == 0 && options.seconds == 0) {
    (void)std::fprintf(stderr, "--kills 0 requires --seconds\n");
    return 2;
  }
  const auto limit_quick_run = [](std::uint64_t& size, std::uint64_t limit) {
    size = support::quick_or_full(std::min(size, limit), size);
  };
  const std::uint64_t quick_kills = options.kill_all ? 10 : 30;
  limit_quick_run(options.seconds, 1);
  limit_quick_run(options.kills, quick_kills);
  // Leak detection needs several full checks.
  if (options.crash_points == 0) limit_quick_run(options.check_interval, quick_kills / 2);
  if (options.seed == 0) options.seed = std::random_device{}() | 1U;
  return -1;
}

}  // namespace vxs::test::preserved
