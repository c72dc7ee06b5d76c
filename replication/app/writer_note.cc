#include "replication/app/writer_note.hh"

#include <cstdio>
#include <fstream>

#include "replication/app/program.hh"

namespace vxs::replication {
namespace {

constexpr Time kPace = std::chrono::milliseconds(200);

}  // namespace

std::optional<WriterKey> read_writer_key(const std::string& path) {
  std::ifstream file(path);
  std::string text;
  std::getline(file, text);
  return parse_writer_key(text);
}

bool write_writer_key(const std::string& path, const WriterKey& key) {
  const std::string unfinished = path + ".tmp";
  std::ofstream file(unfinished, std::ios::trunc);
  file << to_text(key) << '\n';
  file.close();
  return file && std::rename(unfinished.c_str(), path.c_str()) == 0;
}

tl::expected<WriterNote, std::string> WriterNote::open(const std::string& directory) {
  auto lock = process::FileLock::acquire(directory + ".replicator", "replicator lock file");
  if (!lock) return tl::unexpected(lock.error().text);
  return WriterNote(directory + "/.leader", *std::move(lock));
}

std::optional<WriterKey> WriterNote::last() const { return read_writer_key(path_); }

void WriterNote::keep(const WriterKey& key) {
  if (key.epoch == epoch_ && now() - written_at_ < kPace) return;
  // the directory is gone, so the marker would be meaningless
  if (!write_writer_key(path_, key)) return;
  epoch_ = key.epoch;
  written_at_ = now();
}

}  // namespace vxs::replication
