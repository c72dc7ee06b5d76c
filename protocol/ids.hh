// Identifier types and Xen domid constants shared by the whole project.
#pragma once

#include <cstdint>

namespace vxs {

/// A Xen domain ID as used in Xenstore permissions, 0..65535.
using DomId = std::uint16_t;

/// Distinguishes successive domain instances that have the same domid (conformance C13, F8). This
/// is the sequence number at which the domain became known, and 0 for a permanent domain or
/// without Xen.
using Incarnation = std::uint64_t;

/// The sequence number of a journal record. Records are numbered from 1 without gaps. A node's
/// generation is the sequence number of the record that last changed it.
using Seq = std::uint64_t;

/// Identifies a connection. IDs are never reused within a state directory.
using ConnectionId = std::uint64_t;

/// The transaction ID in a message header. 0 means no transaction.
using TxId = std::uint32_t;

inline constexpr DomId kDomIdFirstReserved = 0x7FF0;
inline constexpr DomId kDomIdSelf = 0x7FF0;
/// Matches every domain when used in a permission entry (conformance B8, C9).
inline constexpr DomId kDomIdAny = 0x7FF5;
/// Means "no domain", for example as the target of a caller that has none.
inline constexpr DomId kDomIdInvalid = 0x7FF4;

/// The incarnation stored in a permission entry whose domain was unknown when the entry was set. It
/// never matches a caller (conformance B8.4, XSA-417).
inline constexpr Incarnation kIncarnationStale = ~Incarnation{0};

}  // namespace vxs
