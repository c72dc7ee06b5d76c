// Presents a history of release 0.1.0 or 0.2.0 in the current format, so that no other reader needs
// to know those formats (docs/reference/git-format.md, "Earlier formats"). A later daemon may have
// continued the history. Stored commits keep their IDs.
#pragma once

#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/git/object_id.hh"
#include "store/history/reader/periods.hh"

namespace vxs::store::reader {

class EarlyHistory {
 public:
  /// Returns null unless `layout_version` or `refs`, which are all refs of a repository, come from
  /// those releases. An unreadable commit is left for the query that needs it to report.
  [[nodiscard]] static std::shared_ptr<const EarlyHistory> find(std::span<const GitRefName> refs,
                                                                std::string_view layout_version,
                                                                const ReadCommit& read);

  /// The head of a generated branch `failed` with the transactions in refs/conflicts. Null if there
  /// are none. The stored branch, if any, continues it.
  [[nodiscard]] const ObjectId& failed_head() const noexcept { return failed_head_; }

  /// Returns a generated commit, or a stored one with the current trailers. The end of an epoch
  /// becomes a marker, whose parent is the epoch's last commit instead of its summary. Errors: kIo.
  [[nodiscard]] Result<std::string> read_commit(const ReadCommit& read, const ObjectId& id) const;

 private:
  void link_failed_transactions(std::span<const GitRefName> refs, const ReadCommit& read);

  ObjectId failed_head_;
  std::map<ObjectId, std::string> links_;
  /// By last record and tree, because an archive can hold the epochs of several installations.
  std::map<std::pair<Seq, ObjectId>, ObjectId> epoch_ends_;
};

}  // namespace vxs::store::reader
