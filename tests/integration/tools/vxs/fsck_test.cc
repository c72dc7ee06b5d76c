// Tests of `vxs fsck` on intact and damaged copies of the sample history.

#include <gmock/gmock.h>
#include <nlohmann/json.hpp>

#include <filesystem>

#include "tests/integration/tools/vxs/fixture.hh"

namespace vxs::test {
namespace {

using testing::HasSubstr;

class FsckTest : public SampleTest {
 protected:
  [[nodiscard]] std::string object_file(const store::ObjectId& id) const {
    const std::string hex = id.hex();
    return repository_.path() + "/objects/" + hex.substr(0, 2) + "/" + hex.substr(2);
  }
  /// Appends a commit with `trailers` to the sample history and points `main` at it.
  void append_commit(const store::ObjectId& tree, std::int64_t time, const std::string& trailers) {
    const auto commit = repository_.write_commit(tree, {history_.remove}, "dom0", time,
                                                 "dom0 write /x\n\n" + trailers);
    repository_.set_ref("refs/heads/main", commit);
  }
  store::ObjectId valid_tree() {
    Model model;
    model["/"] = {"", "n0", "1.0", true, false, false};
    return repository_.write_tree(model);
  }
};

TEST_F(FsckTest, AcceptsValidRepository) {
  const VxsResult run = vxs({"fsck"});
  EXPECT_EQ(run.exit_code, 0) << run.out << run.err;
  EXPECT_THAT(run.out, HasSubstr("11 commits, 1 failed transaction,"));
  EXPECT_THAT(run.out, HasSubstr("no problems found"));
  const auto summary = parse_json_lines(vxs({"fsck", "--json"}).out).back();
  EXPECT_EQ(summary["schema"], "fsck_summary/v1");
  EXPECT_EQ(summary["problem_count"], 0);
}

TEST_F(FsckTest, ReportsMissingObjectWithHint) {
  std::filesystem::remove(object_file(history_.binary));
  const VxsResult run = vxs({"fsck"});
  EXPECT_EQ(run.exit_code, 1);
  EXPECT_THAT(run.out, HasSubstr(history_.binary.hex()));
  EXPECT_THAT(run.out, HasSubstr("hint: fetch the object from a mirror"));
}

// Simulates a repository that was copied without its refs. Git does not even recognise a repository
// that has no refs directory.
TEST_F(FsckTest, ReportsCopyWithoutRefs) {
  std::filesystem::remove_all(repository_.path() + "/refs/heads");
  std::filesystem::remove(repository_.path() + "/packed-refs");
  const VxsResult run = vxs({"fsck"});
  EXPECT_EQ(run.exit_code, 1) << run.out << run.err;
  EXPECT_THAT(run.out, HasSubstr("refs/heads/main does not point to a commit"));
}

TEST_F(FsckTest, ReportsCorruptObject) {
  const std::string file = object_file(history_.binary);
  std::filesystem::permissions(file, std::filesystem::perms::owner_all);
  std::filesystem::copy_file(object_file(history_.create), file,
                             std::filesystem::copy_options::overwrite_existing);
  EXPECT_EQ(vxs({"fsck"}).exit_code, 1);
}

TEST_F(FsckTest, RequiresIncreasingSeqsAndTimes) {
  append_commit(valid_tree(), kFirstTime + 1000, "Seq: 11\n");
  EXPECT_THAT(vxs({"fsck"}).out, HasSubstr("(#11) is out of order with its parent"));
  append_commit(valid_tree(), kFirstTime, "Seq: 12\n");
  EXPECT_THAT(vxs({"fsck"}).out, HasSubstr("is older than its parent"));
  append_commit(valid_tree(), kFirstTime + 1000, "Boot: x\n");
  EXPECT_THAT(vxs({"fsck"}).out, HasSubstr("has no sequence number"));
  append_commit(valid_tree(), kFirstTime + 1000, "Seq: 12\n");
  EXPECT_EQ(vxs({"fsck"}).exit_code, 0);
}

TEST_F(FsckTest, ReportsTreeThatViolatesLayout) {
  const auto blob = repository_.write_object(GIT_OBJECT_BLOB, "no newline");
  const auto tree = repository_.write_object(
      GIT_OBJECT_TREE, std::string("100644 a\0", 9) + std::string(blob.raw()));
  append_commit(tree, kFirstTime + 1000, "Seq: 12\n");
  const VxsResult run = vxs({"fsck", "--json"});
  EXPECT_EQ(run.exit_code, 1);
  const auto entries = parse_json_lines(run.out);
  ASSERT_EQ(entries.size(), 4u) << run.out;
  EXPECT_THAT(entries[0]["message"], HasSubstr("missing or invalid .meta entry for ."));
  EXPECT_THAT(entries[1]["message"], HasSubstr("missing or invalid .meta entry for a"));
  EXPECT_THAT(entries[2]["message"], HasSubstr("does not end with a newline"));
  EXPECT_EQ(entries[3]["problem_count"], 3);
}

TEST_F(FsckTest, ReportsFailedBranchThatRefersToAnotherCommit) {
  const auto link = repository_.write_commit(repository_.write_object(GIT_OBJECT_TREE, ""),
                                             {history_.create, history_.remove}, "vxenstored",
                                             kFirstTime + 1000, "link\n\nSeq: 11\n");
  repository_.set_ref("refs/heads/failed", link);
  EXPECT_THAT(vxs({"fsck"}).out, HasSubstr("is not the transaction that belongs to"));
}

}  // namespace
}  // namespace vxs::test
