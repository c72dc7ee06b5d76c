#include "daemon/host/process/elf_note.hh"

#include <elf.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <string>
#include <string_view>

namespace vxs::process {
namespace {

/// Linkers place notes directly after the ELF headers.
constexpr std::size_t kBeginning = 64 * 1024;
constexpr std::string_view kName(kElfNoteName, sizeof kElfNoteName);
constexpr std::size_t kContentAt = (kName.size() + 3) / 4 * 4;

}  // namespace

static_assert(sizeof(ElfNote) == 20, "ElfNote must match the note's descriptor");

std::optional<ElfNote> read_elf_note(int fd) {
  std::string file(kBeginning, '\0');
  const ssize_t got = ::pread(fd, file.data(), file.size(), 0);
  file.resize(static_cast<std::size_t>(std::max<ssize_t>(got, 0)));
  if (!file.starts_with(ELFMAG)) return std::nullopt;
  for (std::size_t at = file.find(kName); at != std::string::npos; at = file.find(kName, at + 1)) {
    Elf64_Nhdr header{};
    ElfNote ours;
    if (at < sizeof header || file.size() - at < kContentAt + sizeof ours) continue;
    std::memcpy(&header, file.data() + at - sizeof header, sizeof header);
    std::memcpy(&ours, file.data() + at + kContentAt, sizeof ours);
    if (header.n_namesz == kName.size() && header.n_type == kElfNoteType &&
        header.n_descsz >= sizeof ours) {
      return ours;
    }
  }
  return std::nullopt;
}

}  // namespace vxs::process
