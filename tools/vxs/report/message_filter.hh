// Rebuilds a commit's message from its parsed fields, for a report. The subject and the author are
// generated again, and unknown trailers, fields and words are dropped.
#pragma once

#include <string>

#include "store/history/reader/commit.hh"
#include "store/history/reader/tree_view.hh"
#include "tools/vxs/report/anonymiser.hh"
#include "tools/vxs/report/scope.hh"

namespace vxs::tools {

struct FilteredMessage {
  std::string text;
  std::string author;  ///< A Git identity.
};

/// The original trees, which hold the complete values that a message truncates.
struct MessageTrees {
  store::reader::TreeView base;  ///< At the start of the transaction; otherwise `before`.
  store::reader::TreeView before, after;
};

/// The host in the Git identities of a report.
inline constexpr std::string_view kReportHost = "unknown";

[[nodiscard]] FilteredMessage filter_message(const store::reader::HistoryCommit& commit,
                                             const MessageTrees& trees, const ReportScope& scope,
                                             Anonymiser& anonymiser);

}  // namespace vxs::tools
