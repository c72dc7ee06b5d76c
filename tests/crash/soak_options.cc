#include "tests/crash/soak_options.hh"

#include <CLI/CLI.hpp>

#include <random>

namespace vxs::test {

int parse_soak_options(int argc, char** argv, SoakOptions& options) {
  CLI::App app(
      "Repeatedly kill vxenstored under load and verify that no acknowledged write is lost");
  app.add_option("--kills", options.kills, "Set the number of kills")
      ->check(CLI::Range(1, 1'000'000));
  app.add_option("--seed", options.seed, "Set the random seed (0 selects one at random)");
  app.add_option("--durability", options.durability)
      ->check(CLI::IsMember({"process", "disk", "memory"}));
  app.add_option("--journal", options.journal,
                 "Store the state and journal under this directory (memory-mapped on a tmpfs)")
      ->check(CLI::ExistingDirectory);
  app.add_option("--clients", options.clients)->check(CLI::Range(1, 64));
  app.add_option("--check-every", options.check_every, "Check the history repository every N kills")
      ->check(CLI::Range(1, 1'000'000));
  app.add_option("--max-uptime-ms", options.max_uptime_ms,
                 "Kill each daemon after at most this many milliseconds of load")
      ->check(CLI::Range(1, 60'000));
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error);
  }
  if (options.seed == 0) options.seed = std::random_device{}() | 1U;
  return -1;
}

}  // namespace vxs::test
