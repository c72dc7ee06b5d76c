#include "store/history/line_writer.hh"

#include <array>
#include <utility>

#include "store/history/commit_message.hh"
#include "store/history/tree_copy.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kInMemory = 4U << 20U;

}  // namespace

LineWriter::LineWriter(RepositoryFiles& files, ObjectStore& objects, PackKeeper& keeper,
                       std::string person, std::string stretch, Tip tip)
    : files_(files),
      objects_(objects),
      keeper_(keeper),
      person_(std::move(person)),
      stretch_(std::move(stretch)),
      tip_(tip) {
  std::string file = stretch_;  // "rollup/1m 1234"
  for (char& c : file) c = c == ' ' || c == '/' ? '-' : c;
  pack_.spool_to(files_.spool(file, kInMemory));
  pack_.compress_commits();
}

ObjectId LineWriter::add(const ParsedCommit& like, std::string_view message,
                         std::span<const ObjectId> parents) {
  std::string text;
  const std::string committer = like.host.empty() ? person_ : daemon_of(like.host);
  append_commit(text, {.tree = like.tree,
                       .parents = parents,
                       .author = like.author,
                       .author_time = like.author_time,
                       .committer = committer,
                       .committer_time = like.committer_time,
                       .message = message});
  const ObjectId id = objects_.hasher().hash(ObjectType::kCommit, text);
  pack_.add(id, ObjectType::kCommit, text);
  if (commits_.empty()) since_ = like.committer_time;
  commits_.push_back(id);
  return id;
}

HistoryResult<void> LineWriter::write(const ParsedCommit& like, const std::string& message,
                                      const ObjectId& second) {
  if (auto done = copy_tree(objects_, pack_, like.tree, tip_.tree); !done) return done;
  const std::array parents{tip_.commit, second};
  const std::size_t count = second.is_null() ? 1 : 2;
  const ObjectId id =
      add(like, message, std::span(parents).first(tip_.commit.is_null() ? 0 : count));
  tip_ = {id, like.tree, newest_seq_trailer(message), like.committer_time};
  return {};
}

HistoryResult<ObjectId> LineWriter::write_beside(const ParsedCommit& like, const ObjectId& parent,
                                                 const ObjectId& before) {
  if (auto done = copy_tree(objects_, pack_, like.tree, before); !done) {
    return tl::unexpected(done.error());
  }
  return add(like, like.message, {&parent, 1});
}

HistoryResult<std::vector<ObjectId>> LineWriter::flush() {
  if (commits_.empty()) return std::vector<ObjectId>();
  const auto finished = pack_.finish(objects_.hasher());
  if (!finished) return tl::unexpected(finished.error());
  if (auto done = files_.publish_pack(*finished, stretch_); !done) {
    return tl::unexpected(done.error());
  }
  keeper_.added(*finished, since_, stretch_);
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
