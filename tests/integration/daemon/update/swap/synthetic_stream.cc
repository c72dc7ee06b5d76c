#include "tests/integration/daemon/update/swap/synthetic_stream.hh"

#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>

#include <chrono>
#include <csignal>
#include <cstdio>
#include <fstream>

#include "tests/support/contents.hh"
#include "tests/support/eventually.hh"
#include "tests/support/fakexen_library.hh"
#include "tests/support/processes.hh"
#include "tests/support/stock_host.hh"

namespace vxs::test {

using support::FakeGuest;
namespace migration = store::migration::stream;

SyntheticStream::SyntheticStream()
    : events_(*machine_.machine().open_handle(false)),
      listener_(::socket(AF_UNIX, SOCK_STREAM, 0)) {
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  socket_path().copy(address.sun_path, sizeof address.sun_path - 1);
  EXPECT_EQ(::bind(listener_.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address),
            0);
  EXPECT_EQ(::listen(listener_.get(), 5), 0);
}

SyntheticStream::~SyntheticStream() {
  if (!process_) return;
  process_->signal(SIGTERM);
  EXPECT_TRUE(process_->wait(support::kDefaultTimeout).has_value());
}

void SyntheticStream::TearDown() {
  if (HasFailure()) std::printf("Daemon output:\n%s\n", output().c_str());
}

std::string SyntheticStream::output() const { return support::contents(dir_.path() + "/output"); }

bool SyntheticStream::wait_for_log(std::string_view text) const {
  return support::eventually([&] { return output().find(text) != std::string::npos; });
}

void SyntheticStream::begin(migration::Version version, int event_fd) {
  writer_.emplace(stream_, version);
  put(migration::Global{.socket_fd = listener_.get(), .event_fd = event_fd});
  put(migration::Connection{.id = ++last_id_, .spec = migration::RingSpec{}});
}

void SyntheticStream::put(const migration::Record& record) { ASSERT_TRUE(writer_->put(record)); }

std::uint32_t SyntheticStream::put_ring(const FakeGuest& guest, std::uint32_t port,
                                        std::optional<std::uint64_t> unique_id,
                                        std::string_view input) {
  const auto domid = static_cast<DomId>(guest.domid());
  put(migration::Connection{.id = ++last_id_,
                            .spec = migration::RingSpec{.domid = domid, .local_port = port},
                            .input = input,
                            .unique_id = unique_id});
  return last_id_;
}

void SyntheticStream::put_domain_paths(const std::vector<const FakeGuest*>& guests) {
  const migration::NodePerm dom0{};
  const auto node = [&](const migration::NodePerm& owner, std::string_view path,
                        std::string_view value = {}) {
    put(migration::Node{.perms = {&owner, 1}, .path = path, .value = value});
  };
  for (const char* path : {"/", "/local", "/local/domain"}) node(dom0, path);
  for (const FakeGuest* guest : guests) {
    const std::string domain_path = "/local/domain/" + std::to_string(guest->domid());
    node({.domid = static_cast<DomId>(guest->domid())}, domain_path);
    node(dom0, domain_path + "/store");
    node(dom0, domain_path + "/store/port", std::to_string(guest->port()));
  }
}

void SyntheticStream::start_daemon(const std::vector<std::string>& options) {
  put(migration::End{});
  std::ofstream(dir_.path() + "/state_dump", std::ios::binary) << stream_;
  support::Command command;
  command.argv = {StockHost::vxenstored_binary(), "--no-fork", "--pid-file", dir_.path() + "/pid",
                  "-U"};
  command.argv.insert(command.argv.end(), options.begin(), options.end());
  command.argv.insert(command.argv.begin(), {"/bin/sh", "-c", R"(kill -STOP $$; exec "$@")", "-"});
  command.env = env_;
  command.env["XENSTORED_RUNDIR"] = dir_.path();
  command.unset = {"XENSTORED_PATH", "NOTIFY_SOCKET"};
  command.output = dir_.path() + "/output";
  support::preload_fakexen(machine_.dir(), command);
  command.is_group = true;
  process_.emplace(command);
  // The daemon cannot bind a port again while this process still has the old descriptor.
  events_.reset();
  ASSERT_EQ(::waitpid(process_->pid(), nullptr, WUNTRACED), process_->pid());
  process_->signal(SIGCONT);
}

void SyntheticStream::start(int event_fd, const FakeGuest& guest, std::uint32_t port,
                            const std::string& input, const std::vector<std::string>& options) {
  begin(migration::Version::k1, event_fd);
  (void)put_ring(guest, port, {}, input);
  put_domain_paths({&guest});
  start_daemon(options);
}

std::uint32_t SyntheticStream::bind(const FakeGuest& guest) {
  const auto handle = machine_.machine().find_handle(events_.get());
  const auto port =
      machine_.machine().bind_interdomain(handle.value_or(0), guest.domid(), guest.port());
  EXPECT_TRUE(port.has_value());
  return port.value_or(0);
}

void SyntheticStream::kill_daemon() {
  const pid_t daemon = support::daemon_of(process_->pid());
  ASSERT_GT(daemon, 0);
  ASSERT_EQ(::kill(daemon, SIGKILL), 0);
}

}  // namespace vxs::test
