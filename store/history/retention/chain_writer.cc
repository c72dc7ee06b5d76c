#include "store/history/retention/chain_writer.hh"

#include <array>
#include <utility>

#include "store/base/result.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/message_builder.hh"
#include "store/history/git/tree_copy.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kMaxBufferedBytes = 192U << 10U;

}  // namespace

ChainWriter::ChainWriter(RepositoryFiles& files, ObjectStore& objects, PackCompactor& compactor,
                         std::string default_committer, std::string pack_group, Tip tip)
    : files_(files),
      objects_(objects),
      compactor_(compactor),
      default_committer_(std::move(default_committer)),
      pack_group_(std::move(pack_group)),
      tip_(tip) {
  std::string file = pack_group_;  // "rollup/1m 1234"
  for (char& c : file) c = c == ' ' || c == '/' ? '-' : c;
  pack_.spool_to(files_.spool(file, kMaxBufferedBytes));
  pack_.compress_commits();
}

ObjectId ChainWriter::add(const ParsedCommit& prototype, std::string_view message,
                          std::span<const ObjectId> parents) {
  std::string text;
  const std::string committer =
      prototype.host.empty() ? default_committer_ : format_daemon_identity(prototype.host);
  append_commit(text, {.tree = prototype.tree,
                       .parents = parents,
                       .author = prototype.author,
                       .author_time = prototype.author_time,
                       .committer = committer,
                       .committer_time = prototype.committer_time,
                       .message = message});
  const ObjectId id = objects_.hasher().hash(ObjectType::kCommit, text);
  pack_.add(id, ObjectType::kCommit, text);
  if (commits_.empty()) first_commit_time_ = prototype.committer_time;
  commits_.push_back(id);
  return id;
}

Result<void> ChainWriter::write(const ParsedCommit& prototype, const std::string& message,
                                const ObjectId& second_parent) {
  VXS_TRY(copy_tree(objects_, pack_, prototype.tree, tip_.tree));
  const std::array parents{tip_.commit, second_parent};
  const std::size_t count = second_parent.is_null() ? 1 : 2;
  const ObjectId id =
      add(prototype, message, std::span(parents).first(tip_.commit.is_null() ? 0 : count));
  tip_ = {id, prototype.tree, newest_seq_trailer(message), prototype.committer_time};
  return {};
}

Result<ObjectId> ChainWriter::write_side_commit(const ParsedCommit& prototype,
                                                const ObjectId& parent,
                                                const ObjectId& parent_tree) {
  VXS_TRY(copy_tree(objects_, pack_, prototype.tree, parent_tree));
  return add(prototype, prototype.message, {&parent, 1});
}

Result<std::vector<ObjectId>> ChainWriter::flush() {
  if (commits_.empty()) return std::vector<ObjectId>();
  const auto finished = VXS_TRY(pack_.finish(objects_.hasher()));
  VXS_TRY(files_.publish_pack(finished, pack_group_));
  compactor_.add_pack(finished, first_commit_time_, pack_group_);
  pack_.reset();
  return std::exchange(commits_, {});
}

Result<void> ChainWriter::flush_at(std::uint64_t max_bytes) {
  if (bytes() >= max_bytes) VXS_TRY(flush());
  return {};
}

}  // namespace vxs::store
