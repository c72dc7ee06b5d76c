#include "daemon/supervisor/broker.hh"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <filesystem>
#include <utility>

#include "daemon/config/options.hh"
#include "daemon/logging/trace_file.hh"
#include "daemon/process/directories.hh"
#include "daemon/process/file_lock.hh"
#include "daemon/process/journal_directory.hh"
#include "daemon/process/listen_socket.hh"
#include "daemon/supervisor/protocol/permit.hh"
#include "store/base/c_strings.hh"
#include "store/base/memory_file.hh"

namespace vxs::supervisor {
namespace {

/// A process that is blocked on its disk cannot exit.
constexpr int kExitTimeoutMs = 500;

/// Only executable files are opened, so that the daemon cannot read secrets.
Result<Descriptor> open_program(const std::string& path) {
  const Descriptor found(::open(path.c_str(), O_PATH | O_CLOEXEC));
  struct stat status {};
  if (!found || ::fstat(found.get(), &status) != 0) return os_error("cannot open", path, errno);
  if (!S_ISREG(status.st_mode) || (status.st_mode & (S_IXUSR | S_IXGRP | S_IXOTH)) == 0) {
    return os_error("cannot open", path, ENOEXEC);
  }
  const std::string link = "/proc/self/fd/" + std::to_string(found.get());
  Descriptor program(::open(link.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
  if (!program) return os_error("cannot open", path, errno);
  return program;
}

Result<Descriptor> open_to_append(const Permit& permit, const std::string& path,
                                  std::uint64_t size_limit) {
  if (std::filesystem::path(path).parent_path() == permit.log_directory) {
    VXS_TRY(process::make_directory(permit.log_directory, process::kPublicDirectoryMode));
  }
  // Only the configured file may be a link, such as /dev/stderr.
  if (permit.paths.contains(path)) return logging::open_trace_file(path, size_limit);
  return logging::open_trace_file(std::filesystem::path(path).lexically_normal(), size_limit,
                                  O_NOFOLLOW);
}

Result<Descriptor> create_and_lock(const std::string& path) {
  VXS_TRY(process::make_directory(
      std::filesystem::path(path).parent_path(),
      path.ends_with('/') ? process::kStateDirectoryMode : process::kPublicDirectoryMode));
  return process::FileLock::try_acquire(path, "lock").map([](process::FileLock lock) {
    return std::move(lock).take_descriptor();
  });
}

/// Returns the descriptor for `reply`.
Result<Descriptor> open_for_daemon(const Message& request, Message& reply) {
  const std::string& path = request.name;
  if (request.type == MessageType::kOpenProgram) return open_program(path);
  const Permit permit = Permit::read(request.fd.get());
  if (!permit.covers(path)) {
    // As with open(), a missing directory takes precedence.
    const bool exists = ::access(std::filesystem::path(path).parent_path().c_str(), F_OK) == 0;
    return os_error("cannot open", path, exists ? EACCES : errno);
  }
  switch (request.type) {
    case MessageType::kAppend:
      return open_to_append(permit, path, request.value);
    case MessageType::kListen: {
      auto socket = VXS_TRY(process::listen_again(path, {request.value, request.extra}));
      reply.value = socket.file.device;
      reply.extra = socket.file.inode;
      return std::move(socket.fd);
    }
    case MessageType::kLock:
      return create_and_lock(path);
    case MessageType::kLockJournal:
      VXS_TRY(process::prepare_journal_directory(path));
      return create_and_lock(path + '/' + process::kLockName);
    default:
      return os_error("cannot open", path, ENOSYS);
  }
}

Result<Descriptor> read_configuration(std::vector<std::string> arguments) {
  const auto files =
      VXS_TRY(config::reread_files(static_cast<int>(arguments.size()), c_strings(arguments).data(),
                                   config::process_environment()));
  return make_memory_file("configuration", config::encode_config_files(files));
}

Result<Child> spawn(Message& request, Channel& channel, const Program* daemon) {
  Message input;
  if (channel.receive(input) != Channel::ReceiveResult::kMessage || !input.fd || !request.fd) {
    return os_error("cannot run", request.name, EMFILE);
  }
  Binary binary(std::move(request.fd));
  if (daemon != nullptr) replace_if_unloadable(binary, daemon->binary);
  return Child::start({.arguments = {request.name},
                       .program = "/proc/self/fd/" + std::to_string(binary.fd()),
                       .program_fd = binary.fd(),
                       .descriptors = {{STDIN_FILENO, input.fd.get()}}});
}

}  // namespace

void Broker::handle(Channel channel, const Program* daemon) {
  Message request;
  if (channel.receive(request) != Channel::ReceiveResult::kMessage) return;
  const auto fail = [&channel](const Error& error) {
    (void)channel.send_now({.type = MessageType::kFailed,
                            .value = static_cast<std::uint64_t>(error.code),
                            .name = error.text().substr(0, kMaxArgumentSize)});
  };
  Message reply{.type = MessageType::kSucceeded};
  if (request.type == MessageType::kCheckRestart && daemon != nullptr) {
    const auto found = find_replacement(daemon->binary, daemon->binary);
    return found ? void(channel.send_now(reply)) : fail(found.error());
  }
  if (request.type != MessageType::kSpawn) {
    const auto file = request.type == MessageType::kReadConfiguration && daemon != nullptr
                          ? read_configuration(daemon->arguments)
                          : open_for_daemon(request, reply);
    return file ? void(channel.send_now(reply, file->get())) : fail(file.error());
  }
  if (channel.wait(POLLRDHUP, {})) return;  // The daemon has exited or given up.
  auto child = spawn(request, channel, daemon);
  if (!child) return fail(child.error());
  reply.value = static_cast<std::uint64_t>(child->pid());
  (void)channel.send_now(reply);
  processes_.push_back({.child = *std::move(child), .channel = std::move(channel)});
}

void Broker::watch(std::vector<pollfd>& watched) const {
  for (const Process& process : processes_) {
    watched.push_back({process.child.fd(), POLLIN, 0});
    if (!process.is_killed) watched.push_back({process.channel.fd(), POLLIN, 0});
  }
}

void Broker::update_processes() {
  for (Process& process : processes_) {
    if (process.child.has_exited()) {
      const auto status = static_cast<std::uint64_t>(process.child.reap().value_or(SIGKILL));
      (void)process.channel.send_now({.type = MessageType::kExited, .value = status});
    } else if (!process.is_killed && process.channel.wait(POLLIN, {})) {
      process.child.signal(SIGKILL);
      process.is_killed = true;
    }
  }
  std::erase_if(processes_, [](const Process& process) { return !process.child; });
}

void Broker::kill_processes() {
  for (Process& process : processes_) {
    process.child.signal(SIGKILL);
    process.is_killed = true;
    process.channel = {};
  }
}

void Broker::stop_processes() {
  kill_processes();
  for (const Process& process : processes_) {
    pollfd exited{process.child.fd(), POLLIN, 0};
    (void)::poll(&exited, 1, kExitTimeoutMs);
  }
  update_processes();
}

}  // namespace vxs::supervisor
