#include "store/history/format/newest_seq.hh"

#include "store/base/numbers.hh"
#include "store/base/result.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/layout_version.hh"
#include "store/history/format/trailer.hh"
#include "store/history/git/commit_object.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/repository_files.hh"

namespace vxs::store {

Result<Seq> newest_history_seq(Env& env, const std::string& repository) {
  if (!env.exists(repository + "/HEAD")) return Seq{0};
  RepositoryFiles files(env, repository, false);
  const auto main = VXS_TRY(files.read_ref(RepositoryFiles::kMain));
  if (main.is_null()) return Seq{0};
  const auto last_seq_file = VXS_TRY(files.read_state("last-seq"));
  // Try the last-seq file first. Clients are waiting for the daemon to start, and opening the
  // object database gets slower as the repository grows.
  const std::string prefix = main.hex() + ' ';
  Seq seq = 0;
  if (const std::size_t pos = last_seq_file.find(prefix); pos != std::string::npos) {
    std::string_view rest = std::string_view(last_seq_file).substr(pos + prefix.size());
    seq = consume_integer<Seq>(rest).value_or(0);
  }
  if (seq != 0) return seq;
  // Layout version 1 has no last-seq file, so a repository of that version always reaches this
  // check.
  VXS_TRY(check_layout_version(env, repository));
  // The writer crashed after updating `main` but before updating last-seq, so read the commit.
  auto objects = VXS_TRY(ObjectStore::open(repository));
  std::string text;
  VXS_TRY(objects.read(main, ObjectType::kCommit, text));
  const auto commit = parse_commit(text);
  if (commit) seq = newest_seq_trailer(commit->message);
  if (seq == 0)
    return damaged("invalid commit " + main.hex() +
                   " on main: expected a vxenstored commit with a Seq or After-Seq trailer");
  return seq;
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
