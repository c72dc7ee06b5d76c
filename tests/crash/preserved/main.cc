// preserved_soak: sends SIGKILL to the real, supervised daemon at random times while clients check
// the guarantees of preserved connections: no data is lost and no client sees an error.
#include <cstdio>
#include <exception>
#include <optional>

#include "tests/crash/preserved/crash_point_plan.hh"
#include "tests/crash/preserved/soak.hh"
#include "tests/support/temp_dir.hh"

int main(int argc, char** argv) {
  vxs::test::preserved::Options options;
  if (const int code = vxs::test::preserved::parse_options(argc, argv, options); code >= 0)
    return code;
  std::printf("preserved_soak: seed %llu, durability %s, directory %s, connections %s\n",
              static_cast<unsigned long long>(options.seed), options.durability.c_str(),
              options.journal.c_str(),
              options.preserve_connections ? "preserved" : "not preserved");
  (void)std::fflush(stdout);
  std::optional<vxs::test::preserved::Soak> soak;
  const vxs::support::TempDir directory;
  try {
    if (options.crash_points != 0) {
      options.control_file = directory.path() + "/point";
      options.kills = options.crash_points * vxs::test::preserved::crash_steps(options).size();
    }
    soak.emplace(options);
    soak->run();
    if (const auto points = soak->verify_crash_points(); !points.empty())
      std::printf("%s\n", points.c_str());
    std::printf("%s\n", soak->summary().c_str());
    return 0;
  } catch (const std::exception& error) {
    if (soak) std::printf("%s\n", soak->summary().c_str());
    std::printf("FAILED: %s\n", error.what());
    if (soak) std::printf("Daemon output:\n%s\n", soak->output().c_str());
  }
  return 1;
}
