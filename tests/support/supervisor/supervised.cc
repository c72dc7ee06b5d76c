#include "tests/support/supervisor/supervised.hh"

#include <fcntl.h>
#include <linux/kcmp.h>
#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <stdexcept>

#include "daemon/process/signals.hh"
#include "store/base/c_strings.hh"
#include "tests/support/contents.hh"
#include "tests/support/crash_points.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/helper_path.hh"
#include "tests/support/processes.hh"
#include "tests/support/vxenstored_process.hh"

namespace vxs::supervisor_test {
namespace {

using std::chrono::steady_clock;

using support::children_of;
using support::contents;

/// Sets up the forked child and executes the supervisor. The caller must ensure that no other
/// thread holds a lock at the time of the fork.
[[noreturn]] void exec_supervisor(const LaunchOptions& launch, std::vector<std::string> args,
                                  const std::string& output) {
  ::prctl(PR_SET_PDEATHSIG, SIGKILL);
  const int out = ::open(output.c_str(), O_WRONLY | O_CREAT | O_APPEND, 0600);
  ::dup2(out, STDOUT_FILENO);
  ::dup2(out, STDERR_FILENO);
  ::close(out);
  // Move the descriptors to high numbers first, so that dup2() cannot overwrite one of them.
  std::vector<int> moved;
  std::string names;
  for (const auto& [name, fd] : launch.listen_fds) {
    moved.push_back(::fcntl(fd, F_DUPFD_CLOEXEC, 500));
    names += (names.empty() ? "" : ":") + name;
  }
  int next_fd = 3;
  for (const int fd : moved) ::dup2(fd, next_fd++);
  if (!moved.empty()) {
    ::setenv("LISTEN_PID", std::to_string(::getpid()).c_str(), 1);
    ::setenv("LISTEN_FDS", std::to_string(moved.size()).c_str(), 1);
    ::setenv("LISTEN_FDNAMES", names.c_str(), 1);
  }
  for (const auto& [name, value] : launch.env) ::setenv(name.c_str(), value.c_str(), 1);
  if (launch.fd_limit) {
    const rlimit limit{*launch.fd_limit, *launch.fd_limit};
    ::setrlimit(RLIMIT_NOFILE, &limit);
  }
  const std::vector<char*> argv = c_strings(args);
  ::execv(argv[0], argv.data());
  ::_exit(126);
}

}  // namespace

// --- Supervised --------------------------------------------------------------

Supervised::Supervised(LaunchOptions launch) {
  // Become the parent of processes orphaned by a killed supervisor, so that kill_all() finds them.
  ::prctl(PR_SET_CHILD_SUBREAPER, 1);
  (void)process::raise_descriptor_limit();  // Some tests open many connections.
  start(launch);
}

void Supervised::start(const LaunchOptions& launch) {
  program_ = launch.program.empty() ? support::helper_path("test_supervisor") : launch.program;
  std::vector<std::string> args{program_};
  args.insert(args.end(), launch.options.begin(), launch.options.end());
  if (launch.program.empty()) {
    args.emplace_back("--");
    if (launch.command.empty())
      args.insert(args.end(), {support::helper_path("fake_daemon"), socket()});
    args.insert(args.end(), launch.command.begin(), launch.command.end());
  }
  is_real_ = !launch.program.empty();
  LaunchOptions with_defaults = launch;
  with_defaults.env.emplace("FAKE_TEST", std::to_string(::getpid()));
  with_defaults.env.emplace("FAKE_STARTS", dir() + "/starts");
  with_defaults.env.emplace("FAKE_FAIL", dir() + "/fail");
  status_.reset();
  pid_ = ::fork();
  if (pid_ == 0) exec_supervisor(with_defaults, args, dir() + "/output");
}

void Supervised::restart(LaunchOptions launch) {
  kill_all();
  start(launch);
}

Supervised::~Supervised() {
  kill_all();
  if (is_real_) support::expect_no_crash(output());
}

void Supervised::kill_all() {
  // Kill the supervisor first, or it would restart the daemon. Orphaned daemons become children of
  // this process, and so do any supervisors that they started. This process has no other children.
  for (int round = 0; round < 1000; ++round) {
    if (pid_ > 0 && !status_) ::kill(pid_, SIGKILL);
    const auto orphans = children_of(::getpid());
    if (orphans.empty()) return;
    for (const pid_t pid : orphans) {
      ::kill(pid, SIGKILL);
      ::waitpid(pid, nullptr, 0);
      if (pid == pid_) status_ = SIGKILL;
    }
  }
}

pid_t Supervised::daemon() const { return support::daemon_of(pid_); }

std::string Supervised::output() const { return contents(dir() + "/output"); }

void Supervised::fail_with(std::optional<int> number) const {
  const std::string file = dir() + "/fail";
  if (!number) {
    std::filesystem::remove(file);
    return;
  }
  std::ofstream(file + ".new") << *number << "\n";
  std::filesystem::rename(file + ".new", file);
}

void Supervised::unblock_daemon() const { std::ofstream(dir() + "/starts.go").flush(); }

bool Supervised::wait_for_log(const std::string& text) const {
  return eventually([&] { return output().find(text) != std::string::npos; });
}

bool Supervised::stop_between_starts(std::size_t count) const {
  return eventually([&] {
    if (starts() < count || daemon() != 0) return false;
    signal(SIGSTOP);
    siginfo_t unused{};
    (void)::waitid(P_PID, static_cast<id_t>(pid_), &unused, WSTOPPED | WEXITED | WNOWAIT);
    if (daemon() == 0) return true;
    signal(SIGCONT);
    return false;
  });
}

std::size_t Supervised::starts() const { return contents(dir() + "/starts").size() / 2; }

std::size_t Supervised::fds_when_idle() const {
  support::wait_until_asleep(pid_);
  return count_open_fds(pid_);
}

void Supervised::signal(int number) const {
  if (pid_ > 0 && !status_) ::kill(pid_, number);
}

bool Supervised::arm_crash_point(const std::string& point) const {
  using namespace test::preserved;
  return set_crash_point(pid_, program_, read_crash_points(program_).at(point));
}

std::vector<std::string> supervisor_crash_points(bool serving) {
  using test::preserved::DocumentedCrashPoint;
  std::vector<std::string> names;
  for (const auto& point : test::preserved::parse_crash_point_list(
           support::required_env("VXS_SOURCE_DIR") + "/docs/internals/crash-points.md")) {
    const bool is_supervisor_point =
        point.phase >= DocumentedCrashPoint::Phase::kSupervisorServing &&
        point.phase != DocumentedCrashPoint::Phase::kChild &&
        point.phase != DocumentedCrashPoint::Phase::kSupervisorSwap;
    if (is_supervisor_point &&
        (point.phase == DocumentedCrashPoint::Phase::kSupervisorServing) == serving) {
      names.push_back(point.name);
    }
  }
  return names;
}

std::optional<int> Supervised::wait(milliseconds timeout) {
  eventually(
      [this] {
        int status = 0;
        if (!status_ && ::waitpid(pid_, &status, WNOHANG) == pid_) status_ = status;
        return status_.has_value();
      },
      timeout);
  return status_;
}

std::size_t count_open_fds(pid_t pid) {
  namespace fs = std::filesystem;
  std::error_code error;
  // The logging thread briefly opens this file for its first line, which can be at any time.
  const fs::path time_zone = fs::weakly_canonical("/etc/localtime", error);
  std::size_t count = 0;
  for (const auto& entry : fs::directory_iterator("/proc/" + std::to_string(pid) + "/fd", error)) {
    if (fs::read_symlink(entry, error) != time_zone &&
        error != std::errc::no_such_file_or_directory)
      ++count;
  }
  return count;
}

// --- Client ------------------------------------------------------------------

Client::Client(const std::string& path) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  std::strncpy(address.sun_path, path.c_str(), sizeof(address.sun_path) - 1);
  const bool connected = eventually([&] {
    fd_.reset(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
    return ::connect(fd_.get(), reinterpret_cast<const sockaddr*>(&address), sizeof(address)) == 0;
  });
  if (!connected) throw std::runtime_error("cannot connect to " + path);
  const timeval timeout{.tv_sec = kDefaultTimeout.count() / 1000, .tv_usec = 0};
  ::setsockopt(fd_.get(), SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout));
}

bool Client::send(Op op, std::uint64_t value) {
  const Packet packet{op, ++sequence_, value};
  return ::send(fd_.get(), &packet, sizeof(packet), MSG_NOSIGNAL) == sizeof(packet);
}

std::optional<std::uint64_t> Client::call(Op op, std::uint64_t value) {
  if (!send(op, value)) return std::nullopt;
  for (;;) {
    Packet packet;
    if (::recv(fd_.get(), &packet, sizeof(packet), MSG_WAITALL) != sizeof(packet)) {
      return std::nullopt;
    }
    if (packet.sequence == sequence_) return packet.value;
    if (packet.sequence > sequence_) return std::nullopt;  // No such request was sent.
  }
}

bool Client::closed() const {
  pollfd poll_fd{fd_.get(), POLLIN, 0};
  char byte = 0;
  return ::poll(&poll_fd, 1, static_cast<int>(kDefaultTimeout.count())) > 0 &&
         ::recv(fd_.get(), &byte, 1, MSG_DONTWAIT) <= 0;
}

// --- FakeSystemd -------------------------------------------------------------

FakeSystemd::FakeSystemd()
    : address_("@vxs-test-" + std::to_string(::getpid()) + "-" +
               std::to_string(steady_clock::now().time_since_epoch().count())),
      socket_(::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)) {
  sockaddr_un un{};
  un.sun_family = AF_UNIX;
  std::memcpy(un.sun_path + 1, address_.data() + 1, address_.size() - 1);
  if (::bind(socket_.get(), reinterpret_cast<const sockaddr*>(&un),
             static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + address_.size())) != 0) {
    throw std::runtime_error("cannot bind the fake systemd's socket");
  }
}

std::size_t FakeSystemd::read(std::size_t max) {
  for (std::size_t count = 0; count < max; ++count) {
    std::array<char, 1024> text;
    alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(int))> control;
    iovec iov{text.data(), text.size()};
    msghdr message{};
    message.msg_iov = &iov;
    message.msg_iovlen = 1;
    message.msg_control = control.data();
    message.msg_controllen = control.size();
    const ssize_t received = ::recvmsg(socket_.get(), &message, MSG_CMSG_CLOEXEC);
    if (received < 0) return count;
    int fd = -1;
    if (const cmsghdr* rights = CMSG_FIRSTHDR(&message)) {
      std::memcpy(&fd, CMSG_DATA(rights), sizeof(fd));
    }
    handle(std::string(text.data(), static_cast<std::size_t>(received)), Descriptor(fd));
  }
  return max;
}

void FakeSystemd::fill_queue() const {
  sockaddr_un un{};
  auto* const address = reinterpret_cast<sockaddr*>(&un);
  socklen_t size = sizeof(un);
  ::getsockname(socket_.get(), address, &size);
  for (;;) {
    // A single sender could run out of buffer space before the queue is full.
    const Descriptor sender(::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    if (::sendto(sender.get(), "X=1", 3, 0, address, size) >= 0) continue;
    if (errno == EAGAIN) return;
    throw std::runtime_error("cannot fill the fake systemd's queue");
  }
}

bool FakeSystemd::stores_peer_of(int client) const {
  // An empty address makes the kernel choose a unique one, unless the socket already has one.
  sockaddr_un own{.sun_family = AF_UNIX, .sun_path = {}};
  socklen_t size = sizeof(own);
  if (::bind(client, reinterpret_cast<sockaddr*>(&own), sizeof(own.sun_family)) != 0 ||
      ::getsockname(client, reinterpret_cast<sockaddr*>(&own), &size) != 0) {
    throw std::runtime_error("cannot name the client's socket");
  }
  return std::ranges::any_of(store, [&](const auto& entry) {
    sockaddr_un peer{};
    socklen_t peer_size = sizeof(peer);
    return ::getpeername(entry.second.get(), reinterpret_cast<sockaddr*>(&peer), &peer_size) == 0 &&
           std::memcmp(&peer, &own, size) == 0;
  });
}

void FakeSystemd::handle(const std::string& text, Descriptor fd) {
  std::map<std::string, std::string> fields;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    const auto equals = line.find('=');
    fields[line.substr(0, equals)] = line.substr(equals + 1);
  }
  const auto& name = fields["FDNAME"];
  if (fields["FDSTORE"] == "1") {
    if (fields["FDPOLL"] != "0") ++polled_fd_count;
    // Like systemd, ignore an open file that is already stored under another name.
    const auto is_duplicate = [&](const auto& entry) {
      return entry.first != name && ::syscall(SYS_kcmp, ::getpid(), ::getpid(), KCMP_FILE,
                                              entry.second.get(), fd.get()) == 0;
    };
    if (!name.starts_with("client-") && std::ranges::any_of(store, is_duplicate)) return;
    if (!store.emplace(name, std::move(fd)).second) ++collisions;
  } else if (fields["FDSTOREREMOVE"] == "1") {
    if (store.erase(name) == 0) ++unknown_removals;
    removed.push_back(name);
  } else {
    states.push_back(text);
  }
}

std::map<std::string, int> FakeSystemd::listen_fds() const {
  std::map<std::string, int> result;
  for (const auto& [name, fd] : store) result[name] = fd.get();
  return result;
}

}  // namespace vxs::supervisor_test
