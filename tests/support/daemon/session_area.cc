#include "tests/support/daemon/session_area.hh"

#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <utility>

namespace vxs::daemon::test {
namespace {

[[noreturn]] void fatal(const std::string& message) {
  std::fprintf(stderr, "session area test: %s\n", message.c_str());
  std::exit(2);
}

}  // namespace

std::unique_ptr<SessionArea> make_area(const SessionArea::Options& options) {
  auto area = SessionArea::create(options);
  if (!area) fatal(area.error().message);
  return std::move(*area);
}

std::unique_ptr<SessionArea> adopt(int fd) {
  auto area = SessionArea::adopt(Descriptor(::dup(fd)));
  if (!area) fatal(area.error().message);
  return std::move(*area);
}

std::unique_ptr<SessionArea> restart(std::unique_ptr<SessionArea> area) {
  const Descriptor saved_fd(::dup(area->fd()));
  area.reset();
  return adopt(saved_fd.get());
}

SessionSlot& open_slot(SessionArea& area, ConnectionId connection, SessionKind kind) {
  const auto slot = area.open_slot({.connection = connection,
                                    .kind = kind,
                                    .descriptor = connection + 100,
                                    .peer = {.domid = 7, .command = "xl"}});
  if (!slot) fatal("cannot open a slot");
  return **slot;
}

SessionSlot* find_slot(const SessionArea& area, ConnectionId connection) {
  for (SessionSlot* slot : area.open_slots()) {
    if (slot->connection() == connection) return slot;
  }
  return nullptr;
}

RawArea::RawArea(int fd) {
  struct stat status {};
  if (::fstat(fd, &status) != 0) fatal("fstat failed");
  // This covers a small area completely, and the blocks of the daemon's area.
  size_ = std::min(static_cast<std::uint64_t>(status.st_size), std::uint64_t{1} << 32);
  void* base = ::mmap(nullptr, size_, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  if (base == MAP_FAILED) fatal("mmap failed");
  base_ = static_cast<char*>(base);
}

RawArea::~RawArea() { ::munmap(base_, size_); }

session_layout::Header& RawArea::header() const {
  return *reinterpret_cast<session_layout::Header*>(at(0));
}

session_layout::Geometry RawArea::geometry() const {
  return {.slots = header().slots,
          .output_limit = header().output_limit,
          .log_limit = header().log_limit};
}

std::uint32_t& RawArea::state(std::uint32_t index) const {
  return reinterpret_cast<std::uint32_t*>(at(session_layout::kStatesOffset))[index];
}

session_layout::Control& RawArea::control(std::uint32_t index) const {
  return *reinterpret_cast<session_layout::Control*>(at(geometry().block(index)));
}

std::uint64_t allocated_pages(int fd) {
  struct stat status {};
  if (::fstat(fd, &status) != 0) fatal("fstat failed");
  return static_cast<std::uint64_t>(status.st_blocks) * 512 / session_layout::kPage;
}

SocketPair make_socket_pair() {
  int fds[2];
  if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, fds) != 0) {
    fatal("socketpair failed");
  }
  return {.local = Descriptor(fds[0]), .peer = Descriptor(fds[1])};
}

void write_all(int fd, std::string_view bytes) {
  if (::write(fd, bytes.data(), bytes.size()) != static_cast<ssize_t>(bytes.size())) {
    fatal("write failed");
  }
}

std::string read_all(int fd) {
  std::string bytes;
  char buffer[65536];
  for (;;) {
    const ssize_t count = ::read(fd, buffer, sizeof buffer);
    if (count <= 0) return bytes;
    bytes.append(buffer, static_cast<std::size_t>(count));
  }
}

std::string pattern(std::uint64_t seed, std::size_t size) {
  std::string bytes(size, '\0');
  std::uint64_t state = seed * 0x9E3779B97F4A7C15ULL + 1;
  for (char& byte : bytes) {
    state = state * 6364136223846793005ULL + 1442695040888963407ULL;
    byte = static_cast<char>(state >> 56);
  }
  return bytes;
}

}  // namespace vxs::daemon::test
