// The record types of a state stream (conformance H8..H11; Xen's
// docs/designs/xenstore-migration.md).
//
// Records do not own their strings and lists. In a record returned by StreamReader, strings point
// into the stream, and lists point into the reader and are valid until it reads the next record. In
// a record passed to StreamWriter, both point into the caller's memory.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <variant>

#include "protocol/ids.hh"
#include "protocol/permissions.hh"

namespace vxs::store::migration::stream {

enum class Version : std::uint8_t {
  k1 = 1,
  k2 = 2,  ///< adds watch depths and domain features
};

enum class RecordType : std::uint32_t {
  kEnd = 0,
  kGlobal = 1,
  kConnection = 2,
  kWatch = 3,
  kTransaction = 4,
  kNode = 5,
  kGlobalQuota = 6,
  kDomain = 7,
  kWatchExtended = 8,
};

/// Returns the name that Xen's specification gives a record type, such as "GLOBAL_DATA", or
/// "UNKNOWN".
[[nodiscard]] std::string_view record_name(std::uint32_t type) noexcept;

/// File descriptors that the new daemon inherits. -1 means no descriptor.
struct Global {
  std::int32_t socket_fd = -1;
  std::int32_t event_fd = -1;
  friend bool operator==(const Global&, const Global&) = default;
};

struct RingSpec {
  DomId domid = 0;
  DomId target = kDomIdInvalid;  ///< kDomIdInvalid if there is no target
  /// The daemon's local port on the event channel handle Global::event_fd.
  std::uint32_t local_port = 0;
  // The next two fields occur only in oxenstored dumps and are never written. 0 means unknown.
  std::uint32_t remote_port = 0;  ///< the guest's port
  std::uint64_t gfn = 0;          ///< frame of the ring page, as passed to INTRODUCE
  friend bool operator==(const RingSpec&, const RingSpec&) = default;
};

struct SocketSpec {
  std::int32_t fd = -1;
  friend bool operator==(const SocketSpec&, const SocketSpec&) = default;
};

struct Connection {
  std::uint32_t id = 0;  ///< nonzero; other records refer to the connection by this ID
  std::variant<RingSpec, SocketSpec> spec{};
  /// Unprocessed input: pending complete requests, then possibly a partial one.
  std::string_view input{};
  std::string_view output{};  ///< Unsent frames. The first may have been partially sent.
  /// The number of bytes at the start of `output` that belong to a partially sent frame. At most
  /// output.size().
  std::uint16_t partial = 0;
  std::optional<std::uint64_t> unique_id{};  ///< Xen's unique ID of the ring's domain
  friend bool operator==(const Connection&, const Connection&) = default;
};

/// The layout of a WATCH_DATA_EXTENDED record; see watch_layout.hh.
enum class WatchLayout : std::uint8_t {
  kSpecified,     ///< path at offset 12, as specified and as written by StreamWriter
  kWithoutDepth,  ///< path at offset 8 and no depth, as written by C xenstored 4.22
  kUnpadded,      ///< path at offset 10, as expected by the reader of C xenstored 4.22
};

struct Watch {
  std::uint32_t connection = 0;
  std::string_view path{};   ///< as sent by the client, and not validated
  std::string_view token{};  ///< contains a NUL only in an oxenstored dump
  /// The number of levels below the path to watch, or nullopt for no limit. Version 2 only.
  std::optional<std::uint16_t> depth{};
  WatchLayout layout = WatchLayout::kSpecified;
  friend bool operator==(const Watch&, const Watch&) = default;
};

/// Daemons never write this record and skip it when reading: the stream does not preserve open
/// transactions.
struct Transaction {
  std::uint32_t connection = 0;
  TxId id = 0;
  friend bool operator==(const Transaction&, const Transaction&) = default;
};

struct NodePerm {
  DomId domid = 0;
  protocol::Access access = protocol::Access::kNone;
  bool stale = false;  ///< refers to a previous instance of the domid and grants nothing
  friend bool operator==(const NodePerm&, const NodePerm&) = default;
};

struct Node {
  std::uint32_t connection = 0;       ///< 0 for a committed node, else the transaction's connection
  TxId transaction = 0;               ///< unused if connection is 0
  std::uint16_t access = 0;           ///< unused if connection is 0
  std::span<const NodePerm> perms{};  ///< owner first; never empty if connection is 0
  std::string_view path{};            ///< starts with '/' or '@'; not validated
  std::string_view value{};           ///< arbitrary bytes
};

struct QuotaValue {
  std::string_view name{};  ///< never empty; may name a quota that vxenstored does not support
  std::uint32_t value = 0;  ///< 0 means unlimited
  friend bool operator==(const QuotaValue&, const QuotaValue&) = default;
};

struct GlobalQuota {
  std::span<const QuotaValue> domain{};  ///< default quotas for each domain
  std::span<const QuotaValue> global{};  ///< quotas for all domains combined
};

struct Domain {
  DomId domid = 0;
  std::optional<std::uint32_t> features{};  ///< nullopt in version 1
  std::span<const QuotaValue> quotas{};
};

struct End {
  friend bool operator==(const End&, const End&) = default;
};

/// A record of a type that is currently reserved.
struct Unknown {
  std::uint32_t type = 0;
  friend bool operator==(const Unknown&, const Unknown&) = default;
};

using Record =
    std::variant<End, Global, Connection, Watch, Transaction, Node, GlobalQuota, Domain, Unknown>;

/// These operators compare lists by content, not by address.
[[nodiscard]] bool operator==(const Node& a, const Node& b) noexcept;
[[nodiscard]] bool operator==(const GlobalQuota& a, const GlobalQuota& b) noexcept;
[[nodiscard]] bool operator==(const Domain& a, const Domain& b) noexcept;

inline constexpr std::size_t kStreamHeaderBytes = 16;
inline constexpr std::size_t kRecordHeaderBytes = 8;
/// The maximum size of a record body. All records except CONNECTION_DATA are smaller than 1 MiB.
inline constexpr std::uint32_t kMaxBodyBytes = std::uint32_t{1} << 28;
/// The maximum length of a node or watch path: a full request payload plus the prefix
/// /local/domain/<n>/.
inline constexpr std::size_t kMaxStreamPath = 4096 + 32;
/// The depth value of a WATCH_DATA_EXTENDED record that means no limit.
inline constexpr std::uint16_t kUnlimitedDepth = 0xFFFF;

}  // namespace vxs::store::migration::stream
