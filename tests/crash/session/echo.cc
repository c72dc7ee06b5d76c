#include "tests/crash/session/echo.hh"

#include <fmt/format.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "tests/support/daemon/session_area.hh"

namespace vxs::daemon::test {
namespace {

struct FrameHeader {
  std::uint32_t size;
  FrameKind kind;
  std::uint64_t number;
};

/// Returns true if the transaction log is cleared after this request.
constexpr bool clears_log(std::uint64_t request) { return request % 64 == 0; }
constexpr bool is_logged(std::uint64_t request) { return request % 3 == 0; }
/// Returns true if this request's entry must be kept when the log is shortened.
constexpr bool stays_logged(std::uint64_t request) { return request % 2 == 1; }

/// Returns the last frame boundary at or before `position`.
std::uint64_t frame_boundary(const SessionStream& stream, std::uint64_t position) {
  std::uint64_t offset = stream.begin();
  while (offset < position) {
    const auto frame = first_frame(stream.view(offset, stream.end()));
    if (!frame || offset + frame->size > position) break;
    offset += frame->size;
  }
  return offset;
}

}  // namespace

std::string make_frame(FrameKind kind, std::uint64_t connection, std::uint64_t number) {
  const std::uint64_t seed = number * 1000 + connection * 100 + static_cast<std::uint32_t>(kind);
  const bool large = kind != FrameKind::kEvent && number % 13 == connection;
  const std::size_t payload = seed * 7919 % (large ? 4080 : 120);
  const FrameHeader header{.size = static_cast<std::uint32_t>(sizeof(FrameHeader) + payload),
                           .kind = kind,
                           .number = number};
  std::string bytes(sizeof header, '\0');
  std::memcpy(bytes.data(), &header, sizeof header);
  return bytes + pattern(seed, payload);
}

std::optional<Frame> first_frame(std::string_view bytes) {
  FrameHeader header;
  if (bytes.size() < sizeof header) return std::nullopt;
  std::memcpy(&header, bytes.data(), sizeof header);
  if (bytes.size() < header.size) return std::nullopt;
  const std::size_t size = std::max<std::size_t>(header.size, sizeof header);
  return Frame{.kind = header.kind,
               .number = header.number,
               .payload = bytes.substr(sizeof header, size - sizeof header),
               .size = size};
}

bool is_valid(const Frame& frame, std::uint64_t connection) {
  const std::string expected = make_frame(frame.kind, connection, frame.number);
  return frame.size == expected.size() &&
         frame.payload == std::string_view(expected).substr(sizeof(FrameHeader));
}

EchoServer::EchoServer(int area, std::vector<int> sockets, std::uint64_t seed)
    : area_fd_(area), sockets_(std::move(sockets)), random_(seed) {}

bool EchoServer::fail(const Client& client, const std::string& message) {
  error_ = fmt::format("connection {}: {}", client.id, message);
  return false;
}

std::string EchoServer::run() {
  area_ = adopt(area_fd_);
  if (!area_->corruption_messages().empty()) return area_->corruption_messages().front();
  if (!restore_clients()) return error_;
  for (;;) {
    made_progress_ = false;
    for (Client& client : clients_) {
      if (!serve(client)) return error_;
    }
    if (made_progress_) continue;
    std::vector<pollfd> polled;
    for (const int fd : sockets_) polled.push_back({.fd = fd, .events = POLLIN, .revents = 0});
    (void)::poll(polled.data(), polled.size(), 1);
  }
}

bool EchoServer::restore_clients() {
  for (SessionSlot* slot : area_->open_slots()) {
    const auto progress = slot->progress();
    Client client{.slot = slot,
                  .id = slot->connection(),
                  .fd = sockets_.at(slot->descriptor()),
                  .position = progress.in_begin,
                  .handled = progress.handled,
                  .log_begin = progress.log_begin};
    if (const auto attached = slot->attach(client.fd); !attached) {
      return fail(client, std::strerror(attached.error()));
    }
    const SessionStream& output = slot->output();
    for (auto offset = output.begin(); offset < output.end();) {
      const auto frame = first_frame(output.view(offset, output.end()));
      if (!frame) return fail(client, "incomplete frame in the output");
      if (!is_valid(*frame, client.id)) return fail(client, "corrupt frame in the output");
      offset += frame->size;
    }
    if (slot->sent() < output.begin())
      return fail(client, "the send position precedes the start of the output");
    if (!check_log(client)) return false;
    clients_.push_back(client);
  }
  return clients_.size() == sockets_.size() || fail({}, "too few connections");
}

// The log must contain the entries from the last time it was cleared up to the last published
// request.
bool EchoServer::check_log(Client& client) {
  std::uint64_t next = client.handled / 64 * 64 + 1;
  const SessionStream& log = client.slot->log();
  for (auto offset = log.begin();; ++next) {
    while (next <= client.handled && !is_logged(next)) ++next;
    if (offset == log.end()) {
      while (next <= client.handled && !(is_logged(next) && stays_logged(next))) ++next;
      return next > client.handled || fail(client, "the log ends too early");
    }
    const auto frame = first_frame(log.view(offset, log.end()));
    if (!frame || frame->kind != FrameKind::kLog || !is_valid(*frame, client.id)) {
      return fail(client, "corrupt frame in the log");
    }
    while (next < frame->number && !(is_logged(next) && stays_logged(next))) ++next;
    if (next != frame->number || next > client.handled) {
      return fail(client, fmt::format("found log entry {}, expected {} ({} handled)", frame->number,
                                      next, client.handled));
    }
    offset += frame->size;
  }
}

bool EchoServer::serve(Client& client) {
  SessionSlot& slot = *client.slot;
  const auto sent = slot.send(client.fd);
  if (sent.value_or(0) > 0) made_progress_ = true;
  if (!sent && sent.error() != EAGAIN) return fail(client, "send failed");
  if (one_in(8)) slot.output().reclaim_if_drained();
  if (may_drop_events(client.id) && one_in(20)) drop_events(client);
  if (one_in(30)) shorten_log(client);
  if (one_in(50)) roll_back(client);
  if (slot.output().size() < 100'000) {
    const auto received = slot.receive(client.fd);
    if (received.value_or(0) > 0) made_progress_ = true;
    if (!received && received.error() != EAGAIN && received.error() != ENOBUFS) {
      return fail(client, std::strerror(received.error()));
    }
    while (const auto request = first_frame(slot.input(client.position))) {
      if (!handle(client, *request)) return false;
      if (!one_in(3)) publish(client);
    }
  }
  publish(client);
  return error_.empty();
}

bool EchoServer::handle(Client& client, const Frame& request) {
  const std::uint64_t number = client.handled + 1;
  if (request.kind != FrameKind::kRequest || request.number != number ||
      !is_valid(request, client.id)) {
    return fail(client, fmt::format("received request {}, expected {}", request.number, number));
  }
  area_->begin_request(*client.slot, number);
  SessionStream& output = client.slot->output();
  bool ok = output.append(make_frame(FrameKind::kReply, client.id, number));
  if (has_event(number)) {
    ok = ok && output.append(make_frame(FrameKind::kEvent, client.id, number));
  }
  if (is_logged(number)) {
    ok = ok && client.slot->log().append(make_frame(FrameKind::kLog, client.id, number));
  }
  if (!ok) return fail(client, "the stream is full");
  area_->end_request();
  if (clears_log(number)) client.log_begin = client.slot->log().end();
  client.handled = number;
  client.position += request.size;
  return true;
}

void EchoServer::publish(Client& client) {
  const SessionStream& output = client.slot->output();
  client.slot->publish({.in_begin = client.position,
                        .handled = client.handled,
                        .out_begin = frame_boundary(output, client.slot->sent()),
                        .out_end = output.end(),
                        .log_begin = client.log_begin,
                        .log_end = client.slot->log().end()});
}

void EchoServer::roll_back(Client& client) {
  SessionSlot& slot = *client.slot;
  const auto progress = slot.progress();
  slot.output().truncate(progress.out_end);
  slot.log().truncate(progress.log_end);
  client.position = progress.in_begin;
  client.handled = progress.handled;
  client.log_begin = progress.log_begin;
}

void EchoServer::drop_events(Client& client) {
  SessionStream& output = client.slot->output();
  std::uint64_t from = frame_boundary(output, client.slot->sent());
  if (from < client.slot->sent()) {
    from += first_frame(output.view(from, output.end()))->size;  // skip the partly sent frame
  }
  std::string retained;
  std::uint64_t published = from;
  for (auto offset = from; offset < output.end();) {
    const auto frame = *first_frame(output.view(offset, output.end()));
    if (frame.kind != FrameKind::kEvent) retained += output.view(offset, offset + frame.size);
    offset += frame.size;
    if (offset == output.published_end()) published = from + retained.size();
  }
  if (from < output.end() && !output.rewrite(from, retained, published))
    error_ = "the stream is full";
}

void EchoServer::shorten_log(Client& client) {
  SessionStream& log = client.slot->log();
  if (client.log_begin != client.slot->progress().log_begin || log.size() == 0) return;
  const std::uint64_t from = log.begin();
  std::string retained;
  std::uint64_t published = from;
  for (auto offset = from; offset < log.end();) {
    const auto frame = *first_frame(log.view(offset, log.end()));
    if (stays_logged(frame.number)) retained += log.view(offset, offset + frame.size);
    offset += frame.size;
    if (offset == log.published_end()) published = from + retained.size();
  }
  if (!log.rewrite(from, retained, published)) error_ = "the stream is full";
}

}  // namespace vxs::daemon::test
