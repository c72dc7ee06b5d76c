#include "tools/vxs/health/process_usage.hh"

#include <fmt/format.h>
#include <unistd.h>

#include <string>
#include <string_view>

#include "store/base/numbers.hh"
#include "store/base/read_text.hh"
#include "store/base/text.hh"

namespace vxs::tools {

std::optional<ProcessUsage> read_process_usage(std::uint64_t pid) {
  // The format is "pid (comm) state ...", where comm may contain any character. The fields are
  // numbered as in proc_pid_stat(5).
  const std::string stat = read_text(fmt::format("/proc/{}/stat", pid)).value_or("");
  const auto fields = split_words(std::string_view(stat).substr(stat.rfind(')') + 1));
  const auto field = [&fields](std::size_t number) {
    return number - 3 < fields.size() ? parse_integer<std::uint64_t>(fields[number - 3])
                                      : std::nullopt;
  };
  const auto user = field(14), system = field(15), start = field(22);
  // The second field is the number of resident pages.
  const std::string statm = read_text(fmt::format("/proc/{}/statm", pid)).value_or("");
  std::string_view pages = statm;
  consume_until(pages, ' ');
  const auto resident = consume_integer<std::uint64_t>(pages);
  if (!user || !system || !start || !resident) return std::nullopt;
  const auto seconds = [](std::uint64_t ticks) {
    return static_cast<double>(ticks) / static_cast<double>(::sysconf(_SC_CLK_TCK));
  };
  const std::string uptime_text = read_text("/proc/uptime").value_or("");
  std::string_view uptime = uptime_text;
  return ProcessUsage{
      .cpu_seconds = seconds(*user + *system),
      .age_seconds = consume_decimal(uptime).value_or(seconds(*start)) - seconds(*start),
      .resident_bytes = *resident * static_cast<std::uint64_t>(::sysconf(_SC_PAGESIZE))};
}

}  // namespace vxs::tools
