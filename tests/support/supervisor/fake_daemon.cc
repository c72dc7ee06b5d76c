// A minimal daemon for the supervisor tests, which also serves as an example of how to use
// supervisor::Client. It handles the requests in fake_request.hh.
//
//   fake_daemon SOCKET [IGNORED_ARGUMENT...]
//
// A request is removed from the socket only after its reply has been sent. If the daemon is killed
// between the two steps, the client sees a duplicate reply instead of a missing one.
//
// Environment variables:
// - FAKE_STARTS=<file>: append a line to the file at each start.
// - FAKE_FAIL=<file>: while the file exists, fail before becoming ready. The file contains an exit
//   code, or the negated number of a signal to raise.
// - FAKE_HELD=<n>: on the nth start, do not become ready until <FAKE_STARTS>.go exists.
// - FAKE_EXIT_DELAY=<ms>: sleep for this long between sending STOPPING and exiting.
// - FAKE_CRASH_AFTER_TAKEOVER: as the new binary of a live update, crash just after taking over.
// - FAKE_TEST=<pid>: exit when this process has exited.
#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <map>
#include <memory>
#include <string>
#include <thread>

#include "daemon/supervisor/client/client.hh"
#include "daemon/supervisor/protocol/message.hh"
#include "daemon/supervisor/protocol/role.hh"
#include "tests/support/eventually.hh"
#include "tests/support/supervisor/fake_request.hh"

namespace vxs::supervisor_test {
namespace {

using daemon::EventHandle;
using daemon::EventLoop;

Descriptor listen_at(const std::string& path) {
  Descriptor fd(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  std::strncpy(address.sun_path, path.c_str(), sizeof(address.sun_path) - 1);
  ::unlink(path.c_str());
  if (::bind(fd.get(), reinterpret_cast<const sockaddr*>(&address), sizeof(address)) != 0 ||
      ::listen(fd.get(), 1024) != 0) {
    std::perror("fake_daemon: listen");
    std::exit(EXIT_FAILURE);
  }
  return fd;
}

void sleep_from_env(const char* variable) {
  if (const char* milliseconds = std::getenv(variable)) {
    // Delay: simulates a daemon that is slower than its watchdog.
    std::this_thread::sleep_for(std::chrono::milliseconds(std::atoi(milliseconds)));
  }
}

class FakeDaemon {
 public:
  FakeDaemon(std::unique_ptr<supervisor::Client> supervisor, supervisor::InheritedState state,
             const std::string& path)
      : supervisor_(std::move(supervisor)),
        starts_(state.starts),
        previous_status_(state.previous_status),
        inherited_count_(state.descriptors.size()) {
    if (state.update == supervisor::UpdateRole::kTrial) {
      if (!supervisor_->taken_over()) std::exit(1);
      if (std::getenv("FAKE_CRASH_AFTER_TAKEOVER")) ::raise(SIGKILL);
    }
    for (auto& [name, fd] : state.descriptors) {
      if (name == "listen") {
        listener_ = std::move(fd);
      } else if (name == "extra") {
        extra_ = std::move(fd);
      } else if (name == supervisor::kConfigurationName) {
        configuration_ = std::move(fd);
      } else {
        add_client(name, std::move(fd));
      }
    }
    if (!listener_) {
      listener_ = listen_at(path);
      supervisor_->keep("listen", listener_.get());
    }
  }

  int run() {
    for (const int number : {SIGTERM, SIGHUP, SIGUSR1, SIGUSR2}) {
      signals_.push_back(loop_.signal(number, [this, number] {
        number == SIGTERM ? void(stopping_ = true) : void(++signal_count_);
      }));
      signals_.back().enable();
    }
    supervisor_->start(
        loop_,
        {.accepted = [this](std::string name, Descriptor fd) { add_client(name, std::move(fd)); },
         .exited = [this] { ++supervisor_exits_; },
         .replaced = {}});
    supervisor_->ready();
    EventHandle timer;
    timer = loop_.timer([this, &timer] {
      on_timer();
      timer.enable_after(20'000);
    });
    timer.enable_after(0);
    while (!stopping_) {
      loop_.run_once(false);
      closed_clients_.clear();
    }
    supervisor_->stopping();
    sleep_from_env("FAKE_EXIT_DELAY");
    return 0;
  }

 private:
  struct Client {
    Descriptor fd;
    EventHandle read;
  };

  void add_client(const std::string& name, Descriptor fd) {
    auto& client = clients_[name];
    client = std::make_unique<Client>();
    client->fd = std::move(fd);
    client->read = loop_.readable(client->fd.get(), [this, name] { serve(name); });
    client->read.enable();
  }

  void close_client(const std::string& name) {
    auto client = std::move(clients_[name]);
    clients_.erase(name);
    ::shutdown(client->fd.get(), SHUT_RDWR);
    supervisor_->release(name);
    client->read.disable();
    closed_clients_.push_back(std::move(client));  // Its callback is still running.
  }

  void serve(const std::string& name) {
    const int fd = clients_.at(name)->fd.get();
    Packet packet;
    const ssize_t received = ::recv(fd, &packet, sizeof(packet), MSG_PEEK | MSG_DONTWAIT);
    if (received < 0 && (errno == EAGAIN || errno == EINTR)) return;
    if (received <= 0) return close_client(name);
    if (received < static_cast<ssize_t>(sizeof(packet))) return;
    const bool has_no_reply = packet.op == Op::kExit || packet.op == Op::kRaise ||
                              packet.op == Op::kKeepAndCrash || packet.op == Op::kHangUp ||
                              packet.op == Op::kSwap || packet.op == Op::kUpdate;
    if (has_no_reply) {
      (void)!::recv(fd, &packet, sizeof(packet), MSG_DONTWAIT);
      return execute_without_reply(name, packet);
    }
    packet.value = execute(packet);
    (void)!::send(fd, &packet, sizeof(packet), MSG_NOSIGNAL | MSG_DONTWAIT);
    (void)!::recv(fd, &packet, sizeof(packet), MSG_DONTWAIT);
  }

  // Returns the renames for a handover plan. If `value` is 3, stages one file next to the
  // FAKE_STARTS file; otherwise there are no renames.
  static std::vector<std::pair<std::string, std::string>> stage_files(std::uint64_t value) {
    const char* const starts = std::getenv("FAKE_STARTS");
    if (value != 3 || starts == nullptr) return {};
    const std::string file = std::string(starts) + ".prepared";
    std::ofstream(file) << "state";
    return {{file, std::string(starts) + ".state"}};
  }

  void execute_without_reply(const std::string& name, const Packet& packet) {
    if (packet.op == Op::kHangUp) return close_client(name);
    if (packet.op == Op::kSwap) {
      const bool swapped = supervisor_->hold() &&
                           supervisor_->hand_over({.file = packet.value == 1   ? "/bin/sleep"
                                                           : packet.value == 2 ? "no path"
                                                                               : "/nonexistent",
                                                   .arguments = {"sleep", "60"},
                                                   .renames = stage_files(packet.value)});
      if (packet.value == 3) ::raise(SIGSTOP);
      ::_exit(swapped ? 0 : 1);
    }
    if (packet.op == Op::kUpdate) {
      const char* const file = packet.value == 1 ? "/proc/self/exe" : "/bin/false";
      Descriptor program(::open(file, O_PATH | O_CLOEXEC));
      ::_exit(supervisor_->exec(std::move(program), supervisor::current_args(),
                                std::chrono::seconds(30))
                  ? 75
                  : 1);
    }
    if (packet.op == Op::kExit) ::_exit(static_cast<int>(packet.value));
    if (packet.op == Op::kRaise) ::raise(static_cast<int>(packet.value));
    ::raise(SIGSTOP);  // Lets the test leave an unread message from the supervisor in the socket.
    ::kill(supervisor_->supervisor_pid(), SIGSTOP);
    for (int i = 249; i >= 0; --i) keep_extra(packet.value + static_cast<std::uint64_t>(i));
    ::raise(SIGKILL);
  }

  void keep_extra(std::uint64_t value) {
    Descriptor fd(::memfd_create("extra", MFD_CLOEXEC));
    (void)!::pwrite(fd.get(), &value, sizeof(value), 0);
    supervisor_->keep("extra", fd.get());
    extra_ = std::move(fd);
  }

  std::uint64_t execute(const Packet& packet) {
    rlimit limit{};
    std::uint64_t value = 0;
    switch (packet.op) {
      case Op::kStopHeartbeats:
        heartbeats_stopped_ = true;
        return 0;
      case Op::kMaxIdleTime:
        return static_cast<std::uint64_t>(
            supervisor_->max_idle_time(std::chrono::hours(1)).count() / 1000);
      case Op::kPid:
        return static_cast<std::uint64_t>(::getpid());
      case Op::kDescriptors:
        return static_cast<std::uint64_t>(
            std::distance(std::filesystem::directory_iterator("/proc/self/fd"), {}));
      case Op::kSoftLimit:
        ::getrlimit(RLIMIT_NOFILE, &limit);
        return limit.rlim_cur;
      case Op::kQueueLimit:
        ::getrlimit(RLIMIT_MSGQUEUE, &limit);
        return limit.rlim_cur;
      case Op::kOomScore:
        std::ifstream("/proc/self/oom_score_adj") >> value;
        return value;
      case Op::kStarts:
        return starts_;
      case Op::kInherited:
        return inherited_count_;
      case Op::kPreviousStatus:
        return static_cast<std::uint64_t>(previous_status_);
      case Op::kSignals:
        return signal_count_;
      case Op::kKeep:
        keep_extra(packet.value);
        return 0;
      case Op::kExtra:
        if (extra_) (void)!::pread(extra_.get(), &value, sizeof(value), 0);
        return value;
      case Op::kRelease:
        supervisor_->release("extra");
        extra_.reset();
        return 0;
      case Op::kConfigure:
        configuration_ = Descriptor(::memfd_create("configuration", MFD_CLOEXEC));
        supervisor_->keep(std::string(supervisor::kConfigurationName), configuration_.get());
        return 0;
      case Op::kSupervisorPid:
        return static_cast<std::uint64_t>(supervisor_->supervisor_pid());
      case Op::kPending:
        return supervisor_->has_pending() ? 1 : 0;
      case Op::kSupervisorExits:
        return supervisor_exits_;
      case Op::kExec: {
        Descriptor program(::open("/bin/false", O_PATH | O_CLOEXEC));
        return supervisor_->exec(std::move(program), {"false"}, std::chrono::seconds(packet.value));
      }
      default:
        return packet.value;
    }
  }

  void on_timer() {
    if (!heartbeats_stopped_) supervisor_->heartbeat();
    const char* test = std::getenv("FAKE_TEST");
    if (test && ::kill(std::atoi(test), 0) != 0) stopping_ = true;
  }

  EventLoop loop_;
  std::unique_ptr<supervisor::Client> supervisor_;
  std::uint64_t starts_;
  int previous_status_;
  std::uint64_t inherited_count_;
  Descriptor listener_;
  Descriptor extra_;
  Descriptor configuration_;
  std::map<std::string, std::unique_ptr<Client>> clients_;
  std::vector<std::unique_ptr<Client>> closed_clients_;
  std::vector<EventHandle> signals_;
  std::uint64_t signal_count_ = 0;
  std::uint64_t supervisor_exits_ = 0;
  bool heartbeats_stopped_ = false;
  bool stopping_ = false;
};

void inject_startup_faults(std::uint64_t start) {
  const char* const starts = std::getenv("FAKE_STARTS");
  if (starts) std::ofstream(starts, std::ios::app) << "s\n";
  int number = 0;
  const char* fail = std::getenv("FAKE_FAIL");
  if (fail && std::ifstream(fail) >> number) {
    if (number < 0) ::raise(-number);
    ::_exit(number);
  }
  const char* const held = std::getenv("FAKE_HELD");
  if (starts && held && held == std::to_string(start)) {
    (void)support::eventually([&] { return std::filesystem::exists(std::string(starts) + ".go"); });
  }
}

int run(const char* path) {
  supervisor::InheritedState state;
  auto supervisor = supervisor::Client::adopt(supervisor::Role::from_environment().channel, state);
  if (!supervisor || !*supervisor) {
    std::fprintf(
        stderr, "fake_daemon: %s\n",
        supervisor ? "must be started by a supervisor" : supervisor.error().message.c_str());
    return EXIT_FAILURE;
  }
  inject_startup_faults(state.starts);
  return FakeDaemon(std::move(*supervisor), std::move(state), path).run();
}

}  // namespace
}  // namespace vxs::supervisor_test

int main(int argc, char** argv) {
  if (argc < 2) return 2;
  return vxs::supervisor_test::run(argv[1]);
}
