// The ELF note that identifies a binary as vxenstored and lists the format versions it supports.
//
// The note is stored in a PT_NOTE segment as described in elf(5). Its name is "vxenstored", its
// type is 1, and its descriptor consists of the five 32-bit words of ElfNote. Later versions may
// append more words.
#pragma once

#include <cstdint>
#include <optional>

#include "store/base/result.hh"

namespace vxs::process {

inline constexpr char kElfNoteName[] = "vxenstored";
inline constexpr std::uint32_t kElfNoteType = 1;

struct ElfNote {
  std::uint32_t layout = 1;  ///< version of the note's layout, including any appended words
  /// Version of the state that a daemon passes to its successor: journal, checkpoint and system
  /// state. Incremented when older binaries can no longer use the state that newer ones write.
  std::uint32_t state_format = 0;
  std::uint32_t session_area = 0;         ///< session_layout::kVersion
  std::uint32_t protocol = 0;             ///< supervisor::kProtocolVersion
  std::uint32_t oldest_session_area = 0;  ///< session_layout::kOldestVersion (oldest readable)
  friend bool operator==(const ElfNote&, const ElfNote&) = default;
};

/// Reads the note from the binary `fd` without changing the file offset. Returns nullopt if the
/// file is not an ELF file or has no such note in its first 64 KiB. If the file is modified
/// concurrently, the result is unspecified.
[[nodiscard]] std::optional<ElfNote> read_elf_note(int fd);

/// Fails unless the binary `next` can continue with the state and the connections of `running`. The
/// message is a reply to a live update request.
[[nodiscard]] Result<void> check_successor(const ElfNote& running, const ElfNote& next);

/// Returns true if the binary `fd` has the same version() as this program, according to the note
/// that store/base/version.hh describes.
[[nodiscard]] bool has_same_version(int fd);

}  // namespace vxs::process
