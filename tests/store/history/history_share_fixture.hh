// Fixture with a writer whose per-guest history quota is small.
#pragma once

#include <algorithm>
#include <array>
#include <random>
#include <regex>

#include "store/history_reader/check.hh"
#include "tests/store/history/history_fixture.hh"

namespace vxs::history_test {

class HistoryShareTest : public HistoryFixture {
 protected:
  HistoryShareTest() {
    adjust = [this](store::HistoryOptions& options) {
      options.guest_at_once = at_once;
      options.guest_a_day = a_day;
      options.fold_rate = fold_rate;
      options.redact = {"/local/domain/*/secret/**"};
    };
    reopen();
    scenario.time_step_us = 1000;
    scenario.write("/local/domain/5/data/old", "as it was");
    scenario.write("/local/domain/5/gone/below", "1");
    scenario.write("/tool/x", "0");
    flush();
  }

  std::string random_text(std::size_t size) {
    std::string text(size, ' ');
    for (char& c : text) c = static_cast<char>('a' + random() % 26);
    return text;
  }
  // Writes as `domid` until the guest is over its history quota.
  void use_up(DomId domid = 5) {
    const std::string path = "/local/domain/" + std::to_string(domid) + "/data/full";
    while (!is_beyond(domid)) {
      scenario.write(path, random_text(2000), domid);
      flush();
    }
  }
  // Adds a domain state record after all pending records.
  void state(const store::StateChange& change) {
    flush();
    const store::StartRecord place = scenario.start("boot-0").start;
    ++added;
    ASSERT_TRUE(writer->add(
        store::StateRecord{.seq = place.seq, .time_us = place.time_us, .change = change}));
  }
  std::vector<DomId> beyond() { return writer->stats().beyond_share; }
  bool is_beyond(DomId domid) {
    const auto all = beyond();
    return std::ranges::find(all, domid) != all.end();
  }
  // Writes the pending aggregate commit, as at a clean shutdown.
  void end() {
    flush();
    const auto done = writer->sum_up(store::HistoryWriter::kAtTheEnd);
    ASSERT_TRUE(done) << done.error().message;
    publish();
  }
  std::uint64_t commits() { return std::stoul(git_ok(repository, "rev-list --count main")); }
  std::string subject() { return log("-1 --format=%s main"); }
  // Returns the tree image expected in the history if the values of paths matching `pattern` are
  // omitted.
  TreeImage image_without(const std::string& pattern) {
    TreeImage image = image_of(scenario.tree());
    for (auto& [path, text] : image) {
      if (!std::regex_search(path, std::regex(pattern)) || text.starts_with(" |")) continue;
      text = "<omitted>" + text.substr(text.find(" | "));
    }
    return image;
  }
  std::string some_path() {
    constexpr std::array kNames = {"a", "a-", "a-b", "b", "ab", "c"};
    std::string path = "/z";
    for (auto depth = 1 + random() % 4; depth > 0; --depth) {
      path += std::string("/") + kNames[random() % kNames.size()];
    }
    return path;
  }
  // Generates a single request, or a transaction whose changes can depend on each other.
  void some_step(DomId domid) {
    const auto dice = random() % 10;
    const std::string path = some_path();
    if (dice < 2) {
      store::Tree tree = scenario.tree();
      std::vector<OwnedChange> all;
      for (auto left = 1 + random() % 4; left > 0; --left) {
        const std::string one = some_path();
        auto changes = scenario.write_changes(tree, one, random() % 2 == 0 ? "v" : "");
        if (tree.find(one) != nullptr && random() % 2 == 0) {
          changes = {{store::ChangeKind::kRemove, one, "", {}, false}};
        }
        for (const OwnedChange& change : changes) {
          ASSERT_TRUE(tree.apply({.kind = change.kind,
                                  .implicit = change.implicit,
                                  .path = change.path,
                                  .value = change.value,
                                  .perms = change.perms},
                                 scenario.last_seq() + 1));
          all.push_back(change);
        }
      }
      scenario.commit(all, store::CommitKind::kTransaction, domid);
    } else if (scenario.tree().find(path) == nullptr || dice < 5) {
      scenario.write(path, random() % 3 == 0 ? "" : std::to_string(random() % 5), domid);
    } else if (dice < 8) {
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
  void expect_sound() {
    EXPECT_EQ(complaints(repository), "");
    std::string found;
    const auto opened = store::reader::Repository::open(repository);
    ASSERT_TRUE(opened);
    (void)store::reader::check_history(
        *opened, [&](const store::reader::Finding& finding) { found += finding.what; });
    EXPECT_EQ(found, "");
  }

  std::uint64_t at_once = 50'000;
  std::uint64_t a_day = 100'000'000;
  std::uint32_t fold_rate = 200;
  std::mt19937_64 random{1};
};

}  // namespace vxs::history_test
