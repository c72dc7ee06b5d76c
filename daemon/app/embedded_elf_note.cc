// Defines the ELF note that identifies this binary as vxenstored for live updates. Link this file
// directly into the executable, not into a library.
#include <cstdint>

#include "daemon/supervisor/protocol/elf_note.hh"
#include "daemon/update/build_elf_note.hh"

namespace {

using namespace vxs;

struct NoteSection {
  std::uint32_t name_size;
  std::uint32_t content_size;
  std::uint32_t type;
  char name[sizeof process::kElfNoteName + 1];  // padded to a multiple of 4 bytes
  process::ElfNote content;
};
static_assert(sizeof(NoteSection::name) % 4 == 0 && sizeof(NoteSection) == 12 + 12 + 20);

[[gnu::section(".note.vxenstored"), gnu::used, gnu::aligned(4)]] const NoteSection kNote{
    sizeof process::kElfNoteName, sizeof(process::ElfNote), process::kElfNoteType, "vxenstored",
    daemon::kBuildElfNote};

}  // namespace
