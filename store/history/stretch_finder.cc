#include "store/history/stretch_finder.hh"

#include <algorithm>
#include <array>

#include "store/history/history_epochs.hh"

namespace vxs::store {
namespace {

/// Each kind of pack group depends on the kinds listed before it and expires earlier than they do.
/// They are followed by main, which depends on all of them, and by pins, on which nothing depends.
constexpr std::array<std::string_view, 3> kLinesBelow{kHourRollup, kMinuteRollup, kEpoch};

std::size_t rank_of(std::string_view stretch) noexcept {
  const auto line = std::ranges::find_if(
      kLinesBelow, [stretch](std::string_view name) { return stretch.starts_with(name); });
  const auto rank = static_cast<std::size_t>(line - kLinesBelow.begin());
  return stretch.starts_with(kPin) ? rank + 1 : rank;
}

}  // namespace

HistoryResult<void> StretchFinder::look_again() {
  stretches_.clear();
  for (const auto& [pack, name] : keeper_.packs()) {
    auto stretch = std::ranges::find(stretches_, name, &Stretch::name);
    if (stretch == stretches_.end()) {
      git_odb* made = nullptr;
      if (git_odb_new(&made) != 0)
        return damaged(std::string("cannot create object database: ") + git_last_message());
      stretch = stretches_.insert(stretch, {name, GitOdb(made)});
    }
    const std::string index = files_.path() + "/objects/pack/" + pack + ".idx";
    git_odb_backend* backend = nullptr;
    // Skip a corrupt pack, because its commits cannot be read anyway.
    if (git_odb_backend_one_pack(&backend, index.c_str()) != 0) continue;
    if (git_odb_add_backend(stretch->objects.get(), backend, 1) != 0) {
      return damaged("cannot open " + index + ": " + git_last_message());
    }
  }
  std::ranges::stable_sort(stretches_, {},
                           [](const Stretch& stretch) { return rank_of(stretch.name); });
  return {};
}

HistoryResult<std::optional<std::string>> StretchFinder::find(const ObjectId& commit) {
  const git_oid oid = to_git(commit);
  const auto has_it = [&oid](const Stretch& stretch) {
    return git_odb_exists(stretch.objects.get(), &oid) == 1;
  };
  auto found = std::ranges::find_if(stretches_, has_it);
  if (found == stretches_.end()) {  // packs may have been added or merged since the last reload
    if (auto done = look_again(); !done) return tl::unexpected(done.error());
    found = std::ranges::find_if(stretches_, has_it);
  }
  if (found == stretches_.end()) return std::optional<std::string>();
  const auto first =
      std::ranges::find(stretches_, rank_of(found->name),
                        [](const Stretch& stretch) { return rank_of(stretch.name); });
  std::rotate(first, found, found + 1);
  return std::optional(first->name);
}

HistoryResult<bool> StretchFinder::has(std::string_view stretch, const ObjectId& commit) {
  if (auto done = stretches_.empty() ? look_again() : HistoryResult<void>{}; !done) {
    return tl::unexpected(done.error());
  }
  const auto found = std::ranges::find(stretches_, stretch, &Stretch::name);
  const git_oid oid = to_git(commit);
  return found != stretches_.end() && git_odb_exists(found->objects.get(), &oid) == 1;
}

}  // namespace vxs::store
