#include "store/history/index/indexer.hh"

#include <algorithm>
#include <utility>

namespace vxs::store {

namespace {

/// A part is full once its builder uses this much memory.
constexpr std::size_t kMaxPartBytes = 1U << 20U;
/// The cost of reading a part, expressed as the equivalent number of commits.
constexpr std::size_t kPartReadCost = 20;

std::string part_path(EpochNumber epoch, const ObjectId& newest) {
  return std::string(kIndexDirectory) + '/' + index_file_name(epoch, newest);
}

bool is_full(const IndexBuilder& builder) noexcept {
  return builder.size() >= Indexer::kMaxPartCommits || builder.bytes() >= kMaxPartBytes;
}

}  // namespace

Indexer::Indexer(RepositoryFiles& files, ObjectStore& objects)
    : files_(files),
      objects_(objects),
      open_parts_{OpenPart{IndexBuilder(objects.reader())},
                  OpenPart{IndexBuilder(objects.reader())}},
      backfill_(objects.reader()) {}

Result<void> Indexer::open(std::span<const Epoch> epochs, const BranchHeads& heads) {
  epoch_ = epochs.back().number;
  shallow_ = VXS_TRY(files_.read_shallow());
  for (const Epoch& epoch : epochs) {
    if (epoch.is_set_aside || epoch.awaits_snapshot()) continue;
    parts_.try_emplace(epoch.number);
    const BranchHeads& end = epoch.number == epoch_ ? heads : epoch.end.heads;
    for (const BranchIndex branch : kBranches) {
      chains_.push_back({epoch.number, end[branch], epoch.start.heads[branch]});
    }
  }
  const std::string directory = std::string(kIndexDirectory) + '/';
  const auto names = VXS_TRY(files_.list(directory));
  for (const std::string& name : names) {
    const EpochFile file = parse_epoch_file(name);
    if (parts_.contains(file.epoch) && name == index_file_name(file.epoch, file.id)) {
      parts_[file.epoch][file.id].bytes = files_.file_size(directory + name).value_or(0);
    } else {
      VXS_TRY(files_.remove(directory + name));
    }
  }
  return {};
}

Result<void> Indexer::disable_on_error(Result<void> result) {
  if (result) return result;
  disabled_ = true;
  for (OpenPart& part : open_parts_) part = {IndexBuilder(objects_.reader())};
  chains_.clear();
  backfill_.clear();
  result.error().message.insert(0, "cannot index commits, so queries will be slower: ");
  return result;
}

Result<void> Indexer::start_epoch(EpochNumber epoch) {
  for (OpenPart& part : open_parts_) VXS_TRY(disable_on_error(write_open_part(part, true)));
  epoch_ = epoch;
  return {};
}

Result<void> Indexer::drop_epoch(EpochNumber epoch) {
  if (!chains_.empty() && chains_.back().epoch == epoch) backfill_.clear();
  std::erase_if(chains_, [epoch](const Chain& chain) { return chain.epoch == epoch; });
  const bool has_files = !parts_[epoch].empty();
  for (const auto& [newest, file] : parts_[epoch]) VXS_TRY(files_.remove(part_path(epoch, newest)));
  parts_.erase(epoch);
  const std::string directory = files_.path() + '/' + std::string(kIndexDirectory);
  return has_files && files_.env().exists(directory) ? files_.sync_directory(directory)
                                                     : Result<void>{};
}

Result<void> Indexer::process_queue() {
  const auto process = [this](OpenPart& part) -> Result<void> {
    for (const ObjectId& id : part.queue) {
      VXS_TRY(objects_.read(id, ObjectType::kCommit, scratch_));
      VXS_TRY(part.builder.add(id, scratch_));
    }
    part.queue.clear();
    return {};
  };
  for (OpenPart& part : open_parts_) VXS_TRY(disable_on_error(process(part)));
  return {};
}

Result<void> Indexer::publish() {
  for (OpenPart& part : open_parts_) {
    const bool is_complete = is_full(part.builder);
    if (is_complete || part.builder.size() >= part.written_count + kMaxUnindexedCommits) {
      VXS_TRY(disable_on_error(write_open_part(part, is_complete)));
    }
  }
  return {};
}

Result<void> Indexer::write_open_part(OpenPart& part, bool is_complete) {
  if (part.builder.size() > part.written_count) {
    part.builder.sort_keys();
    VXS_TRY(write(epoch_, part.builder));
    // The new file contains everything that the previous file did.
    if (!part.written.is_null()) VXS_TRY(remove(epoch_, part.written));
    part.written = part.builder.newest().id;
    part.written_count = part.builder.size();
  }
  if (is_complete) part = {IndexBuilder(objects_.reader())};
  return {};
}

Result<void> Indexer::write(EpochNumber epoch, const IndexBuilder& builder) {
  const std::string directory = files_.path() + '/' + std::string(kIndexDirectory);
  if (!files_.env().exists(directory)) VXS_TRY(files_.env().make_directories(directory));
  const std::string bytes = builder.encode();
  parts_[epoch][builder.newest().id] = {bytes.size(), true};  // It may exist even after an error.
  return files_.replace_file(part_path(epoch, builder.newest().id), bytes);
}

Result<void> Indexer::remove(EpochNumber epoch, const ObjectId& newest) {
  VXS_TRY(files_.remove(part_path(epoch, newest)));
  parts_[epoch].erase(newest);
  return {};
}

Result<bool> Indexer::step(std::size_t budget) {
  if (chains_.empty()) return false;
  while (budget > 0 && !chains_.empty()) VXS_TRY(disable_on_error(scan_next(budget)));
  return true;
}

Result<void> Indexer::scan_next(std::size_t& budget) {
  Chain& chain = chains_.back();
  if (chain.next.is_null() || chain.next == chain.start || shallow_.contains(chain.next)) {
    VXS_TRY(write_backfill(chain.epoch));
    chains_.pop_back();
    return chains_.empty() ? remove_unused() : Result<void>{};
  }
  const auto parent = VXS_TRY(skip_part(chain));
  budget -= std::min(budget, parent ? kPartReadCost : 1);
  if (parent) {
    chain.next = *parent;
    return write_backfill(chain.epoch);
  }
  VXS_TRY(objects_.read(chain.next, ObjectType::kCommit, scratch_));
  chain.next = VXS_TRY(backfill_.add(chain.next, scratch_)).parent;
  return is_full(backfill_) ? write_backfill(chain.epoch) : Result<void>{};
}

Result<std::optional<ObjectId>> Indexer::skip_part(const Chain& chain) {
  const auto file = parts_[chain.epoch].find(chain.next);
  if (file == parts_[chain.epoch].end()) return std::nullopt;
  const auto part =
      IndexPart::parse(files_.env()
                           .read_file(files_.path() + '/' + part_path(chain.epoch, chain.next))
                           .value_or(""));
  // A part that the scan reaches twice belongs to a cycle.
  if (part && part->verify_ids() && part->id(0) == chain.next &&
      !std::exchange(file->second.is_used, true)) {
    return part->parent();
  }
  VXS_TRY(remove(chain.epoch, chain.next));
  return std::nullopt;
}

Result<void> Indexer::write_backfill(EpochNumber epoch) {
  if (backfill_.size() != 0) VXS_TRY(write(epoch, backfill_));
  backfill_.clear();
  return {};
}

Result<void> Indexer::remove_unused() {
  for (auto& [epoch, files] : parts_) {
    for (const auto& [newest, file] : files) {
      if (!file.is_used) VXS_TRY(files_.remove(part_path(epoch, newest)));
    }
    std::erase_if(files, [](const auto& entry) { return !entry.second.is_used; });
  }
  return {};
}

void Indexer::release_memory() {
  for (OpenPart& part : open_parts_) {
    part.builder.shrink();
    part.queue.shrink_to_fit();
  }
  std::string().swap(scratch_);
}

std::uint64_t Indexer::bytes(EpochNumber epoch) const noexcept {
  const auto files = parts_.find(epoch);
  if (files == parts_.end()) return 0;
  std::uint64_t total = 0;
  for (const auto& [newest, file] : files->second) total += file.bytes;
  return total;
}

}  // namespace vxs::store
