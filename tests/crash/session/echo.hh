// The frame format of the kill test, and the server that the test kills. The contents of a frame
// are determined by its kind, connection and number, so any lost, duplicated or reordered byte is
// detected immediately.
#pragma once

#include <cstdint>
#include <optional>
#include <random>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/session/session_area.hh"

namespace vxs::daemon::test {

enum class FrameKind : std::uint32_t { kRequest = 0x51, kReply = 0x52, kEvent = 0x53, kLog = 0x54 };

struct Frame {
  FrameKind kind;
  std::uint64_t number;
  std::string_view payload;
  std::size_t size;  ///< including the header
};
/// Returns the encoded frame with the given kind, connection and number.
std::string make_frame(FrameKind kind, std::uint64_t connection, std::uint64_t number);
/// Parses the first frame in `bytes`, or returns nullopt if it is incomplete. The payload points
/// into `bytes`.
std::optional<Frame> first_frame(std::string_view bytes);
/// Returns true if `frame` matches the output of make_frame().
bool is_valid(const Frame& frame, std::uint64_t connection);

/// Returns true if the reply to this request is immediately followed by an event.
constexpr bool has_event(std::uint64_t request) { return request % 5 == 0; }
/// Returns true if the server may drop this connection's unsent events.
constexpr bool may_drop_events(std::uint64_t connection) { return connection % 2 == 1; }

/// Serves the connections in a session area. It responds to request n with reply n and logs some
/// requests. At random, it also delays publishing, rolls back, rewrites the log and drops events,
/// as the daemon may. All of its state is restored from the area.
class EchoServer {
 public:
  /// `sockets` is indexed by the descriptor numbers of the slots.
  EchoServer(int area, std::vector<int> sockets, std::uint64_t seed);
  /// Serves until the process is killed. Returns an error message if the area or the received data
  /// is inconsistent.
  std::string run();

 private:
  struct Client {
    SessionSlot* slot = nullptr;
    std::uint64_t id = 0;
    int fd = -1;
    std::uint64_t position = 0;  ///< offset of the first unhandled input byte
    std::uint64_t handled = 0;
    std::uint64_t log_begin = 0;
  };
  bool restore_clients();
  bool check_log(Client& client);
  bool serve(Client& client);
  bool handle(Client& client, const Frame& request);
  void publish(Client& client);
  void roll_back(Client& client);
  void drop_events(Client& client);
  void shorten_log(Client& client);
  bool fail(const Client& client, const std::string& message);
  bool one_in(unsigned n) { return random_() % n == 0; }

  int area_fd_;
  std::vector<int> sockets_;
  std::mt19937_64 random_;
  std::unique_ptr<SessionArea> area_;
  std::vector<Client> clients_;
  std::string error_;
  bool made_progress_ = false;
};

}  // namespace vxs::daemon::test
