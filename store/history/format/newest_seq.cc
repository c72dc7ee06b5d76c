#include "store/history/format/newest_seq.hh"

#include <algorithm>

#include "store/base/result.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/complete_part.hh"
#include "store/history/format/epoch_scan.hh"
#include "store/history/format/epochs.hh"
#include "store/history/format/layout_version.hh"
#include "store/history/format/trailer.hh"
#include "store/history/git/commit_object.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/repository_files.hh"

namespace vxs::store {
namespace {

Result<Seq> newest_readable_seq(RepositoryFiles& files, const Epoch& epoch) {
  auto objects = VXS_TRY(ObjectStore::open(files.path()));
  auto names = VXS_TRY(files.pack_names());
  std::ranges::sort(names);
  const auto scan =
      VXS_TRY(EpochScan::read(files.env(), objects, packs_of_epoch(files, names, epoch)));
  return std::max(scan.newest_seq(kMainBranch), scan.newest_seq(kFailedBranch));
}

Result<Seq> newest_seq_of_main(RepositoryFiles& files, const Epoch& current) {
  const auto main = files.read_ref(RepositoryFiles::kMain);
  if (!main && main.error().kind != Error::Kind::kDamaged) return tl::unexpected(main.error());
  // Try the last-seq file first. Clients are waiting for the daemon to start, and opening the
  // object database gets slower as the repository grows.
  const auto recorded = VXS_TRY(read_recorded_heads(files));
  if (main && main->is_null() && !had_main_branch(recorded) && current.start.seq == 0)
    return Seq{0};
  for (const RecordedHead& head : recorded) {
    if (main && head.heads[kMainBranch] == *main) return head.seq;
  }
  VXS_TRY(files.pack_names());  // An inaccessible directory is not evidence of damage.
  auto objects = VXS_TRY(ObjectStore::open(files.path()));
  if (main && !main->is_null()) {
    // Layout version 1 has no last-seq file, so a repository of that version always reaches this
    // check.
    VXS_TRY(check_layout_version(files.env(), files.path()));
    // The writer may have crashed after updating `main` but before updating last-seq.
    std::string text;
    const auto read = objects.read(*main, ObjectType::kCommit, text);
    if (read && newest_seq_trailer(text) != 0) return newest_seq_trailer(text);
    if (read) {
      return rejected("invalid commit " + main->hex() +
                      " on main: expected a vxenstored commit with a Seq or After-Seq trailer");
    }
    if (read.error().kind != Error::Kind::kDamaged) return tl::unexpected(read.error());
  }
  return recorded.empty() ? newest_readable_seq(files, current) : recorded.front().seq;
}

}  // namespace

Result<Seq> newest_history_seq(Env& env, const std::string& repository) {
  if (!env.exists(repository + "/HEAD")) return Seq{0};
  RepositoryFiles files(env, repository, false);
  const auto epochs = VXS_TRY(read_epochs(files));
  const Epoch all_packs{.number = ~EpochNumber{0}, .is_adopted = true};
  const Epoch& current = epochs.empty() ? all_packs : epochs.back();
  Seq seq = VXS_TRY(newest_seq_of_main(files, current));
  const auto recorded = VXS_TRY(read_recorded_heads(files));
  const auto unlisted = unlisted_epochs(files, epochs).value_or(std::set<EpochNumber>());
  if (!unlisted.empty()) {
    const Seq newest = VXS_TRY(newest_readable_seq(files, {.number = *unlisted.rbegin()}));
    seq = std::max(seq, newest);
  }
  const auto is_recorded = [&](BranchIndex branch) {
    return !recorded.empty() && files.read_ref(branch_ref(branch)) == recorded[0].heads[branch];
  };
  if (!epochs.empty() && (!unlisted.empty() || !std::ranges::all_of(kBranches, is_recorded))) {
    auto objects = VXS_TRY(ObjectStore::open(repository));
    const auto part = VXS_TRY(find_complete_part(files, objects));
    if (part) seq = std::max(seq, part->head.seq);
  }
  return std::max(seq, current.start.seq);
}

Result<std::string> newest_history_boot_id(Env& env, const std::string& repository) {
  RepositoryFiles files(env, repository, false);
  const auto main = VXS_TRY(files.read_ref(RepositoryFiles::kMain));
  auto objects = VXS_TRY(ObjectStore::open(repository));
  std::string text;
  VXS_TRY(objects.read(main, ObjectType::kCommit, text));
  const auto commit = parse_commit(text);
  const std::string_view id = commit ? find_trailer(commit->message, TrailerKey::kBoot) : "";
  if (id.empty())
    return damaged("invalid commit " + main.hex() + " on main: expected a Boot trailer");
  return std::string(id);
}

}  // namespace vxs::store
