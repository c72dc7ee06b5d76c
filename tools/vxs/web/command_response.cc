#include "tools/vxs/web/command_response.hh"

#include <sys/auxv.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <system_error>
#include <utility>

#include "tools/vxs/context/exit_code.hh"

namespace vxs::web {
namespace {

constexpr std::size_t kChunkBytes = 32 << 10;
constexpr std::size_t kMaxStderrBytes = 32 << 10;
/// Interval at which a response sends an empty line, so that each side notices if the other has
/// disconnected.
constexpr timeval kKeepaliveInterval{5, 0};
/// A change of the daemon takes up to two intervals to reach the page.
constexpr timeval kPulseInterval{3, 0};
/// Connection timeout while the child runs. It is long because evhttp closes a connection on which
/// the client sends nothing, even while a response is being streamed.
constexpr int kStreamTimeoutSeconds = 86'400;
constexpr int kIdleTimeoutSeconds = 50;

template <typename T>
T value_or_throw(Result<T> result) {
  if (result) return *std::move(result);
  throw std::system_error(result.error().code, std::generic_category(), "cannot start vxs");
}

/// /proc/self/exe refers to the running binary even after a package upgrade. Without /proc, returns
/// the path by which this process was executed.
std::string own_program() {
  constexpr const char* kLink = "/proc/self/exe";
  // NOLINTNEXTLINE(performance-no-int-to-ptr)
  const auto* const path = reinterpret_cast<const char*>(::getauxval(AT_EXECFN));
  if (path == nullptr || ::access(kLink, F_OK) == 0) return kLink;
  return std::filesystem::path(".") / path;  // The slash prevents a search of PATH.
}

/// Starts another vxs process. Its input is an empty pipe, because a chroot may lack /dev/null.
Result<Subprocess> start_vxs(const CommandRequest& command, int stdout_fd, int stderr_fd) {
  const Pipe input = VXS_TRY(make_pipe());
  Subprocess::Options options{.arguments = command.args,
                              .program = own_program(),
                              .descriptors = {{STDIN_FILENO, input.read_end.get()},
                                              {STDOUT_FILENO, stdout_fd},
                                              {STDERR_FILENO, stderr_fd}}};
  if (!command.time_zone.empty()) options.environment["TZ"] = command.time_zone;
  return Subprocess::start(options);
}

/// Maps a vxs exit code (tools/vxs/context/exit_code.hh) to an HTTP status.
int http_status(int exit_code) {
  constexpr std::array kStatuses{200, 404, 400, 500, 200, 404};
  const auto index = static_cast<std::size_t>(exit_code);
  return index < kStatuses.size() ? kStatuses[index] : 500;
}

}  // namespace

CommandResponse::CommandResponse(event_base* base, evhttp_request* request, CommandRequest command,
                                 std::function<void()> on_done)
    : request_(request), on_done_(std::move(on_done)), pulse_(std::exchange(command.pulse, {})) {
  Pipe stdout_pipe = value_or_throw(make_pipe());
  Pipe stderr_pipe = value_or_throw(make_pipe());
  child_ =
      value_or_throw(start_vxs(command, stdout_pipe.write_end.get(), stderr_pipe.write_end.get()));
  stdout_pipe_ = std::move(stdout_pipe.read_end);
  stderr_pipe_ = std::move(stderr_pipe.read_end);
  stdout_ready_.reset(event_new(
      base, stdout_pipe_.get(), EV_READ,
      [](evutil_socket_t, short, void* self) {
        static_cast<CommandResponse*>(self)->read_stdout();
      },
      this));
  stderr_ready_.reset(event_new(
      base, stderr_pipe_.get(), EV_READ | EV_PERSIST,
      [](evutil_socket_t, short, void* self) {
        static_cast<CommandResponse*>(self)->read_stderr();
      },
      this));
  keepalive_timer_.reset(event_new(
      base, -1, EV_PERSIST,
      [](evutil_socket_t, short, void* self) {
        static_cast<CommandResponse*>(self)->send_keepalive();
      },
      this));
  event_add(stdout_ready_.get(), nullptr);
  event_add(stderr_ready_.get(), nullptr);
  event_add(keepalive_timer_.get(), pulse_ ? &kPulseInterval : &kKeepaliveInterval);
  if (pulse_) pulse_();  // Sends the first query.
  evhttp_connection* const connection = evhttp_request_get_connection(request);
  evhttp_connection_set_timeout(connection, kStreamTimeoutSeconds);
  evhttp_connection_set_closecb(
      connection,
      [](evhttp_connection*, void* self) {
        static_cast<CommandResponse*>(self)->handle_disconnect();
      },
      this);
}

CommandResponse::~CommandResponse() {
  if (request_ != nullptr) {
    evhttp_connection_set_closecb(evhttp_request_get_connection(request_), nullptr, nullptr);
  }
}

void CommandResponse::read_stdout() {
  std::array<char, kChunkBytes> chunk;
  const ssize_t bytes_read = ::read(stdout_pipe_.get(), chunk.data(), chunk.size());
  if (bytes_read > 0) return send({chunk.data(), static_cast<std::size_t>(bytes_read)});
  stdout_ready_.reset();
  stdout_pipe_.reset();
  if (!stderr_pipe_) finish();
}

void CommandResponse::read_stderr() {
  std::array<char, kMaxStderrBytes> chunk;
  const ssize_t bytes_read = ::read(stderr_pipe_.get(), chunk.data(), chunk.size());
  if (bytes_read > 0) {
    const std::size_t remaining = kMaxStderrBytes - stderr_text_.size();
    stderr_text_.append(chunk.data(), std::min(static_cast<std::size_t>(bytes_read), remaining));
    return;
  }
  stderr_ready_.reset();
  stderr_pipe_.reset();
  if (!stdout_pipe_) finish();
}

/// Sends one chunk. The next chunk is read only after this one has been written to the socket, so a
/// slow client slows the child down and no output accumulates in the server.
void CommandResponse::send(std::string_view bytes) {
  if (!headers_sent_) evhttp_send_reply_start(request_, HTTP_OK, "OK");
  headers_sent_ = true;
  is_sending_ = true;
  is_within_line_ = !bytes.ends_with('\n');
  const Buffer buffer(evbuffer_new());
  evbuffer_add(buffer.get(), bytes.data(), bytes.size());
  evhttp_send_reply_chunk_with_cb(
      request_, buffer.get(),
      [](evhttp_connection*, void* self) {
        auto& response = *static_cast<CommandResponse*>(self);
        response.is_sending_ = false;
        if (response.stdout_ready_) event_add(response.stdout_ready_.get(), nullptr);
      },
      this);
}

void CommandResponse::send_keepalive() {
  if (is_sending_ || is_within_line_) return;
  send((pulse_ ? nlohmann::json{{"pulse", pulse_()}}.dump() : "") + '\n');
}

std::string CommandResponse::format_final_line(int exit_code) const {
  std::string text = stderr_text_;
  constexpr std::string_view kPrefix = "vxs: ";
  for (std::size_t pos = 0; (pos = text.find(kPrefix, pos)) != std::string::npos;) {
    if (pos == 0 || text[pos - 1] == '\n') {
      text.erase(pos, kPrefix.size());
    } else {
      ++pos;
    }
  }
  while (text.ends_with('\n')) text.pop_back();
  const bool has_died = exit_code == tools::kExitUnavailable;
  if (text.empty() && !has_died && (exit_code == 0 || headers_sent_)) return {};
  if (text.empty()) text = "vxs exited without a complete answer";
  // An answer that is unknown has its reason among the objects.
  const bool has_answer = exit_code == 0 || (headers_sent_ && exit_code >= tools::kExitInProgress);
  const nlohmann::json line{{has_answer ? "note" : "error", text}, {"exit_status", exit_code}};
  return (is_within_line_ ? "\n" : "") +
         line.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) + '\n';
}

void CommandResponse::finish() {
  const int status = child_->wait();
  const int exit_code = WIFEXITED(status) ? WEXITSTATUS(status) : tools::kExitUnavailable;
  const std::string line = format_final_line(exit_code);
  evhttp_request* const request = std::exchange(request_, nullptr);
  evhttp_connection* const connection = evhttp_request_get_connection(request);
  evhttp_connection_set_closecb(connection, nullptr, nullptr);
  evhttp_connection_set_timeout(connection, kIdleTimeoutSeconds);
  const Buffer buffer(evbuffer_new());
  evbuffer_add(buffer.get(), line.data(), line.size());
  if (headers_sent_) {
    if (!line.empty()) evhttp_send_reply_chunk(request, buffer.get());
    evhttp_send_reply_end(request);
  } else {
    evhttp_send_reply(request, http_status(exit_code), nullptr, buffer.get());
  }
  std::exchange(on_done_, nullptr)();
}

void CommandResponse::handle_disconnect() {
  // evhttp has already detached the request from its connection, so this only frees it.
  evhttp_send_reply_end(std::exchange(request_, nullptr));
  std::exchange(on_done_, nullptr)();
}

}  // namespace vxs::web
