#include "store/history/format/copy_record.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <functional>

#include "store/base/checksum_line.hh"
#include "store/base/env.hh"
#include "store/base/numbers.hh"
#include "store/base/replace_file.hh"
#include "store/base/text.hh"

namespace vxs::store {
namespace {

/// The owner of a copy may have replaced the file with a link, a pipe or a huge file.
std::string read_small_file(const std::string& path) {
  const Descriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK));
  std::array<char, 4096> bytes{};
  const ssize_t size = file ? ::pread(file.get(), bytes.data(), bytes.size(), 0) : 0;
  return {bytes.data(), static_cast<std::size_t>(std::max<ssize_t>(size, 0))};
}

/// The file contains "UPDATED CURRENT". The first number identifies the record that it amends.
std::string confirmation_path(const std::string& repository, const std::string& run_directory) {
  struct stat status {};
  (void)::stat(repository.c_str(), &status);
  return fmt::format("{}/copy-age-{}", run_directory, status.st_ino);
}

std::int64_t consume_record_number(std::string_view& line) {
  constexpr std::int64_t kLimit = std::int64_t{1} << 60;
  return std::clamp(parse_integer<std::int64_t>(consume_until(line, ' ')).value_or(0), -kLimit,
                    kLimit);
}

}  // namespace

std::string CopyRecord::format() const {
  return fmt::format("{} {} {} {} {} {} {} {} {} {:d}\n{}\n", current_us, updated_us, maintained_us,
                     skew_us, max_age_seconds, seq, bytes, wanted_bytes, max_bytes, is_complete,
                     fmt::join(stamps, " "));
}

std::optional<CopyRecord> read_copy_record(const std::string& repository,
                                           const std::string& run_directory) {
  const CheckedContents file = verify_checksum(
      read_small_file(fmt::format("{}/vxenstored/{}", repository, kCopyRecordFile)));
  if (!file.is_verified()) return std::nullopt;
  std::string_view rest = file.contents;
  std::string_view line = consume_until(rest, '\n');
  CopyRecord record;
  for (std::int64_t* field : {&record.current_us, &record.updated_us, &record.maintained_us,
                              &record.skew_us, &record.max_age_seconds})
    *field = consume_record_number(line);
  for (std::uint64_t* field : {&record.seq, &record.bytes, &record.wanted_bytes, &record.max_bytes})
    *field = static_cast<std::uint64_t>(std::max<std::int64_t>(consume_record_number(line), 0));
  record.is_complete = consume_record_number(line) == 1;
  for (const std::string_view stamp : split_words(consume_until(rest, '\n')))
    record.stamps.emplace_back(stamp);
  if (run_directory.empty()) return record;
  const std::string confirmation = read_small_file(confirmation_path(repository, run_directory));
  line = confirmation;
  if (consume_record_number(line) == record.updated_us)
    record.current_us = consume_record_number(line);
  return record;
}

Result<void> confirm_copy(const std::string& repository, const std::string& run_directory,
                          const CopyRecord& record) {
  if (run_directory.empty()) return {};
  const std::string path = confirmation_path(repository, run_directory);
  const auto written =
      replace_file(path, fmt::format("{} {}", record.updated_us, record.current_us));
  if (!written) return os_error("cannot write", path, written.error());
  return {};
}

std::vector<std::string> earlier_copies(const std::string& repository) {
  const std::string directory = fmt::format("{}/{}/", repository, kEarlierCopiesDirectory);
  auto paths = make_posix_env()->list_directory(directory).value_or(std::vector<std::string>());
  std::erase_if(paths, [](const std::string& name) { return !parse_integer<unsigned>(name); });
  std::ranges::sort(paths, std::greater<>(),
                    [](const std::string& name) { return parse_integer<unsigned>(name); });
  for (std::string& path : paths) path.insert(0, directory);
  return paths;
}

}  // namespace vxs::store
