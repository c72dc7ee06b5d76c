#include "daemon/server/live_update.hh"

#include <charconv>
#include <utility>

#include "daemon/server/live_update_words.hh"
#include "daemon/server/server.hh"

namespace vxs::daemon {
namespace {

using protocol::Error;

// These replies match C xenstored exactly, because scripts may depend on them (H4).
constexpr const char* kNotAccessible = "File not accessible.";
constexpr const char* kNotExecutable = "File not executable.";
constexpr const char* kActiveAlready = "live-update session already active.";
constexpr const char* kNoneOfYours = "Not in live-update session.";
constexpr const char* kNoneActive = "No live-update session active.";

/// Parses the number at the start of `text`. Like atoi(), returns 0 if there is none.
std::uint32_t leading_number(std::string_view text) {
  std::uint32_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  return error == std::errc() ? value : 0;
}

/// Returns whether `outcome` is the reply to this `-s`. A client that is retrying an update started
/// by oxenstored has no session in this process.
bool is_for(const LiveUpdate::Outcome& outcome, const Connection& requester, bool has_session) {
  if (outcome.connection == 0) return !has_session;
  return outcome.connection == requester.id() && outcome.ordinal == requester.ordinal;
}

}  // namespace

std::optional<ControlResult> LiveUpdate::run(Connection& requester, const protocol::Header& header,
                                             ControlArgs args) {
  if (args.empty()) return tl::unexpected(Error::kInval);
  const std::string_view what = args.front();
  args = args.subspan(1);
  if (what == "-s") return start(requester, header, args);
  if (what == "-a" && args.empty()) return give_up();
  if (what == "-f" && args.size() == 1) return set_file(requester, args[0]);
  if (what == "-c" && args.size() == 1) return set_command_line(requester, args[0]);
  return tl::unexpected(Error::kInval);
}

ControlResult LiveUpdate::set_file(const Connection& requester, std::string_view file) {
  if (host_ == nullptr) return "Live update is not available.";
  std::string name(file);
  switch (host_->look_at(name)) {
    case UpdateHost::File::kNotAccessible:
      return kNotAccessible;
    case UpdateHost::File::kNotExecutable:
      return kNotExecutable;
    case UpdateHost::File::kGood:
      break;
  }
  if (draft_) return kActiveAlready;
  connection_ended(0);  // discard an unclaimed outcome that is not tied to a connection
  draft_ = Draft{.connection = requester.id(), .file = std::move(name), .command_line = {}};
  return "OK";
}

ControlResult LiveUpdate::set_command_line(const Connection& requester, std::string_view line) {
  if (!draft_ || draft_->connection != requester.id()) return kNoneOfYours;
  draft_->command_line = std::string(line);
  return "OK";
}

ControlResult LiveUpdate::give_up() {
  if (!draft_) return kNoneActive;
  if (parked_) {
    host_->cancel();
    finish("Live update was aborted.");
  }
  draft_.reset();
  return "OK";
}

std::optional<ControlResult> LiveUpdate::start(Connection& requester,
                                               const protocol::Header& header, ControlArgs args) {
  if (outcome_ && is_for(*outcome_, requester, draft_.has_value())) {
    std::string text = std::move(outcome_->text);
    outcome_.reset();
    if (host_ != nullptr) host_->answered();
    return text;
  }
  if (!draft_ || draft_->connection != requester.id()) return kNoneOfYours;
  UpdateOrder order{.connection = requester.id(),
                    .ordinal = requester.ordinal,
                    .file = draft_->file,
                    .command_line = draft_->command_line};
  for (std::size_t i = 0; i < args.size(); ++i) {
    const bool has_value = i + 1 < args.size();
    if (args[i] == "-F") {
      order.force = true;
    } else if (args[i] == "-t" && has_value) {
      order.timeout_s = leading_number(args[++i]);
    } else if (args[i] == "-v" && has_value) {
      order.version = leading_number(args[++i]);
    } else {
      return tl::unexpected(Error::kInval);
    }
  }
  // The session stays open after this error, as in C xenstored.
  if (order.version && (*order.version < 1 || *order.version > 2)) return kVersionNotSupported;
  if (auto begun = host_->begin(order); !begun) {
    draft_.reset();
    return std::move(begun.error());
  }
  parked_ = header;
  requester.wait_for(Connection::Wait::kCompletion);
  return std::nullopt;
}

void LiveUpdate::finish(std::string_view text) {
  if (!parked_) return;
  const protocol::Header header = *std::exchange(parked_, std::nullopt);
  Connection* requester = server_.find_connection(draft_->connection);
  draft_.reset();
  if (requester == nullptr) return;
  std::string& reply = server_.scratch();
  reply.assign(text);
  reply.push_back('\0');
  server_.delivery().complete(*requester, header, reply_data(reply));
}

void LiveUpdate::connection_ended(ConnectionId connection) {
  if (draft_ && draft_->connection == connection) {
    if (parked_) host_->cancel();
    parked_.reset();
    draft_.reset();
  }
  if (outcome_ && outcome_->connection == connection) {
    outcome_.reset();
    if (host_ != nullptr) host_->answered();
  }
}

}  // namespace vxs::daemon
