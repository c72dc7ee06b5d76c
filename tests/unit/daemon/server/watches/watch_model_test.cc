// Property test that compares the watch index with a simple reference model, using random watches
// and events.
//
// IDs such as D1 in test names refer to docs/internals/conformance.md.
#include <gtest/gtest.h>
#include <rapidcheck.h>
#include <rapidcheck/gtest.h>

#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "daemon/server/watches/watch_index.hh"

namespace vxs::daemon {
namespace {

using Depth = std::optional<std::uint32_t>;

struct ModelWatch {
  std::string path;
  Depth depth;
  std::uint64_t id;
};

std::string make_path(const std::vector<unsigned>& digits) {
  static const char* const kNames[]{"a", "ab", "abc", "b", "a-long-component-name", "7", "-"};
  if (digits.empty()) return "/";
  if (digits.size() == 2 && digits[0] == 6) {
    return digits[1] % 2 == 0 ? "@releaseDomain" : "@releaseDomain/7";
  }
  std::string path;
  for (const unsigned digit : digits) path += std::string("/") + kNames[digit % 7];
  return path;
}

bool is_below(const std::string& path, const std::string& ancestor) {
  return path != ancestor &&
         (ancestor == "/" ? path.starts_with('/') : path.starts_with(ancestor + "/"));
}

long level(const std::string& path) { return path == "/" ? 0 : std::ranges::count(path, '/'); }

/// Direct implementation of conformance items D1, D2 and D18.
bool model_matches(const ModelWatch& watch, const std::string& path) {
  if (path == "@releaseDomain") return watch.path == path && !watch.depth;
  if (path == "@releaseDomain/7") {
    return watch.path == path ||
           (watch.path == "@releaseDomain" && watch.depth && *watch.depth > 0);
  }
  if (watch.path != path && !is_below(path, watch.path)) return false;
  return !watch.depth || level(path) - level(watch.path) <= static_cast<long>(*watch.depth);
}

RC_GTEST_PROP(WatchModel, D1_D2_D5_D18_MatchesReferenceModel, ()) {
  const auto digits = rc::gen::mapcat(rc::gen::inRange(0, 6), [](int size) {
    return rc::gen::container<std::vector<unsigned>>(static_cast<std::size_t>(size),
                                                     rc::gen::inRange(0U, 7U));
  });
  const auto step = rc::gen::tuple(rc::gen::inRange(0, 5), digits, rc::gen::inRange(0U, 6U));
  const auto steps = *rc::gen::resize(
      200, rc::gen::container<std::vector<std::tuple<int, std::vector<unsigned>, unsigned>>>(step));
  BasicWatchIndex<std::uint64_t> index;
  const std::size_t empty_bytes = index.bytes();
  std::vector<ModelWatch> model;
  std::uint64_t next = 0;
  bool hash_table_grew = false;
  for (const auto& [kind, path_digits, number] : steps) {
    const std::string path = make_path(path_digits);
    if (kind < 2) {
      const Depth depth = number < 4 ? Depth(number) : std::nullopt;
      index.add(path, depth, next);
      model.push_back({path, depth, next++});
      hash_table_grew = hash_table_grew || model.size() > 40;
    } else if (kind == 2 && !model.empty()) {
      const auto removed = model.begin() + static_cast<long>((number * 31) % model.size());
      RC_ASSERT(index.remove(removed->path, removed->id));
      RC_ASSERT(!index.remove(removed->path, removed->id));
      model.erase(removed);
    }
    RC_ASSERT(index.size() == model.size());

    std::vector<std::uint64_t> want;
    std::vector<std::uint64_t> got;
    for (const ModelWatch& watch : model) {
      if (model_matches(watch, path)) want.push_back(watch.id);
    }
    index.match(path, [&got](std::uint64_t id) { got.push_back(id); });
    std::ranges::sort(got);
    RC_ASSERT(got == want);

    for (const bool children_first : {true, false}) {
      std::multimap<std::string, std::uint64_t> want_below;
      std::multimap<std::string, std::uint64_t> got_below;
      std::vector<std::string> order;
      for (const ModelWatch& watch : model) {
        if (is_below(watch.path, path)) want_below.emplace(watch.path, watch.id);
      }
      index.match_subtree_exact(path, children_first,
                                [&](std::uint64_t id, std::string_view watched) {
                                  got_below.emplace(watched, id);
                                  order.emplace_back(watched);
                                });
      const auto sorted = [](const auto& map) {
        std::vector<std::pair<std::string, std::uint64_t>> all(map.begin(), map.end());
        std::ranges::sort(all);
        return all;
      };
      RC_ASSERT(sorted(got_below) == sorted(want_below));
      for (std::size_t i = 0; i < order.size(); ++i) {
        for (std::size_t j = i + 1; j < order.size(); ++j) {
          RC_ASSERT(!is_below(children_first ? order[j] : order[i],
                              children_first ? order[i] : order[j]));
        }
      }
    }
  }
  for (const ModelWatch& watch : model) RC_ASSERT(index.remove(watch.path, watch.id));
  if (!hash_table_grew) RC_ASSERT(index.bytes() == empty_bytes);
}

}  // namespace
}  // namespace vxs::daemon
