// Builds the message of each kind of commit (docs/reference/git-format.md, "Commits"). All
// guest-controlled text is escaped.
//
// The structs in this file only refer to their strings and spans, which the caller must keep alive.
// Times are in microseconds since the Unix epoch.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "protocol/ids.hh"
#include "store/history/format/message_parts.hh"

namespace vxs::store {

/// Limits on the number and total size of the `Request:` lines for one record.
inline constexpr std::size_t kMaxRequests = 64;
inline constexpr std::size_t kMaxRequestBytes = 8192;

[[nodiscard]] std::string make_message(const MessageParts& parts);

/// Appends the lines that describe one record in a squashed commit: "Record: SEQ …" followed by its
/// "Request:" lines.
void append_record_lines(std::string& out, const MessageParts& parts);

struct SquashParts {
  const MessageParts& first;  ///< Describes the first record, but holds the changes of all records.
  Seq last_seq = 0;
  std::int64_t last_us = 0;
  std::size_t count = 0;      ///< Number of records.
  bool single_domain = true;  ///< True if all records are from first.origin.domid.
  std::string_view lines;     ///< Output of append_record_lines() for each record.
};
[[nodiscard]] std::string make_squash_message(const SquashParts& parts);

/// Appends "Request: … and 12 more". Does nothing if `count` is 0.
void append_more_requests(std::string& out, std::size_t count);

/// Input for the message of an aggregate commit, which holds the changes of over-quota guests
/// (pending_aggregate.hh).
struct AggregateParts {
  const MessageParts& first;  ///< The first guest's domid, the boot ID and the changed paths.
  Seq after_seq = 0;          ///< Newest record included in the tree.
  Seq first_seq = 0;          ///< First aggregated record.
  Seq last_seq = 0;
  std::int64_t last_us = 0;
  std::uint64_t count = 0;
  bool single_domain = true;
  /// Output of append_record_lines() for each listed node, followed by the counts of unlisted
  /// nodes.
  std::string_view lines;
};
[[nodiscard]] std::string make_aggregate_message(const AggregateParts& parts);

/// Input for the message of a domain event commit (domain_file.hh).
struct DomainEventParts {
  Seq seq = 0;
  std::int64_t time_us = 0;
  DomId domid = 0;
  std::string_view name{};       ///< From format_vm_name(); empty if unknown.
  std::string_view incarnation;  ///< Empty if unknown.
  ConnectionId connection = 0;   ///< Connection that caused the event; 0 if none.
  std::string_view event;        ///< For example, "shutdown crash".
  std::string_view boot_id;
};
[[nodiscard]] std::string make_domain_event_message(const DomainEventParts& parts);

/// Returns the message of a refused request of `parts.origin`. `event` is from format_refusal().
[[nodiscard]] std::string make_refusal_message(const MessageParts& parts, std::string_view event);

/// Returns the message of a commit that splits the directory `path` into buckets.
[[nodiscard]] std::string make_split_message(std::string_view path, Seq after_seq,
                                             std::int64_t time_us, std::string_view boot_id);

/// Returns the message of a commit that records no change. `purpose` is, for example, "start
/// epoch".
[[nodiscard]] std::string make_marker_message(std::string_view purpose, Seq after_seq,
                                              std::int64_t time_us, std::string_view boot_id);

/// Returns the message of the commit that attaches a failed transaction to the branch `failed`.
/// That commit can outlive its epoch as a boundary, so the message contains no data from Xenstore.
[[nodiscard]] std::string make_failed_link_message(Seq seq, std::int64_t time_us,
                                                   std::string_view boot_id);

/// Returns the message of the marker on `failed` that stands for `first`, and for the other omitted
/// transactions of its guest during kOmissionPeriodUs.
[[nodiscard]] std::string make_omission_message(const AttemptRecord& first, std::string_view reason,
                                                std::string_view boot_id);

struct SnapshotParts {
  Seq seq = 0;
  bool has_commit = false;  ///< Record `seq` already has a commit, so use `After-Seq:`.
  std::int64_t time_us = 0;
  Seq gap_from = 0;  ///< First missing record; 0 if there is no gap.
  Seq gap_to = 0;
  std::uint64_t changes = 0;  ///< The number of missing records; 0 if it is unknown.
  std::string_view reason;
  std::string_view boot_id;
};
[[nodiscard]] std::string make_snapshot_message(const SnapshotParts& parts);
/// Returns the message of a commit that resets the state to the empty tree. `gap_from` is 0 if no
/// earlier records are missing.
[[nodiscard]] std::string make_reset_message(const SnapshotParts& parts);

/// Returns the Git identity of a client in domain `domid`, such as "xl <dom0@host>". `name` must be
/// printable; the characters that Git does not allow in a name are escaped.
[[nodiscard]] std::string format_identity(std::string_view name, DomId domid,
                                          std::string_view host);
/// Returns the daemon's author and committer identity on `host`: "vxenstored <vxenstored@host>".
[[nodiscard]] std::string format_daemon_identity(std::string_view host);

}  // namespace vxs::store
