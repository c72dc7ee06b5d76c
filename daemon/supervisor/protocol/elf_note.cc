#include "daemon/supervisor/protocol/elf_note.hh"

#include <elf.h>
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <string>
#include <string_view>

#include "store/base/version.hh"

namespace vxs::process {
namespace {

/// Linkers place notes directly after the ELF headers.
constexpr std::size_t kSearchBytes = 64 * 1024;
constexpr std::string_view kName(kElfNoteName, sizeof kElfNoteName);
constexpr std::size_t kDescriptorOffset = (kName.size() + 3) / 4 * 4;

/// Returns the part of the file that may contain notes, or "" if it is not an ELF file.
std::string read_elf_start(int fd) {
  std::string file(kSearchBytes, '\0');
  const ssize_t bytes_read = ::pread(fd, file.data(), file.size(), 0);
  file.resize(static_cast<std::size_t>(std::max<ssize_t>(bytes_read, 0)));
  return file.starts_with(ELFMAG) ? file : std::string();
}

}  // namespace

static_assert(sizeof(ElfNote) == 20, "ElfNote must match the note's descriptor");

std::optional<ElfNote> read_elf_note(int fd) {
  const std::string file = read_elf_start(fd);
  for (std::size_t pos = file.find(kName); pos != std::string::npos;
       pos = file.find(kName, pos + 1)) {
    Elf64_Nhdr header{};
    ElfNote note;
    if (pos < sizeof header || file.size() - pos < kDescriptorOffset + sizeof note) continue;
    std::memcpy(&header, file.data() + pos - sizeof header, sizeof header);
    std::memcpy(&note, file.data() + pos + kDescriptorOffset, sizeof note);
    if (header.n_namesz == kName.size() && header.n_type == kElfNoteType &&
        header.n_descsz >= sizeof note) {
      return note;
    }
  }
  return std::nullopt;
}

Result<void> check_successor(const ElfNote& running, const ElfNote& next) {
  if (next.state_format < running.state_format) {
    return rejected(
        fmt::format("The file is an older vxenstored: it supports state format {}, but the running "
                    "daemon uses format {}.",
                    next.state_format, running.state_format));
  }
  if (next.session_area < running.session_area || next.oldest_session_area > running.session_area) {
    return rejected(
        fmt::format("The file is {} vxenstored that cannot restore the running daemon's "
                    "connections. Run 'vxs stop' and start the new binary instead.",
                    next.session_area < running.session_area ? "an older" : "a newer"));
  }
  if (next.protocol < running.protocol) {
    return rejected(fmt::format(
        "The file uses supervisor protocol version {}, but the running daemon uses version {}. "
        "Run 'vxs stop' and start the new binary instead.",
        next.protocol, running.protocol));
  }
  return {};
}

bool has_same_version(int fd) {
  std::string note(kVersionNoteName, sizeof kVersionNoteName);
  note.append(version()).push_back('\0');
  return read_elf_start(fd).find(note) != std::string::npos;
}

}  // namespace vxs::process
