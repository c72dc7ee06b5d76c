#include "store/history/format/write_coalescer.hh"

#include <gtest/gtest.h>

#include <string>

#include "protocol/ids.hh"

namespace vxs::history_test {
namespace {

using store::coalesce_writes;

/// Returns the message lines for a run of writes 1→2, 2→3, ..., with sequence numbers starting at
/// `first`.
std::string write_run(Seq first, int writes, const std::string& origin, int value = 1,
                      const std::string& path = "/a") {
  std::string lines;
  for (int i = 0; i < writes; ++i) {
    const std::string seq = std::to_string(first + static_cast<Seq>(i));
    lines += "Record: " + seq + " time=" + seq + ".5 " + origin + "\nRequest: write " + path + " " +
             std::to_string(value + i) + "→" + std::to_string(value + i + 1) + '\n';
  }
  return lines;
}
const std::string kGuest = "domain=5 incarnation=3 connection=17";

TEST(WriteCoalescer, CoalescesLongRunIntoLastRecord) {
  const std::string other = "Record: 11 time=11 " + kGuest + "\nRequest: write /b x→y\n";
  EXPECT_EQ(coalesce_writes(write_run(1, 10, kGuest) + other + write_run(12, 2, kGuest, 11)),
            other + "Record: 13 time=13.5 " + kGuest + "\nRequest: write /a 1→13 ×12\n");
}

// `vxs why` needs every state change of a device that connects and disconnects.
TEST(WriteCoalescer, KeepsShortRun) {
  const std::string lines = write_run(1, 8, kGuest);
  EXPECT_EQ(coalesce_writes(lines), lines);
}

TEST(WriteCoalescer, CoalescesItsOwnOutput) {
  EXPECT_EQ(coalesce_writes("Record: 13 time=4 domain=5 connection=17\n"
                            "Request: write /a 1→9 ×11\n"
                            "Record: 99 time=8 domain=5 connection=17\n"
                            "Request: write /a 9→\"two ×5\" ×40\n"),
            "Record: 99 time=8 domain=5 connection=17\n"
            "Request: write /a 1→\"two ×5\" ×51\n");
}

TEST(WriteCoalescer, CoalescesOnlyWritesFromSameOrigin) {
  const std::string next_instance = "domain=5 incarnation=4 connection=18";
  const std::string xl = "domain=0 connection=19 pid=9 uid=0 command=xl";
  EXPECT_EQ(coalesce_writes(write_run(1, 9, kGuest) + write_run(10, 9, next_instance) +
                            write_run(19, 9, xl)),
            "Record: 9 time=9.5 " + kGuest + "\nRequest: write /a 1→10 ×9\n" +
                "Record: 18 time=18.5 " + next_instance + "\nRequest: write /a 1→10 ×9\n" +
                "Record: 27 time=27.5 " + xl + "\nRequest: write /a 1→10 ×9\n");
}

// Each invocation of the tool is a new process. Started-By identifies the calling script.
TEST(WriteCoalescer, DistinguishesScriptsCallingSameTool) {
  const auto call = [](int pid, const std::string& script) {
    return "domain=0 connection=" + std::to_string(pid) + " pid=" + std::to_string(pid) +
           " uid=0 command=xenstore-write\nStarted-By: pid=7 command=" + script;
  };
  std::string lines;
  for (int i = 1; i <= 9; ++i) lines += write_run(static_cast<Seq>(i), 1, call(i, "one"), i);
  lines += write_run(10, 1, call(10, "other"), 10);
  EXPECT_EQ(coalesce_writes(lines), "Record: 9 time=9.5 " + call(9, "one") +
                                        "\nRequest: write /a 1→10 ×9\n" +
                                        write_run(10, 1, call(10, "other"), 10));
}

TEST(WriteCoalescer, RemovalEndsRun) {
  const std::string lines = write_run(1, 5, kGuest) + "Record: 6 time=6 " + kGuest +
                            "\nRequest: rm /a\nRequest: create /a 7\n" + write_run(7, 5, kGuest, 7);
  EXPECT_EQ(coalesce_writes(lines), lines);
  const std::string parent_removed = write_run(1, 5, kGuest, 1, "/a/b") + "Record: 6 time=6 " +
                                     kGuest + "\nRequest: rm /a\n" +
                                     write_run(7, 5, kGuest, 1, "/a/b");
  EXPECT_EQ(coalesce_writes(parent_removed), parent_removed);
}

TEST(WriteCoalescer, MovesOnlyOverwrittenRequestOutOfTransaction) {
  EXPECT_EQ(coalesce_writes("Record: 1 time=1 domain=5 transaction=3 base=0 connection=17\n"
                            "Started-By: pid=1 command=init\n"
                            "Request: write /a 0→1\n"
                            "Request: create /new 1\n" +
                            write_run(2, 8, "domain=5 connection=17") +
                            "Record: 10 time=10 domain=5 connection=17\n"
                            "Domain-Event: shutdown crash\n"),
            "Record: 1 time=1 domain=5 transaction=3 base=0 connection=17\n"
            "Started-By: pid=1 command=init\n"
            "Request: create /new 1\n"
            "Record: 9 time=9.5 domain=5 connection=17\n"
            "Started-By: pid=1 command=init\n"
            "Request: write /a 0→9 ×9\n"
            "Record: 10 time=10 domain=5 connection=17\n"
            "Domain-Event: shutdown crash\n");
}

TEST(WriteCoalescer, CountsOmittedValues) {
  EXPECT_EQ(coalesce_writes("Record: 1 time=1 domain=5 since=0 connection=17\n"
                            "Request: write /a <omitted> 2000 bytes 1a2b3c4d5e6f ×118\n"
                            "Request: … and 12 more\n"
                            "Record: 2 time=2 domain=5 since=1 connection=17\n"
                            "Request: write /a <omitted> 20 bytes 0a2b3c4d5e6f\n"),
            "Record: 1 time=1 domain=5 since=0 connection=17\n"
            "Request: … and 12 more\n"
            "Record: 2 time=2 domain=5 since=1 connection=17\n"
            "Request: write /a <omitted> 20 bytes 0a2b3c4d5e6f ×119\n");
}

// Such lines can come from a damaged commit or from another version.
TEST(WriteCoalescer, ToleratesMalformedLines) {
  EXPECT_EQ(coalesce_writes(""), "");
  EXPECT_EQ(coalesce_writes("Request: write /a 1→2\n"), "");
  const std::string malformed = "Record: \nRequest: \nRequest: write\nRequest: write /a ×\n";
  EXPECT_EQ(coalesce_writes(malformed), malformed);
}

}  // namespace
}  // namespace vxs::history_test
