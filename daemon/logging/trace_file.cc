#include "daemon/logging/trace_file.hh"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <ctime>
#include <filesystem>
#include <fstream>
#include <limits>
#include <utility>

#include "daemon/logging/packet_format.hh"
#include "daemon/logging/spdlog.hh"
#include "store/base/keep_free.hh"

namespace vxs::logging {
namespace {

constexpr std::string_view kOpeningLine = "\n***\n";
/// Number of bytes written between checks of the free disk space.
constexpr std::uint64_t kSpaceCheckInterval = 1U << 20;
constexpr std::uint32_t kDefaultPcapngMib = 64;

std::string read_tail(const std::string& file, std::uint64_t size, std::uint64_t count) {
  std::ifstream stream(file, std::ios::binary);
  stream.seekg(static_cast<std::streamoff>(size - std::min(size, count)));
  std::string bytes(count, '\0');
  stream.read(bytes.data(), static_cast<std::streamsize>(count));
  bytes.resize(static_cast<std::size_t>(stream.gcount()));
  return bytes;
}

bool needs_rotation(const std::string& path, std::uint64_t size_limit) {
  struct stat file {};
  if (::stat(path.c_str(), &file) != 0 || !S_ISREG(file.st_mode) || file.st_size == 0) return false;
  const auto size = static_cast<std::uint64_t>(file.st_size);
  if (size_limit != 0 && size >= size_limit) return true;
  return path.ends_with(".pcapng") && !ends_with_block(read_tail(path, size, kMaxBlockBytes));
}

}  // namespace

Result<Descriptor> open_trace_file(const std::string& path, std::uint64_t size_limit, int flags) {
  if (needs_rotation(path, size_limit) && std::rename(path.c_str(), (path + ".old").c_str()) != 0) {
    return os_error("cannot rename", path, errno);
  }
  flags |= O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | O_NOCTTY | O_NONBLOCK;
  Descriptor file(::open(path.c_str(), flags, 0600));
  if (!file) return os_error("cannot open", path, errno);
  return file;
}

TraceFile::TraceFile(std::string log_dir, Opener open)
    : log_dir_(std::move(log_dir)), open_(std::move(open)) {}

TraceFile::~TraceFile() { close(); }

void TraceFile::io(const TraceMessage& message, const std::function<std::string()>& describe) {
  if (!wants(TraceSwitch::kIo)) return;
  if (limits_.domid && *limits_.domid != message.domid) return;
  if (is_pcapng_) {
    write_packet(message, describe);
    return;
  }
  write(trace_io_line(message.direction, message.connection, message.domid,
                      protocol::message_name(message.header.type), message.payload,
                      static_cast<std::time_t>(message.time_us / 1'000'000)));
}

void TraceFile::write_packet(const TraceMessage& message,
                             const std::function<std::string()>& describe) {
  // Capture an outgoing message only once it has been sent completely.
  if (message.direction == TraceDirection::kOutStart) return;
  if (message.direction == TraceDirection::kOutError) return;
  const auto [found, is_new] = interfaces_.try_emplace(message.connection);
  Interface& interface = found->second;
  std::string blocks;
  if (is_new) {
    interface = {.number = next_interface_++, .name = describe()};
    blocks = interface_block(interface.name);
  }
  blocks += packet_block({.interface = interface.number,
                          .client = interface.name,
                          .inbound = message.direction == TraceDirection::kIn,
                          .time_us = message.time_us,
                          .header = message.header,
                          .payload = message.payload});
  // A successful write() may rotate the file and clear interfaces_, invalidating `interface`. After
  // a failed write, unregister a new interface because its block is not in the file.
  if (write(blocks) || !is_new) return;
  interfaces_.erase(message.connection);
  --next_interface_;
}

void TraceFile::created(std::string_view kind, const void* object) {
  if (wants(TraceSwitch::kObj)) write(trace_object_line(true, kind, object));
}

void TraceFile::destroyed(std::string_view kind, const void* object) {
  if (is_pcapng_) interfaces_.erase(object);  // a later connection may reuse the address
  if (wants(TraceSwitch::kObj)) write(trace_object_line(false, kind, object));
}

void TraceFile::text(TraceSwitch which, std::string_view text) {
  if (wants(which)) write(trace_text_line(which, text));
}

Result<void, protocol::ErrorCode> TraceFile::set_file(std::string_view name, TraceLimits limits) {
  if (name.empty() || name.find('\0') != std::string_view::npos) {
    return tl::make_unexpected(protocol::ErrorCode::kInval);
  }
  file_ = (std::filesystem::path(log_dir_) / name).string();
  is_pcapng_ = name.ends_with(".pcapng");
  limits_ = limits;
  return control("on");
}

Result<void, protocol::ErrorCode> TraceFile::control(std::string_view argument) {
  if (argument == "off") {
    close();
    return {};
  }
  if (argument == "on") return open();
  if (argument.empty() || (argument.front() != '+' && argument.front() != '-')) {
    return tl::make_unexpected(protocol::ErrorCode::kInval);
  }
  const auto which = trace_switch_from_name(argument.substr(1));
  if (!which) return tl::make_unexpected(protocol::ErrorCode::kInval);
  const auto bit = static_cast<unsigned>(*which);
  const unsigned new_switches = argument.front() == '+' ? switches_ | bit : switches_ & ~bit;
  switches_ = static_cast<std::uint8_t>(new_switches);
  update_active();
  return {};
}

Result<void, protocol::ErrorCode> TraceFile::open() {
  close();
  if (file_.empty()) return tl::make_unexpected(protocol::ErrorCode::kInval);
  auto opened = open_(file_, size_limit());
  if (!opened) return tl::make_unexpected(protocol::error_from_errno(opened.error().code));
  fd_ = opened->release();
  struct stat file {};
  const bool is_regular = ::fstat(fd_, &file) == 0 && S_ISREG(file.st_mode);
  bytes_until_rotation_ = std::numeric_limits<std::uint64_t>::max();
  if (is_regular && size_limit() != 0) {
    bytes_until_rotation_ =
        size_limit() - std::min(size_limit(), static_cast<std::uint64_t>(file.st_size));
  }
  bytes_until_space_check_ = 0;
  interfaces_.clear();
  next_interface_ = 0;
  update_active();
  write(is_pcapng_ ? section_block() : kOpeningLine);
  return {};
}

std::uint64_t TraceFile::size_limit() const noexcept {
  return std::uint64_t{limits_.max_size_mib.value_or(is_pcapng_ ? kDefaultPcapngMib : 0)} << 20U;
}

std::string TraceFile::settings_text() const {
  std::string text = "Log switch settings:\n";
  for (const TraceSwitch which : kTraceSwitches) {
    text += trace_switch_name(which);
    text += (switches_ & static_cast<std::uint8_t>(which)) != 0 ? ": on\n" : ": off\n";
  }
  return text;
}

Result<void, protocol::ErrorCode> TraceFile::reopen() {
  if (!is_open()) return {};
  return control("on");
}

Result<void, protocol::ErrorCode> TraceFile::append(std::string_view text) {
  if (!is_open() || is_pcapng_) return tl::make_unexpected(protocol::ErrorCode::kInval);
  write(text);
  return {};
}

bool TraceFile::reserve_space(std::size_t bytes) noexcept {
  if (bytes > bytes_until_space_check_) {
    DiskSpace space;
    struct stat file {};
    struct statvfs disk {};
    if (::fstat(fd_, &file) == 0 && S_ISREG(file.st_mode) && ::fstatvfs(fd_, &disk) == 0 &&
        disk.f_blocks != 0) {
      space = {.free = std::uint64_t{disk.f_bavail} * disk.f_frsize,
               .total = std::uint64_t{disk.f_blocks} * disk.f_frsize};
    }
    const std::uint64_t reserved = KeepFree{}.bytes(space);
    const std::uint64_t available = space.free - std::min(space.free, reserved);
    if (bytes > available) return false;
    bytes_until_space_check_ = std::min(available, bytes + kSpaceCheckInterval);
  }
  bytes_until_space_check_ -= bytes;
  return true;
}

bool TraceFile::write(std::string_view line) {
  ssize_t written = -1;
  if (reserve_space(line.size())) {
    do {
      written = ::write(fd_, line.data(), line.size());
    } while (written < 0 && errno == EINTR);
  }
  if (written != static_cast<ssize_t>(line.size())) {
    ++lost_lines_;
    if (written > 0) undo_partial_write(static_cast<std::size_t>(written));
    return false;
  }
  bytes_until_rotation_ -= std::min<std::uint64_t>(bytes_until_rotation_, line.size());
  if (bytes_until_rotation_ == 0 && !open()) {
    spdlog::warn("cannot rotate trace file {}; tracing is disabled", file_);
  }
  return true;
}

void TraceFile::undo_partial_write(std::size_t bytes) noexcept {
  struct stat file {};
  const bool truncated = ::fstat(fd_, &file) == 0 && S_ISREG(file.st_mode) &&
                         ::ftruncate(fd_, file.st_size - static_cast<off_t>(bytes)) == 0;
  // If the partial block cannot be removed, as with a pipe, the reader cannot parse anything after
  // it.
  if (!truncated && is_pcapng_) close();
}

void TraceFile::close() noexcept {
  if (fd_ >= 0) ::close(std::exchange(fd_, -1));
  update_active();
}

void TraceFile::update_active() noexcept {
  active_ = fd_ >= 0 ? switches_ : std::uint8_t{0};
  if (is_pcapng_) active_ &= static_cast<std::uint8_t>(TraceSwitch::kIo);
}

}  // namespace vxs::logging
