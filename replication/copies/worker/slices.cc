#include "replication/copies/worker/slices.hh"

#include <fmt/format.h>
#include <algorithm>
#include <deque>

#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/index/index_part.hh"

namespace vxs::replication::copy_worker {

std::string format_heads(const store::BranchHeads& heads) {
  return heads[store::kMainBranch].hex() + ',' + heads[store::kFailedBranch].hex();
}

store::BranchHeads parse_heads(std::string_view text) {
  store::BranchHeads heads;
  for (store::ObjectId& head : heads)
    head = store::ObjectId::from_hex(consume_until(text, ',')).value_or(store::ObjectId{});
  return heads;
}

Fields Slice::format() const {
  Fields fields;
  fields.add("heads", format_heads(heads));
  for (const store::ObjectId& id : shallow) fields.add("shallow", id.hex());
  fields.add("ref", format_commits(refs));
  return fields;
}

Slice Slice::parse(const Fields& fields) {
  Slice slice{.heads = parse_heads(fields.word("heads")),
              .refs = parse_commits(fields.lines("ref"))};
  const std::string shallow = fields.lines("shallow");
  for (const std::string_view line : split_lines(shallow)) {
    if (const auto id = store::ObjectId::from_hex(line)) slice.shallow.insert(*id);
  }
  std::erase_if(slice.refs, [](const auto& ref) {
    return std::ranges::none_of(store::kBranches, [&](store::BranchIndex branch) {
      std::string_view name = ref.first;
      return consume_prefix(name, store::epoch_ref_prefix(branch)) &&
             parse_integer<std::uint32_t>(name);
    });
  });
  if (slice.refs.size() > 1024) slice.refs.clear();
  return slice;
}

EpochChains::EpochChains(store::RepositoryFiles& files, store::ObjectStore& objects,
                         const store::Epoch& epoch)
    : files_(files), objects_(objects), epoch_(epoch) {
  const std::vector<std::string> none;
  for (const std::string& name : files.list(std::string(store::kIndexDirectory)).value_or(none)) {
    if (const store::EpochFile file = store::parse_epoch_file(name); file.epoch == epoch.number)
      parts_.insert(file.id);
  }
  if (!epoch.is_adopted) return;
  shallow_ = files.read_shallow().value_or(shallow_);
  for (const store::BranchIndex branch : store::kBranches) {
    const std::string prefix = store::epoch_ref_prefix(branch);
    for (const std::string& name : files.ref_names(prefix).value_or(none)) {
      const auto number = parse_integer<store::EpochNumber>(name).value_or(epoch.number);
      if (number < epoch.number)
        before_holes_[branch][number] = files.read_ref(prefix + name).value_or(store::ObjectId{});
    }
  }
}

Result<bool> EpochChains::walk_from(store::ObjectId id, const store::ObjectId& start,
                                    const Visitor& visit) {
  while (!id.is_null()) {
    std::optional<store::IndexPart> part;
    if (parts_.contains(id)) {
      const auto path = fmt::format("{}/{}/{}", files_.path(), store::kIndexDirectory,
                                    store::index_file_name(epoch_.number, id));
      part = store::IndexPart::parse(files_.env().read_file(path).value_or(""));
    }
    if (part && part->verify_ids()) {
      const auto stamps = part->stamps();
      for (std::size_t i = 0; i < stamps.size(); ++i) {
        if (part->id(i) == start || !visit({part->id(i), stamps[i].seq})) return false;
      }
      id = part->parent();
      continue;
    }
    if (id == start) return false;
    const store::ParsedCommit commit = VXS_TRY(objects_.read_commit(id, text_));
    if (!visit({id, store::newest_seq_trailer(commit.message)})) return false;
    id = commit.parents.empty() || shallow_.contains(id) ? store::ObjectId{} : commit.parents[0];
  }
  return true;
}

Result<void> EpochChains::walk(store::BranchIndex branch, const Visitor& visit) {
  const store::ObjectId& start = epoch_.start.heads[branch];
  bool continues = VXS_TRY(walk_from(epoch_.end.heads[branch], start, visit));
  for (const auto& [number, id] : before_holes_[branch]) {
    if (continues) continues = VXS_TRY(walk_from(id, start, visit));
  }
  return {};
}

Result<void> EpochChains::cut_base(const store::ObjectId& id, Slice& slice) {
  store::ParsedCommit commit = VXS_TRY(objects_.read_commit(id, text_));
  if (commit.parents.size() < 2 || shallow_.contains(id) || shallow_.contains(commit.parents[1]))
    return {};
  commit = VXS_TRY(objects_.read_commit(commit.parents[1], text_));
  if (commit.parents.empty()) return {};
  const store::ObjectId base = commit.parents[0];
  // Markers share the number of the preceding commit.
  for (store::ObjectId next = base; next != epoch_.start.heads[store::kMainBranch];
       next = commit.parents[0]) {
    const auto read = objects_.read_commit(next, text_);
    const Seq seq = read ? store::newest_seq_trailer(read->message) : 0;
    if (seq > epoch_.start.seq) break;
    if (!read || seq < epoch_.start.seq || read->parents.empty()) {
      slice.shallow.insert(base);
      break;
    }
    commit = *read;
  }
  return {};
}

Result<std::optional<Slice>> EpochChains::slice_after(const store::BranchHeads& from,
                                                      std::size_t commits) {
  std::array<std::deque<Link>, store::kBranches.size()> next;  // Oldest first.
  Seq last = ~Seq{0};
  for (const store::BranchIndex branch : store::kBranches) {
    bool is_found = from[branch] == epoch_.start.heads[branch];
    bool has_more = false;
    std::deque<Link>& links = next[branch];
    const auto collect = [&](const Link& link) {
      if (link.id == from[branch]) {
        is_found = true;
        return false;
      }
      links.push_front(link);
      has_more = links.size() > commits;
      if (has_more) links.pop_back();
      return true;
    };
    VXS_TRY(walk(branch, collect));
    if (!is_found) return std::nullopt;
    if (has_more) last = std::min(last, links.back().seq);
  }
  Slice slice{from, shallow_};
  for (const store::BranchIndex branch : store::kBranches) {
    for (const Link& link : next[branch]) {
      if (link.seq > last && !slice.heads[store::kMainBranch].is_null()) break;
      for (const auto& [number, id] : before_holes_[branch]) {
        if (id == slice.heads[branch])
          slice.refs[store::epoch_ref_prefix(branch) + std::to_string(number)] = id;
      }
      slice.heads[branch] = link.id;
      if (is_trimmed(epoch_)) VXS_TRY(cut_base(link.id, slice));
    }
  }
  return slice;
}

Result<std::optional<store::BranchHeads>> EpochChains::heads_before(std::uint64_t commits) {
  Link main;
  VXS_TRY(walk(store::kMainBranch, [&](const Link& link) {
    if (commits-- == 0) main = link;
    return main.id.is_null();
  }));
  if (main.id.is_null()) return std::nullopt;
  store::BranchHeads heads{main.id, epoch_.start.heads[store::kFailedBranch]};
  VXS_TRY(walk(store::kFailedBranch, [&](const Link& link) {
    if (link.seq <= main.seq) heads[store::kFailedBranch] = link.id;
    return link.seq > main.seq;
  }));
  return heads;
}

Result<std::uint64_t> EpochChains::length() {
  std::uint64_t count = 0;
  VXS_TRY(walk(store::kMainBranch, [&count](const Link&) { return ++count != 0; }));
  return count;
}

}  // namespace vxs::replication::copy_worker
