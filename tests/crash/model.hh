// Reference model of one client's subtree for the soak tests. It implements WRITE, MKDIR, RM and
// SET_PERMS for a caller with full access (conformance B2..B8, C10), and shares no code with the
// daemon.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "tests/support/store_dump.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {

struct ModelRequest {
  support::Type type = support::kWrite;
  std::string path;
  std::string argument;  // The value, or the permissions in wire format.
  [[nodiscard]] std::string payload() const;
};

class Model {
 public:
  // Creates a subtree that consists of an empty root node. Requests must not remove the root.
  Model(std::string root, std::string perms);

  // Applies `request` and returns the expected reply: "" for success, or the error name. `creator`
  // is the domid of an unprivileged caller, which owns the nodes that it creates (C10), or 0 for a
  // privileged caller.
  std::string apply(const ModelRequest& request, std::uint32_t creator = 0);

  [[nodiscard]] const std::string& root() const { return root_; }
  [[nodiscard]] std::size_t size() const { return nodes_.size(); }
  [[nodiscard]] const std::string* value(const std::string& path) const;
  // Returns the path of the nth descendant of the root (modulo their number), or "" if the root has
  // no children.
  [[nodiscard]] std::string nth_path(std::size_t n) const;

  // Records the generation that the daemon reported for a node. It must stay the same until the
  // node is modified. Returns false if it contradicts a previously recorded generation.
  bool record_generation(const std::string& path, std::uint64_t generation);

  // Returns the expected dump of the subtree, with all generations set to 0.
  [[nodiscard]] StoreDump dump() const;
  // Returns "" if `dump` matches the model, including child order and recorded generations.
  // Otherwise describes the first difference.
  [[nodiscard]] std::string compare(const StoreDump& dump) const;
  // Records the generations in `dump`, which must otherwise match the model.
  void adopt_generations(const StoreDump& dump);

 private:
  struct Node {
    std::string value;
    std::string perms;
    std::uint64_t creation_order = 0;
    std::optional<std::uint64_t> generation;
  };
  std::string create(const std::string& path, const std::string& value, std::uint32_t creator);

  std::string root_;
  std::uint64_t creation_count_ = 0;
  std::map<std::string, Node> nodes_;
};

}  // namespace vxs::test
