#include "tests/crash/preserved/link.hh"

#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <utility>

#include "store/base/unix_socket.hh"
#include "tests/crash/preserved/request_tracker.hh"

namespace vxs::test::preserved {
namespace {

class SocketLink : public Link {
 public:
  explicit SocketLink(int fd) : fd_(fd) { fcntl(fd_, F_SETFL, O_NONBLOCK); }
  ~SocketLink() override { close(fd_); }
  SocketLink(const SocketLink&) = delete;
  SocketLink& operator=(const SocketLink&) = delete;

  [[nodiscard]] int fd() const override { return fd_; }

  long send(std::string_view bytes) override {
    const ssize_t sent = ::send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
    if (sent >= 0) return sent;
    return errno == EAGAIN || errno == EINTR ? 0 : -1;
  }

  bool receive(std::string& bytes) override {
    std::array<char, 65536> chunk;
    // Limit the number of reads. The daemon may send faster than the client reads, so an unbounded
    // loop might never end.
    for (int n = 0; n < 16; ++n) {
      const ssize_t received = recv(fd_, chunk.data(), chunk.size(), 0);
      if (received < 0) return errno == EAGAIN || errno == EINTR;
      if (received == 0) return false;
      bytes.append(chunk.data(), static_cast<std::size_t>(received));
    }
    return true;
  }

 private:
  int fd_;
};

}  // namespace

std::unique_ptr<Link> make_socket_link(int fd) { return std::make_unique<SocketLink>(fd); }

Connect socket_connector(std::string path, bool must_listen) {
  return [path = std::move(path), must_listen]() -> std::unique_ptr<Link> {
    auto socket = connect_unix(path, SOCK_STREAM);
    if (socket) return make_socket_link(socket->release());
    const int error = socket.error();
    const bool is_down = error == ENOENT || error == ECONNREFUSED;
    if (error == EAGAIN || error == EINTR || (is_down && !must_listen)) return nullptr;
    throw Violation("cannot connect: " + std::string(std::strerror(error)));
  };
}

}  // namespace vxs::test::preserved
