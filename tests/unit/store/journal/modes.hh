// The journal implementations, as values for parameterised tests.
#pragma once

#include <gtest/gtest.h>

#include <string>

#include "store/journal/journal.hh"

namespace vxs::store::test {

struct Mode {
  const char* name;
  Durability durability;
  bool memory_file_system;
};

inline constexpr Mode kMemory{"Memory", Durability::kMemory, true};
inline constexpr Mode kProcessMapped{"ProcessMapped", Durability::kProcess, true};
inline constexpr Mode kProcessFile{"ProcessFile", Durability::kProcess, false};
inline constexpr Mode kDisk{"Disk", Durability::kDisk, false};
inline constexpr Mode kQuorum{"Quorum", Durability::kQuorum, true};

inline std::string mode_name(const ::testing::TestParamInfo<Mode>& info) { return info.param.name; }

}  // namespace vxs::store::test
