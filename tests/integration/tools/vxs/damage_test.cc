// End-to-end tests of a damaged or forged history, with the daemon and vxs.
#include <gmock/gmock.h>

#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>

#include "store/base/bytes.hh"
#include "store/base/crc32c.hh"
#include "store/history/index/index_part.hh"
#include "tests/integration/tools/vxs/fixture.hh"
#include "tests/support/contents.hh"
#include "tests/support/eventually.hh"
#include "tests/support/requests.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

class DamagedHistory : public testing::Test {
 protected:
  [[nodiscard]] VxsResult vxs(const std::vector<std::string>& arguments) const {
    return run_vxs(arguments, {{"XENSTORED_RUNDIR", daemon_.dir()}, {"XENSTORED_PATH", ""}});
  }
  /// Writes a node, waits until the history has it, and returns the history's sequence number.
  std::uint64_t record(const std::string& path, const std::string& value) {
    support::WireClient client(daemon_.socket_path());
    EXPECT_EQ(support::write(client, path, value), "");
    EXPECT_TRUE(support::eventually([&] {
      return vxs({"read", path}).out == value + "\n";
    })) << daemon_.output();
    return SampleTest::parse_json_lines(vxs({"--json", "status"}).out)
        .at(0)
        .at("history")
        .at("seq");
  }
  [[nodiscard]] std::string read(const std::string& path) const {
    support::WireClient client(daemon_.socket_path());
    return support::read(client, path);
  }
  void flip(const std::string& name, std::size_t offset, char mask) const {
    const std::string path = daemon_.history_dir() + '/' + name;
    std::string bytes = support::contents(path);
    bytes.at(offset) ^= mask;
    std::ofstream(path, std::ios::binary) << bytes;
  }
  void damage_every_pack() const {
    for (const auto& file :
         std::filesystem::directory_iterator(daemon_.history_dir() + "/objects/pack")) {
      if (file.path().extension() != ".pack") continue;
      // The commit is the last object in its pack.
      flip("objects/pack/" + file.path().filename().string(), file.file_size() - 40, 2);
    }
  }

  support::VxenstoredProcess daemon_{{.parent_dir = "/dev/shm"}};
};

TEST_F(DamagedHistory, ContinuesWithOrWithoutJournalAndIsReported) {
  for (const bool journal_survives : {true, false}) {
    SCOPED_TRACE(journal_survives);
    const std::uint64_t before = record("/tool/a", "before");
    ASSERT_TRUE(daemon_.terminate());
    damage_every_pack();
    if (!journal_survives) std::filesystem::remove_all(daemon_.journal_dir());
    daemon_.restart();
    if (journal_survives) {
      EXPECT_EQ(read("/tool/a"), "before");
    }
    EXPECT_GT(record("/tool/a", "after"), before);
    EXPECT_TRUE(support::eventually([&] {
      return daemon_.output().find("history: the repository was damaged") != std::string::npos;
    })) << daemon_.output();
    EXPECT_THAT(vxs({"status"}).out, testing::HasSubstr("Damage to the history was found"));
    EXPECT_EQ(vxs({"fsck"}).exit_code, 0);
  }
  const VxsResult redact = vxs({"redact", "--yes", "/tool/a"});
  EXPECT_TRUE(
      std::filesystem::is_empty(daemon_.history_dir() + "/vxenstored/damaged/objects/pack"));
  for (const char* text :
       {"damaged, unchecked", "live tree", "journal", "checkpoints", "archives"}) {
    EXPECT_THAT(redact.out, testing::HasSubstr(text));
  }
  std::filesystem::remove_all(daemon_.history_dir() + "/vxenstored/damaged");
  EXPECT_THAT(vxs({"status"}).out, testing::Not(testing::HasSubstr("Damage")));
}

TEST_F(DamagedHistory, FsckRepairSetsOnlyDamagedEpochAside) {
  std::vector<std::string> seqs;
  for (const char* value : {"first", "second", "third"}) {
    seqs.push_back(std::to_string(record("/tool/a", value)));
    ASSERT_EQ(vxs({"redact", "--yes", "/unused"}).exit_code, 0);  // Ends the epoch.
  }
  for (const auto& file :
       std::filesystem::directory_iterator(daemon_.history_dir() + "/objects/pack")) {
    const std::string name = file.path().filename();
    if (!name.starts_with("pack-2-") || !name.ends_with(".pack")) continue;
    // Do not truncate the file, which the history process may have mapped.
    std::fstream(file.path(), std::ios::in | std::ios::out).seekp(20) << "damage";
  }
  const VxsResult check = vxs({"fsck"});
  EXPECT_EQ(check.exit_code, 1);
  EXPECT_THAT(check.out, testing::HasSubstr("vxs fsck --repair"));
  EXPECT_THAT(vxs({"redact", "--dry-run", "/unused"}).out,
              testing::HasSubstr("damaged, unchecked"));
  EXPECT_THAT(vxs({"fsck", "--repair"}).out, testing::HasSubstr("set aside 1 epoch (2)"));
  record("/tool/a", "fourth");
  const VxsResult again = vxs({"fsck"});
  EXPECT_EQ(again.exit_code, 0) << again.out;
  EXPECT_EQ(vxs({"read", "--at", seqs[0], "/tool/a"}).out, "first\n");
  EXPECT_EQ(vxs({"read", "--at", seqs[2], "/tool/a"}).out, "third\n");
  EXPECT_THAT(vxs({"status", "--history"}).out, testing::HasSubstr("\ndamaged "));
  EXPECT_THAT(vxs({"status"}).out, testing::Not(testing::HasSubstr("after a gap")));
}

// Regression test. The history appeared to be ahead, so the journal was discarded.
TEST_F(DamagedHistory, Bug_WrongLastSeqDoesNotReplaceJournal) {
  for (const char mask : {'\x08', '\x09'}) {
    support::WireClient client(daemon_.socket_path());
    ASSERT_EQ(support::write(client, "/vm/x/vncpasswd", "not in the history"), "");
    const std::uint64_t before = record("/tool/a", std::to_string(mask));
    daemon_.kill9();
    flip("vxenstored/last-seq", 41, mask);
    daemon_.restart();
    EXPECT_EQ(read("/vm/x/vncpasswd"), "not in the history");
    EXPECT_LT(record("/tool/a", "after"), before + 100);
  }
}

TEST_F(DamagedHistory, ForgedIndexOfCopyIsIgnoredAndReported) {
  record("/tool/deed", "done");
  record("/tool/other", "1");
  ASSERT_TRUE(daemon_.terminate());
  daemon_.restart();  // The new writer indexes the existing commits.
  const std::string index = "/vxenstored/index";
  std::error_code ignored;
  ASSERT_TRUE(support::eventually([&] {
    return !std::filesystem::is_empty(daemon_.history_dir() + index, ignored) && !ignored;
  }));
  ASSERT_TRUE(daemon_.terminate());
  const std::string copy = daemon_.dir() + "/copy.git";
  std::filesystem::copy(daemon_.history_dir(), copy, std::filesystem::copy_options::recursive);
  ASSERT_EQ(vxs({"--repository", copy, "fsck"}).exit_code, 0);

  const std::string path = std::filesystem::directory_iterator(copy + index)->path();
  std::string bytes = support::contents(path);
  const std::size_t ids_bytes = store::IndexPart::parse(bytes)->size() * store::ObjectId::kSize;
  for (std::size_t at = 0; (at = bytes.find("deed")) != std::string::npos;) bytes[at + 3] = 'e';
  std::string checksum;
  append_be32(checksum, crc32c(0, bytes.substr(12, bytes.size() - 12 - ids_bytes)));
  std::ofstream(path, std::ios::binary) << bytes.replace(8, 4, checksum);

  const auto shows_change = testing::HasSubstr("done");
  EXPECT_THAT(vxs({"--repository", copy, "--trust-index", "log", "/tool/deed"}).out,
              testing::Not(shows_change));
  EXPECT_THAT(vxs({"--repository", copy, "log", "/tool/deed"}).out, shows_change);
  const VxsResult fsck = vxs({"--repository", copy, "fsck"});
  EXPECT_EQ(fsck.exit_code, 1);
  EXPECT_THAT(fsck.out, testing::HasSubstr("does not match the commits"));
}

}  // namespace
}  // namespace vxs::test
