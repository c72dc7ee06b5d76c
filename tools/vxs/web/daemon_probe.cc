#include "tools/vxs/web/daemon_probe.hh"

#include <fmt/format.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>

#include "daemon/client/status.hh"
#include "protocol/wire.hh"
#include "store/base/unix_socket.hh"

namespace vxs::web {
namespace {

constexpr const char* kSilent = "silent";

/// A stock daemon replies with an error, which is a status without any field.
std::string summarise_status(std::string_view reply) {
  const client::Status status = client::parse_status(reply);
  return fmt::format("pid {}, journal {}, history {}", status.pid.value_or(0),
                     to_text(status.journal_state.value_or(client::JournalState::kUnknown)),
                     to_text(status.history_state.value_or(client::HistoryState::kUnknown)));
}

}  // namespace

const std::string& DaemonProbe::poll() {
  if (awaits_reply_) receive();
  if (!awaits_reply_) send();
  return state_;
}

void DaemonProbe::receive() {
  std::array<char, protocol::kMaxPayload> chunk{};
  ssize_t size = 0;
  while ((size = ::recv(socket_.get(), chunk.data(), chunk.size(), 0)) > 0)
    input_.append(chunk.data(), static_cast<std::size_t>(size));
  const bool is_open = size < 0 && errno == EAGAIN;
  const protocol::DecodeResult reply = protocol::decode_outgoing_frame(input_);
  const bool has_reply = reply.status == protocol::DecodeStatus::kFrame;
  state_ = has_reply ? summarise_status(reply.payload) : kSilent;
  awaits_reply_ = is_open && reply.status == protocol::DecodeStatus::kNeedMore;
  if (awaits_reply_) return;
  input_.clear();
  socket_.reset();
}

/// The daemon closes the connection after its reply. If it stopped with a client connected, it
/// would report a critical problem.
void DaemonProbe::send() {
  socket_ = connect_unix(socket_path_, SOCK_STREAM).value_or(Descriptor());
  const std::string payload =
      std::string(client::kStatusCommand) + '\0' + client::kNoPublishArgument + '\0';
  std::string request;
  awaits_reply_ = socket_ &&
                  protocol::append_frame(request, protocol::MessageType::kControl, 0, 0, payload) &&
                  ::send(socket_.get(), request.data(), request.size(), MSG_NOSIGNAL) > 0 &&
                  ::shutdown(socket_.get(), SHUT_WR) == 0;
  if (awaits_reply_) return;
  socket_.reset();
  state_ = kSilent;
}

}  // namespace vxs::web
