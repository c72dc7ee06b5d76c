#include "tests/scene/recorded.hh"

#include <gtest/gtest.h>

#include <algorithm>
#include <iostream>
#include <memory>
#include <vector>

#include "tests/scene/events.hh"
#include "tests/scene/scripts.hh"
#include "tests/scene/starts.hh"

namespace vxs::scene {
namespace {

/// Alternates successful and failing VM starts, then simulates the other events.
class Recording : public ::testing::Environment {
 public:
  void SetUp() override {
    host_ = std::make_unique<Host>();
    std::cout << "hotplug scripts: " << (has_real_scripts() ? "real" : "simulated") << '\n';
    const std::vector<Start> failing = failing_starts();
    const std::vector<Start> healthy = healthy_starts();
    for (std::size_t i = 0; i < std::max(failing.size(), healthy.size()); ++i) {
      if (i < healthy.size()) play(healthy[i]);
      if (i < failing.size()) play(failing[i]);
    }
    play_events(*host_, vms_);
    host_->pass(600);
    host_->settle();
  }
  void TearDown() override {
    vms_.clear();
    host_.reset();
  }
  [[nodiscard]] Host& host() { return *host_; }

 private:
  void play(const Start& start) {
    const auto domid = static_cast<std::uint32_t>(vms_.size() + 1);
    vms_.push_back(start.play(*host_, domid));
    host_->pass(3);
  }

  std::unique_ptr<Host> host_;
  std::vector<std::unique_ptr<Vm>> vms_;
};

auto* const recording = static_cast<Recording*>(
    ::testing::AddGlobalTestEnvironment(new Recording()));  // gtest takes ownership.

}  // namespace

Host& scene() { return recording->host(); }

}  // namespace vxs::scene
