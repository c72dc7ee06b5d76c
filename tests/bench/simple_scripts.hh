#pragma once
// Scripts for the READ, WRITE and transaction workloads. Each client uses a separate domain path,
// except in the sibling workload, where all clients create nodes under the same parent.

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "tests/bench/script.hh"

namespace vxs::bench {

// Returns the path of one of the three nodes that client `index` accesses. `node_index` is 0 to 2.
[[nodiscard]] std::string client_path(unsigned index, unsigned node_index);
// Returns the common parent of the sibling nodes.
[[nodiscard]] std::string siblings_parent();
// Returns the path of the permanent sibling node of client `index`.
[[nodiscard]] std::string sibling_path(unsigned index);

// Each operation is a READ of an existing node.
[[nodiscard]] std::unique_ptr<Script> make_read_script(unsigned index);
// Each operation is a WRITE of a new value to an existing node.
[[nodiscard]] std::unique_ptr<Script> make_write_script(unsigned index);
// Like the above, but with the relative path of a node that every guest started by RingGuests has.
[[nodiscard]] std::unique_ptr<Script> make_guest_read_script(unsigned index);
[[nodiscard]] std::unique_ptr<Script> make_guest_write_script(unsigned index);
// Each operation is a transaction that reads three nodes and then writes them.
[[nodiscard]] std::unique_ptr<Script> make_disjoint_transaction_script(unsigned index);
// Each operation is a transaction that reads the client's permanent sibling three times, writes it,
// creates a new sibling and removes the one created by the previous operation. The parent's
// children change constantly, but their number stays the same.
[[nodiscard]] std::unique_ptr<Script> make_sibling_transaction_script(unsigned index);

}  // namespace vxs::bench
