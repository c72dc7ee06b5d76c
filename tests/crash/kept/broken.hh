// Shared by the two checker tests: injects a fault and expects the soak clients to detect it.
#pragma once

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>
#include <cstdio>
#include <ostream>
#include <string>

#include "tests/crash/kept/scripted_world.hh"

namespace vxs::test::kept {

struct Broken {
  const char* name;
  Fault fault;
  std::uint64_t every;
  const char* says = "";  // Regular expression that the violation must match.
  bool kept = true;
};
inline std::ostream& operator<<(std::ostream& out, const Broken& broken) {
  return out << broken.name;
}
inline std::string name_of(const testing::TestParamInfo<Broken>& info) { return info.param.name; }

// The run stops at the first violation. The limit is generous because the effect of a faulty commit
// can take a while to show.
inline void expect_seen(const Broken& broken, std::uint64_t seed, std::size_t guests = 0) {
  ScriptedWorld world(broken.fault, broken.every, broken.kept, seed, guests);
  const std::string violation = world.run(std::chrono::milliseconds(40'000));
  EXPECT_GT(world.server().broken(), 0U) << "the fault was never injected";
  ASSERT_NE(violation, "");
  EXPECT_THAT(violation, testing::ContainsRegex(broken.says));
  const std::string first = violation.substr(0, violation.find('\n'));
  testing::Test::RecordProperty("seed" + std::to_string(seed), first);
  if (seed == 1) std::printf("%s: %s\n", broken.name, first.c_str());
}

}  // namespace vxs::test::kept
