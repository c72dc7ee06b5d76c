#include "daemon/recovery/shutdown_marker.hh"

#include <fmt/format.h>

#include <string_view>

#include "store/base/checksum_line.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::daemon {
namespace {

/// The file contains one line, SEQ BOOT_ID [CAUSE], and a checksum.
std::string shutdown_marker_path(const std::string& directory) {
  return directory + "/clean-shutdown";
}

}  // namespace

Result<void> ShutdownMarker::write(Env& env, const std::string& directory) const {
  std::string line = fmt::format("{} {}", last_seq, boot_id);
  if (last_seq == 0) line.append(" ").append(loss_info(gap_cause).name);
  VXS_TRY(write_file(env, shutdown_marker_path(directory), with_checksum(line + '\n')));
  return env.sync_directory(directory);
}

std::optional<ShutdownMarker> ShutdownMarker::take(Env& env, const std::string& directory) {
  const std::string path = shutdown_marker_path(directory);
  if (!env.exists(path)) return std::nullopt;
  const auto text = env.read_file(path);
  if (!env.remove_file(path) || !env.sync_directory(directory) || !text) return std::nullopt;
  // Ignoring the marker only skips sequence numbers, whereas a wrong one could reuse them.
  const CheckedContents file = verify_checksum(*text);
  if (!file.is_verified()) return std::nullopt;
  std::string_view rest = trim(file.contents);
  const auto last_seq = parse_integer<Seq>(consume_until(rest, ' '));
  if (!last_seq) return std::nullopt;
  return ShutdownMarker{.last_seq = *last_seq,
                        .boot_id = std::string(consume_until(rest, ' ')),
                        .gap_cause = store::parse_loss_cause(rest)};
}

}  // namespace vxs::daemon
