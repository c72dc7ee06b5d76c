// Helpers for session area tests: small areas, simulated restarts and raw access to an area's
// memory. If an operation fails, the helpers print the reason and exit the test program.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "daemon/session/layout.hh"
#include "daemon/session/session_area.hh"
#include "store/base/descriptor.hh"

namespace vxs::daemon::test {

inline constexpr SessionArea::Options kSmallArea{
    .slots = 8, .output_limit = 1024 * 1024, .log_limit = 256 * 1024};

/// Creates a new area.
std::unique_ptr<SessionArea> make_area(const SessionArea::Options& options = kSmallArea);
/// Adopts the area through a duplicate of `fd`. The caller keeps ownership of `fd`.
std::unique_ptr<SessionArea> adopt(int fd);
/// Simulates a crash and restart by destroying `area` and adopting its memfd.
std::unique_ptr<SessionArea> restart(std::unique_ptr<SessionArea> area);
/// Opens a slot for `connection`. The area must have a free slot.
SessionSlot& open_slot(SessionArea& area, ConnectionId connection,
                       SessionKind kind = SessionKind::kSocket);
/// Returns the open slot of `connection`, or nullptr if there is none.
SessionSlot* find_slot(const SessionArea& area, ConnectionId connection);

/// A second mapping of an area, through which tests inspect and corrupt it.
class RawArea {
 public:
  explicit RawArea(int fd);
  ~RawArea();
  RawArea(const RawArea&) = delete;
  RawArea& operator=(const RawArea&) = delete;
  [[nodiscard]] char* at(std::uint64_t offset) const { return base_ + offset; }
  [[nodiscard]] session_layout::Header& header() const;
  [[nodiscard]] session_layout::Geometry geometry() const;
  [[nodiscard]] std::uint32_t& state(std::uint32_t index) const;
  [[nodiscard]] session_layout::Control& control(std::uint32_t index) const;

 private:
  char* base_;
  std::uint64_t size_;
};

/// Returns the number of pages allocated to the area's memfd.
std::uint64_t allocated_pages(int fd);

/// A connected pair of non-blocking stream sockets.
struct SocketPair {
  Descriptor local;
  Descriptor peer;
};
SocketPair make_socket_pair();
/// Writes all of `bytes` to a socket, which must have enough buffer space.
void write_all(int fd, std::string_view bytes);
/// Reads all the data that is currently available on a socket.
std::string read_all(int fd);

/// Returns `size` pseudo-random bytes determined by `seed`.
std::string pattern(std::uint64_t seed, std::size_t size);

}  // namespace vxs::daemon::test
