// Summarises the requests and the client of a commit. Unlike the fields of HistoryCommit::message,
// CommitRequests and CommitConnection own their text, so they may outlive the commit.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/message_parts.hh"
#include "store/history/reader/commit.hh"

namespace vxs::store::reader {

/// A copy of a RequestTrailer.
struct CommitRequest {
  Op op = Op::kUnknown;
  bool implicit = false;  ///< An implicitly created ancestor ("create+").
  std::string path;
  /// The new value (create, write) or permissions, as formatted in the trailer.
  std::string new_value;
};

struct CommitRequests {
  std::vector<CommitRequest> requests;
  bool complete = true;  ///< False if the commit's request list is truncated.

  /// Classifies the commit as a whole:
  /// - the common `op` of all requests, or kTransaction or kMixed if they differ;
  /// - kSplit, kSnapshot or kGap for a bookkeeping commit;
  /// - the kind of a domain event;
  /// - kNone if none of these applies.
  Op category = Op::kNone;
  std::string category_name;  ///< For display. If `category` is kUnknown, the stored word.
};
[[nodiscard]] CommitRequests parse_requests(const HistoryCommit& commit);

/// Converts a parsed commit back into the MessageParts that the history writer uses, so that
/// readers can reuse the writer's code to describe the commit.
class CommitView {
 public:
  /// `commit` must outlive this object. Without `repository`, all backends in driver domains count
  /// as unconfirmed (MessageParts::is_unconfirmed).
  explicit CommitView(const HistoryCommit& commit, const Repository* repository = nullptr);
  CommitView(const CommitView&) = delete;
  CommitView& operator=(const CommitView&) = delete;
  /// Returns the listed changes and their author. VM names are not filled in.
  [[nodiscard]] const MessageParts& parts() const noexcept { return parts_; }
  [[nodiscard]] bool complete() const noexcept { return complete_; }
  /// Returns N if the commit consists of one repeated write, as in "write /a 1→9 ×N"; otherwise 1.
  [[nodiscard]] std::uint64_t repeat_count() const noexcept {
    return changes_.size() == 1 ? repeat_count_ : 1;
  }

 private:
  std::string command_;
  std::vector<FormattedChange> changes_;
  MessageParts parts_;
  std::uint64_t repeat_count_ = 1;
  bool complete_ = true;
};

/// A copy of a ConnectionTrailer.
struct CommitConnection {
  std::optional<std::uint64_t> id;
  std::string peer;     ///< For example "pid=812 uid=0 command=xenstore-write"; empty for a ring.
  std::string command;  ///< For example "xenstore-write". Escaped.
  /// Sequence number of the record that has this connection's `Started-By:` trailer. 0 if this
  /// commit has the trailer, or if no record does.
  Seq first_seq = 0;
};
[[nodiscard]] CommitConnection connection_of(const HistoryCommit& commit);

}  // namespace vxs::store::reader
