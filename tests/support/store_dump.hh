// Snapshots of all client-visible store state, for comparisons across a restart.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "tests/support/wire_client.hh"

namespace vxs::test {

struct DumpedNode {
  std::string value;
  std::string perms;                  // As returned by GET_PERMS: "n0\0r5\0".
  std::uint64_t generation = 0;       // From DIRECTORY_PART (B6); 0 for special nodes.
  std::vector<std::string> children;  // In listing order (B5).
  friend bool operator==(const DumpedNode&, const DumpedNode&) = default;
};
using StoreDump = std::map<std::string, DumpedNode>;

// Dumps the subtree at `root`, including the special nodes if `root` is "/". The result is empty if
// `root` does not exist. Throws WireError, or std::runtime_error on an unexpected error reply.
StoreDump dump_store(support::WireClient& client, const std::string& root = "/");

// Describes the first difference between two dumps, or returns "" if they are equal. Generations
// are only compared if `compare_generations` is set.
std::string difference(const StoreDump& before, const StoreDump& after,
                       bool compare_generations = true);

// Returns the value of `key` from CONTROL vxs-status. If the key is missing, status_value() returns
// "" and status_number() throws std::runtime_error.
std::string status_value(support::WireClient& client, const std::string& key);
std::uint64_t status_number(support::WireClient& client, const std::string& key);

// Quotes `bytes` for an error message, truncated to 60 bytes. Everything except letters, digits and
// '/' is escaped as \xHH.
std::string quote_bytes(const std::string& bytes);

}  // namespace vxs::test
