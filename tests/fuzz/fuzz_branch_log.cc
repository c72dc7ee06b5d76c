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
#include "transactions/branch_log.hh"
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

/// Resumes a transaction, rebases it across another commit and ends it.
void check_resumed(const OpenTransaction& open, const Caller& caller) {
  vxs::fuzz::SmallTree fixture;
  Head head(fixture.stats, fixture.perms, fixture.tree, 1);
  // Decode the entries again, because their permission lists are interned in a different table.
  std::string bytes = encoded({.tx_id = open.id, .kind = BranchLogEntry::Kind::kStarted});
  for (const auto& entry : open.entries) bytes += encoded(entry);
  const auto decoded = read_branch_log(bytes, fixture.perms);
  check(decoded && decoded->size() == 1 && decoded->front().entries.size() == open.entries.size(),
        "the log must round-trip");
  const auto branch =
      Branch::resume(head, caller, open.id, decoded->front().entries, HashKey{1, 2});
  check(branch->base_seq() == 1, "a resumed branch must be based on the head");
  const vxs::store::Change change{.kind = vxs::store::ChangeKind::kWrite,
                                  .implicit = false,
                                  .path = "/a",
                                  .value = "other",
                                  .perms = {}};
  check(head.commit({&change, 1}, 2, 0), "the concurrent commit must succeed");
  const bool was_doomed = branch->doomed();
  branch->rebase(head);
  check(branch->doomed() || !was_doomed, "a doomed branch must stay doomed");
  const Decision decision = branch->decide(head);
  if (decision.kind != Decision::Kind::kCommit) return;
  branch->release_trees();
  check(head.commit(decision.changes, 3, 0), "the changes from decide() must apply to the head");
  vxs::fuzz::check_tree(head.tree());
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  vxs::store::PermTable table;
  check_entries(bytes, table);
  const auto open = read_branch_log(bytes, table);
  if (!open) {
    check(open.error().offset < size && !open.error().reason.empty(),
          "an error must have a valid offset and a reason");
    return 0;
  }
  for (const auto& transaction : *open) {
    check_resumed(transaction, Caller{});
    check_resumed(transaction, Caller{.domid = 5, .incarnation = 7, .privileged = false});
  }
  return 0;
}
