// Layout of and access to the ring page that a guest shares with the daemon (conformance A15..A19;
// struct xenstore_domain_interface in Xen's xs_wire.h). All access to the page must use these
// classes. The guest can modify any byte at any time, so each index is loaded once per reader or
// writer and validated before use, and data is copied out before it is parsed.
//
// The classes only access memory, and serve both sides of the ring. A guest produces requests with
// a RingWriter and consumes replies with a RingReader; the daemon does the opposite.
//
// All accesses are atomic, so a test that runs both sides in one process has no data race.
#pragma once

#include <cassert>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

namespace vxs::protocol {

inline constexpr std::size_t kRingPageSize = 4096;
/// The size in bytes of each ring. Indices are free-running; the offset is index % kRingSize.
inline constexpr std::uint32_t kRingSize = 1024;

/// Offsets within the page (A15): the two rings, followed by native-endian 32-bit words.
inline constexpr std::size_t kRingRequests = 0;
inline constexpr std::size_t kRingReplies = 1024;
inline constexpr std::size_t kRingReqCons = 2048;
inline constexpr std::size_t kRingReqProd = 2052;
inline constexpr std::size_t kRingRspCons = 2056;
inline constexpr std::size_t kRingRspProd = 2060;
inline constexpr std::size_t kRingFeatures = 2064;
inline constexpr std::size_t kRingConnection = 2068;
inline constexpr std::size_t kRingError = 2072;
inline constexpr std::size_t kRingEvtchnPort = 2076;

/// All the bits that are defined for the `features` word (A19).
inline constexpr std::uint32_t kAllRingFeatures = 15;

/// Values of the `connection` word (A20, A21). The guest writes 1 and the daemon resets it to 0.
inline constexpr std::uint32_t kRingConnected = 0;
inline constexpr std::uint32_t kRingReconnect = 1;

enum class RingDirection : std::uint8_t {
  kRequests,  ///< guest to daemon
  kReplies,   ///< daemon to guest: replies and watch events
};

/// A non-owning, copyable view that accesses the control words of a ring page.
class RingPageView {
 public:
  /// `page` must point to kRingPageSize bytes that stay mapped while any view is in use.
  /// REQUIRES: `page` is 8-byte aligned.
  explicit RingPageView(std::byte* page) noexcept : page_(page) {
    assert(reinterpret_cast<std::uintptr_t>(page) % 8 == 0);
  }

  [[nodiscard]] std::uint32_t features() const noexcept { return load(kRingFeatures); }
  [[nodiscard]] std::uint32_t connection() const noexcept { return load(kRingConnection); }
  [[nodiscard]] std::uint32_t error() const noexcept { return load(kRingError); }
  [[nodiscard]] std::uint32_t evtchn_port() const noexcept { return load(kRingEvtchnPort); }
  void set_features(std::uint32_t value) const noexcept { store(kRingFeatures, value); }
  /// A reader that observes this value also observes all earlier writes.
  void set_connection(std::uint32_t value) const noexcept { store(kRingConnection, value); }
  void set_error(std::uint32_t value) const noexcept { store(kRingError, value); }
  void set_evtchn_port(std::uint32_t value) const noexcept { store(kRingEvtchnPort, value); }

  /// Sets all four indices to 0 (F2, A20).
  void zero_indices() const noexcept;

  /// Sequentially consistent load and store of the word at one of the offsets above.
  [[nodiscard]] std::uint32_t load(std::size_t offset) const noexcept;
  void store(std::size_t offset, std::uint32_t value) const noexcept;

  [[nodiscard]] std::byte* bytes() const noexcept { return page_; }

 private:
  std::byte* page_;
};

/// The consumer's view of one ring, based on a snapshot of its indices.
class RingReader {
 public:
  /// Loads both indices once. Returns nullopt if they are more than kRingSize apart (A16).
  [[nodiscard]] static std::optional<RingReader> load(RingPageView page,
                                                      RingDirection direction) noexcept;

  /// The number of bytes that can be read.
  [[nodiscard]] std::uint32_t available() const noexcept { return available_; }
  /// The consumer index, including the bytes read since load().
  [[nodiscard]] std::uint32_t cons() const noexcept { return cons_; }
  /// Copies up to available() bytes into `out` without consuming them.
  void peek(std::span<char> out) const noexcept;
  /// Copies up to available() bytes into `out` and consumes them.
  void read(std::span<char> out) noexcept;
  /// Stores the consumer index in the page. Call load() again before waiting for an event, because
  /// the producer may have written more data without sending one (A27).
  void publish() const noexcept;

 private:
  RingReader(RingPageView page, RingDirection direction, std::uint32_t cons,
             std::uint32_t available) noexcept
      : page_(page), direction_(direction), cons_(cons), available_(available) {}

  RingPageView page_;
  RingDirection direction_;
  std::uint32_t cons_;
  std::uint32_t available_;
};

/// The producer's view of one ring, based on a snapshot of its indices.
class RingWriter {
 public:
  /// Loads both indices once. Returns nullopt if they are more than kRingSize apart (A16).
  [[nodiscard]] static std::optional<RingWriter> load(RingPageView page,
                                                      RingDirection direction) noexcept;

  /// The number of bytes that can be written.
  [[nodiscard]] std::uint32_t free_space() const noexcept { return free_space_; }
  /// The producer index, including the bytes written since load().
  [[nodiscard]] std::uint32_t prod() const noexcept { return prod_; }
  /// Copies up to free_space() bytes into the ring. The consumer sees them only after publish().
  void write(std::string_view bytes) noexcept;
  /// Stores the producer index in the page. Call load() again before waiting for an event (A27).
  void publish() const noexcept;

 private:
  RingWriter(RingPageView page, RingDirection direction, std::uint32_t prod,
             std::uint32_t free_space) noexcept
      : page_(page), direction_(direction), prod_(prod), free_space_(free_space) {}

  RingPageView page_;
  RingDirection direction_;
  std::uint32_t prod_;
  std::uint32_t free_space_;
};

}  // namespace vxs::protocol
