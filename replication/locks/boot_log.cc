#include "replication/locks/boot_log.hh"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>

#include "store/base/descriptor.hh"
#include "store/base/read_text.hh"
#include "store/base/text.hh"

namespace vxs::replication {
namespace {

std::string boot_log_path(const std::string& state_dir) { return state_dir + "/boots"; }

}  // namespace

Result<std::string> current_boot_id() {
  // A wrong ID would release the locks of running VMs, so there is no fallback.
  const std::string path = "/proc/sys/kernel/random/boot_id";
  std::string id(trim(read_text(path).value_or("")));
  if (id.empty()) return rejected("cannot read " + path);
  return id;
}

Result<void> record_boot(const std::string& state_dir, const std::string& boot_id) {
  if (recorded_boots(state_dir).contains(boot_id)) return {};
  const std::string path = boot_log_path(state_dir);
  // The newline comes first, to end a line that a power failure has left incomplete.
  const std::string line = "\n" + boot_id;
  const Descriptor file(::open(path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600));
  if (!file || ::write(file.get(), line.data(), line.size()) != std::ssize(line) ||
      ::fsync(file.get()) != 0) {
    return os_error("cannot write", path, errno);
  }
  const Descriptor directory(::open(state_dir.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!directory || ::fsync(directory.get()) != 0) return os_error("cannot sync", state_dir, errno);
  return {};
}

std::set<std::string> recorded_boots(const std::string& state_dir) {
  const std::string text = read_text(boot_log_path(state_dir)).value_or("");
  std::set<std::string> ids;
  for (const std::string_view line : split(text, '\n')) {
    if (!line.empty()) ids.emplace(line);
  }
  return ids;
}

}  // namespace vxs::replication
