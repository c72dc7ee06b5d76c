#include "daemon/server/execution/live_update.hh"

#include <utility>

#include "daemon/server/execution/live_update_messages.hh"
#include "store/base/numbers.hh"

namespace vxs::daemon {
namespace {

using protocol::ErrorCode;

// These replies match C xenstored exactly, because scripts may depend on them (H4).
constexpr const char* kNotAccessible = "File not accessible.";
constexpr const char* kNotExecutable = "File not executable.";
constexpr const char* kAlreadyActive = "live-update session already active.";
constexpr const char* kNotInSession = "Not in live-update session.";
constexpr const char* kNoActiveSession = "No live-update session active.";

/// Parses the number at the start of `text`. Like atoi(), returns 0 if there is none.
std::uint32_t leading_number(std::string_view text) {
  return consume_integer<std::uint32_t>(text).value_or(0);
}

/// Returns whether `outcome` is the reply to this `-s`. A client that is retrying an update started
/// by oxenstored has no session in this process.
bool outcome_matches(const LiveUpdate::Outcome& outcome, const Connection& requester,
                     bool has_session) {
  if (outcome.connection == 0) return !has_session;
  return outcome.connection == requester.id() && outcome.ordinal == requester.ordinal;
}

}  // namespace

std::optional<ControlResult> LiveUpdate::run(Connection& requester, const protocol::Header& header,
                                             ControlArgs args) {
  if (args.empty()) return tl::unexpected(ErrorCode::kInval);
  const std::string_view option = args.front();
  args = args.subspan(1);
  if (option == "-s") return start(requester, header, args);
  if (option == "-a" && args.empty()) return abort_session();
  if (option == "-f" && args.size() == 1) return set_file(requester, args[0]);
  if (option == "-c" && args.size() == 1) return set_command_line(requester, args[0]);
  return tl::unexpected(ErrorCode::kInval);
}

ControlResult LiveUpdate::set_file(const Connection& requester, std::string_view file) {
  if (host_ == nullptr) return "Live update is not available.";
  std::string name(file);
  switch (host_->check_file(name)) {
    case UpdateHost::FileStatus::kNotAccessible:
      return kNotAccessible;
    case UpdateHost::FileStatus::kNotExecutable:
      return kNotExecutable;
    case UpdateHost::FileStatus::kOk:
      break;
  }
  if (session_) return kAlreadyActive;
  on_connection_closed(0);  // discard an unclaimed outcome that is not tied to a connection
  session_ =
      UpdateSession{.connection = requester.id(), .file = std::move(name), .command_line = {}};
  return "OK";
}

ControlResult LiveUpdate::set_command_line(const Connection& requester, std::string_view line) {
  if (!session_ || session_->connection != requester.id()) return kNotInSession;
  session_->command_line = std::string(line);
  return "OK";
}

ControlResult LiveUpdate::abort_session() {
  if (!session_) return kNoActiveSession;
  if (parked_header_) {
    host_->cancel();
    finish("Live update was aborted.");
  }
  session_.reset();
  return "OK";
}

std::optional<ControlResult> LiveUpdate::start(Connection& requester,
                                               const protocol::Header& header, ControlArgs args) {
  if (outcome_ && outcome_matches(*outcome_, requester, session_.has_value())) {
    std::string text = std::move(outcome_->text);
    outcome_.reset();
    if (host_ != nullptr) host_->outcome_consumed();
    return text;
  }
  if (!session_ || session_->connection != requester.id()) return kNotInSession;
  UpdateRequest request{.connection = requester.id(),
                        .ordinal = requester.ordinal,
                        .file = session_->file,
                        .command_line = session_->command_line};
  for (std::size_t i = 0; i < args.size(); ++i) {
    const bool has_value = i + 1 < args.size();
    if (args[i] == "-F") {
      request.force = true;
    } else if (args[i] == "-t" && has_value) {
      request.timeout_s = leading_number(args[++i]);
    } else if (args[i] == "-v" && has_value) {
      request.version = leading_number(args[++i]);
    } else {
      return tl::unexpected(ErrorCode::kInval);
    }
  }
  // The session stays open after this error, as in C xenstored.
  if (request.version && (*request.version < 1 || *request.version > 2))
    return kVersionNotSupported;
  if (auto started = host_->begin(request); !started) {
    session_.reset();
    return started.error().text();
  }
  parked_header_ = header;
  requester.set_wait_reason(Connection::Wait::kCompletion);
  return std::nullopt;
}

void LiveUpdate::finish(std::string_view text) {
  if (!parked_header_) return;
  const protocol::Header header = *std::exchange(parked_header_, std::nullopt);
  Connection* requester = find_connection(connections_, session_->connection);
  session_.reset();
  if (requester == nullptr) return;
  std::string reply(text);
  reply.push_back('\0');
  delivery_.complete(*requester, header, reply_data(reply));
}

void LiveUpdate::on_connection_closed(ConnectionId connection) {
  if (session_ && session_->connection == connection) {
    if (parked_header_) host_->cancel();
    parked_header_.reset();
    session_.reset();
  }
  if (outcome_ && outcome_->connection == connection) {
    outcome_.reset();
    if (host_ != nullptr) host_->outcome_consumed();
  }
}

}  // namespace vxs::daemon
