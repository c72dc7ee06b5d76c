#include "replication/app/leader_marker.hh"

#include <fcntl.h>
#include <unistd.h>

#include <cstdio>

#include "replication/app/os.hh"
#include "store/base/checksum_line.hh"
#include "store/base/descriptor.hh"
#include "store/base/read_text.hh"

namespace vxs::replication {
namespace {

constexpr Time kMinSaveInterval = std::chrono::milliseconds(200);

/// Atomically replaces the file. Returns false on failure.
bool write_leader_key(const std::string& path, const LeaderKey& key) {
  const std::string temp_path = path + ".tmp";
  const std::string text = with_checksum(format_leader_key(key) + '\n');
  // The directory belongs to the daemon's user, so never write through an existing link.
  (void)::unlink(temp_path.c_str());
  const Descriptor file(::open(temp_path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  return file && ::write(file.get(), text.data(), text.size()) == std::ssize(text) &&
         std::rename(temp_path.c_str(), path.c_str()) == 0;
}

}  // namespace

std::optional<LeaderKey> read_leader_key(const std::string& path) {
  const CheckedContents file = verify_checksum(read_text(path).value_or(""));
  if (file.is_corrupt()) return std::nullopt;
  return parse_leader_key(std::string_view(file.contents).substr(0, file.contents.find('\n')));
}

Result<LeaderMarker> LeaderMarker::open(const std::string& directory) {
  auto lock =
      VXS_TRY(process::FileLock::acquire(directory + ".replicator", "replicator lock file"));
  return LeaderMarker(directory + "/.leader", std::move(lock));
}

std::optional<LeaderKey> LeaderMarker::load() const { return read_leader_key(path_); }

void LeaderMarker::save(const LeaderKey& key) {
  if (key.term == term_ && now() - written_at_ < kMinSaveInterval) return;
  // Ignore a failure. The write fails if the journal directory has been removed, and there is then
  // no journal for the marker to describe.
  if (!write_leader_key(path_, key)) return;
  term_ = key.term;
  written_at_ = now();
}

}  // namespace vxs::replication
