// The contents of this binary's ELF note, which lists the format and protocol versions that it
// supports. See daemon/supervisor/protocol/elf_note.hh.
#pragma once

#include <algorithm>

#include "daemon/session/layout.hh"
#include "daemon/supervisor/protocol/elf_note.hh"
#include "daemon/supervisor/protocol/message.hh"
#include "store/journal/format/checkpoint_format.hh"
#include "store/journal/format/segment_format.hh"

namespace vxs::daemon {

inline constexpr process::ElfNote kBuildElfNote{
    .layout = 1,
    .state_format = std::max(store::kJournalVersion, store::kCheckpointVersion),
    .session_area = session_layout::kVersion,
    .protocol = supervisor::kProtocolVersion,
    .oldest_session_area = session_layout::kOldestVersion};

}  // namespace vxs::daemon
