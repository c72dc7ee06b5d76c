// The description of a record from which its commit message is built, and the formatting of values
// and names for messages. All guest-controlled text is escaped.
//
// The structs in this file only refer to their strings and spans, which the caller must keep alive.
// Times are in microseconds since the Unix epoch.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>

#include "protocol/ids.hh"
#include "store/state/record.hh"

namespace vxs::store {

class Redaction;

/// Marks truncated text.
inline constexpr std::string_view kEllipsis = "…";
/// Separates the old and new value of a write, as in "3→4". An arrow inside a value is escaped.
inline constexpr std::string_view kValueArrow = "→";

/// One change, formatted for a commit message.
struct FormattedChange {
  ChangeKind kind = ChangeKind::kWrite;
  bool implicit = false;
  bool parent_became_directory = false;  ///< For kCreate: the parent was a leaf before this change.
  std::string_view path;
  std::string value;  ///< Printable text: "3", "3→4" or a permission list.
};

/// The role of a commit. kBranch is a transaction committed on its base, kMerge merges that commit
/// into `main`, and kFailed is a failed transaction.
enum class MessageKind : std::uint8_t { kOrdinary, kBranch, kMerge, kFailed };

struct MessageParts {
  MessageKind kind = MessageKind::kOrdinary;
  Seq seq = 0;
  Origin origin;
  bool by_daemon = false;
  bool in_transaction = false;
  TxId tx_id = 0;
  Seq base_seq = 0;
  /// For kBranch and kFailed: the commit used instead of the transaction's base, or 0 if the base
  /// itself was used.
  Seq base_used = 0;
  std::string_view note;
  std::span<const FormattedChange> changes;
  /// The changes may include nodes that only look like a backend, so the subject names no device.
  /// See has_unconfirmed_backend().
  bool is_unconfirmed = false;
  const AttemptRecord* attempt = nullptr;  ///< For kFailed.
  TransactionDetails details;
  const Redaction* redaction = nullptr;  ///< Required if `details` has steps.
  std::string_view boot_id;
  /// Returns a VM's formatted name, or "" if it is unknown. May be null if no names are available.
  const std::function<std::string(DomId)>* lookup_vm_name = nullptr;
  std::int64_t time_us = 0;   ///< Time of the record.
  std::int64_t since_us = 0;  ///< In an aggregate commit, the time of the node's first change.
};

/// Formats a value for a subject or `Request:` line. The value is quoted and escaped if necessary
/// and truncated to 48 bytes, which is enough for the paths that link a device's frontend and
/// backend.
[[nodiscard]] std::string format_value(std::string_view value);

/// Returns the new value in formatted text: "4" for both "3→4" and "4".
[[nodiscard]] std::string_view after_arrow(std::string_view values) noexcept;
/// Returns "create", "write", "rm" or "perms".
[[nodiscard]] std::string_view change_verb(ChangeKind kind) noexcept;

/// Formats a VM name for a commit message. `is_formatted` means that `name` has already been
/// through format_value(). Returns "" for a name that could impersonate another actor ("dom7",
/// "daemon") and for placeholders such as <redacted>.
[[nodiscard]] std::string format_vm_name(std::string_view name, bool is_formatted = false);
/// Returns Origin::started_by, which should already be escaped. Returns "" if it contains
/// unprintable characters, because the journal may come from an untrusted source.
[[nodiscard]] std::string_view validated_started_by(const Origin& origin) noexcept;

/// Sanitises an untrusted host name or ID, keeping only letters, digits, `-`, `.` and `_`.
[[nodiscard]] std::string sanitise_name(std::string_view text);

}  // namespace vxs::store
