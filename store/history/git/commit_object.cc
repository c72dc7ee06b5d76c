#include "store/history/git/commit_object.hh"
#include "store/base/numbers.hh"

#include <algorithm>

namespace vxs::store {
namespace {

constexpr std::string_view kLatestHeader = "latest ";

void append_signature(std::string& out, std::string_view role, std::string_view identity,
                      std::int64_t time) {
  out += role;
  out += identity;
  out += ' ';
  out += std::to_string(time);
  out += " +0000\n";
}

/// A forged date must not overflow when it is converted to microseconds and added to another.
std::int64_t clamp_commit_date(std::int64_t seconds) {
  return std::clamp<std::int64_t>(seconds, 0, std::int64_t{1} << 39);
}

/// Extracts the timestamp from "author name <mail> 1700000000 +0000".
std::int64_t parse_signature_time(std::string_view line) {
  const std::size_t mail = line.rfind("> ");
  if (mail == std::string_view::npos) return 0;
  line.remove_prefix(mail + 2);
  return clamp_commit_date(consume_integer<std::int64_t>(line).value_or(0));
}

/// Extracts the host from "committer name <mail@host> 1700000000 +0000".
std::string_view parse_signature_host(std::string_view line) {
  const std::string_view mail = line.substr(0, line.rfind("> "));
  return mail.substr(std::min(mail.rfind('@'), mail.size() - 1) + 1);
}

}  // namespace

void append_commit(std::string& out, const CommitFields& commit) {
  out += "tree ";
  commit.tree.append_hex(out);
  for (const ObjectId& parent : commit.parents) {
    out += "\nparent ";
    parent.append_hex(out);
  }
  out += '\n';
  append_signature(out, "author ", commit.author, commit.author_time);
  append_signature(out, "committer ", commit.committer, commit.committer_time);
  if (commit.latest_time > commit.committer_time)
    out.append(kLatestHeader).append(std::to_string(commit.latest_time)).push_back('\n');
  out += '\n';
  out += commit.message;
}

std::optional<ParsedCommit> parse_commit(std::string_view text) {
  ParsedCommit commit;
  bool has_tree = false;
  while (!text.starts_with('\n')) {
    const std::size_t end = text.find('\n');
    if (end == std::string_view::npos) return std::nullopt;
    const std::string_view line = text.substr(0, end);
    text.remove_prefix(end + 1);
    const bool is_tree = line.starts_with("tree ");
    if (is_tree || line.starts_with("parent ")) {
      const auto id = ObjectId::from_hex(line.substr(line.find(' ') + 1));
      if (!id) return std::nullopt;
      (is_tree ? commit.tree : commit.parents.emplace_back()) = *id;
      has_tree |= is_tree;
    } else if (line.starts_with("author ")) {
      commit.author_time = parse_signature_time(line);
      constexpr std::size_t kPrefixLength = 7;
      // If there is no "> ", `end` is npos and the author is the rest of the line.
      const std::size_t end = std::max(line.rfind("> "), kPrefixLength - 1);
      commit.author = line.substr(kPrefixLength, end + 1 - kPrefixLength);
    } else if (line.starts_with("committer ")) {
      commit.latest_time = commit.committer_time = parse_signature_time(line);
      commit.host = parse_signature_host(line);
    } else if (line.starts_with(kLatestHeader)) {
      if (const auto date = parse_integer<std::int64_t>(line.substr(kLatestHeader.size())))
        commit.latest_time = clamp_commit_date(*date);
    }
  }
  if (!has_tree) return std::nullopt;
  commit.message = text.substr(1);
  return commit;
}

}  // namespace vxs::store
