#include "store/history/format/last_gap.hh"

#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::store {

// The file contains one line: TIME_US FIRST LAST REASON.
std::optional<LastGap> LastGap::read(RepositoryFiles& files) {
  const std::string text = files.read_state(kFile).value_or("");
  std::string_view rest = text;
  const auto time_us = parse_integer<std::int64_t>(consume_until(rest, ' '));
  const auto first = parse_integer<Seq>(consume_until(rest, ' '));
  const auto last = parse_integer<Seq>(consume_until(rest, ' '));
  if (!time_us || !first || !last) return std::nullopt;
  return LastGap{*time_us, *first, *last, std::string(consume_until(rest, '\n'))};
}

Result<void> LastGap::write(RepositoryFiles& files) const {
  return files.write_state(kFile, std::to_string(time_us) + ' ' + std::to_string(first) + ' ' +
                                      std::to_string(last) + ' ' + reason + '\n');
}

}  // namespace vxs::store
