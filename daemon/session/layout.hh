// The in-memory format of the session area. Private to this directory.
//
// The area consists of, in this order:
// - the Header;
// - one state word per slot;
// - one 2 KiB block per slot: the Control structure, followed by small inline buffers for the
//   input, the output and the log;
// - three sparse regions per slot, for output, log and input that exceed the inline buffers.
//
// The regions are mapped only while in use, so most idle connections cost only their block.
//
// The next process may be a newer binary, so any change to this format requires a new kVersion.
#pragma once

#include <sys/socket.h>
#include <sys/uio.h>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <type_traits>

#include "store/base/crash_point.hh"

namespace vxs::daemon::session_layout {

inline constexpr std::uint64_t kMagic = 0x6165726165726977;  // "wirearea" in little-endian ASCII
inline constexpr std::uint32_t kVersion = 6;
/// The oldest version that can be adopted. All versions up to kVersion are accepted.
inline constexpr std::uint32_t kOldestVersion = 6;
inline constexpr std::uint64_t kPage = 4096;

/// Regions are mapped separately, so they are aligned to the largest page size of any kernel.
inline constexpr std::uint64_t kRegionAlignment = 64 * 1024;
inline constexpr std::uint64_t kStatesOffset = kPage;
/// The parts of a block, in order.
inline constexpr std::uint64_t kControlSize = 448;
inline constexpr std::uint64_t kInlineInputSize = 320;
inline constexpr std::uint64_t kInlineOutputSize = 768;
inline constexpr std::uint64_t kInlineLogSize = 512;
inline constexpr std::uint64_t kBlockSize =
    kControlSize + kInlineInputSize + kInlineOutputSize + kInlineLogSize;
static_assert(2 * kBlockSize == kPage);
/// The offset of a byte is its position minus an origin. Offsets from this value upwards refer to
/// the inline buffer, and lower ones to the region. The store that changes an origin therefore also
/// switches between the two. The content of a stream is never split between them.
inline constexpr std::uint64_t kInlineOffset = std::uint64_t{1} << 40;
/// The capacity of the input region.
inline constexpr std::uint64_t kInputSize = 15 * 1024;
/// Ratio of the size of an output or log region to its content limit. It guarantees that a second
/// copy of the content always fits before or after the first.
inline constexpr std::uint64_t kRegionFactor = 3;

inline constexpr std::uint32_t kMaxSlots = (1U << 20) - 1;
inline constexpr std::uint64_t kMinLimit = 64 * 1024;
inline constexpr std::uint64_t kMaxLimit = 1024 * 1024 * 1024;

/// State word of a free slot. The state word of an open slot holds its SessionKind. The 32-bit
/// words form a separate array, so that adoption does not have to touch the pages of free slots.
inline constexpr std::uint32_t kFree = 0;

constexpr std::uint64_t round_up(std::uint64_t size, std::uint64_t multiple) noexcept {
  return (size + multiple - 1) / multiple * multiple;
}

/// Computes byte offsets within an area from its slot count and limits.
struct Geometry {
  std::uint64_t slots;
  std::uint64_t output_limit;
  std::uint64_t log_limit;

  [[nodiscard]] static constexpr std::uint64_t region_size(std::uint64_t limit) noexcept {
    return round_up(limit * kRegionFactor, kRegionAlignment);
  }
  /// Offset of the block of slot `index`. block(slots) is the size of the permanent mapping.
  [[nodiscard]] constexpr std::uint64_t block(std::uint64_t index) const noexcept {
    return kStatesOffset + round_up(slots * sizeof(std::uint32_t), kPage) + index * kBlockSize;
  }
  /// Offsets of the three regions of slot `index`.
  [[nodiscard]] constexpr std::uint64_t output(std::uint64_t index) const noexcept {
    return round_up(block(slots), kRegionAlignment) +
           index * (region_size(output_limit) + region_size(log_limit) + kRegionAlignment);
  }
  [[nodiscard]] constexpr std::uint64_t log(std::uint64_t index) const noexcept {
    return output(index) + region_size(output_limit);
  }
  [[nodiscard]] constexpr std::uint64_t input(std::uint64_t index) const noexcept {
    return log(index) + region_size(log_limit);
  }
  [[nodiscard]] constexpr std::uint64_t size() const noexcept { return output(slots); }
};

/// The state of CrashLedger. A table of zeros is empty.
struct CrashTable {
  struct Entry {
    std::uint16_t domid;
    std::uint8_t count;      ///< 0 if the entry is free
    std::uint8_t abandoned;  ///< a set of Work bits
  };
  std::uint32_t current;  ///< the Work in bits 16 to 23 and its domid below; 0 between jobs
  std::uint32_t faulted;  ///< see CrashLedger::fault_flag()
  std::uint32_t used;     ///< entries from this index upwards are free
  Entry entries[901];
};

struct Header {
  std::uint64_t magic;
  std::uint32_t version;
  std::uint32_t control_size;  ///< sizeof(Control); a mismatch means a different layout
  std::uint32_t slots;
  std::uint32_t unused;
  std::uint64_t output_limit;
  std::uint64_t log_limit;
  std::uint64_t checksum;  ///< covers all preceding fields

  std::uint64_t hash_seed;
  std::uint64_t restarts;
  std::uint64_t published_seq;
  std::uint64_t in_flight;   ///< encoded by in_flight(); 0 if no request is executing
  std::uint64_t used_slots;  ///< slots from this index upwards have never been opened
  CrashTable crashes;
};

/// Encoding of Header::in_flight, which identifies the executing request. From the high bits down:
/// slot index + 1 (20 bits), number of previous crashes in this request (4 bits), ordinal (40
/// bits).
inline constexpr unsigned kOrdinalBits = 40;
inline constexpr unsigned kCountBits = 4;
inline constexpr std::uint64_t kOrdinalMask = (std::uint64_t{1} << kOrdinalBits) - 1;
constexpr std::uint64_t in_flight(std::uint64_t slot, std::uint64_t crash_count,
                                  std::uint64_t ordinal) noexcept {
  return (slot + 1) << (kOrdinalBits + kCountBits) | crash_count << kOrdinalBits |
         (ordinal & kOrdinalMask);
}

/// Values that must change atomically. Control holds two copies, and its selector identifies the
/// current one. A position counts bytes since the start of a stream; `position - origin` is the
/// offset into the stream's memory (see kInlineOffset).
struct PositionSet {
  std::uint64_t in_begin;
  std::uint64_t handled;
  std::uint64_t out_begin;
  std::uint64_t out_end;
  std::uint64_t out_origin;
  std::uint64_t log_begin;
  std::uint64_t log_end;
  std::uint64_t log_origin;
};

/// The per-slot control structure, at the start of the slot's block.
struct Control {
  PositionSet sets[2];
  std::uint64_t selector;

  // Each of these is updated by a single store, after the corresponding bytes have been
  // transferred.
  std::uint64_t in_origin;
  std::uint64_t in_end;
  std::uint64_t out_sent;
  /// The sum of in_end and the socket's peek offset, which decreases as bytes are received (see
  /// SessionSlot::attach()). 0 if the peek offset has not been initialised yet.
  std::uint64_t peek_base;
  /// The value of out_sent when the last send started. While the two are equal, `send.msg_len` has
  /// not been added to out_sent yet.
  std::uint64_t send_start;
  /// Rings only: the maximum number of bytes that the current send transfers.
  std::uint64_t send_length;
  /// Rings only: req_cons = in_end - ring_in_origin, and rsp_prod = out_sent - ring_out_origin.
  std::uint64_t ring_in_origin;
  std::uint64_t ring_out_origin;
  /// Number of bytes currently being consumed from the ring. If 0, in_end agrees with the ring
  /// page.
  std::uint64_t ring_consuming;
  /// Sequence number of the journal record that caused the most recent reset of the ring.
  std::uint64_t ring_reset_seq;

  // Client identity.
  std::uint64_t connection;
  std::uint64_t descriptor;
  std::uint64_t next_tx;
  std::uint32_t kind;
  std::uint32_t domid;
  std::int32_t pid;
  std::uint32_t uid;
  std::uint32_t features;
  std::uint32_t credit_refill_time;  ///< rings only
  char command[16];
  char host[72];  ///< forwarded connections only; NUL-terminated

  // Arguments of sendmmsg(). Their pointers are valid only in the current process.
  mmsghdr send;
  iovec send_iov;
};

static_assert(std::is_trivially_copyable_v<Header> && sizeof(Header) <= kStatesOffset);
static_assert(std::is_trivially_copyable_v<Control> && sizeof(Control) <= kControlSize);

/// Computes the checksum of the immutable header fields, which SessionArea::create() writes.
[[nodiscard]] inline std::uint64_t checksum(const Header& header) noexcept {
  std::uint64_t sum = 14695981039346656037ULL;  // FNV-1a
  const auto* byte = reinterpret_cast<const unsigned char*>(&header);
  for (std::size_t i = 0; i < offsetof(Header, checksum); ++i) {
    sum = (sum ^ byte[i]) * 1099511628211ULL;
  }
  return sum;
}

/// Stores one word and prevents the compiler from reordering other stores across it. No CPU fence
/// is needed: a killed process leaves the effects of all instructions up to some point, and no
/// other process reads the area while this one is alive.
template <typename Word>
inline void store_word(Word& word, std::type_identity_t<Word> value) noexcept {
  std::atomic_signal_fence(std::memory_order_seq_cst);
  std::atomic_ref<Word>(word).store(value, std::memory_order_relaxed);
  std::atomic_signal_fence(std::memory_order_seq_cst);
}

inline const PositionSet& published(const Control& control) noexcept {
  return control.sets[control.selector & 1];
}

/// Atomically makes `next` the current set of positions.
inline void publish(Control& control, const PositionSet& next) noexcept {
  const std::uint64_t inactive = 1 - (control.selector & 1);
  control.sets[inactive] = next;
  VXS_CRASH_POINT("publish-half");
  store_word(control.selector, inactive);
}

}  // namespace vxs::daemon::session_layout
