// Model-based testing of overlapping transactions. C xenstored 4.17 cannot serve as the reference
// here, because it uses different conflict rules (compare E1-E4 with
// docs/explanation/architecture.md, "Transactions"). Instead, a single daemon is compared with the
// model in model.hh. The model itself is validated against the stock daemon using transactions that
// do not overlap.
#pragma once

#include <cstdint>
#include <optional>
#include <random>
#include <string>
#include <vector>

#include "tests/integration/differential/lockstep.hh"
#include "tests/integration/differential/step.hh"

namespace vxs::differential {

enum class Overlap { kNever, kAlways };

// Generates `count` random steps on a small set of nodes, so that transactions often conflict. With
// Overlap::kNever, at most one transaction is open and no other client writes while it is.
std::vector<Step> random_transactions(uint64_t seed, size_t count, Overlap overlap);

struct ModelResult {
  std::string failure;      // Empty if the daemon matched the model.
  std::vector<Step> steps;  // The executed steps, up to and including the failure.
  size_t commits = 0;       // Successful TRANSACTION_END requests.
  size_t conflicts = 0;     // Commits that failed with EAGAIN.
  std::string transcript;
};

// Executes `steps` on a new daemon. Compares each reply, the events of a watch that covers all test
// nodes, and the final tree with the model. Steps that refer to a transaction that is not open are
// skipped.
ModelResult run_against_model(const StartServer& start, const std::vector<Step>& steps);

}  // namespace vxs::differential
