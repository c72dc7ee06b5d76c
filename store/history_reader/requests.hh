// The `Request:` and `Conflicts-With:` trailers of a commit.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"
#include "store/history/commit_message.hh"
#include "store/history_reader/commit.hh"

namespace vxs::store::reader {

/// One `Request:` trailer.
struct CommitRequest {
  std::string op;         ///< create, write, rm, perms
  bool implicit = false;  ///< an ancestor made on the way (create+)
  std::string path;
  std::string outcome;  ///< the value as the commit shows it (create, write), or the permissions
};

struct CommitRequests {
  std::vector<CommitRequest> requests;
  bool complete = true;  ///< false if the commit lists only the first of them

  /// The op if all requests have the same, "transaction" or "several" if not; "split", "snapshot"
  /// or "gap" for commits of the store; "introduced", "shutdown", "resumed", "uuid-changed" or
  /// "released" for those of a domain's life; "" if the commit says nothing.
  std::string summary;
};
[[nodiscard]] CommitRequests requests_of(const HistoryCommit& commit);

/// A commit as the writer's functions take it (store/history/subject.hh, deed.hh).
class Retold {
 public:
  /// `commit` outlives this object.
  explicit Retold(const HistoryCommit& commit);
  Retold(const Retold&) = delete;
  Retold& operator=(const Retold&) = delete;
  /// Its changes, as far as they are listed, and who made them. Names of VMs are not known.
  [[nodiscard]] const MessageParts& parts() const noexcept { return parts_; }
  [[nodiscard]] bool complete() const noexcept { return complete_; }
  /// How often it wrote, if that is all it did: "write /a 1→9 ×118".
  [[nodiscard]] std::uint64_t times() const noexcept { return changes_.size() == 1 ? times_ : 1; }

 private:
  std::string command_;
  std::vector<ShownChange> changes_;
  MessageParts parts_;
  std::uint64_t times_ = 1;
  bool complete_ = true;
};

/// What made a transaction fail.
struct ConflictCause {
  std::optional<Seq> seq;      ///< the commit that changed `path`; nothing: unknown
  std::optional<DomId> domid;  ///< its domain; nothing: unknown
  std::string request, path;   ///< the request whose answer was no longer true
};
[[nodiscard]] std::optional<ConflictCause> conflict_cause(const HistoryCommit& commit);

/// `Connection:`.
struct CommitConnection {
  std::optional<std::uint64_t> id;
  std::string peer;     ///< "pid=812 uid=0 command=xenstore-write", "" for a ring
  std::string command;  ///< "xenstore-write", escaped
  Seq first_seq = 0;    ///< the commit that has Started-By; 0: this one, or none
};
[[nodiscard]] CommitConnection connection_of(const HistoryCommit& commit);

/// Takes the first word and the space behind it off `rest`.
[[nodiscard]] std::string_view take_word(std::string_view& rest);

}  // namespace vxs::store::reader
