#include "tests/integration/scenario/recorded.hh"

#include <gtest/gtest.h>

#include <algorithm>
#include <iostream>
#include <memory>
#include <vector>

#include "tests/integration/scenario/events.hh"
#include "tests/integration/scenario/scripts.hh"
#include "tests/integration/scenario/starts.hh"
#include "tests/support/eventually.hh"

namespace vxs::scenario {
namespace {

/// Alternates successful and failing VM starts, then simulates the other events.
class Recording : public ::testing::Environment {
 public:
  void SetUp() override {
    host_ = std::make_unique<Host>();
    std::cout << "hotplug scripts: " << (has_real_scripts() ? "real" : "simulated") << '\n';
    const std::vector<StartCase> failing = failing_starts();
    const std::vector<StartCase> healthy = healthy_starts();
    for (std::size_t i = 0; i < std::max(failing.size(), healthy.size()); ++i) {
      if (i < healthy.size()) run_start(healthy[i]);
      if (i < failing.size()) run_start(failing[i]);
    }
    // A query makes the daemon count the omitted refusals of perms1, which must not come last.
    (void)host_->vxs({"log", "-n", "1"});
    simulate_events(*host_, vms_);
    host_->advance_clock(600);
    host_->wait_for_history();
  }
  void TearDown() override {
    vms_.clear();
    host_.reset();
  }
  [[nodiscard]] Host& host() { return *host_; }

 private:
  void run_start(const StartCase& start) {
    const auto domid = static_cast<std::uint32_t>(vms_.size() + 1);
    vms_.push_back(start.simulate(*host_, domid));
    host_->advance_clock(3);
  }

  std::unique_ptr<Host> host_;
  std::vector<std::unique_ptr<Vm>> vms_;
};

auto* const recording = static_cast<Recording*>(
    ::testing::AddGlobalTestEnvironment(new Recording()));  // gtest takes ownership.

}  // namespace

Host& recorded_host() { return recording->host(); }

}  // namespace vxs::scenario
