#include "tools/web/answer.hh"

#include <fcntl.h>
#include <spawn.h>
#include <sys/wait.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <nlohmann/json.hpp>
#include <system_error>
#include <utility>

namespace vxs::web {
namespace {

constexpr std::size_t kPiece = 32 << 10;
constexpr std::size_t kLongestComplaint = 4 << 10;
/// Interval at which a response sends an empty line, so that each side notices if the other has
/// disconnected.
constexpr timeval kSilence{5, 0};
/// Connection timeout while the child runs. It is long because evhttp closes a connection on which
/// the client sends nothing, even while a response is being streamed.
constexpr int kDay = 86'400;
constexpr int kUsualPatience = 50;

struct Pipe {
  process::Descriptor read, write;
};
Pipe make_pipe() {
  std::array<int, 2> ends{};
  if (::pipe2(ends.data(), O_CLOEXEC) != 0) {
    throw std::system_error(errno, std::generic_category(), "pipe");
  }
  return {process::Descriptor(ends[0]), process::Descriptor(ends[1])};
}

/// Spawns another vxs process. /proc/self/exe refers to the running binary even after a package
/// upgrade.
pid_t start(std::vector<std::string> words, int output, int complaints) {
  std::vector<char*> arguments;
  for (std::string& word : words) arguments.push_back(word.data());
  arguments.push_back(nullptr);
  posix_spawn_file_actions_t actions;
  ::posix_spawn_file_actions_init(&actions);
  ::posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
  ::posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO);
  ::posix_spawn_file_actions_adddup2(&actions, complaints, STDERR_FILENO);
  pid_t child = 0;
  const int error =
      ::posix_spawn(&child, "/proc/self/exe", &actions, nullptr, arguments.data(), environ);
  ::posix_spawn_file_actions_destroy(&actions);
  if (error != 0) throw std::system_error(error, std::generic_category(), "cannot start vxs");
  return child;
}

int wait_for(pid_t child) {
  int status = 0;
  while (::waitpid(child, &status, 0) < 0 && errno == EINTR) {
  }
  return status;
}

/// Maps a vxs exit code (tools/vxs/exit_code.hh) to an HTTP status.
int status_of(int exit_code) {
  constexpr std::array<int, 3> kStatuses{200, 404, 400};
  const auto index = static_cast<std::size_t>(exit_code);
  return index < kStatuses.size() ? kStatuses[index] : 500;
}

}  // namespace

Answer::Answer(event_base* base, evhttp_request* request, std::vector<std::string> words,
               std::function<void()> done)
    : request_(request), done_(std::move(done)) {
  Pipe output = make_pipe();
  Pipe complaints = make_pipe();
  child_ = start(std::move(words), output.write.get(), complaints.write.get());
  output_ = std::move(output.read);
  complaints_ = std::move(complaints.read);
  output_ready_.reset(event_new(
      base, output_.get(), EV_READ,
      [](evutil_socket_t, short, void* self) { static_cast<Answer*>(self)->take_output(); }, this));
  complaint_ready_.reset(event_new(
      base, complaints_.get(), EV_READ | EV_PERSIST,
      [](evutil_socket_t, short, void* self) { static_cast<Answer*>(self)->take_complaint(); },
      this));
  silence_.reset(event_new(
      base, -1, EV_PERSIST,
      [](evutil_socket_t, short, void* self) {
        auto& answer = *static_cast<Answer*>(self);
        if (!answer.is_sending_) answer.send("\n");
      },
      this));
  event_add(output_ready_.get(), nullptr);
  event_add(complaint_ready_.get(), nullptr);
  event_add(silence_.get(), &kSilence);
  evhttp_connection* const connection = evhttp_request_get_connection(request);
  evhttp_connection_set_timeout(connection, kDay);
  evhttp_connection_set_closecb(
      connection, [](evhttp_connection*, void* self) { static_cast<Answer*>(self)->lose_caller(); },
      this);
}

Answer::~Answer() {
  if (request_ != nullptr) {
    evhttp_connection_set_closecb(evhttp_request_get_connection(request_), nullptr, nullptr);
  }
  if (child_ == 0) return;
  ::kill(child_, SIGKILL);
  wait_for(child_);
}

void Answer::take_output() {
  std::array<char, kPiece> piece;
  const ssize_t got = ::read(output_.get(), piece.data(), piece.size());
  if (got > 0) return send({piece.data(), static_cast<std::size_t>(got)});
  output_ready_.reset();
  output_.reset();
  if (!complaints_) finish();
}

void Answer::take_complaint() {
  std::array<char, kLongestComplaint> piece;
  const ssize_t got = ::read(complaints_.get(), piece.data(), piece.size());
  if (got > 0) {
    const std::size_t room = kLongestComplaint - complaint_.size();
    complaint_.append(piece.data(), std::min(static_cast<std::size_t>(got), room));
    return;
  }
  complaint_ready_.reset();
  complaints_.reset();
  if (!output_) finish();
}

/// Sends one chunk. The next chunk is read only after this one has been written to the socket, so a
/// slow client slows the child down and no output accumulates in the server.
void Answer::send(std::string_view bytes) {
  if (!has_begun_) evhttp_send_reply_start(request_, HTTP_OK, "OK");
  has_begun_ = true;
  is_sending_ = true;
  const Buffer buffer(evbuffer_new());
  evbuffer_add(buffer.get(), bytes.data(), bytes.size());
  evhttp_send_reply_chunk_with_cb(
      request_, buffer.get(),
      [](evhttp_connection*, void* self) {
        auto& answer = *static_cast<Answer*>(self);
        answer.is_sending_ = false;
        if (answer.output_ready_) event_add(answer.output_ready_.get(), nullptr);
      },
      this);
}

std::string Answer::last_line(int exit_code) const {
  std::string text = complaint_;
  constexpr std::string_view kName = "vxs: ";
  for (std::size_t at = 0; (at = text.find(kName, at)) != std::string::npos;) {
    if (at == 0 || text[at - 1] == '\n') {
      text.erase(at, kName.size());
    } else {
      ++at;
    }
  }
  while (text.ends_with('\n')) text.pop_back();
  if (text.empty() && (exit_code == 0 || has_begun_)) return {};
  if (text.empty()) text = "vxs exited without output";
  const nlohmann::json line{{exit_code == 0 ? "note" : "error", text}};
  return line.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) + '\n';
}

void Answer::finish() {
  const int status = wait_for(std::exchange(child_, 0));
  const int exit_code = WIFEXITED(status) ? WEXITSTATUS(status) : 3;
  const std::string line = last_line(exit_code);
  evhttp_request* const request = std::exchange(request_, nullptr);
  evhttp_connection* const connection = evhttp_request_get_connection(request);
  evhttp_connection_set_closecb(connection, nullptr, nullptr);
  evhttp_connection_set_timeout(connection, kUsualPatience);
  const Buffer buffer(evbuffer_new());
  evbuffer_add(buffer.get(), line.data(), line.size());
  if (has_begun_) {
    if (!line.empty()) evhttp_send_reply_chunk(request, buffer.get());
    evhttp_send_reply_end(request);
  } else {
    evhttp_send_reply(request, status_of(exit_code), nullptr, buffer.get());
  }
  std::exchange(done_, nullptr)();
}

void Answer::lose_caller() {
  // evhttp has already detached the request from its connection, so this only frees it.
  evhttp_send_reply_end(std::exchange(request_, nullptr));
  std::exchange(done_, nullptr)();
}

}  // namespace vxs::web
