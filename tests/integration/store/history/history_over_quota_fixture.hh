// Fixture with a writer whose per-guest history quota is small.
#pragma once

#include <algorithm>
#include <array>
#include <random>
#include <regex>

#include "store/history/reader/check.hh"
#include "tests/support/history/history_fixture.hh"

namespace vxs::history_test {

class HistoryOverQuotaTest : public HistoryFixture {
 protected:
  HistoryOverQuotaTest() {
    adjust_options = [this](store::HistoryOptions& options) {
      options.guest_burst_bytes = burst_bytes;
      options.guest_bytes_per_day = bytes_per_day;
      options.squash_rate = squash_rate;
      options.redact = {"/local/domain/*/secret/**"};
    };
    reopen();
    scenario.time_step_us = 1000;
    scenario.write("/local/domain/5/data/old", "old value");
    scenario.write("/local/domain/5/misc/child", "1");
    scenario.write("/tool/x", "0");
    flush();
  }

  std::string random_text(std::size_t size) {
    std::string text(size, ' ');
    for (char& c : text) c = static_cast<char>('a' + random() % 26);
    return text;
  }
  // Writes as `domid` until the guest is over its history quota.
  void exhaust_quota(DomId domid = 5) {
    const std::string path = "/local/domain/" + std::to_string(domid) + "/data/full";
    while (!is_over_quota(domid)) {
      scenario.write(path, random_text(2000), domid);
      flush();
    }
  }
  // Adds a domain state record after all pending records.
  void add_state_record(const store::StateChange& change) {
    flush();
    const store::StartRecord placeholder = scenario.start("boot-0").start;
    ++added_records;
    ASSERT_TRUE(writer->add(store::StateRecord{
        .seq = placeholder.seq, .time_us = placeholder.time_us, .change = change}));
  }
  std::vector<DomId> over_quota_domains() { return writer->stats().over_quota_domains; }
  bool is_over_quota(DomId domid) {
    const auto domains = over_quota_domains();
    return std::ranges::find(domains, domid) != domains.end();
  }
  // Writes the pending aggregate commit, as at a clean shutdown.
  void flush_aggregate() {
    flush();
    const auto result = writer->flush_aggregate(store::HistoryWriter::kShutdownTime);
    ASSERT_TRUE(result) << result.error().message;
    publish();
  }
  std::uint64_t commit_count() { return std::stoul(git_ok(repository, "rev-list --count main")); }
  std::string subject() { return log("-1 --format=%s main"); }
  // Returns the tree image expected in the history if the values of paths matching `pattern` are
  // omitted.
  TreeImage image_with_omitted(const std::string& pattern) {
    TreeImage image = image_of(scenario.tree());
    for (auto& [path, text] : image) {
      if (!std::regex_search(path, std::regex(pattern)) || text.starts_with(" |")) continue;
      text = "<omitted>" + text.substr(text.find(" | "));
    }
    return image;
  }
  std::string random_path() {
    constexpr std::array kNames = {"a", "a-", "a-b", "b", "ab", "c"};
    std::string path = "/z";
    for (auto depth = 1 + random() % 4; depth > 0; --depth) {
      path += std::string("/") + kNames[random() % kNames.size()];
    }
    return path;
  }
  // Generates a single request, or a transaction whose changes can depend on each other.
  void random_step(DomId domid) {
    const auto roll = random() % 10;
    const std::string path = random_path();
    if (roll < 2) {
      store::Tree tree = scenario.tree();
      std::vector<OwnedChange> transaction;
      for (auto remaining = 1 + random() % 4; remaining > 0; --remaining) {
        const std::string target = random_path();
        auto changes = scenario.write_changes(tree, target, random() % 2 == 0 ? "v" : "");
        if (tree.find(target) != nullptr && random() % 2 == 0) {
          changes = {{store::ChangeKind::kRemove, target, "", {}, false}};
        }
        for (const OwnedChange& change : changes) {
          ASSERT_TRUE(tree.apply({.kind = change.kind,
                                  .implicit = change.implicit,
                                  .path = change.path,
                                  .value = change.value,
                                  .perms = change.perms},
                                 scenario.last_seq() + 1));
          transaction.push_back(change);
        }
      }
      scenario.commit(transaction, store::CommitKind::kTransaction, domid);
    } else if (scenario.tree().find(path) == nullptr || roll < 5) {
      scenario.write(path, random() % 3 == 0 ? "" : std::to_string(random() % 5), domid);
    } else if (roll < 8) {
      scenario.remove(path, domid);
    } else {
      const auto reader = static_cast<DomId>(random() % 9);
      scenario.set_perms(path, scenario.perms({{reader, protocol::Access::kRead, 0}}), domid);
    }
  }
  static TreeImage without_values(TreeImage image) {
    for (auto& [path, text] : image) text.erase(0, text.find(" | "));
    return image;
  }
  void expect_valid_history() {
    EXPECT_EQ(repository_errors(repository), "");
    std::string found;
    const auto opened = open_with_index(repository);
    ASSERT_TRUE(opened);
    (void)store::reader::check_history(
        *opened, [&](const store::reader::Finding& finding) { found += finding.message; });
    EXPECT_EQ(found, "");
  }

  std::uint64_t burst_bytes = 50'000;
  std::uint64_t bytes_per_day = 100'000'000;
  std::uint32_t squash_rate = 200;
  std::mt19937_64 random{1};
};

}  // namespace vxs::history_test
