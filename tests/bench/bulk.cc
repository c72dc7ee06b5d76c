#include "tests/bench/bulk.hh"

#include <poll.h>

#include <cerrno>

#include "tests/bench/error.hh"

namespace vxs::bench {

namespace {
// A daemon that sends no reply for this long is considered hung.
constexpr int kReplyTimeoutMs = 60'000;
constexpr char kNul = 0;
}  // namespace

void check_reply(const Reply& reply) {
  if (reply.type != MessageType::kError || reply.is_error("ENOENT") || reply.is_error("EEXIST")) {
    return;
  }
  throw BenchError("request failed: " + std::string(reply.body.substr(0, reply.body.find(kNul))));
}

std::uint64_t run_pipelined(Connection& connection, const std::function<bool(std::string&)>& next,
                            const std::function<void(const Reply&)>& on_reply,
                            std::uint64_t window) {
  std::uint64_t issued = 0;
  std::uint64_t completed = 0;
  bool more = true;
  while (more || completed < issued) {
    // Refill only when the window is half empty, so that requests are sent in batches.
    if (more && issued - completed <= window / 2) {
      while (more && issued - completed < window) {
        more = next(connection.output());
        if (more) ++issued;
      }
    }
    connection.flush();
    if (completed == issued) continue;
    pollfd poller{connection.descriptor(), POLLIN, 0};
    if (connection.output_pending()) poller.events |= POLLOUT;
    const int ready = ::poll(&poller, 1, kReplyTimeoutMs);
    if (ready == 0) throw BenchError("timed out after 60 s waiting for a reply");
    if (ready < 0 && errno != EINTR) throw BenchError("poll failed");
    if ((poller.revents & (POLLIN | POLLHUP | POLLERR)) == 0) continue;
    connection.fill();
    while (const auto reply = connection.next()) {
      if (reply->type == MessageType::kWatchEvent) continue;
      ++completed;
      if (on_reply) {
        on_reply(*reply);
      } else {
        check_reply(*reply);
      }
    }
  }
  return issued;
}

}  // namespace vxs::bench
