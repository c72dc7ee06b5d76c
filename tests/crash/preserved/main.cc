// kill_soak: sends SIGKILL to the daemon, or to all of vxenstored, at random times while clients
// check that no acknowledged write is lost. See README.md.
#include <cstdio>
#include <exception>
#include <optional>

#include "tests/crash/preserved/crash_point_plan.hh"
#include "tests/crash/preserved/soak.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/temp_dir.hh"

int main(int argc, char** argv) {
  vxs::test::preserved::Options options;
  if (const int code = vxs::test::preserved::parse_options(argc, argv, options); code >= 0)
    return code;
  std::printf("kill_soak: seed %llu, directory %s, killing %s\n",
              static_cast<unsigned long long>(options.seed), options.directory.c_str(),
              options.kill_all ? "all processes" : "the daemon");
  (void)std::fflush(stdout);
  vxs::support::reserve_shared_memory();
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
