#include "store/state/record.hh"

namespace vxs::store {

Seq record_seq(const Record& record) noexcept {
  if (const auto* commit = std::get_if<CommitRecord>(&record)) return commit->seq;
  if (const auto* attempt = std::get_if<AttemptRecord>(&record)) return attempt->seq;
  if (const auto* start = std::get_if<StartRecord>(&record)) return start->seq;
  if (const auto* state = std::get_if<StateRecord>(&record)) return state->seq;
  return 0;
}

}  // namespace vxs::store
