#include "tests/support/store_dump.hh"

#include <cctype>
#include <cstdio>
#include <optional>
#include <stdexcept>

#include "tests/support/status_field.hh"

namespace vxs::test {
namespace {

using support::Frame;
using support::WireClient;
using support::zstrings;

std::string payload_or_throw(const Frame& reply, const std::string& context) {
  if (reply.is_error()) throw std::runtime_error(context + ": " + reply.error());
  return reply.payload;
}

struct Listing {
  std::uint64_t generation = 0;
  std::vector<std::string> names;
};

// Lists all children with DIRECTORY_PART. Returns nullopt if the node does not exist.
std::optional<Listing> list_children(WireClient& client, const std::string& path) {
  std::string list;
  while (true) {
    const auto reply =
        client.call(support::kDirectoryPart, zstrings({path, std::to_string(list.size())}));
    if (reply.error() == "ENOENT") return std::nullopt;
    const std::string data = payload_or_throw(reply, "DIRECTORY_PART " + path);
    const auto nul = data.find('\0');
    const std::string part = data.substr(nul + 1);
    const bool last = part.ends_with(std::string(2, '\0')) || part.size() == 1;
    list += last ? part.substr(0, part.size() - 1) : part;
    if (!last) continue;
    Listing listing{.generation = std::stoull(data.substr(0, nul)), .names = {}};
    for (std::size_t at = 0; at < list.size(); at = list.find('\0', at) + 1) {
      listing.names.emplace_back(list.c_str() + at);
    }
    return listing;
  }
}

}  // namespace

StoreDump dump_store(WireClient& client, const std::string& root) {
  StoreDump dump;
  std::vector<std::string> todo{root};
  while (!todo.empty()) {
    const std::string path = std::move(todo.back());
    todo.pop_back();
    auto listing = list_children(client, path);
    if (!listing) {
      if (path == root) return dump;
      throw std::runtime_error(path + " is listed by its parent but does not exist");
    }
    for (const auto& name : listing->names) {
      todo.push_back(path == "/" ? path + name : path + "/" + name);
    }
    dump.emplace(
        path,
        DumpedNode{
            .value = payload_or_throw(client.call(support::kRead, zstrings({path})), path),
            .perms = payload_or_throw(client.call(support::kGetPerms, zstrings({path})), path),
            .generation = listing->generation,
            .children = std::move(listing->names)});
  }
  if (root == "/") {
    for (const std::string name : {"@introduceDomain", "@releaseDomain"}) {
      dump[name].perms = payload_or_throw(client.call(support::kGetPerms, zstrings({name})), name);
    }
  }
  return dump;
}

std::string difference(const StoreDump& before, const StoreDump& after, bool compare_generations) {
  for (const auto& [path, node] : before) {
    const auto found = after.find(path);
    if (found == after.end()) return path + " is missing";
    const DumpedNode& other = found->second;
    if (node.value != other.value) {
      return path + ": value " + quote_bytes(node.value) + " is now " + quote_bytes(other.value);
    }
    if (node.perms != other.perms) {
      return path + ": permissions " + quote_bytes(node.perms) + " are now " +
             quote_bytes(other.perms);
    }
    if (node.children != other.children) return path + ": the children or their order differ";
    if (compare_generations && node.generation != other.generation) {
      return path + ": generation " + std::to_string(node.generation) + " is now " +
             std::to_string(other.generation);
    }
  }
  for (const auto& [path, node] : after) {
    if (!before.contains(path)) return path + " is unexpected";
  }
  return "";
}

std::string status_value(WireClient& client, const std::string& key) {
  return support::status_field(
      payload_or_throw(client.call(support::kControl, zstrings({"vxs-status"})), "vxs-status"),
      key);
}

std::uint64_t status_number(WireClient& client, const std::string& key) {
  const std::string value = status_value(client, key);
  if (value.empty()) throw std::runtime_error("missing key in vxs-status: " + key);
  return std::stoull(value);
}

std::string quote_bytes(const std::string& bytes) {
  std::string text = "\"";
  for (const char c : bytes.substr(0, 60)) {
    if (std::isalnum(static_cast<unsigned char>(c)) != 0 || c == '/') {
      text.push_back(c);
      continue;
    }
    char hex[8];
    (void)std::snprintf(hex, sizeof hex, "\\x%02x", static_cast<unsigned char>(c));
    text += hex;
  }
  text += bytes.size() > 60 ? "\"… (" + std::to_string(bytes.size()) + " bytes)" : "\"";
  return text;
}

}  // namespace vxs::test
