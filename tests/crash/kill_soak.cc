// Soak test that repeatedly kills the daemon with SIGKILL at random times under load. It verifies
// that every acknowledged change survives each restart and that the history repository is intact.
#include <cstdio>
#include <exception>

#include "tests/crash/soak.hh"

int main(int argc, char** argv) {
  vxs::test::SoakOptions options;
  if (const int code = vxs::test::parse_soak_options(argc, argv, options); code >= 0) return code;
  std::printf("kill_soak: seed %llu, durability %s, directory %s\n",
              static_cast<unsigned long long>(options.seed), options.durability.c_str(),
              options.journal.c_str());
  (void)std::fflush(stdout);
  try {
    vxs::test::Soak soak(options);
    try {
      soak.run();
    } catch (const std::exception& error) {
      std::printf("%s\nFAILED: %s\nDaemon output:\n%s\n", soak.statistics().c_str(), error.what(),
                  soak.output().c_str());
      return 1;
    }
    std::printf("%s\n", soak.statistics().c_str());
  } catch (const std::exception& error) {
    std::printf("FAILED: %s\n", error.what());
    return 1;
  }
  return 0;
}
