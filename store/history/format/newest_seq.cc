#include "store/history/format/newest_seq.hh"

#include <algorithm>
#include <cerrno>

#include "store/base/numbers.hh"
#include "store/base/result.hh"
#include "store/base/text.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/epochs.hh"
#include "store/history/format/layout_version.hh"
#include "store/history/format/trailer.hh"
#include "store/history/git/commit_object.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/pack_file.hh"
#include "store/history/git/repository_files.hh"

namespace vxs::store {
namespace {

Result<Seq> newest_readable_seq(RepositoryFiles& files, const Epoch& epoch) {
  auto objects = VXS_TRY(ObjectStore::open(files.path()));
  Seq seq = 0;
  const auto visit = [&seq](const ObjectId&, const ParsedCommit& commit) {
    seq = std::max(seq, newest_seq_trailer(commit.message));
  };
  VXS_TRY(visit_readable_commits(files, objects, epoch, visit));
  return seq;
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

std::string RecordedHead::format() const {
  return heads[kMainBranch].hex() + ' ' + std::to_string(seq) + ' ' + boot_id + ' ' +
         heads[kFailedBranch].hex() + '\n';
}

Result<std::vector<RecordedHead>> read_recorded_heads(RepositoryFiles& files) {
  const auto text = VXS_TRY(files.read_verified_state("last-seq"));
  std::vector<RecordedHead> heads;
  for (std::string_view line : split_lines(text)) {
    const auto main = ObjectId::from_hex(consume_until(line, ' '));
    const auto seq = parse_integer<Seq>(consume_until(line, ' '));
    const std::string boot_id(consume_until(line, ' '));
    const auto failed = ObjectId::from_hex(line);
    if (main && seq && failed) heads.push_back({{*main, *failed}, *seq, boot_id});
  }
  return heads;
}

Result<std::set<EpochNumber>> unlisted_epochs(RepositoryFiles& files,
                                              std::span<const Epoch> epochs) {
  std::set<EpochNumber> numbers;
  if (epochs.empty()) return numbers;
  for (const char* name : {"copy", "copy-progress", "next-epochs"}) {
    if (files.env().exists(files.path() + "/vxenstored/" + name)) return numbers;
  }
  const auto names = VXS_TRY(files.pack_names());
  for (const std::string& name : names) {
    const EpochNumber number = parse_epoch_file(name).epoch;
    if (number > epochs.back().number) numbers.insert(number);
  }
  return numbers;
}

Result<void> visit_readable_commits(RepositoryFiles& files, ObjectStore& objects,
                                    const Epoch& epoch, const PackedCommitVisitor& visit) {
  std::string text;
  const auto names = VXS_TRY(files.pack_names());
  for (const std::string& name : names) {
    if (!name.ends_with(".idx") || !epoch.owns(parse_epoch_file(name).epoch)) continue;
    const auto index = files.env().read_file(files.path() + "/objects/pack/" + name);
    if (!index && index.error().code != EIO) return tl::unexpected(index.error());
    const auto entries = index ? parse_pack_index(*index) : std::nullopt;
    if (!entries) continue;
    for (const PackEntry& entry : *entries) {
      if (const auto commit = objects.read_commit(entry.id, text)) {
        visit(entry.id, *commit);
      } else if (commit.error().kind != Error::Kind::kDamaged) {
        return tl::unexpected(commit.error());
      }
    }
  }
  return {};
}

Result<Seq> newest_history_seq(Env& env, const std::string& repository) {
  if (!env.exists(repository + "/HEAD")) return Seq{0};
  RepositoryFiles files(env, repository, false);
  const auto epochs = VXS_TRY(read_epochs(files));
  const Epoch all_packs{.number = ~EpochNumber{0}, .is_adopted = true};
  const Epoch& current = epochs.empty() ? all_packs : epochs.back();
  Seq seq = VXS_TRY(newest_seq_of_main(files, current));
  if (const auto unlisted = unlisted_epochs(files, epochs); unlisted && !unlisted->empty()) {
    const Seq newest = VXS_TRY(newest_readable_seq(files, {.number = *unlisted->rbegin()}));
    seq = std::max(seq, newest);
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
