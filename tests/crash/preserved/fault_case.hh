// Shared by the two checker tests: injects a fault and expects the soak clients to detect it.
#pragma once

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>
#include <cstdio>
#include <ostream>
#include <string>

#include "tests/crash/preserved/simulation.hh"

namespace vxs::test::preserved {

struct FaultCase {
  const char* name;
  Fault fault;
  std::uint64_t period;
  const char* pattern = "";  // Regular expression that the violation must match.
  bool preserve_connections = true;
};
inline std::ostream& operator<<(std::ostream& out, const FaultCase& fault_case) {
  return out << fault_case.name;
}
inline std::string fault_case_name(const testing::TestParamInfo<FaultCase>& info) {
  return info.param.name;
}

// The run stops at the first violation. The limit is generous because the effect of a faulty commit
// can take a while to show.
inline void expect_detected(const FaultCase& fault_case, std::uint64_t seed,
                            std::size_t guests = 0) {
  Simulation simulation(fault_case.fault, fault_case.period, fault_case.preserve_connections, seed,
                        guests);
  const std::string violation = simulation.run(std::chrono::milliseconds(40'000));
  EXPECT_GT(simulation.server().faults_injected(), 0U) << "the fault was never injected";
  ASSERT_NE(violation, "");
  EXPECT_THAT(violation, testing::ContainsRegex(fault_case.pattern));
  const std::string first_line = violation.substr(0, violation.find('\n'));
  testing::Test::RecordProperty("seed" + std::to_string(seed), first_line);
  if (seed == 1) std::printf("%s: %s\n", fault_case.name, first_line.c_str());
}

}  // namespace vxs::test::preserved
