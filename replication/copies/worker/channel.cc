#include "replication/copies/worker/channel.hh"

#include <fmt/format.h>
#include <poll.h>
#include <sys/socket.h>
#include <algorithm>
#include <cerrno>

#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::replication::copy_worker {

namespace {

constexpr std::size_t kMaxPayloadBytes = 65516;
constexpr std::size_t kMaxMessageBytes = 8U << 20U;
/// Each byte of a pack extends the deadline by this much, which requires 100 KB/s.
constexpr std::chrono::microseconds kTimePerByte{10};

}  // namespace

void Fields::add(std::string_view key, std::string_view lines) {
  for (const std::string_view line : split_lines(lines)) text += fmt::format("{} {}\n", key, line);
}

std::string Fields::lines(std::string_view key) const {
  std::string values;
  for (std::string_view rest = text; !rest.empty();) {
    std::string_view line = consume_until(rest, '\n');
    if (consume_until(line, ' ') == key) values.append(line) += '\n';
  }
  return values;
}

std::string Fields::word(std::string_view key) const {
  const std::string values = lines(key);
  return values.substr(0, std::min<std::size_t>(values.find_first_of(" \n"), 128));
}

std::int64_t Fields::number(std::string_view key) const {
  constexpr std::int64_t kLimit = std::int64_t{1} << 59;
  return std::clamp(parse_integer<std::int64_t>(word(key)).value_or(0), -kLimit, kLimit);
}

std::uint64_t Fields::count(std::string_view key) const {
  return static_cast<std::uint64_t>(std::max<std::int64_t>(number(key), 0));
}

std::string pkt_line(std::string_view payload) {
  return fmt::format("{:04x}{}", payload.size() + 4, payload);
}

Result<void> Channel::write(std::string_view bytes) const {
  while (!bytes.empty()) {
    pollfd ready{fd_, POLLOUT, 0};
    if (::poll(&ready, 1, static_cast<int>(timeout_.count())) == 0)
      return io_error("timed out sending to the peer", ETIMEDOUT);
    const ssize_t size = ::send(fd_, bytes.data(), bytes.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
    if (size < 0 && errno != EAGAIN && errno != EINTR)
      return os_error("cannot send to the peer", errno);
    if (size > 0) bytes.remove_prefix(static_cast<std::size_t>(size));
  }
  return {};
}

Result<void> Channel::send(const Fields& message) const {
  std::string bytes;
  for (std::size_t offset = 0; offset < message.text.size(); offset += kMaxPayloadBytes)
    bytes += pkt_line(std::string_view(message.text).substr(offset, kMaxPayloadBytes));
  return write(bytes + "0000");
}

Result<std::string> Channel::read(std::size_t size) {
  std::string bytes(size, '\0');
  for (std::size_t filled = 0; filled < size;) {
    const auto left =
        std::min(timeout_, std::chrono::ceil<std::chrono::milliseconds>(deadline_ - Clock::now()))
            .count();
    pollfd ready{fd_, POLLIN, 0};
    if (left <= 0 || ::poll(&ready, 1, static_cast<int>(left)) == 0)
      return io_error("timed out waiting for the peer", ETIMEDOUT);
    const ssize_t count = ::recv(fd_, bytes.data() + filled, size - filled, MSG_DONTWAIT);
    if (count < 0 && (errno == EAGAIN || errno == EINTR)) continue;
    if (count <= 0) return io_error("the peer has closed the connection", EPIPE);
    filled += static_cast<std::size_t>(count);
  }
  raw_ += bytes;
  if (raw_.size() > kMaxMessageBytes) return io_error("invalid message from the peer: too long");
  return bytes;
}

Result<std::optional<std::string>> Channel::read_packet() {
  const std::string header = VXS_TRY(read(4));
  const auto size = parse_integer<std::size_t>(header, 16);
  if (!size) return io_error("invalid message from the peer: expected a pkt-line");
  if (*size == 0) return std::nullopt;
  const bool is_first = raw_.size() == header.size();
  std::string payload = VXS_TRY(read(std::max<std::size_t>(*size, 4) - 4));
  if (is_first && payload.starts_with("ERR "))
    return io_error("the source reports: " + payload.substr(4, 500));
  return payload;
}

Result<Fields> Channel::receive() {
  deadline_ = Clock::now() + timeout_;
  raw_.clear();
  for (Fields message;;) {
    const auto packet = VXS_TRY(read_packet());
    if (!packet) return message;
    message.text += *packet;
  }
}

Result<void> Channel::receive_pack(EnvFile& file, std::uint64_t max_bytes) {
  deadline_ = Clock::now() + 2 * timeout_;
  raw_.clear();
  for (std::uint64_t size = 0;;) {
    const auto packet = VXS_TRY(read_packet());
    if (!packet) return {};
    std::string_view data = *packet;
    if (consume_prefix(data, "\3"))
      return io_error(fmt::format("Git failed on the source: {}", trim(data.substr(0, 500))));
    if (!consume_prefix(data, "\1") || data.empty()) continue;
    if (size + data.size() > max_bytes)
      return io_error("the source has sent a pack that is too large", EFBIG);
    VXS_TRY(file.write_at(size, data));
    size += data.size();
    deadline_ += kTimePerByte * std::ssize(data);
    raw_.clear();
  }
}

}  // namespace vxs::replication::copy_worker
