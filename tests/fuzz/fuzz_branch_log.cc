// Fuzzes the branch log decoder. The input is the transaction log of one connection. If the log is
// valid, its open transactions are resumed and committed.
#include <cstring>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "tests/fuzz/check.hh"
#include "tests/fuzz/small_tree.hh"
#include "transactions/branch.hh"
#include "transactions/branch_loader.hh"
#include "transactions/head.hh"

namespace {

using vxs::fuzz::check;
using namespace vxs::transactions;

std::string encoded(const BranchLogEntry& entry) {
  const std::size_t size = encoded_size(entry);
  check(size != 0, "a decoded entry must be encodable");
  std::vector<char> buffer(size);  // no spare capacity, so that ASan detects an overrun
  encode(entry, buffer.data());
  return {buffer.data(), size};
}

/// Checks that each decoded entry re-encodes to the bytes that it was decoded from.
void check_entries(std::string_view rest, vxs::store::PermTable& table) {
  while (true) {
    const std::string_view before = rest;
    const auto entry = decode_entry(rest, table);
    if (!entry) {
      check(rest == before, "a rejected entry must not be consumed");
      return;
    }
    check(encoded(*entry) == before.substr(0, before.size() - rest.size()),
          "the encoding must be canonical");
  }
}

/// Loads the transactions, rebases them across another commit and ends them. Returns their number.
std::size_t check_loaded(std::string_view log, const Caller& caller) {
  vxs::fuzz::SmallTree fixture;
  Head head(fixture.stats, fixture.perms, fixture.tree, 1);
  BranchLoader loader(head, caller, {.key = HashKey{1, 2}});
  if (const auto loaded = loader.advance(log, kUnlimitedSteps); !loaded) {
    check(loaded.error().offset < log.size() && !loaded.error().reason.empty(),
          "an error must have a valid offset and a reason");
    return 0;
  }
  const vxs::store::Change change{.kind = vxs::store::ChangeKind::kWrite,
                                  .implicit = false,
                                  .path = "/a",
                                  .value = "other",
                                  .perms = {}};
  check(head.commit({&change, 1}, 2, 0), "the concurrent commit must succeed");
  const auto branches = loader.take();
  for (const auto& [id, branch] : branches) {
    check(branch->base_seq() == 1, "a loaded branch must be based on the recovered tree");
    branch->catch_up(id);
    const bool was_doomed = branch->doomed();
    branch->rebase(head);
    check(branch->doomed() || !was_doomed, "a doomed branch must stay doomed");
    const Decision decision = branch->decide(head);
    if (decision.kind != Decision::Kind::kCommit) continue;
    branch->release_trees();
    check(head.commit(decision.changes, head.seq() + 1, 0),
          "the changes from decide() must apply to the head");
    vxs::fuzz::check_tree(head.tree());
  }
  return branches.size();
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  vxs::store::PermTable table;
  check_entries(bytes, table);
  const std::size_t open = check_loaded(bytes, Caller{});
  const auto compacted = without_ended(bytes);
  if (open == 0) return 0;
  const Caller guest{.domid = 5, .incarnation = 7, .privileged = false};
  check(compacted && check_loaded(*compacted, guest) == open,
        "compaction must keep the open transactions");
  return 0;
}
