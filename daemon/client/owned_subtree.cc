#include "daemon/client/owned_subtree.hh"

#include <fmt/format.h>

#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::client {

std::string to_text(const OwnedSubtree& subtree) {
  return fmt::format("{}\t{}\t{}\n", subtree.path, subtree.nodes, subtree.children);
}

std::vector<OwnedSubtree> parse_owned_subtrees(std::string_view text) {
  std::vector<OwnedSubtree> subtrees;
  for (std::string_view line : split_lines(text)) {
    OwnedSubtree& subtree = subtrees.emplace_back();
    subtree.path = consume_until(line, '\t');
    subtree.nodes = parse_integer<std::uint64_t>(consume_until(line, '\t')).value_or(0);
    subtree.children = parse_integer<std::uint64_t>(consume_until(line, '\t')).value_or(0);
  }
  return subtrees;
}

}  // namespace vxs::client
