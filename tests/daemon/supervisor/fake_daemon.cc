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
// - FAKE_END=<ms>: sleep for this long between sending STOPPING and exiting.
// - FAKE_DIE_TAKEN_OVER: as the new binary of a live update, crash just after taking over.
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

#include "daemon/supervisor/client.hh"
#include "daemon/supervisor/message.hh"
#include "tests/daemon/supervisor/fake_request.hh"
#include "tests/support/patience.hh"

namespace vxs::supervisor_test {
namespace {

using daemon::EventLoop;
using daemon::Interest;
using process::Descriptor;

process::Descriptor listen_at(const std::string& path) {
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

void wait_as_told(const char* variable) {
  if (const char* milliseconds = std::getenv(variable)) {
    std::this_thread::sleep_for(std::chrono::milliseconds(std::atoi(milliseconds)));
  }
}

class FakeDaemon {
 public:
  FakeDaemon(std::unique_ptr<supervisor::Client> supervisor, supervisor::Inheritance inheritance,
             const std::string& path)
      : supervisor_(std::move(supervisor)),
        starts_(inheritance.starts),
        previous_(inheritance.previous_status),
        inherited_(inheritance.descriptors.size()) {
    if (inheritance.update == supervisor::UpdateRole::kTrial) {
      if (!supervisor_->taken_over()) std::exit(1);
      if (std::getenv("FAKE_DIE_TAKEN_OVER")) ::raise(SIGKILL);
    }
    for (auto& [name, fd] : inheritance.descriptors) {
      if (name == "listen") {
        listener_ = std::move(fd);
      } else if (name == "extra") {
        extra_ = std::move(fd);
      } else if (name == supervisor::kConfigurationName) {
        configuration_ = std::move(fd);
      } else {
        add(name, std::move(fd));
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
        loop_, {.accepted = [this](std::string name, Descriptor fd) { add(name, std::move(fd)); },
                .died = [this](bool) { ++deaths_; },
                .replaced = {}});
    supervisor_->ready();
    Interest timer;
    timer = loop_.timer([this, &timer] {
      look_around();
      timer.enable_after(20'000);
    });
    timer.enable_after(0);
    while (!stopping_) {
      loop_.run_once(false);
      gone_.clear();
    }
    supervisor_->stopping();
    wait_as_told("FAKE_END");
    return 0;
  }

 private:
  struct Client {
    Descriptor fd;
    Interest read;
  };

  void add(const std::string& name, Descriptor fd) {
    auto& client = clients_[name];
    client = std::make_unique<Client>();
    client->fd = std::move(fd);
    client->read = loop_.readable(client->fd.get(), [this, name] { serve(name); });
    client->read.enable();
  }

  void end(const std::string& name) {
    auto client = std::move(clients_[name]);
    clients_.erase(name);
    ::shutdown(client->fd.get(), SHUT_RDWR);
    supervisor_->release(name);
    client->read.disable();
    gone_.push_back(std::move(client));  // Its callback is still running.
  }

  void serve(const std::string& name) {
    const int fd = clients_.at(name)->fd.get();
    Packet packet;
    const ssize_t got = ::recv(fd, &packet, sizeof(packet), MSG_PEEK | MSG_DONTWAIT);
    if (got < 0 && (errno == EAGAIN || errno == EINTR)) return;
    if (got <= 0) return end(name);
    if (got < static_cast<ssize_t>(sizeof(packet))) return;
    const bool is_last = packet.ask == Ask::kExit || packet.ask == Ask::kDie ||
                         packet.ask == Ask::kKeepAndDie || packet.ask == Ask::kHangUp ||
                         packet.ask == Ask::kSwap || packet.ask == Ask::kUpdate;
    if (is_last) {
      (void)!::recv(fd, &packet, sizeof(packet), MSG_DONTWAIT);
      return carry_out_last(name, packet);
    }
    packet.value = answer(packet);
    (void)!::send(fd, &packet, sizeof(packet), MSG_NOSIGNAL | MSG_DONTWAIT);
    (void)!::recv(fd, &packet, sizeof(packet), MSG_DONTWAIT);
  }

  // Returns the renames for a handover plan. If `value` is 3, stages one file next to the
  // FAKE_STARTS file; otherwise there are no renames.
  static std::vector<std::pair<std::string, std::string>> prepared(std::uint64_t value) {
    const char* const starts = std::getenv("FAKE_STARTS");
    if (value != 3 || starts == nullptr) return {};
    const std::string file = std::string(starts) + ".prepared";
    std::ofstream(file) << "state";
    return {{file, std::string(starts) + ".state"}};
  }

  void carry_out_last(const std::string& name, const Packet& packet) {
    if (packet.ask == Ask::kHangUp) return end(name);
    if (packet.ask == Ask::kSwap) {
      const bool swapped = supervisor_->hold() &&
                           supervisor_->hand_over({.file = packet.value == 1   ? "/bin/sleep"
                                                           : packet.value == 2 ? "no path"
                                                                               : "/nonexistent",
                                                   .arguments = {"sleep", "60"},
                                                   .renames = prepared(packet.value)});
      if (packet.value == 3) std::this_thread::sleep_for(std::chrono::seconds(1));
      ::_exit(swapped ? 0 : 1);
    }
    if (packet.ask == Ask::kUpdate) {
      const char* const file = packet.value == 1 ? "/proc/self/exe" : "/bin/false";
      Descriptor program(::open(file, O_PATH | O_CLOEXEC));
      ::_exit(supervisor_->exec(std::move(program), supervisor::Client::own_words(),
                                std::chrono::seconds(30))
                  ? 75
                  : 1);
    }
    if (packet.ask == Ask::kExit) ::_exit(static_cast<int>(packet.value));
    if (packet.ask == Ask::kDie) ::raise(static_cast<int>(packet.value));
    // Wait until a message from the supervisor is pending in the socket, unread.
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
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

  std::uint64_t answer(const Packet& packet) {
    rlimit limit{};
    std::uint64_t value = 0;
    switch (packet.ask) {
      case Ask::kFallSilent:
        silent_ = true;
        return 0;
      case Ask::kPid:
        return static_cast<std::uint64_t>(::getpid());
      case Ask::kDescriptors:
        return static_cast<std::uint64_t>(
            std::distance(std::filesystem::directory_iterator("/proc/self/fd"), {}));
      case Ask::kSoftLimit:
        ::getrlimit(RLIMIT_NOFILE, &limit);
        return limit.rlim_cur;
      case Ask::kQueueLimit:
        ::getrlimit(RLIMIT_MSGQUEUE, &limit);
        return limit.rlim_cur;
      case Ask::kOomScore:
        std::ifstream("/proc/self/oom_score_adj") >> value;
        return value;
      case Ask::kStarts:
        return starts_;
      case Ask::kInherited:
        return inherited_;
      case Ask::kPrevious:
        return static_cast<std::uint64_t>(previous_);
      case Ask::kSignals:
        return signal_count_;
      case Ask::kKeep:
        keep_extra(packet.value);
        return 0;
      case Ask::kExtra:
        if (extra_) (void)!::pread(extra_.get(), &value, sizeof(value), 0);
        return value;
      case Ask::kRelease:
        supervisor_->release("extra");
        extra_.reset();
        return 0;
      case Ask::kConfigure:
        configuration_ = Descriptor(::memfd_create("configuration", MFD_CLOEXEC));
        supervisor_->keep(std::string(supervisor::kConfigurationName), configuration_.get());
        return 0;
      case Ask::kSupervisor:
        return static_cast<std::uint64_t>(supervisor_->supervisor_pid());
      case Ask::kPending:
        return supervisor_->has_pending() ? 1 : 0;
      case Ask::kDeaths:
        return deaths_;
      case Ask::kExec: {
        Descriptor program(::open("/bin/false", O_PATH | O_CLOEXEC));
        return supervisor_->exec(std::move(program), {"false"}, std::chrono::seconds(packet.value));
      }
      case Ask::kWords:
        for (const auto& word : supervisor::Client::own_words()) value += word.size();
        return value;
      default:
        return packet.value;
    }
  }

  void look_around() {
    if (!silent_) supervisor_->alive();
    const char* test = std::getenv("FAKE_TEST");
    if (test && ::kill(std::atoi(test), 0) != 0) stopping_ = true;
  }

  EventLoop loop_;
  std::unique_ptr<supervisor::Client> supervisor_;
  std::uint64_t starts_;
  int previous_;
  std::uint64_t inherited_;
  Descriptor listener_;
  Descriptor extra_;
  Descriptor configuration_;
  std::map<std::string, std::unique_ptr<Client>> clients_;
  std::vector<std::unique_ptr<Client>> gone_;
  std::vector<Interest> signals_;
  std::uint64_t signal_count_ = 0;
  std::uint64_t deaths_ = 0;
  bool silent_ = false;
  bool stopping_ = false;
};

void misbehave_as_told(std::uint64_t start) {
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
  supervisor::Inheritance inheritance;
  auto supervisor = supervisor::Client::adopt(inheritance);
  if (!supervisor || !*supervisor) {
    std::fprintf(stderr, "fake_daemon: %s\n",
                 supervisor ? "must be started by a supervisor" : supervisor.error().text.c_str());
    return EXIT_FAILURE;
  }
  misbehave_as_told(inheritance.starts);
  return FakeDaemon(std::move(*supervisor), std::move(inheritance), path).run();
}

}  // namespace
}  // namespace vxs::supervisor_test

int main(int argc, char** argv) {
  if (argc < 2) return 2;
  return vxs::supervisor_test::run(argv[1]);
}
