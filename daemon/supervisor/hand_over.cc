#include "daemon/supervisor/hand_over.hh"

#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <string_view>

#include "daemon/host/process/c_strings.hh"
#include "daemon/supervisor/message.hh"
#include "store/crash_point.hh"

namespace vxs::supervisor {
namespace {

// A plan is serialised as NUL-terminated strings: the marker, alternating keys and values, and the
// marker again.
constexpr std::string_view kMark = "vxenstored-hand-over-1";
constexpr std::size_t kMaxBytes = 1U << 20;

void put(std::string& text, std::string_view word) {
  text.append(word);
  text.push_back('\0');
}

/// Prepares the signal mask, descriptors and files for an exec. The destructor, which runs only if
/// the exec did not happen, undoes the changes.
class Undressed {
 public:
  Undressed() {
    sigset_t none;
    ::sigemptyset(&none);
    ::sigprocmask(SIG_SETMASK, &none, &mask_);
  }
  ~Undressed() {
    ::sigprocmask(SIG_SETMASK, &mask_, nullptr);
    for (const auto& [fd, flags] : passed_) {
      (void)::fcntl(fd, F_SETFD, FD_CLOEXEC);
      (void)::fcntl(fd, F_SETFL, flags);
    }
    for (auto at = renamed_.rbegin(); at != renamed_.rend(); ++at) {
      (void)::rename(at->second.c_str(), at->first.c_str());
    }
  }
  Undressed(const Undressed&) = delete;
  Undressed& operator=(const Undressed&) = delete;

  bool pass(int fd) {
    const int flags = ::fcntl(fd, F_GETFL);
    if (flags < 0 || ::fcntl(fd, F_SETFD, 0) != 0) return false;
    passed_.emplace_back(fd, flags);
    return ::fcntl(fd, F_SETFL, flags & ~O_NONBLOCK) == 0;
  }
  bool rename(const std::pair<std::string, std::string>& names) {
    if (::rename(names.first.c_str(), names.second.c_str()) != 0) return false;
    renamed_.push_back(names);
    return true;
  }

 private:
  sigset_t mask_{};
  std::vector<std::pair<int, int>> passed_;  ///< Descriptors and their original status flags.
  std::vector<std::pair<std::string, std::string>> renamed_;
};

bool is_examined(const HandOver& order) {
  struct stat status {};
  return order.identity.empty() ||
         (::stat(order.file.c_str(), &status) == 0 && identity_of(status) == order.identity);
}

}  // namespace

std::string identity_of(const struct stat& status) {
  std::string text;
  for (const auto number :
       {static_cast<std::int64_t>(status.st_dev), static_cast<std::int64_t>(status.st_ino),
        static_cast<std::int64_t>(status.st_size), static_cast<std::int64_t>(status.st_mtim.tv_sec),
        static_cast<std::int64_t>(status.st_mtim.tv_nsec)}) {
    text += std::to_string(number) + ' ';
  }
  return text;
}

process::StartResult<process::Descriptor> write_hand_over(const HandOver& order) {
  std::string text;
  put(text, kMark);
  const auto add = [&text](std::string_view kind, std::string_view word) {
    put(text, kind);
    put(text, word);
    return word.find('\0') == std::string_view::npos;
  };
  bool good = add("file", order.file);
  if (!order.identity.empty()) good &= add("identity", order.identity);
  for (const auto& word : order.arguments) good &= add("argument", word);
  for (const auto& name : order.descriptors) good &= add("descriptor", name);
  for (const auto& [from, to] : order.renames) {
    good &= add("from", from);
    good &= add("to", to);
  }
  put(text, kMark);
  if (!good || text.size() > kMaxBytes) {
    return process::start_error("invalid handover plan: it is too large or contains a NUL byte");
  }
  process::Descriptor file(::memfd_create("hand-over", MFD_CLOEXEC));
  if (!file) return process::start_error("cannot write the handover plan", errno);
  if (::write(file.get(), text.data(), text.size()) != static_cast<ssize_t>(text.size())) {
    return process::start_error("cannot write the handover plan", errno);
  }
  return file;
}

std::optional<HandOver> read_hand_over(int fd) {
  struct stat status {};
  if (::fstat(fd, &status) != 0 || status.st_size <= 0 ||
      static_cast<std::size_t>(status.st_size) > kMaxBytes) {
    return std::nullopt;
  }
  std::string text(static_cast<std::size_t>(status.st_size), '\0');
  if (::pread(fd, text.data(), text.size(), 0) != status.st_size) return std::nullopt;
  std::string_view left = text;
  const auto word = [&left]() -> std::optional<std::string> {
    const auto end = left.find('\0');
    if (end == std::string_view::npos) return std::nullopt;
    std::string result(left.substr(0, end));
    left.remove_prefix(end + 1);
    return result;
  };
  if (word() != kMark) return std::nullopt;
  HandOver order;
  for (;;) {
    const auto kind = word();
    if (kind == kMark) break;
    auto value = kind ? word() : std::nullopt;
    if (!value) return std::nullopt;
    if (kind == "file") order.file = *std::move(value);
    if (kind == "identity") order.identity = *std::move(value);
    if (kind == "argument") order.arguments.push_back(*std::move(value));
    if (kind == "descriptor") order.descriptors.push_back(*std::move(value));
    if (kind == "from") order.renames.emplace_back(*std::move(value), std::string());
    if (kind == "to" && !order.renames.empty()) order.renames.back().second = *std::move(value);
  }
  if (!left.empty() || !order.file.starts_with('/') || order.arguments.empty()) {
    return std::nullopt;
  }
  return order;
}

void remove_prepared(const HandOver& order) noexcept {
  for (const auto& [prepared, name] : order.renames) ::unlink(prepared.c_str());
}

process::StartError become(const HandOver& order,
                           const std::function<int(const std::string&)>& find) {
  Undressed undressed;
  for (const auto& name : order.descriptors) {
    if (!undressed.pass(find(name)))
      return {"cannot hand over descriptor '" + name + "': not open"};
  }
  std::vector<std::string> words = order.arguments;
  std::vector<char*> environment;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    if (!std::string_view(*entry).starts_with("VXENSTORED_")) environment.push_back(*entry);
  }
  environment.push_back(nullptr);
  VXS_CRASH_POINT("supervisor-exec-prepared");
  if (!is_examined(order)) return {order.file + " has changed since it was validated"};
  for (const auto& names : order.renames) {
    if (undressed.rename(names)) continue;
    return process::start_error("cannot rename " + names.first, errno).value();
  }
  VXS_CRASH_POINT("supervisor-renamed");
  ::execve(order.file.c_str(), process::c_strings(words).data(), environment.data());
  return process::start_error("cannot run " + order.file, errno).value();
}

std::string installed_since() {
  char target[4096];
  const ssize_t size = ::readlink("/proc/self/exe", target, sizeof(target));
  std::string file(target, static_cast<std::size_t>(std::max<ssize_t>(size, 0)));
  constexpr std::string_view kRemoved = " (deleted)";
  if (file.ends_with(kRemoved)) file.resize(file.size() - kRemoved.size());
  struct stat ours {};
  struct stat there {};
  const bool is_other = ::stat("/proc/self/exe", &ours) == 0 && ::stat(file.c_str(), &there) == 0 &&
                        identity_of(ours) != identity_of(there);
  return is_other ? file : std::string();
}

process::StartError become_installed(const std::string& file, int channel,
                                     std::vector<std::string> variables) {
  std::ifstream stream("/proc/self/cmdline", std::ios::binary);
  std::vector<std::string> words;
  for (std::string word; std::getline(stream, word, '\0');) words.push_back(word);
  variables.push_back(std::string(kAdoptVariable) + '=' + std::to_string(channel));
  for (char** entry = environ; *entry != nullptr; ++entry) variables.emplace_back(*entry);
  (void)::fcntl(channel, F_SETFD, 0);
  ::execve(file.c_str(), process::c_strings(words).data(), process::c_strings(variables).data());
  const auto error = process::start_error("cannot run " + file, errno).value();
  (void)::fcntl(channel, F_SETFD, FD_CLOEXEC);
  return error;
}

}  // namespace vxs::supervisor
