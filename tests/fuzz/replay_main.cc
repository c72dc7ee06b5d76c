// Runs a fuzz target on saved inputs in builds without libFuzzer, so that past findings serve as
// regression tests.
//
// Usage: fuzz_replay_<name> FILE-OR-DIRECTORY...
#include <cstdio>
#include <filesystem>
#include <string>
#include <vector>

#include "store/base/read_text.hh"
#include "tests/fuzz/check.hh"

namespace {

void run_file(const std::filesystem::path& file) {
  // Print the name first, so that the last line of output identifies an input that crashes.
  std::fprintf(stderr, "%s\n", file.filename().c_str());
  const std::string input = vxs::read_text(file).value();  // throws on a read error
  LLVMFuzzerTestOneInput(reinterpret_cast<const unsigned char*>(input.data()), input.size());
}

}  // namespace

int main(int argc, char** argv) {
  std::size_t count = 0;
  for (int i = 1; i < argc; ++i) {
    if (!std::filesystem::is_directory(argv[i])) {
      run_file(argv[i]);
      ++count;
      continue;
    }
    for (const auto& entry : std::filesystem::directory_iterator(argv[i])) {
      run_file(entry.path());
      ++count;
    }
  }
  std::fprintf(stderr, "%zu inputs\n", count);
  return count > 0 ? 0 : 1;
}
