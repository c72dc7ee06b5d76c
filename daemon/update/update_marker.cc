#include "daemon/update/update_marker.hh"

#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <cstring>
#include <string_view>
#include <type_traits>

#include "store/base/checksum_line.hh"

namespace vxs::daemon {
namespace {

constexpr std::uint64_t kMagic = 0x65746F6E2D647075;  // "upd-note", as bytes

/// The serialised marker. Other versions of vxenstored read it, so any change requires a new
/// `layout` number.
struct MarkerData {
  std::uint64_t magic;
  std::uint32_t layout;
  std::uint32_t stage;
  std::uint64_t connection;
  std::uint64_t ordinal;
  std::uint64_t seq;
  std::uint64_t tree_hash;
  std::uint64_t system_hash;
  std::int64_t stopped_us;
  char version[64];
  char text[896 - kChecksumLineBytes];
  /// Part of `text` in versions without a checksum, so they erase it when they rewrite the marker.
  char checksum_line[kChecksumLineBytes];
};
constexpr std::uint32_t kLayout = 1;
static_assert(sizeof(MarkerData) == 1024 && std::is_trivially_copyable_v<MarkerData>);

template <std::size_t kSize>
void store_string(char (&to)[kSize], std::string_view text) {
  std::copy_n(text.begin(), std::min(text.size(), kSize - 1), to);
}

template <std::size_t kSize>
std::string load_string(const char (&from)[kSize]) {
  return {from, std::find(from, from + kSize, '\0')};
}

}  // namespace

Descriptor UpdateMarker::write() const {
  Descriptor fd(::memfd_create("vxenstored-update", MFD_CLOEXEC));
  if (fd && !write_to(fd.get())) fd.reset();
  return fd;
}

bool UpdateMarker::write_to(int fd) const {
  MarkerData data{};
  data.magic = kMagic;
  data.layout = kLayout;
  data.stage = static_cast<std::uint32_t>(stage);
  data.connection = connection;
  data.ordinal = ordinal;
  data.seq = seq;
  data.tree_hash = tree_hash;
  data.system_hash = system_hash;
  data.stopped_us = stopped_us;
  store_string(data.version, version);
  store_string(data.text, text);
  const std::string bytes =
      with_checksum({reinterpret_cast<const char*>(&data), offsetof(MarkerData, checksum_line)});
  ssize_t count = -1;
  do {
    count = ::pwrite(fd, bytes.data(), bytes.size(), 0);
  } while (count < 0 && errno == EINTR);
  return count == static_cast<ssize_t>(sizeof data);
}

std::optional<UpdateMarker> UpdateMarker::read(int fd) {
  MarkerData data{};
  ssize_t count = -1;
  do {
    count = ::pread(fd, &data, sizeof data, 0);
  } while (count < 0 && errno == EINTR);
  const CheckedContents file = verify_checksum({reinterpret_cast<const char*>(&data), sizeof data});
  std::memcpy(&data, file.contents.data(), file.contents.size());
  if (count != static_cast<ssize_t>(sizeof data) || file.is_corrupt() || data.magic != kMagic ||
      data.layout != kLayout || data.stage < static_cast<std::uint32_t>(Stage::kPrepared) ||
      data.stage > static_cast<std::uint32_t>(Stage::kFailed)) {
    return std::nullopt;
  }
  return UpdateMarker{.stage = static_cast<Stage>(data.stage),
                      .connection = data.connection,
                      .ordinal = data.ordinal,
                      .seq = data.seq,
                      .tree_hash = data.tree_hash,
                      .system_hash = data.system_hash,
                      .stopped_us = data.stopped_us,
                      .version = load_string(data.version),
                      .text = load_string(data.text)};
}

void UpdateMarker::record_failure(int fd, const std::string& reason) {
  auto marker = read(fd);
  if (!marker || marker->stage != Stage::kPrepared) return;
  marker->text = reason;
  (void)marker->write_to(fd);
}

}  // namespace vxs::daemon
