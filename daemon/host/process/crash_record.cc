#include "daemon/host/process/crash_record.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <sstream>

#include "daemon/host/process/descriptor.hh"
#include "store/read_text.hh"

namespace vxs::process {

std::string crash_record_path(const std::string& socket) { return socket + ".crashes"; }

// The file is one line: TOTAL SERIES FIRST_US LAST_US CAUSE.
tl::expected<CrashRecord, int> read_crash_record(const std::string& path) {
  const auto text = store::read_text(path);
  if (!text && text.error() != ENOENT) return tl::unexpected(text.error());
  CrashRecord record;
  std::istringstream line(text.value_or(""));
  line >> record.total >> record.series >> record.first_us >> record.last_us >> std::ws;
  return std::getline(line, record.cause) ? record : CrashRecord();
}

tl::expected<void, int> record_crash(const std::string& path, std::int64_t time_us,
                                     std::string_view cause) {
  CrashRecord record = read_crash_record(path).value_or(CrashRecord());
  if (record.series == 0 || record.last_us <= time_us - kCrashSeriesGapUs) {
    record.series = 0;
    record.first_us = time_us;
  }
  const std::string text = fmt::format("{} {} {} {} {}\n", record.total + 1, record.series + 1,
                                       record.first_us, time_us, cause);
  const std::string temporary = path + ".tmp";
  (void)::unlink(temporary.c_str());
  const Descriptor file(::open(temporary.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!file) return tl::unexpected(errno);
  (void)::fchmod(file.get(), 0644);  // not confidential, and the umask may be 0077
  errno = ENOSPC;                    // a short write does not set errno
  if (::write(file.get(), text.data(), text.size()) == static_cast<ssize_t>(text.size()) &&
      std::rename(temporary.c_str(), path.c_str()) == 0) {
    return {};
  }
  const int error = errno;
  (void)::unlink(temporary.c_str());
  return tl::unexpected(error);
}

}  // namespace vxs::process
