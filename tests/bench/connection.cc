#include "tests/bench/connection.hh"

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "tests/bench/error.hh"

namespace vxs::bench {

namespace {

constexpr std::size_t kInputSize = 64 * 1024;

std::string errno_text(const std::string& context) { return context + ": " + std::strerror(errno); }

}  // namespace

Connection::Connection(const std::string& socket_path) : input_(kInputSize, '\0') {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (socket_path.size() >= sizeof(address.sun_path)) {
    throw BenchError("socket path is too long: " + socket_path);
  }
  std::memcpy(address.sun_path, socket_path.c_str(), socket_path.size() + 1);
  fd_ = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (fd_ < 0) throw BenchError(errno_text("cannot create a socket"));
  // Connect in blocking mode. The stock daemons have a listen backlog of 1, so a non-blocking
  // connect() could fail with EAGAIN and would have to be retried.
  if (::connect(fd_, reinterpret_cast<const sockaddr*>(&address), sizeof(address)) != 0 ||
      ::fcntl(fd_, F_SETFL, O_NONBLOCK) != 0) {
    const std::string text = errno_text("cannot connect to " + socket_path);
    ::close(fd_);
    throw BenchError(text);
  }
}

Connection::~Connection() {
  if (fd_ >= 0) ::close(fd_);
}

Connection::Connection(Connection&& other) noexcept
    : fd_(std::exchange(other.fd_, -1)),
      output_(std::move(other.output_)),
      sent_(other.sent_),
      input_(std::move(other.input_)),
      filled_(other.filled_),
      consumed_(other.consumed_) {}

void Connection::flush() {
  while (sent_ < output_.size()) {
    const ssize_t n = ::send(fd_, output_.data() + sent_, output_.size() - sent_, MSG_NOSIGNAL);
    if (n < 0) {
      if (errno == EINTR) continue;
      if (errno == EAGAIN || errno == EWOULDBLOCK) return;
      throw BenchError(errno_text("cannot send to the daemon"));
    }
    sent_ += static_cast<std::size_t>(n);
  }
  output_.clear();
  sent_ = 0;
}

void Connection::fill() {
  if (consumed_ > 0) {
    std::memmove(input_.data(), input_.data() + consumed_, filled_ - consumed_);
    filled_ -= consumed_;
    consumed_ = 0;
  }
  for (;;) {
    const ssize_t n = ::recv(fd_, input_.data() + filled_, input_.size() - filled_, 0);
    if (n > 0) {
      filled_ += static_cast<std::size_t>(n);
      return;
    }
    if (n == 0) throw BenchError("the daemon closed the connection");
    if (errno == EINTR) continue;
    if (errno == EAGAIN || errno == EWOULDBLOCK) return;
    throw BenchError(errno_text("cannot receive from the daemon"));
  }
}

std::optional<Reply> Connection::next() {
  if (filled_ - consumed_ < kHeaderSize) return std::nullopt;
  Header header;
  std::memcpy(&header, input_.data() + consumed_, kHeaderSize);
  if (header.length > kMaxPayload) throw BenchError("the daemon sent an oversized message");
  if (filled_ - consumed_ < kHeaderSize + header.length) return std::nullopt;
  const Reply reply{static_cast<MessageType>(header.type), header.transaction,
                    std::string_view(input_).substr(consumed_ + kHeaderSize, header.length)};
  consumed_ += kHeaderSize + header.length;
  return reply;
}

}  // namespace vxs::bench
