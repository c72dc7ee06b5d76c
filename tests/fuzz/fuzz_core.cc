// The stateful fuzzer of the whole core; see core/README.md. Its mutations keep the steps aligned.
#include <algorithm>
#include <random>
#include <string>
#include <vector>

#include "tests/fuzz/check.hh"
#include "tests/fuzz/core/steps.hh"

namespace {

using vxs::fuzz::kStepBytes;

class Mutator {
 public:
  Mutator(const unsigned char* data, std::size_t size, unsigned seed)
      : bytes_(data, data + size - size % kStepBytes), random_(seed) {}

  void mutate() {
    // The start and the end of a run cost as much as dozens of steps, so inputs are never short.
    if (bytes_.size() < 32 * kStepBytes) return insert_random(bytes_.end(), 32);
    // Most defects add no branch that could guide the fuzzer, so it must also try much that is new.
    if (below(2) == 0) {
      bytes_.resize(below(2) * below(32) * kStepBytes);
      return insert_random(bytes_.end(), vxs::fuzz::kMaxSteps);
    }
    for (std::size_t count = 1 + below(5); count > 0; --count) {
      switch (below(6)) {
        case 0:
          insert_part_of(std::vector(bytes_));
          break;
        case 1:
          erase(1 + below(6));
          break;
        case 2:
          insert_random(position(0), 1 + below(6));
          break;
        default:
          bytes_[below(bytes_.size())] = static_cast<unsigned char>(random_());
      }
    }
  }

  void insert_part_of(std::span<const unsigned char> other) {
    const std::size_t steps = other.size() / kStepBytes;
    const std::size_t count = std::min(steps, 1 + below(12));
    const auto part = other.subspan(below(steps - count + 1) * kStepBytes, count * kStepBytes);
    bytes_.insert(position(0), part.begin(), part.end());
  }

  /// Returns the number of bytes written.
  std::size_t copy_to(unsigned char* out, std::size_t capacity) const {
    const auto size = std::min(
        {bytes_.size(), capacity, (vxs::fuzz::kHeaderBlocks + vxs::fuzz::kMaxSteps) * kStepBytes});
    std::copy_n(bytes_.begin(), size, out);
    return size;
  }

 private:
  std::size_t below(std::size_t count) { return random_() % count; }

  /// Returns a random boundary that is followed by at least `steps` steps.
  std::vector<unsigned char>::iterator position(std::size_t steps) {
    const std::size_t index = below(bytes_.size() / kStepBytes - steps + 1);
    return bytes_.begin() + static_cast<std::ptrdiff_t>(index * kStepBytes);
  }

  void insert_random(std::vector<unsigned char>::iterator at, std::size_t steps) {
    std::generate_n(bytes_.insert(at, steps * kStepBytes, 0), steps * kStepBytes,
                    [this] { return static_cast<unsigned char>(random_()); });
  }

  void erase(std::size_t steps) {
    const auto first = position(steps);
    bytes_.erase(first, first + static_cast<std::ptrdiff_t>(steps * kStepBytes));
  }

  std::vector<unsigned char> bytes_;
  std::mt19937 random_;
};

}  // namespace

// Sets defaults. Each input reaches thousands of branches, so libFuzzer's own would keep nearly
// every input and spend most of the time ranking them.
extern "C" int LLVMFuzzerInitialize(int* argc, char*** argv) {
  static std::vector<std::string> defaults{"-entropic=0", "-use_counters=0", "-mutate_depth=2",
                                           "-use_memmem=0"};
  static std::vector<char*> arguments(*argv, *argv + *argc + 1);
  for (std::string& option : defaults) arguments.insert(arguments.begin() + 1, option.data());
  *argc = static_cast<int>(arguments.size()) - 1;
  *argv = arguments.data();
  return 0;
}

// Recording the stack of each allocation would take a fifth of the time, and a large quarantine
// would only keep the memory of earlier inputs.
extern "C" const char* __asan_default_options() {  // NOLINT(bugprone-reserved-identifier)
  return "malloc_context_size=2:quarantine_size_mb=48";
}

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  vxs::fuzz::run_steps({data, size});
  return 0;
}

extern "C" std::size_t LLVMFuzzerCustomMutator(unsigned char* data, std::size_t size,
                                               std::size_t capacity, unsigned seed) {
  Mutator mutator(data, size, seed);
  mutator.mutate();
  return mutator.copy_to(data, capacity);
}

extern "C" std::size_t LLVMFuzzerCustomCrossOver(const unsigned char* data, std::size_t size,
                                                 const unsigned char* other, std::size_t other_size,
                                                 unsigned char* out, std::size_t capacity,
                                                 unsigned seed) {
  Mutator mutator(data, size, seed);
  mutator.insert_part_of({other, other_size});
  return mutator.copy_to(out, capacity);
}
