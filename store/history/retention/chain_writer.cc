#include "store/history/retention/chain_writer.hh"

#include <array>
#include <utility>

#include "store/history/format/commit_message.hh"
#include "store/history/git/tree_copy.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kMaxBufferedBytes = 4U << 20U;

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

HistoryResult<void> ChainWriter::write(const ParsedCommit& prototype, const std::string& message,
                                       const ObjectId& second_parent) {
  if (auto result = copy_tree(objects_, pack_, prototype.tree, tip_.tree); !result) return result;
  const std::array parents{tip_.commit, second_parent};
  const std::size_t count = second_parent.is_null() ? 1 : 2;
  const ObjectId id =
      add(prototype, message, std::span(parents).first(tip_.commit.is_null() ? 0 : count));
  tip_ = {id, prototype.tree, newest_seq_trailer(message), prototype.committer_time};
  return {};
}

HistoryResult<ObjectId> ChainWriter::write_side_commit(const ParsedCommit& prototype,
                                                       const ObjectId& parent,
                                                       const ObjectId& parent_tree) {
  if (auto result = copy_tree(objects_, pack_, prototype.tree, parent_tree); !result) {
    return tl::unexpected(result.error());
  }
  return add(prototype, prototype.message, {&parent, 1});
}

HistoryResult<std::vector<ObjectId>> ChainWriter::flush() {
  if (commits_.empty()) return std::vector<ObjectId>();
  const auto finished = pack_.finish(objects_.hasher());
  if (!finished) return tl::unexpected(finished.error());
  if (auto result = files_.publish_pack(*finished, pack_group_); !result) {
    return tl::unexpected(result.error());
  }
  compactor_.add_pack(*finished, first_commit_time_, pack_group_);
  pack_.reset();
  return std::exchange(commits_, {});
}

HistoryResult<ParsedCommit> read_commit(ObjectStore& objects, const ObjectId& id,
                                        std::string& text) {
  if (auto read = objects.read(id, ObjectType::kCommit, text); !read) {
    return tl::unexpected(read.error());
  }
  auto commit = parse_commit(text);
  if (!commit) return damaged("cannot parse commit " + id.hex());
  return *std::move(commit);
}

}  // namespace vxs::store
