#include "tests/support/history/tree_image.hh"

#include <algorithm>
#include <sstream>
#include <stdexcept>
#include <vector>

#include "protocol/escape.hh"
#include "store/history/format/meta_file.hh"
#include "tests/support/history/git_tool.hh"

namespace vxs::history_test {
namespace {

struct ImageNode {
  bool seen = false;  // True once a `.meta` line has described this node.
  std::string value;
  std::string permissions;
  std::pair<std::uint64_t, std::uint64_t> created;
};

// Reconstructs Xenstore nodes from the files in a commit.
struct Decoder {
  std::map<std::string, std::string> blobs;       // Git path -> content without the final newline.
  std::map<std::string, ImageNode> nodes;         // Git path -> node.
  std::map<std::string, std::string> full_names;  // Git path -> full name of a hashed entry.

  void fail(const std::string& message) const { throw std::runtime_error(message); }

  static std::string parent(const std::string& path) {
    const std::size_t slash = path.rfind('/');
    return slash == std::string::npos ? "" : path.substr(0, slash);
  }
  static std::string base(const std::string& path) {
    const std::size_t slash = path.rfind('/');
    return slash == std::string::npos ? path : path.substr(slash + 1);
  }
  static bool is_bucket(const std::string& name) {
    return name.starts_with('~') && !(name.size() == 66 && name[1] == 'h');
  }

  void parse_meta(const std::string& directory, const std::string& text) {
    for (const std::string& line : lines(text)) {
      std::istringstream fields(line);
      std::string name;
      std::string created;
      std::string permissions;
      std::string attribute;
      fields >> name >> created >> permissions;
      const std::string prefix = directory.empty() ? "" : directory + "/";
      const std::string path = name == "." ? directory : prefix + name;
      ImageNode& node = nodes[path];
      const std::size_t dot = created.find('.');
      node.created = {std::stoull(created.substr(0, dot)), std::stoull(created.substr(dot + 1))};
      node.permissions = permissions;
      node.seen = true;
      if (name != "." && !blobs.contains(path))
        fail(".meta lists " + path + ", which is not a file");
      while (fields >> attribute) {
        if (attribute.starts_with("name=")) full_names[path] = attribute.substr(5);
      }
    }
  }

  std::string xenstore_path(const std::string& git_path) {
    if (git_path.empty()) return "";
    const std::string parent_path = xenstore_path(parent(git_path));
    const std::string name = base(git_path);
    if (is_bucket(name)) return parent_path;
    const auto full = full_names.find(git_path);
    if (name.starts_with("~h") && full == full_names.end()) fail("no full name for " + git_path);
    return parent_path + "/" + (full == full_names.end() ? name : full->second);
  }
};

std::string describe(const std::string& value, const std::string& permissions,
                     const std::string& children) {
  return protocol::escaped(value) + " | " + permissions + " | " + children;
}

std::string permissions_of(const store::Node& node) {
  return store::format_permissions(node.perms()->entries());
}

}  // namespace

TreeImage image_of(const store::Tree& tree) {
  TreeImage image;
  tree.walk([&](std::string_view path, const store::Node& node) {
    std::string children;
    for (store::NodeCursor child(node); child; child.next()) {
      children += std::string(child->name()) + ' ';
    }
    image[std::string(path)] = describe(std::string(node.value()), permissions_of(node), children);
    return true;
  });
  for (const char* special : {"@introduceDomain", "@releaseDomain"}) {
    image[special] = permissions_of(*tree.find(special));
  }
  return image;
}

TreeImage image_of_commit(const std::string& repository, const std::string& commit) {
  Decoder decoder;
  TreeImage image;
  for (auto& [path, escaped, text] : files_of_commit(repository, commit)) {
    if (path == ".special/stale" || path.starts_with(".special/watch")) continue;
    if (path.starts_with(".special/domains/")) continue;  // Domain records, not nodes.
    if (!text.ends_with('\n')) decoder.fail(path + " does not end with a newline");
    if (Decoder::base(path) != ".meta") text.pop_back();
    decoder.blobs[path] = escaped ? protocol::unescape(text).value() : text;
  }
  for (const auto& [path, text] : decoder.blobs) {
    if (Decoder::base(path) == ".meta") decoder.parse_meta(Decoder::parent(path), text);
  }
  for (const auto& [path, text] : decoder.blobs) {
    const std::string name = Decoder::base(path);
    if (Decoder::parent(path) == ".special") {
      image["@" + name] = text;
    } else if (name == ".value") {
      decoder.nodes[Decoder::parent(path)].value = text;
    } else if (name != ".meta") {
      if (!decoder.nodes[path].seen) decoder.fail("no .meta line for " + path);
      decoder.nodes[path].value = text;
    }
  }
  std::map<std::string,
           std::vector<std::pair<std::pair<std::uint64_t, std::uint64_t>, std::string>>>
      children;
  std::map<std::string, const ImageNode*> by_path;
  for (const auto& [git_path, node] : decoder.nodes) {
    if (!node.seen) decoder.fail("no metadata for " + git_path);
    const std::string path = decoder.xenstore_path(git_path);
    by_path[path] = &node;
    if (path.empty()) continue;
    const std::size_t slash = path.rfind('/');
    children[path.substr(0, slash)].emplace_back(node.created, path.substr(slash + 1));
  }
  for (const auto& [path, node] : by_path) {
    auto& entries = children[path];
    std::ranges::sort(entries);
    std::string names;
    for (const auto& [created, name] : entries) names += name + ' ';
    image[path.empty() ? "/" : path] = describe(node->value, node->permissions, names);
  }
  return image;
}

}  // namespace vxs::history_test
