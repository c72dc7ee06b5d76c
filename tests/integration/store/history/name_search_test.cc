// Checks that the index finds a VM by name however the name was set.
#include "store/history/reader/name_search.hh"

#include "store/history/reader/vm.hh"
#include "tests/support/history/history_fixture.hh"

#include <gmock/gmock.h>

namespace vxs::history_test {
namespace {

class NameSearchTest : public HistoryFixture {
 protected:
  static constexpr DomId kDomains = 300;

  NameSearchTest() {
    for (DomId domid = 1; domid <= kDomains; ++domid)
      scenario.write(name_node(domid), "vm" + std::to_string(domid));
  }
  static std::string name_node(DomId domid) {
    return "/local/domain/" + std::to_string(domid) + "/name";
  }
  void flush_and_index() {
    flush();
    reopen();
    for (bool has_work = true; has_work;) has_work = writer->maintain().value();
  }
  [[nodiscard]] std::optional<std::set<DomId>> candidates(const std::string& name) const {
    const auto opened = open_with_index(repository);
    return store::reader::find_name_candidates(*opened, *opened->main_head(), name, kDomains);
  }
  /// Returns the domid of an existing VM, or the error message.
  [[nodiscard]] std::string find(const std::string& name) const {
    const auto opened = open_with_index(repository);
    const auto vm = store::reader::find_vm(*opened, *opened->main_head(), name, false);
    return vm ? std::to_string(vm->domid) : vm.error().text();
  }
  void expect_found_by_index(const std::string& name, DomId domid) const {
    EXPECT_TRUE(candidates(name)) << name;
    EXPECT_EQ(find(name), std::to_string(domid));
  }
};

TEST_F(NameSearchTest, FindsRenamedAndAmbiguousVms) {
  const std::string long_name(100, 'x');
  scenario.write(name_node(7), "vm8", 7);
  scenario.write(name_node(9), long_name + '1');
  scenario.write(name_node(10), long_name + '2');
  flush_and_index();
  scenario.write(name_node(11), "a → b");
  flush();
  EXPECT_EQ(candidates("vm8"), (std::set<DomId>{7, 8, 9, 10}));
  EXPECT_THAT(find("vm8"), testing::StartsWith("ambiguous VM"));
  EXPECT_THAT(find("vm7"), testing::StartsWith("cannot find VM"));
  expect_found_by_index(long_name + '1', 9);
  expect_found_by_index("a → b", 11);
}

TEST_F(NameSearchTest, FindsNamesThatMessageDoesNotList) {
  scenario.write("/padding", "");
  scenario.remove(name_node(8));
  const std::vector<DomId> domids{7, 8, 400, 30'000};
  for (const DomId domid : domids) {
    std::vector changes(70, scenario.write_changes(scenario.tree(), "/padding", "1").front());
    for (const auto& change :
         scenario.write_changes(scenario.tree(), name_node(domid), "new" + std::to_string(domid)))
      changes.push_back(change);
    scenario.commit(changes, store::CommitKind::kTransaction);
  }
  flush_and_index();
  ASSERT_THAT(log("-1 main"), testing::HasSubstr("Request: … and"));
  for (const DomId domid : domids) expect_found_by_index("new" + std::to_string(domid), domid);
}

TEST_F(NameSearchTest, FindsNameSetInSquashedCommit) {
  scenario.time_step_us = 100;
  for (int i = 0; i <= 500; ++i) scenario.write(name_node(7), "new" + std::to_string(i), 7);
  flush_and_index();
  ASSERT_THAT(log("-1 main"), testing::HasSubstr("Squashed:"));
  expect_found_by_index("new500", 7);
}

TEST_F(NameSearchTest, FindsNameOfGuestThatIsOverQuota) {
  adjust_options = [](store::HistoryOptions& options) { options.guest_burst_bytes = 50'000; };
  flush_and_index();
  for (int i = 0; writer->stats().over_quota_domains.empty(); ++i) {
    ASSERT_LT(i, 1000);
    scenario.write("/local/domain/7/data/flood", std::to_string(i), 7);
    flush();
  }
  scenario.remove(name_node(7), 7);
  scenario.write(name_node(7), "omitted", 7);
  scenario.write(name_node(7), "new");
  flush();
  ASSERT_TRUE(writer->flush_aggregate(store::HistoryWriter::kShutdownTime));
  flush_and_index();
  ASSERT_THAT(log("-3 main"), testing::HasSubstr("Aggregated:"));
  expect_found_by_index("new", 7);
  expect_found_by_index("vm8", 8);
}

TEST_F(NameSearchTest, FindsNamesSetBeforeAndDuringGap) {
  flush_and_index();
  const auto lost = scenario.write(name_node(7), "new").commit;
  ASSERT_TRUE(writer->add_snapshot(scenario.tree(), lost.seq, lost.time_us, lost.seq, lost.seq, 1,
                                   "disk full"));
  publish();
  expect_found_by_index("new", 7);
  expect_found_by_index("vm8", 8);
}

TEST_F(NameSearchTest, FindsNameSetBeforeBoundary) {
  flush_and_index();
  ASSERT_TRUE(writer->add_redaction_rules(std::vector{name_node(7)}));
  ASSERT_TRUE(writer->drop_epochs({1}));
  ASSERT_FALSE(open_with_index(repository)->shallow().empty());
  expect_found_by_index("vm8", 8);
}

TEST_F(NameSearchTest, ReadsAllNamesIfGuestFloodsIndex) {
  for (int i = 0; i < 100; ++i) scenario.write(name_node(7), i % 2 == 0 ? "vm8" : "vm7", 7);
  flush_and_index();
  EXPECT_FALSE(candidates("vm8"));
  EXPECT_EQ(find("vm8"), "8");
}

}  // namespace
}  // namespace vxs::history_test
