#include "replication/ha/service/leader_marker.hh"

#include "replication/pool/os.hh"
#include "store/base/checksum_line.hh"
#include "store/base/replace_file.hh"

namespace vxs::replication {
namespace {

constexpr Time kMinSaveInterval = std::chrono::milliseconds(200);

std::optional<LeaderKey> parse_leader_marker(std::string_view bytes) {
  const CheckedContents file = verify_checksum(bytes);
  if (file.is_corrupt()) return std::nullopt;
  return parse_leader_key(std::string_view(file.contents).substr(0, file.contents.find('\n')));
}

}  // namespace

Result<std::optional<LeaderKey>> read_leader_marker(Env& env, const std::string& directory) {
  return read_state_file(env, directory + "/.leader", parse_leader_marker,
                         "excludes this host's journal from a recovery of the store");
}

Result<LeaderMarker> LeaderMarker::open(const std::string& directory) {
  auto lock =
      VXS_TRY(process::FileLock::acquire(directory + ".replicator", "replicator lock file"));
  return LeaderMarker(directory + "/.leader", std::move(lock));
}

void LeaderMarker::save(const LeaderKey& key) {
  if (key.term == term_ && now() - written_at_ < kMinSaveInterval) return;
  // Ignore a failure. The write fails if the journal directory has been removed, and there is then
  // no journal for the marker to describe.
  if (!replace_file(path_, with_checksum(format_leader_key(key) + '\n'), 0600)) return;
  term_ = key.term;
  written_at_ = now();
}

}  // namespace vxs::replication
