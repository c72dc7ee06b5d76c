// A small history that exercises the main features of the format: a leaf that becomes a directory,
// buckets, a split, a long name, a merge, a failed transaction, permissions, and bytes that must
// not reach a terminal unescaped.
#pragma once

#include <string>

#include "tests/support/history/layout_repo.hh"

namespace vxs::test {

/// The commit IDs of the sample history.
struct SampleHistory {
  store::ObjectId initial;      ///< #1: creates /tool and /tool/xenstored.
  store::ObjectId create;       ///< #3: dom0 writes /tool/example = "hello".
  store::ObjectId domain;       ///< #4: dom0 creates /local/domain/5, owned by dom5.
  store::ObjectId binary;       ///< #5: dom5 writes kBinaryValue to its "data" node.
  store::ObjectId becomes_dir;  ///< #6: creates /tool/example/child, so a leaf becomes a directory.
  store::ObjectId perms;        ///< #7: sets the permissions of /tool/example/child.
  store::ObjectId split;        ///< After #7: splits /tool into buckets.
  store::ObjectId concurrent;   ///< #8: dom0 writes /tool/other.
  store::ObjectId branch;       ///< #9: dom5's transaction, based on #7, writes data = "merged".
  store::ObjectId merge;        ///< #9: the merge commit of `branch`.
  store::ObjectId failed_transaction;  ///< #10: dom5's transaction 8 conflicts with #8.
  store::ObjectId remove;              ///< #11: dom0 removes /tool/example.
};

/// The value of dom5's "data" node after #5. It contains ESC, NUL, a newline and invalid UTF-8.
inline const std::string kBinaryValue("a\x1b[31mred\0\n\"\\\xff", 14);
/// A node name that is too long to be used as a Git entry name in the history.
inline const std::string kLongName(250, 'n');
/// In seconds since 1970. The commit with sequence number n has the time kFirstTime + 10 * n.
inline constexpr std::int64_t kFirstTime = 1'700'000'000;

SampleHistory write_sample_history(LayoutRepo& repository);

}  // namespace vxs::test
