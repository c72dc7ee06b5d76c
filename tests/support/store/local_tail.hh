// A JournalTail on a journal in the same process. The journal may be written by another thread.
#pragma once

#include <memory>

#include "store/journal/writer/local_source.hh"

namespace vxs::store {

// The arguments must outlive the tail.
[[nodiscard]] std::shared_ptr<JournalTail> open_tail(Env& env, const Journal& journal,
                                                     PermTable& perms, Seq from_seq);

}  // namespace vxs::store
