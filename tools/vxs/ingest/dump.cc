#include "tools/vxs/ingest/dump.hh"

#include <algorithm>
#include <array>
#include <optional>
#include <unordered_set>
#include <utility>
#include <vector>

#include "protocol/path.hh"
#include "store/base/error_text.hh"
#include "store/base/numbers.hh"
#include "store/base/plural.hh"
#include "store/base/text.hh"
#include "store/xen/paths.hh"
#include "store/xen/place.hh"

namespace vxs::ingest {
namespace {

constexpr std::string_view kPathCharacters =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_@/";

struct DumpEntry {
  Line line;
  std::size_t indent = 0;
  bool starts_listing = false;
  bool is_masked = false;   // The value has been replaced by a remark without quotes.
  bool is_joined = false;   // The line seems to hold several entries.
  std::string name, value;  // With -f, the name is a path.
  std::vector<protocol::PermEntry> perms;  // Empty if unknown.
  std::string tail;  // The text after the value, if that is not a complete list of permissions.

  [[nodiscard]] bool is_path() const { return name.find('/') != std::string::npos; }
};

/// Reverses the escapes of xenstore-ls, and drops the backslash of its truncation mark.
std::string unescape_listed(std::string_view text) {
  constexpr std::string_view kLetters = "ntr\\";
  constexpr std::string_view kBytes = "\n\t\r\\";
  const bool is_truncated = text.ends_with("\\...");
  if (is_truncated) text.remove_suffix(4);
  std::string out;
  for (std::size_t at = text.find('\\'); at != std::string_view::npos; at = text.find('\\')) {
    out += text.substr(0, at);
    text.remove_prefix(at + 1);
    const std::size_t letter = text.empty() ? std::string_view::npos : kLetters.find(text.front());
    const auto byte = text.starts_with('x') ? parse_integer<std::uint8_t>(text.substr(1, 2), 16)
                                            : parse_integer<std::uint8_t>(text.substr(0, 3), 8);
    if (letter != std::string_view::npos) {
      out += kBytes[letter];
      text.remove_prefix(1);
    } else if (byte && text.size() >= 3) {
      out += static_cast<char>(*byte);
      text.remove_prefix(3);
    } else {
      out += '\\';
    }
  }
  return out.append(text).append(is_truncated ? "..." : "");
}

/// Parses " . . .  (n0,r5)". Returns an empty list for anything else.
std::vector<protocol::PermEntry> parse_permission_column(std::string_view text) {
  text.remove_prefix(std::min(text.find_first_not_of(" .\t"), text.size()));
  const std::size_t end = text.find(')');
  if (!text.starts_with('(') || end == std::string_view::npos) return {};
  std::string list(text.substr(1, end - 1));
  std::erase(list, ' ');  // The list may have been wrapped.
  std::ranges::replace(list, ',', '\0');
  return protocol::parse_perm_entries(list + '\0').value_or(std::vector<protocol::PermEntry>());
}

std::optional<DumpEntry> parse_dump_entry(std::string_view line) {
  if (line.size() > kMaxRecordBytes || has_control_characters(line)) return std::nullopt;
  std::string_view text = line;
  DumpEntry entry;
  entry.indent = std::min(text.find_first_not_of(" \t"), text.size());
  text.remove_prefix(entry.indent);
  entry.name = text.substr(0, text.find_first_not_of(kPathCharacters));
  text.remove_prefix(entry.name.size());
  // "-/" starts a line that a diff removes.
  if (entry.name.empty() || entry.name.starts_with("-/") || !consume_prefix(text, " = "))
    return std::nullopt;
  if (text.starts_with('<') || text.starts_with("**") || is_elision(text)) {
    entry.is_masked = true;
    entry.value = "<masked>";
    return entry;
  }
  if (!consume_prefix(text, "\"")) return std::nullopt;
  // A mail program has joined several indented lines. A guest's value can look the same, so the
  // entry keeps its place: after a break, the guest could choose where the next nodes belong.
  entry.is_joined =
      !entry.is_path() && text.find(" =", text.find("\"  ")) != std::string_view::npos;
  if (entry.is_joined) return entry;
  // Quotes inside the value are not escaped.
  const std::size_t end = text.rfind('"');
  if (end == std::string_view::npos) return std::nullopt;
  const std::string_view tail = text.substr(end + 1);
  if (!tail.empty() && tail.front() != ' ' && tail.front() != '\t') return std::nullopt;
  entry.value = unescape_listed(text.substr(0, end));
  entry.perms = parse_permission_column(tail);
  if (entry.perms.empty()) entry.tail = tail;
  return entry;
}

/// Returns true if `line` is the beginning of an entry that was wrapped or truncated.
bool starts_entry(std::string_view line) {
  line = trim(line);
  const std::size_t end = std::min(line.find_first_not_of(kPathCharacters), line.size());
  const std::string_view rest = line.substr(end);
  return end != 0 &&
         (rest.starts_with(" = \"") || rest == " =" || (rest.empty() && line.starts_with('/')));
}

Continues continues_entry(std::string_view record, std::string_view line) {
  const auto entry = parse_dump_entry(record);
  if (starts_entry(line)) {
    // If both have a value, the end of the record was cut off and not wrapped.
    const auto has_value = [](std::string_view text) {
      return text.find(" = \"") != std::string_view::npos;
    };
    return entry || (has_value(record) && has_value(line)) ? Continues::kNever : Continues::kIfCut;
  }
  if (!entry) return Continues::kAlways;
  if (!entry->perms.empty()) return Continues::kNever;
  const bool ends_permissions = !parse_permission_column(line).empty() ||
                                !parse_permission_column(entry->tail + std::string(line)).empty();
  return ends_permissions ? Continues::kAlways : Continues::kAtEdge;
}

/// Returns the path in a command line such as "# xenstore-ls -p /vm". Returns "" if the command has
/// none or its output was filtered, and nullopt if `line` is not such a command line.
std::optional<std::string> listed_path(std::string_view line) {
  auto parts = split_once(line, "xenstore-ls");
  if (!parts) parts = split_once(line, "xenstore ls");
  if (!parts || line.size() > kMaxRecordBytes) return std::nullopt;
  if (is_filter_command(parts->second) || parts->second.find("tail") != std::string_view::npos)
    return "";
  const bool is_command = is_decoration(line);
  const std::string_view arguments =
      parts->second.substr(0, parts->second.find_first_of("|>;`\"'"));
  for (std::string_view word : split_words(arguments)) {
    if (word.starts_with('-')) continue;
    if (word.size() > 1 && word.ends_with('/')) word.remove_suffix(1);
    return (is_command || word.starts_with('/')) && absolute_path(word, 0) ? std::string(word) : "";
  }
  return "";
}

/// Calls `visit` with the path of each entry, relative to the listed path and with a leading slash,
/// until it returns false.
template <typename Visit>
void for_each_relative_path(const std::vector<DumpEntry>& entries, Visit visit) {
  std::string path;
  std::vector<std::size_t> parent_sizes{0};  // for each level
  for (const DumpEntry& entry : entries) {
    parent_sizes.resize(entry.is_path() ? 1 : entry.indent - entries.front().indent + 1);
    path.resize(parent_sizes.back());
    // Everything below a path that is too long is invalid as well.
    if (path.size() <= protocol::kPrivilegedPathLimit) path.append("/").append(entry.name);
    parent_sizes.push_back(path.size());
    if (!visit(entry, std::string_view(path))) return;
  }
}

/// Returns the absolute path of the directory that contains this node, if its value reveals that.
/// The backend's own domain is not revealed, and is taken to be dom0.
std::optional<std::string> directory_named_by(std::string_view name, const std::string& value) {
  if (name == "domid") {
    const auto domid = parse_integer<DomId>(value);
    return domid ? std::optional(xen::domain_path(*domid)) : std::nullopt;
  }
  const xen::Place other = xen::parse(value);
  if (!other.domid || !other.key.empty()) return std::nullopt;
  if (name == "frontend" && other.side == xen::Side::kFrontend) {
    return xen::backend_path(0, other.device_class, *other.domid, other.device);
  }
  if (name != "backend" || other.side != xen::Side::kBackend) return std::nullopt;
  return xen::frontend_path(*other.domid, other.device_class, other.device);
}

/// Infers the path that was listed. Returns "" for the root.
std::optional<std::string> infer_listed_path(const std::vector<DumpEntry>& entries) {
  std::optional<std::string> found;
  bool is_conclusive = false;
  std::string frontend_directory, backend_directory;
  for_each_relative_path(entries, [&](const DumpEntry& entry, std::string_view path) {
    if (path == xen::kDomainsPath || path == "/tool/xenstored" ||
        (path == xen::kLibxlPath && entry.value.empty())) {
      found = "";
      is_conclusive = true;
      return false;
    }
    const std::string_view name = protocol::base_name(path);
    const std::string_view directory = path.substr(0, path.rfind('/'));
    const auto absolute = directory_named_by(name, entry.value);
    if (!absolute) return true;
    // libxl's copy of a device, below /libxl/N, names both ends.
    if (name == "frontend") backend_directory = directory;
    if (name == "backend") frontend_directory = directory;
    if (name != "domid" && backend_directory == frontend_directory && !directory.empty()) {
      found.reset();
      return false;
    }
    if (!absolute->ends_with(directory)) return true;
    // A domid is the best evidence, because it does not assume that backends are in dom0.
    is_conclusive = name == "domid";
    if (!found || is_conclusive) found = absolute->substr(0, absolute->size() - directory.size());
    return !is_conclusive;
  });
  return found;
}

/// Returns true if a path occurs twice, because the lines that named its parents were removed.
bool has_repeated_path(const std::vector<DumpEntry>& entries) {
  std::unordered_set<std::size_t> hashes;
  for_each_relative_path(entries, [&](const DumpEntry& /*entry*/, std::string_view path) {
    return hashes.insert(std::hash<std::string_view>()(path)).second;
  });
  return hashes.size() != entries.size();
}

/// Returns true for the nodes that people mask and whose values decide no diagnosis.
bool is_private_detail(std::string_view path) {
  constexpr std::array<std::string_view, 8> kParts{
      "data/", "/attr/", xen::kVmPrefix, "/mac", "/ip", "uuid", "pass", "/bios-strings/"};
  return std::ranges::any_of(
      kParts, [&](std::string_view part) { return path.find(part) != std::string_view::npos; });
}

class DumpParser {
 public:
  DumpParser(std::span<const Input> inputs, const std::string& root, WorkingTree& state,
             Warnings& warnings)
      : lines_(inputs), default_root_(root), state_(state), warnings_(warnings) {}

  store::HistorySource run() {
    while (!is_stopped_) {
      const auto line = lines_.next();
      if (!line) break;
      if (line->number == 1) start_listing("");
      if (auto entry = parse_dump_entry(line->text)) {
        entry->line = *line;
        add(*std::move(entry));
      } else {
        skip(*line);
      }
    }
    end_group();
    const bool is_whole_tree = starts_at_top_ && has_local_ && has_dom0_;
    // A dump has no end mark, but the daemons list /vm after the domains.
    if (is_whole_tree && !is_damaged_ && !has_passed_domains_) {
      warn_of_damage(last_line_, "the dump may be truncated, because /vm does not follow /local");
    }
    if (is_damaged_) warnings_.note(store::Caveat::kSkipped);
    return {.kind = store::HistorySource::Kind::kDump,
            .is_partial = is_damaged_ || !is_whole_tree,
            .has_permissions = has_permissions_};
  }

 private:
  static constexpr std::string_view kTooLarge =
      "skipped the rest of the dump, because it has exceeded 256 MiB";

  /// What separates an entry from the previous one, in order of severity.
  enum class Break : std::uint8_t { kNone, kDamage, kOmission, kListing };

  void start_listing(std::string path) {
    end_group();
    command_root_ = std::move(path);
    is_filtered_ = is_space_stuffed_ = false;
    break_ = Break::kListing;
    unrecognised_count_ = 0;
  }

  void skip(const Line& line) {
    if (auto path = listed_path(line.text)) {
      start_listing(*std::move(path));
      is_filtered_ = is_filter_command(line.text);
    } else if (trim(line.text).empty()) {
      // A single empty line may separate two excerpts, unless every line is followed by one.
      if (is_single_spaced_) break_ = std::max(break_, Break::kDamage);
    } else if (is_decoration(line.text)) {
      if (break_ != Break::kListing) start_listing("");
      is_filtered_ = is_filtered_ || is_filter_command(line.text);
    } else if (break_ == Break::kListing) {
      // Text before a listing is part of the report.
    } else if (unrecognised_count_ == 0 &&
               (is_elision(line.text) || starts_entry(line.text) ||
                has_control_characters(line.text) ||
                (line.is_unterminated && line.number == last_number_ + 1))) {
      const bool is_omission = is_elision(line.text);
      warn_of_damage(line, is_omission ? "lines were omitted" : "skipped an incomplete line");
      break_ = std::max(break_, is_omission ? Break::kOmission : Break::kDamage);
    } else {
      // This is reported only if more entries follow.
      if (unrecognised_count_++ == 0) unrecognised_ = line;
      break_ = std::max(break_, unrecognised_count_ == 1 ? Break::kDamage : Break::kOmission);
    }
  }

  void warn_of_damage(const Line& line, std::string_view message) {
    warnings_.add(line, message);
    is_damaged_ = true;
  }

  void add(DumpEntry entry) {
    if (const auto count = std::exchange(unrecognised_count_, 0); count != 0) {
      warn_of_damage(unrecognised_, "skipped " + plural(count, "unrecognised line"));
    }
    is_single_spaced_ = break_ == Break::kListing
                            ? false
                            : is_single_spaced_ || entry.line.number == last_number_ + 1;
    last_number_ = entry.line.number;
    Break separator = std::exchange(break_, Break::kNone);
    entry.starts_listing = separator != Break::kNone;
    if (is_filtered_) is_damaged_ = true;
    if (entry.name.starts_with('/')) {
      end_group();
      previous_path_.reset();
      return insert(entry, entry.name);
    }
    // Mail in format=flowed adds a space to each line that starts with one.
    is_space_stuffed_ |= !is_filtered_ && separator == Break::kNone && group_.size() == 1 &&
                         group_.back().indent == 0 && entry.indent == 2;
    if (is_space_stuffed_ && entry.indent > 1) --entry.indent;
    if (!group_.empty() && separator == Break::kNone) {
      const DumpEntry& last = group_.back();
      if (entry.is_path() != last.is_path() ||
          (entry.name == group_.front().name && entry.indent == group_.front().indent) ||
          (!entry.is_path() && entry.indent > last.indent + 1) ||
          entry.line.quote_size() != last.line.quote_size()) {
        separator = Break::kOmission;
      }
    }
    if (separator != Break::kNone ||
        (!group_.empty() && !entry.is_path() && entry.indent < group_.front().indent)) {
      end_group();
    }
    if (group_.empty()) group_break_ = separator;
    group_bytes_ += 2 * sizeof entry + entry.name.size() + entry.value.size() + entry.tail.size() +
                    entry.perms.size() * sizeof(protocol::PermEntry);
    const Line line = entry.line;
    group_.push_back(std::move(entry));
    if (group_bytes_ <= WorkingTree::kMaxBytes) return;
    end_group();
    stop(line, kTooLarge);
  }

  void stop(const Line& line, std::string_view warning) {
    if (std::exchange(is_stopped_, true)) return;
    warn_of_damage(line, warning);
  }

  /// Returns the parent of the group's first entry if the group continues the previous one.
  [[nodiscard]] std::optional<std::string> continued_path() const {
    const DumpEntry& first = group_.front();
    if (!previous_path_ || first.is_path() || first.indent > previous_indent_ + 1) {
      return std::nullopt;
    }
    std::string_view path = *previous_path_;
    for (std::size_t level = first.indent; level <= previous_indent_; ++level) {
      if (path.empty()) return std::nullopt;
      path = path.substr(0, path.rfind('/'));
    }
    return std::string(path);
  }

  /// Returns the path below which the group belongs, with "" for the root.
  [[nodiscard]] std::optional<std::string> group_root() {
    const auto as_prefix = [](const std::string& path) { return path == "/" ? "" : path; };
    const auto assume = [&](const std::string& path) {
      if (path.starts_with(xen::kDom0Path)) warnings_.note(store::Caveat::kAssumedDom0);
      return path;
    };
    const auto inferred = infer_listed_path(group_);
    if (group_.front().is_path()) {  // `xenstore-ls -f` with a relative path
      return default_root_.empty() ? assume(inferred.value_or(xen::domain_path(0)))
                                   : as_prefix(default_root_);
    }
    if (has_repeated_path(group_)) return std::nullopt;
    if (group_break_ == Break::kListing) {
      if (command_root_.starts_with('/')) return as_prefix(command_root_);
      if (!default_root_.empty()) return as_prefix(default_root_);
      // The command may have run in a guest.
      if (!command_root_.empty() && !(inferred && inferred->ends_with(command_root_))) {
        return assume(xen::domain_path(0, command_root_));
      }
    }
    auto continued = group_break_ <= Break::kDamage ? continued_path() : std::nullopt;
    if (!inferred || (continued && (group_break_ == Break::kNone || continued == inferred)))
      return continued;
    return assume(*inferred);
  }

  void end_group() {
    if (group_.empty()) return;
    const auto root = group_root();
    previous_path_.reset();
    if (root) {
      for_each_relative_path(group_, [&](const DumpEntry& entry, std::string_view path) {
        previous_path_ = *root + std::string(path);
        previous_indent_ = entry.indent;
        insert(entry, *previous_path_);
        return !is_stopped_;
      });
    } else {
      warnings_.add(
          group_.front().line,
          hinted("skipped " + plural(group_.size(), "indented node") + " whose location is unknown",
                 group_break_ == Break::kListing ? "use --root" : ""));
      // Text that is not near a listing, such as a VM's configuration, may just look like one.
      if (group_break_ != Break::kListing) is_damaged_ = true;
      warnings_.note(store::Caveat::kSkipped);
    }
    group_.clear();
    group_bytes_ = 0;
  }

  /// Collects the evidence that the dump is complete, and its caveats.
  void note_coverage(const DumpEntry& entry, const std::string& path) {
    if (last_line_.input == nullptr) {
      starts_at_top_ = path.rfind('/') == 0;
    } else if (entry.starts_listing) {
      warnings_.note(store::Caveat::kMerged);
    }
    last_line_ = entry.line;
    has_local_ = has_local_ || path == xen::kLocalPath;
    has_dom0_ = has_dom0_ || path == xen::kDom0Path;
    // Other nodes outside /local have paths as their values, so `grep local` would keep them.
    const bool is_landmark =
        path.rfind('/') == 0 || (path.starts_with(xen::kVmPrefix) && path.ends_with("/name"));
    has_passed_domains_ |= has_dom0_ && is_landmark;
    has_permissions_ = has_permissions_ || !entry.perms.empty();
    if (entry.is_masked) warnings_.note(store::Caveat::kMasked);
  }

  void insert(const DumpEntry& entry, const std::string& path) {
    if (is_stopped_) return;
    if (entry.is_joined) return warn_of_damage(entry.line, "skipped a line with several nodes");
    if (!path_hashes_.insert(std::hash<std::string>()(path)).second) {
      return stop(entry.line, hinted("skipped the rest of the input, because this node is repeated",
                                     "ingest each dump separately"));
    }
    note_coverage(entry, path);
    if (path.starts_with("/@")) return;  // oxenstored lists the special nodes.
    if (!absolute_path(path, 0)) return warn_of_damage(entry.line, "skipped an invalid path");
    if (entry.is_masked && !is_private_detail(path)) {
      return warn_of_damage(entry.line, "skipped a node whose value is masked");
    }
    if (!add_listed_node(state_, path, entry.value, entry.perms))
      warn_of_damage(entry.line, "skipped an invalid node");
    if (state_.bytes() > WorkingTree::kMaxBytes) stop(entry.line, kTooLarge);
  }

  LineReader lines_;
  const std::string& default_root_;
  WorkingTree& state_;
  Warnings& warnings_;

  std::string command_root_;
  Break break_ = Break::kListing;
  std::size_t last_number_ = 0;
  bool is_single_spaced_ = false, is_space_stuffed_ = false, is_filtered_ = false;
  Line unrecognised_;
  std::uint64_t unrecognised_count_ = 0;

  /// Consecutive entries with relative names, none of them less indented than the first.
  std::vector<DumpEntry> group_;
  std::size_t group_bytes_ = 0;
  Break group_break_ = Break::kListing;
  std::optional<std::string> previous_path_;  // The last entry of the previous group.
  std::size_t previous_indent_ = 0;

  Line last_line_;
  std::unordered_set<std::size_t> path_hashes_;  // Of the entries so far.
  bool is_damaged_ = false;
  bool has_local_ = false, has_dom0_ = false, has_permissions_ = false;
  bool starts_at_top_ = false, has_passed_domains_ = false, is_stopped_ = false;
};

}  // namespace

bool is_dump_line(std::string_view line) {
  const auto entry = parse_dump_entry(line);
  return entry && !entry->is_masked && !entry->is_joined;
}

LineSyntax dump_syntax() { return {.starts_record = starts_entry, .continues = continues_entry}; }

bool add_listed_node(WorkingTree& state, const std::string& path, std::string_view value,
                     std::span<const protocol::PermEntry> entries) {
  const store::Tree::Lookup found = state.tree.lookup(path);
  std::vector<store::Change> run;
  store::PermRef perms = state.unknown;
  if (found.node != nullptr) {
    perms = found.node->perms();
  } else {
    for (std::size_t end = found.ancestor_length; end < path.size() || run.empty();) {
      end = std::min(path.find('/', end + 1), path.size());
      run.push_back({.kind = store::ChangeKind::kCreate,
                     .path = std::string_view(path).substr(0, end),
                     .value = {},
                     .perms = state.unknown});
    }
  }
  if (!entries.empty()) perms = state.perms.intern(entries);
  constexpr Seq kSeq = 1;
  return (run.empty() || state.tree.apply_run(run, kSeq)) &&
         state.tree.apply({.path = path, .value = value, .perms = {}}, kSeq) &&
         state.tree.apply(
             {.kind = store::ChangeKind::kSetPerms, .path = path, .value = {}, .perms = perms},
             kSeq);
}

store::HistorySource parse_dump(std::span<const Input> inputs, const std::string& root,
                                WorkingTree& state, Warnings& warnings) {
  return DumpParser(inputs, root, state, warnings).run();
}

}  // namespace vxs::ingest
