#include "tests/support/store/local_tail.hh"

namespace vxs::store {
namespace {

struct TailWithSource {
  TailWithSource(Env& env, const Journal& journal, PermTable& perms, Seq from_seq)
      : source(env, journal), tail(source, perms, from_seq) {}
  LocalSegmentSource source;
  JournalTail tail;
};

}  // namespace

std::shared_ptr<JournalTail> open_tail(Env& env, const Journal& journal, PermTable& perms,
                                       Seq from_seq) {
  const auto both = std::make_shared<TailWithSource>(env, journal, perms, from_seq);
  return {both, &both->tail};
}

}  // namespace vxs::store
