#include "daemon/update/predecessor.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <filesystem>
#include <set>
#include <system_error>
#include <utility>
#include <variant>

#include "daemon/logging/log.hh"
#include "daemon/logging/spdlog.hh"
#include "daemon/server/common/peer.hh"
#include "daemon/supervisor/protocol/elf_note.hh"
#include "daemon/update/handover_to_stock.hh"
#include "daemon/update/inherited_files.hh"
#include "daemon/xen/domain_list.hh"
#include "daemon/xen/xen_hypervisor.hh"
#include "protocol/ring_page.hh"
#include "store/base/c_strings.hh"
#include "store/base/error_text.hh"
#include "store/base/read_text.hh"
#include "store/base/replace_file.hh"
#include "store/base/subprocess.hh"
#include "store/base/text.hh"
#include "store/migration/stream/stream_reader.hh"
#include "store/migration/stream/stream_writer.hh"

namespace vxs::swap {
namespace {

/// Two files in Xen's run directory that vxenstored-enable shares with us: its link to the C
/// xenstored that it replaces, and our reason for going back.
constexpr const char* kPreviousDaemonLink = "previous-daemon";
constexpr const char* kTakeoverErrorFile = "takeover-error";

Descriptor open_program(const std::string& path) {
  return Descriptor(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
}

/// C xenstored does not record its own path, and the exec has erased it.
Result<std::string> find_c_xenstored() {
  const auto version = [](const std::string& part) {
    return std::string(trim(read_text("/sys/hypervisor/version/" + part).value_or("")));
  };
  // Before Xen 4.18, the daemon works only on its own release.
  const std::string major = version("major");
  const std::string release = major.empty() ? "*" : major + '.' + version("minor");
  std::vector<std::string> candidates = installed_daemons(release);
  candidates.insert(candidates.begin(), stock_rundir_path(kPreviousDaemonLink));
  candidates.insert(candidates.end(), {"/usr/local/sbin/xenstored", "/usr/sbin/xenstored"});
  for (const std::string& candidate : candidates) {
    std::error_code error;
    std::string path = std::filesystem::canonical(candidate, error);
    const Descriptor program = open_program(path);
    if (accepts_state_stream(program.get()) && !process::read_elf_note(program.get())) return path;
  }
  return rejected("cannot find C xenstored");
}

/// Runs the C xenstored `command` with --help, which it reaches only after it has parsed all other
/// arguments. It reports an unknown option before the usage.
bool accepts_arguments(std::vector<std::string> command) {
  constexpr std::chrono::seconds kTimeout{5};
  command.insert(command.end(), 2, "--help");  // The first may become the value of an option.
  auto output = make_pipe();
  if (!output) return false;
  const int fd = output->write_end.get();
  auto child = Subprocess::start({.arguments = std::move(command),
                                  .environment = {{"POSIXLY_CORRECT", "1"}},
                                  .descriptors = {{STDOUT_FILENO, fd}, {STDERR_FILENO, fd}}});
  output->write_end.reset();
  return child && child->wait_for(kTimeout) == 0 &&
         read_to_end(output->read_end.get()).value_or("").starts_with("Usage:");
}

/// C xenstored exits while it loads a node whose owner has not been introduced, as during the
/// creation or the incoming migration of a VM. This gives such nodes to the owner of the root. It
/// overwrites their records in place, because the file system may be full.
void reassign_unloadable_nodes() {
  namespace stream = store::migration::stream;
  const Descriptor file(::open(stream_path().c_str(), O_RDWR | O_CLOEXEC));
  const std::string bytes = read_to_end(file.get()).value_or("");
  auto reader = stream::StreamReader::open(bytes);
  if (!reader) return;
  std::set<DomId> introduced;  // Their records precede those of the nodes.
  std::set<DomId> reassigned;
  std::optional<DomId> root_owner;
  for (auto record = reader->next(); record && !std::holds_alternative<stream::End>(*record);
       record = reader->next()) {
    if (const auto* connection = std::get_if<stream::Connection>(&*record)) {
      if (const auto* ring = std::get_if<stream::RingSpec>(&connection->spec))
        introduced.insert(ring->domid);
    }
    auto* const node = std::get_if<stream::Node>(&*record);
    if (node == nullptr || node->connection != 0) continue;
    const DomId owner = node->perms.front().domid;
    if (node->path == "/") root_owner = owner;
    if (!root_owner || owner == *root_owner || introduced.contains(owner)) continue;
    if (reassigned.insert(owner).second) {
      spdlog::warn(hinted(
          fmt::format("live update: giving the nodes of dom{} to dom{}, because C xenstored cannot "
                      "load those of a domain that has not been introduced",
                      owner, *root_owner),
          "destroy that domain and create it again"));
    }
    std::vector<stream::NodePerm> perms(node->perms.begin(), node->perms.end());
    perms.front().domid = *root_owner;
    node->perms = perms;
    std::string encoded;
    stream::StreamWriter writer(encoded, reader->version());
    if (!writer.put(*node)) continue;
    encoded.erase(0, stream::kStreamHeaderBytes);
    (void)!::pwrite(file.get(), encoded.data(), encoded.size(),
                    static_cast<off_t>(reader->offset()));
  }
}

}  // namespace

std::optional<Predecessor> Predecessor::detect(const std::vector<std::string>& arguments) {
  Predecessor found;
  found.arguments_ = arguments;
  found.oxenstored_ = parse_oxenstored_invocation(static_cast<int>(arguments.size()),
                                                  c_strings(found.arguments_).data());
  const bool is_handover =
      found.oxenstored_ ? !found.oxenstored_->probe_only : std::ranges::count(arguments, "-U") != 0;
  if (!is_handover) return std::nullopt;
  const std::vector<int> inherited = inherited_descriptors();
  // Without the listening socket, a stock daemon would run beside the real one, with no clients.
  if (std::ranges::none_of(inherited, [](int fd) { return check_socket(fd, true).has_value(); }))
    return std::nullopt;

  // The stock daemons survive these signals, which logrotate and administrators send. They stay
  // ignored across the exec in resume(), and a signalfd still receives them while they are blocked.
  for (const int number : {SIGHUP, SIGUSR1, SIGUSR2}) ::signal(number, SIG_IGN);
  for (char** entry = environ; *entry != nullptr; ++entry) found.environment_.emplace_back(*entry);
  for (const int number : inherited) {
    Descriptor fd(number);
    const bool is_socket = check_socket(number, true) || check_socket(number, false);
    if (!is_socket && !daemon::check_event_device(number)) continue;
    if (!is_socket) found.event_fd_ = number;
    (void)::fcntl(number, F_SETFD, FD_CLOEXEC);
    found.descriptors_.push_back({std::move(fd), ::fcntl(number, F_GETFL)});
  }
  return found;
}

void Predecessor::close_event_device() {
  std::erase_if(descriptors_,
                [this](const Inherited& entry) { return entry.fd.get() == event_fd_; });
  event_fd_ = -1;
}

Result<std::string> Predecessor::find_program() const {
  if (oxenstored_) return find_oxenstored();
  if (::access(stream_path().c_str(), R_OK) != 0)
    return os_error("cannot read", stream_path(), errno);
  return find_c_xenstored();
}

Result<void> Predecessor::check_resumable() const {
  const std::string program = VXS_TRY(find_program());
  if (oxenstored_ && is_xapi_oxenstored(program))
    return rejected("xapi's own oxenstored cannot resume from its state dump");
  return {};
}

Result<void> Predecessor::restore_xen_state() const {
  if (event_fd_ < 0) return {};
  const Descriptor program = open_program(VXS_TRY(find_program()));
  const std::uint32_t features = oxenstored_ ? daemon::kFeatureReconnect | daemon::kFeatureError
                                             : stock_features(program.get());
  const auto withdraw_features = [features](daemon::RingPage& ring) {
    const protocol::RingPageView page(ring.bytes());
    page.set_features(page.features() & features);
  };
  // This empties the device's queue, so that unmasking the ports cannot make it overflow.
  const auto xen =
      VXS_TRY(daemon::XenHypervisor::open({}, Descriptor(::fcntl(event_fd_, F_DUPFD_CLOEXEC, 3))));
  // oxenstored inherits this binding. C xenstored makes its own, and exits if one exists.
  if (const auto virq = xen->bind_domain_exception(); virq && !oxenstored_) xen->unbind(*virq);

  const auto list = VXS_TRY(daemon::DomainList::open());
  const auto channels = list.event_channels();
  if (!channels) return os_error("cannot list Xen event channels", channels.error());
  std::set<DomId> domains;
  for (const daemon::EventChannel& channel : *channels) {
    xen->unmask({&channel.local, 1});  // The device ignores the ports of other processes.
    if (channel.kind == daemon::EventChannel::Kind::kInterdomain) domains.insert(channel.domid);
  }
  domains.erase(list.local_domid().value_or(0));
  if (const auto ring = xen->map_local_ring()) withdraw_features(*ring->page);
  for (const DomId domid : domains) {
    if (const auto ring = xen->map_ring(domid)) withdraw_features(**ring);
  }
  return {};
}

std::vector<std::string> Predecessor::command(const std::string& program,
                                              const config::Config& config) const {
  std::vector<std::string> original = oxenstored_ ? oxenstored_->original_args : arguments_;
  original.front() = program;
  if (oxenstored_ || accepts_arguments(original)) return original;
  return stock_command(config, config.quotas, !config.daemonize, program, std::nullopt);
}

Error Predecessor::resume(const std::string& reason, const config::Config& config) const {
  const auto program = find_program();
  if (!program) return program.error();
  std::vector<std::string> arguments = command(*program, config);
  spdlog::error("live update: {}; resuming {}", reason, *program);
  (void)replace_file(stock_rundir_path(kTakeoverErrorFile), reason + '\n');
  for (const auto& [fd, status_flags] : descriptors_) {
    (void)::fcntl(fd.get(), F_SETFL, status_flags);
    (void)::fcntl(fd.get(), F_SETFD, 0);
    // The daemon sets these options on each client's socket.
    for (const auto& [option, value] : {std::pair(SO_PEEK_OFF, -1), std::pair(SO_PASSCRED, 0)})
      (void)::setsockopt(fd.get(), SOL_SOCKET, option, &value, sizeof value);
  }
  oxenstored_ ? report_failure_to_requester(reason) : reassign_unloadable_nodes();

  logging::stop();
  sigset_t no_signals;
  sigset_t blocked;
  ::sigemptyset(&no_signals);
  ::sigprocmask(SIG_SETMASK, &no_signals, &blocked);
  std::vector<std::string> environment = environment_;
  ::execve(program->c_str(), c_strings(arguments).data(), c_strings(environment).data());
  Error error = os_error("cannot run", *program, errno).value();
  ::sigprocmask(SIG_SETMASK, &blocked, nullptr);
  logging::start(logging::Target::kSyslog);
  return error;
}

}  // namespace vxs::swap
