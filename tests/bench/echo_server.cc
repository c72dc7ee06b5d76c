#include "tests/bench/echo_server.hh"

#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <array>
#include <span>
#include <vector>

#include "tests/bench/client.hh"
#include "tests/support/guest_page.hh"

namespace vxs::bench {

namespace {

// The benchmark's clients write whole messages, and batches that fit into the buffer or the ring.
// The server therefore keeps no partial input.
class EchoServer {
 public:
  EchoServer(int listener, const std::string& machine_directory)
      : machine_(machine_directory),
        listener_(listener),
        events_(machine_.open_handle(true).value()),
        handle_(machine_.find_handle(events_).value()) {
    add_to_epoll(listener_);
    add_to_epoll(events_);
    introduce(0);
  }

  void serve_once() {
    std::array<epoll_event, 64> ready;
    const int count = ::epoll_wait(epoll_, ready.data(), static_cast<int>(ready.size()), -1);
    for (int i = 0; i < count; ++i) {
      const int fd = ready[static_cast<std::size_t>(i)].data.fd;
      if (fd == listener_) {
        add_to_epoll(::accept(listener_, nullptr, nullptr));
      } else if (fd == events_) {
        serve_rings();
      } else {
        serve_socket(fd);
      }
    }
  }

 private:
  void add_to_epoll(int fd) const {
    epoll_event event{.events = EPOLLIN, .data = {.fd = fd}};
    ::epoll_ctl(epoll_, EPOLL_CTL_ADD, fd, &event);
  }

  void introduce(std::uint32_t domid) {
    const fakexen::Port remote = machine_.domain(domid).value().store_port;
    const fakexen::Port port = machine_.bind_interdomain(handle_, domid, remote).value();
    if (pages_.size() <= port) pages_.resize(port + 1);
    pages_[port] = machine_.map_page(domid, false).value();
  }

  void serve_socket(int fd) {
    const ssize_t size = ::read(fd, input_.data(), input_.size());
    if (size <= 0) {
      ::close(fd);
      std::erase(watchers_, fd);
      return;
    }
    answer({input_.data(), static_cast<std::size_t>(size)}, fd);
    ::send(fd, output_.data(), output_.size(), MSG_NOSIGNAL);
  }

  // As Linux's device permits, reads all pending ports at once and unmasks them at once.
  void serve_rings() {
    std::array<fakexen::Port, 256> buffer;
    const ssize_t size = ::read(events_, buffer.data(), sizeof buffer);
    if (size <= 0) return;
    const std::span ports(buffer.data(), static_cast<std::size_t>(size) / sizeof(fakexen::Port));
    fakexen::simulate_system_call();
    for (const fakexen::Port port : ports) machine_.unmask(handle_, port);
    for (const fakexen::Port port : ports) serve_ring(port);
  }

  void serve_ring(fakexen::Port port) {
    support::GuestPage page(pages_[port]);
    ring_input_.clear();
    if (page.read_requests(ring_input_).value() == 0) return;
    answer(ring_input_, -1);
    page.write_responses(output_);
    fakexen::simulate_system_call();
    (void)machine_.notify(handle_, port);
  }

  // Replaces output_ with the replies to the requests in `input`.
  void answer(std::string_view input, int fd) {
    output_.clear();
    while (decode(input, message_)) {
      const std::uint32_t type = message_.type;
      const bool is_fan_out = message_.payload.starts_with(kFanOutPath);
      if (type == support::kIntroduce) {
        introduce(static_cast<std::uint32_t>(std::stoul(message_.payload)));
      } else if (is_fan_out && type == support::kWatch) {
        watchers_.push_back(fd);
      } else if (is_fan_out) {
        for (const int watcher : watchers_) {
          ::send(watcher, event_.data(), event_.size(), MSG_NOSIGNAL);
        }
      }
      support::encode(type, message_.req_id, message_.tx_id,
                      type == support::kRead ? "10000000" : "10", output_);
      if (type == support::kWatch) output_ += event_;
    }
  }

  fakexen::Machine machine_;
  int epoll_ = ::epoll_create1(0);
  int listener_;
  int events_;
  std::uint32_t handle_;
  std::vector<void*> pages_;  // Indexed by local port.
  std::vector<int> watchers_;
  std::array<char, 65536> input_{};
  std::string ring_input_;
  Frame message_;
  std::string output_;
  std::string event_ = encode(request(support::kWatchEvent, {kFanOutPath, "token"}));
};

}  // namespace

int run_echo_server(const std::string& socket_path, const std::string& machine_directory) {
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  socket_path.copy(address.sun_path, sizeof address.sun_path - 1);
  const int listener = ::socket(AF_UNIX, SOCK_STREAM, 0);
  if (::bind(listener, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0 ||
      ::listen(listener, SOMAXCONN) != 0) {
    return 1;
  }
  for (EchoServer server(listener, machine_directory);;) server.serve_once();
}

}  // namespace vxs::bench
