// The words of a commit: subject and trailers (docs/git-layout.md, "Commits").
// Nothing a guest chose gets in unescaped.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "store/record.hh"

namespace vxs::store {

/// One change as a message shows it.
struct ShownChange {
  ChangeKind kind = ChangeKind::kWrite;
  bool implicit = false;
  bool parent_became = false;  ///< kCreate: its parent was a file
  std::string_view path;
  std::string value;  ///< "3", "3→4" or permissions, ready to print
};

/// What a commit is, beyond its changes.
enum class MessageKind : std::uint8_t { kOrdinary, kBranch, kMerge, kConflict };

struct MessageParts {
  MessageKind kind = MessageKind::kOrdinary;
  Seq seq = 0;
  Origin origin;
  bool by_daemon = false;
  bool in_transaction = false;
  TxId tx_id = 0;
  Seq base_seq = 0;
  Seq base_used = 0;  ///< kBranch, kConflict: 0 if the base itself was used
  std::string_view note;
  std::span<const ShownChange> changes;
  const ConflictRecord* conflict = nullptr;
  std::string_view boot_id;
  /// Gives a VM's name as messages show it, or "" if it is unknown. nullptr: no names are known.
  const std::function<std::string(DomId)>* name_of = nullptr;
  std::int64_t time_us = 0;   ///< when it happened
  std::int64_t since_us = 0;  ///< of a summary's line: its first time
};

/// So many `Request:` lines at most, and so many bytes of them.
inline constexpr std::size_t kMaxRequests = 64;
inline constexpr std::size_t kMaxRequestBytes = 8192;

[[nodiscard]] std::string make_message(const MessageParts& parts);

/// Appends what a folded commit says of one of its records: "Record: SEQ …" and its "Request:"
/// lines.
void append_record_lines(std::string& out, const MessageParts& parts);

struct FoldedParts {
  const MessageParts& first;  ///< of the first record, with the changes of all
  Seq last_seq = 0;
  std::int64_t last_us = 0;
  std::size_t count = 0;   ///< of records
  bool one_domain = true;  ///< all of them are first.origin.domid's
  std::string_view lines;  ///< append_record_lines() of each
};
[[nodiscard]] std::string make_folded_message(const FoldedParts& parts);

/// Appends "Request: … and 12 more", unless `count` is 0.
void append_more_requests(std::string& out, std::size_t count);

/// What guests beyond their share did (summary.hh).
struct SummaryParts {
  const MessageParts& first;  ///< with the paths of all nodes
  Seq after_seq = 0;          ///< newest record whose changes the tree has
  Seq first_seq = 0;          ///< of the guests' records
  Seq last_seq = 0;
  std::int64_t last_us = 0;
  std::uint64_t count = 0;
  bool one_domain = true;
  std::string_view lines;  ///< append_record_lines() of each node that is listed, and of the rest
};
[[nodiscard]] std::string make_summary_message(const SummaryParts& parts);

/// What happened to a domain (domain_life.hh).
struct LifeParts {
  Seq seq = 0;
  std::int64_t time_us = 0;
  DomId domid = 0;
  std::string_view name{};       ///< from vm_name(); empty if unknown
  std::string_view incarnation;  ///< "": not known
  ConnectionId connection = 0;   ///< whose request it was; 0: nobody's
  std::string_view event;        ///< "shutdown crash"
  std::string_view boot_id;
};
[[nodiscard]] std::string make_life_message(const LifeParts& parts);

/// The message of a split.
[[nodiscard]] std::string make_split_message(std::string_view path, Seq after_seq,
                                             std::int64_t time_us, std::string_view boot_id);

/// The message of a commit of `minutes` on which main goes on: what was before it is in
/// refs/epochs/SEQ too, commit by commit.
[[nodiscard]] std::string make_epoch_message(Seq after_seq, std::int64_t time_us,
                                             std::string_view boot_id);
/// The trailer of that one.
inline constexpr std::string_view kPreviousEpoch = "Previous-Epoch";

/// The message of the commit with which `minutes` goes on from `hours`, where its older half went.
[[nodiscard]] std::string make_minutes_message(Seq after_seq, std::int64_t time_us,
                                               std::string_view boot_id);
/// The trailer of that one.
inline constexpr std::string_view kMinutesSince = "Rollup-Start";
/// True for both: the tree is that of the commit before.
[[nodiscard]] bool is_seam(std::string_view message) noexcept;

struct SnapshotParts {
  Seq seq = 0;
  bool has_commit = false;  ///< record `seq` has one already: the snapshot is "after" it
  std::int64_t time_us = 0;
  Seq gap_from = 0;  ///< 0: no gap
  Seq gap_to = 0;
  std::uint64_t changes = 0;
  std::string_view reason;
  std::string_view boot_id;
};
[[nodiscard]] std::string make_snapshot_message(const SnapshotParts& parts);
/// Of a snapshot that is the empty tree with which the state began anew. `gap_from` 0: all that was
/// before it is there.
[[nodiscard]] std::string make_beginning_message(const SnapshotParts& parts);

/// A value as subjects and Request: lines show it: bare or quoted and escaped, cut after 48 bytes.
/// The paths by which the ends of a device name each other are shorter.
[[nodiscard]] std::string shown_value(std::string_view value);
/// How many bytes of a value shown_value() looks at.
inline constexpr std::size_t kShownValueBytes = 48;

/// The name of a VM as messages show it (`is_shown`: as shown_value() has made it); "" for one that
/// would say that it is another: "dom7", "daemon", and for what stands in the place of a value.
[[nodiscard]] std::string vm_name(std::string_view name, bool is_shown = false);
/// Origin::started_by, which is escaped already. "" if it is not: a journal may be anybody's.
[[nodiscard]] std::string_view starter_of(const Origin& origin) noexcept;
/// The "790" of "pid" in "unit=ssh.service pid=790 command=vif-bridge", as `Connection:` and
/// `Started-By:` tell of a process; "" if there is none. `command` is last and may have spaces.
[[nodiscard]] std::string_view process_field(std::string_view process,
                                             std::string_view key) noexcept;
/// A tool that writes one value acts for its caller. Returns `started_by` if `command` is such a
/// tool and its caller is known, else "".
[[nodiscard]] std::string_view caller_of(std::string_view command,
                                         std::string_view started_by) noexcept;

/// What remains of a host name or an id from outside: letters, digits, `-`, `.`, `_`.
[[nodiscard]] std::string plain_word(std::string_view text);

/// The number of a trailer ("Seq", "After-Seq") of a message of ours; 0 if it has none.
[[nodiscard]] std::uint64_t number_trailer(std::string_view message,
                                           std::string_view name) noexcept;
/// The newest record whose changes a commit of main has: "Seq" or "After-Seq"; 0: it is none of
/// ours.
[[nodiscard]] Seq newest_seq_trailer(std::string_view message) noexcept;
/// The Seq of the first record of a commit of main: that of "Squashed", else `seq`.
[[nodiscard]] Seq first_seq_trailer(std::string_view message, Seq seq) noexcept;
/// The text of a trailer, "" if there is none.
[[nodiscard]] std::string_view text_trailer(std::string_view message,
                                            std::string_view name) noexcept;

}  // namespace vxs::store
