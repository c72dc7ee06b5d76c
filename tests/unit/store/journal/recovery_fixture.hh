// Test fixture for writing a journal, simulating a kill and recovering.
#pragma once

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "store/journal/format/segment_format.hh"
#include "store/journal/journal.hh"
#include "tests/support/store/fault_env.hh"
#include "tests/support/store/workload.hh"

namespace vxs::store::test {

class RecoveryTest : public ::testing::Test {
 protected:
  /// Opens the journal, appends `records` records in durable batches of `batch`, then calls kill().
  void fill(Workload& w, int records, int batch = 5) {
    ASSERT_TRUE(w.open()) << w.error.message;
    for (int i = 0; i < records; ++i) {
      ASSERT_TRUE(w.commit());
      if (i % batch == batch - 1) {
        ASSERT_TRUE(w.make_durable());
      }
    }
    ASSERT_TRUE(w.make_durable());
    kill(w);
  }
  /// Simulates SIGKILL: destroys the journal without letting it write anything more.
  void kill(Workload& w) {
    env.freeze();
    w.close_journal();
    env.thaw();
  }
  /// Returns the sorted paths of all segment files.
  [[nodiscard]] std::vector<std::string> segments() const {
    std::vector<std::string> out;
    for (const auto& name : env.names()) {
      if (name.find("segment-") != std::string::npos) out.push_back(name);
    }
    return out;
  }
  // Scans `file` for the frame with sequence number `seq`. Returns its offset, or 0 if not found.
  [[nodiscard]] std::uint64_t find_seq(const std::string& file, Seq seq) const {
    const std::string bytes = env.contents(file);
    SegmentIdentity identity;
    EXPECT_EQ(decode_identity(bytes, identity), HeaderState::kGood);
    for (std::size_t offset = kSegmentHeaderBytes; offset + kFrameHeaderBytes < bytes.size();
         offset += 8) {
      const auto frame = parse_frame(std::string_view(bytes).substr(offset), identity.seed());
      if (frame && frame->seq == seq) return offset;
    }
    return 0;
  }

  FaultEnv env{5};
};

}  // namespace vxs::store::test
