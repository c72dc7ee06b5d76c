#include "store/history/refs/conflict_ring.hh"

#include <algorithm>
#include <map>

#include "store/base/numbers.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/git/commit_object.hh"

namespace vxs::store {
namespace {

constexpr std::string_view kPrefix = "refs/conflicts/";
constexpr std::string_view kFullyPeeled = " fully-peeled ";

// Calls visit(line, ref_name) for each line of a packed-refs file. The name is empty for a comment.
// A peeled line ("^…") gets the name of the preceding ref.
template <typename Visit>
void for_each_line(std::string_view text, Visit&& visit) {
  std::string_view name;
  while (!text.empty()) {
    const std::size_t end = std::min(text.find('\n'), text.size() - 1);
    const std::string_view line = text.substr(0, end + 1);
    text.remove_prefix(end + 1);
    if (line.starts_with('#')) {
      name = {};
    } else if (!line.starts_with('^')) {
      const std::size_t space = std::min(line.find(' '), line.size());
      name = line.substr(std::min(space + 1, line.size()));
      if (name.ends_with('\n')) name.remove_suffix(1);
    }
    visit(line, name);
  }
}

}  // namespace

Result<void> ConflictRing::load() {
  if (is_loaded_) return {};
  const std::string packed_refs = VXS_TRY(files_.read_packed_refs());
  std::string text;
  for_each_line(packed_refs, [&](std::string_view line, std::string_view name) {
    if (!name.starts_with(kPrefix) || line.starts_with('^')) return;
    std::string_view number = name.substr(kPrefix.size());
    const Seq seq = consume_integer<Seq>(number).value_or(0);
    const auto id = ObjectId::from_hex(line.substr(0, 40));
    if (seq == 0 || !id || !objects_.read(*id, ObjectType::kCommit, text)) return;
    const auto commit = parse_commit(text);
    if (!commit) return;
    conflicts_.push_back({seq, domid_trailer(commit->message), *id});
  });
  std::ranges::sort(conflicts_, {}, &Conflict::seq);
  is_loaded_ = true;
  return {};
}

void ConflictRing::add(Seq seq, std::uint64_t owner, const ObjectId& commit) {
  has_changed_ = true;
  // The conflict may already be in the list: after a crash between updating packed-refs and
  // updating `main`, its record is replayed.
  const auto it = std::ranges::lower_bound(conflicts_, seq, {}, &Conflict::seq);
  if (it != conflicts_.end() && it->seq == seq) {
    *it = {seq, owner, commit};
    return;
  }
  conflicts_.insert(it, {seq, owner, commit});
  const auto is_same_domain = [owner](const Conflict& conflict) { return conflict.owner == owner; };
  if (std::ranges::count_if(conflicts_, is_same_domain) >
      static_cast<std::ptrdiff_t>(kMaxPerDomain)) {
    conflicts_.erase(std::ranges::find_if(conflicts_, is_same_domain));
  }
  if (conflicts_.size() > kMaxConflicts) conflicts_.pop_front();
}

Result<void> ConflictRing::publish() {
  if (!has_changed_) return {};
  const auto merged = [this](std::string_view packed) { return merged_into(packed); };
  VXS_TRY(files_.change_packed_refs(merged));
  has_changed_ = false;
  return {};
}

Result<void> ConflictRing::remove_up_to(Seq up_to) {
  VXS_TRY(load());
  const auto is_old = [up_to](const Conflict& conflict) { return conflict.seq <= up_to; };
  has_changed_ |= std::erase_if(conflicts_, is_old) > 0;
  return publish();
}

std::string ConflictRing::merged_into(std::string_view packed_refs) const {
  std::map<std::string, std::string> lines;  // Sorted by name, as the "sorted" header requires.
  bool is_fully_peeled = true;
  for_each_line(packed_refs, [&](std::string_view line, std::string_view name) {
    if (line.starts_with('#')) is_fully_peeled = line.find(kFullyPeeled) != std::string_view::npos;
    if (!name.empty() && !name.starts_with(kPrefix)) lines[std::string(name)] += line;
  });
  for (const Conflict& conflict : conflicts_) {
    const std::string name = std::string(kPrefix) + std::to_string(conflict.seq);
    lines[name] = conflict.commit.hex() + ' ' + name + '\n';
  }
  std::string text = is_fully_peeled ? "# pack-refs with: peeled fully-peeled sorted \n"
                                     : "# pack-refs with: sorted \n";
  for (const auto& [name, line] : lines) text += line;
  return text;
}

}  // namespace vxs::store
