// `vxs log`: lists the changes in the history, optionally following new ones.
#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "protocol/path_glob.hh"
#include "store/base/numbers.hh"
#include "store/base/result.hh"
#include "store/history/reader/change_log.hh"
#include "store/history/reader/revision_lookup.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/commands/log_matcher.hh"
#include "tools/vxs/commits/entry.hh"
#include "tools/vxs/commits/terminal_log.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/expired.hh"
#include "tools/vxs/context/history_sync.hh"
#include "tools/vxs/context/since.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

struct LogOptions {
  std::vector<std::string> paths;  ///< the FILTER operands; empty selects all changes
  LogMatcher::Criteria match;
  bool patch = false, follow = false, commits = false;
  std::string since, until;
  std::string domain;       ///< select changes made by this VM
  std::uint64_t limit = 0;  ///< 0: no limit
  bool reverse = false, oneline = false;
};

/// Number of past entries that --follow prints if no limit or start is given, as in tail(1).
constexpr std::uint64_t kFollowBacklog = 10;

class LogPrinter {
 public:
  LogPrinter(Context& context, const LogOptions& options, const reader::Repository& repository,
             const reader::LogFilter& filter, const LogMatcher& matcher)
      : context_(context),
        options_(options),
        repository_(repository),
        filter_(filter),
        matcher_(matcher),
        terminal_(context.out, repository, options.commits),
        labels_(repository) {}

  int list() {
    const auto head = repository_.main_head();
    if (!head) return report(context_, head.error());
    const auto printed = options_.reverse ? print_oldest_first(*head, filter_, options_.limit)
                                          : print_newest_first(*head);
    if (!printed) return report(context_, printed.error());
    if (error_) return report(context_, *error_);
    if (*printed == 0) return report_no_matches();
    const auto noted = note_expired(context_, repository_, searched_);
    return noted ? kExitOk : report(context_, noted.error());
  }

  int follow() {
    const bool bounded = options_.limit != 0 || filter_.since_us || filter_.after_seq != 0;
    std::uint64_t limit = bounded ? options_.limit : kFollowBacklog;
    reader::LogFilter filter = filter_;
    store::ObjectId last_head;
    HistoryWatcher watcher(repository_.path());
    while (should_continue()) {
      const auto head = repository_.refresh().and_then([&] { return repository_.main_head(); });
      if (!head && head.error().kind != Error::Kind::kNotFound) {
        return report(context_, head.error());
      }
      if (head && *head != last_head) {
        if (!catch_up(*head, filter, limit)) return report(context_, *error_);
        last_head = *head;
        limit = 0;
      }
      if (should_continue()) watcher.wait();
    }
    return kExitOk;
  }

 private:
  [[nodiscard]] bool should_continue() const { return context_.out.is_open() && !error_; }

  /// Visits the entries that satisfy both `filter` and the matcher.
  Result<void> walk(const store::ObjectId& head, const reader::LogFilter& filter,
                    const std::function<bool(const reader::LogEntry&)>& visit) {
    Result<bool> matches;
    searched_ = filter.range();
    const auto result = reader::walk_log(repository_, head, filter, [&](const auto& entry) {
      matches = matcher_.matches(entry.commit);
      if (!matches) return false;
      const bool continues = *matches ? visit(entry) : context_.out.is_open();
      if (!continues) searched_.after_seq = entry.commit.message.newest_seq();
      return continues;
    });
    if (result && !matches) return tl::make_unexpected(matches.error());
    return result;
  }

  /// Returns the number of entries printed.
  Result<std::uint64_t> print_newest_first(const store::ObjectId& head) {
    std::uint64_t printed = 0;
    const auto result = walk(head, filter_, [&](const auto& entry) {
      print(entry);
      ++printed;
      return should_continue() && (options_.limit == 0 || printed < options_.limit);
    });
    return result.map([&] { return printed; });
  }

  /// Prints the newest `limit` entries (0: all) in chronological order and returns their number.
  Result<std::uint64_t> print_oldest_first(const store::ObjectId& head,
                                           const reader::LogFilter& filter, std::uint64_t limit) {
    // There may be millions of matches, so store only the IDs of ordinary commits and read them
    // again for printing.
    struct Match {
      store::ObjectId id, merge;
      /// Set for a record of a squashed or aggregate commit.
      std::unique_ptr<reader::HistoryCommit> record;
    };
    std::vector<Match> matches;
    const auto result = walk(head, filter, [&](const reader::LogEntry& entry) {
      const reader::HistoryCommit& commit = entry.commit;
      matches.push_back(
          {commit.id, entry.merge,
           commit.enclosing_range ? std::make_unique<reader::HistoryCommit>(commit) : nullptr});
      return limit == 0 || matches.size() < limit;
    });
    VXS_TRY(result);
    for (auto it = matches.rbegin(); it != matches.rend() && should_continue(); ++it) {
      auto commit = VXS_TRY(it->record ? Result<reader::HistoryCommit>(*it->record)
                                       : reader::read_commit(repository_, it->id));
      print({std::move(commit), it->merge});
    }
    return matches.size();
  }

  /// Prints the new entries up to `head`, oldest first, and advances `filter` past them. If `limit`
  /// is not 0, only the last `limit` entries are printed. Returns false on error.
  bool catch_up(const store::ObjectId& head, reader::LogFilter& filter, std::uint64_t limit) {
    const auto printed = print_oldest_first(head, filter, limit);
    const auto newest = reader::read_commit_head(repository_, head);
    if (!printed || !newest) {
      error_ = printed ? newest.error() : printed.error();
      return false;
    }
    if (const auto noted = note_expired(context_, repository_, searched_); !noted)
      error_ = noted.error();
    filter.after_seq = newest->seq;
    filter.since_us.reset();
    context_.out.flush();
    return !error_;
  }

  void print(const reader::LogEntry& entry) {
    if (context_.json()) {
      const auto json = entry_json(repository_, entry, labels_, options_.patch);
      if (!json) {
        error_ = json.error();
        return;
      }
      context_.out.write(json_line("commit", *json));
    } else {
      if (options_.oneline) {
        const Seq seq = entry.commit.seq();
        context_.out.write(Colour::kYellow, seq == 0 ? "- " : fmt::format("#{} ", seq));
        write_subject(context_.out, entry.commit, labels_);
        context_.out.write("\n");
      } else if (context_.out.is_terminal()) {
        terminal_.write(entry);
      } else {
        write_entry_line(context_.out, entry.commit, labels_);
        context_.out.write("\n");
      }
      if (options_.patch) print_changes(entry);
    }
    context_.out.end_of_item();
  }

  void print_changes(const reader::LogEntry& entry) {
    // A split commit moves files but changes no node.
    if (entry.commit.seq() == 0 && !entry.commit.is_boundary()) return;
    if (entry.commit.enclosing_range) return write_requests(context_.out, entry.commit);
    const auto result =
        for_each_change(repository_, entry.commit, filter_.path.empty() ? "/" : filter_.path,
                        [&](const reader::NodeChange& change) {
                          write_change(context_.out, change);
                          return context_.out.is_open();
                        });
    if (!result) error_ = result.error();
  }

  int report_no_matches() {
    std::string text = "no matching changes";
    if (!filter_.path.empty()) text += " under " + filter_.path;
    const bool is_bare_word = options_.paths.size() == 1 &&
                              options_.paths.front().find_first_of("/:@") == std::string::npos;
    if (is_bare_word) text += ", and no VM or pin is named '" + options_.paths.front() + "'";
    return report(context_, no_results(repository_, searched_, text));
  }

  Context& context_;
  const LogOptions& options_;
  const reader::Repository& repository_;
  const reader::LogFilter& filter_;
  const LogMatcher& matcher_;
  TerminalLog terminal_;
  reader::VmLabels labels_;
  reader::ChainQuery searched_;  ///< the range that the last walk covered
  std::optional<Error> error_;
};

/// Resolves a glob pattern, which may be relative to a VM's domain path: "web1:device/*/0/state".
Result<ResolvedPath> resolve_glob(const reader::Repository& repository, const store::ObjectId& head,
                                  const std::string& text) {
  const std::size_t colon = text.rfind(':');
  ResolvedPath resolved;
  resolved.path = text;
  if (colon != std::string::npos) {
    auto domain_path = resolve_path(repository, head, text.substr(0, colon + 1));
    if (!domain_path) return domain_path;
    resolved = *std::move(domain_path);
    resolved.path += '/' + text.substr(colon + 1);
  }
  if (protocol::is_path_glob(resolved.path)) return resolved;
  return invalid("invalid pattern '" + text +
                 "': expected /PATH or VM:PATH, where * matches within one path "
                 "component and ** matches any number of components");
}

Result<std::vector<ResolvedPath>> resolve_paths(const reader::Repository& repository,
                                                const std::vector<std::string>& arguments) {
  std::vector<ResolvedPath> resolved_paths;
  if (arguments.empty()) return resolved_paths;
  const auto head = VXS_TRY(repository.main_head());
  for (const std::string& text : arguments) {
    auto resolved =
        VXS_TRY(text.find('*') == std::string::npos ? resolve_path(repository, head, text)
                                                    : resolve_glob(repository, head, text));
    resolved_paths.push_back(std::move(resolved));
  }
  return resolved_paths;
}

/// Sets `option` from an operand, unless an option or another operand has already set it.
Result<void> set_once(std::string& option, const std::string& value, std::string_view description,
                      const std::string& operand) {
  if (value.empty()) return {};
  if (!option.empty()) {
    return invalid(fmt::format("unexpected argument '{}': the {} is already '{}'", operand,
                               description, option));
  }
  option = value;
  return {};
}

/// Whether `text` is a VM name such as "a..b" or "a:b", and is not valid as a range or as VM:PATH.
bool is_punctuated_vm_name(const reader::Repository& repository, const std::string& text) {
  if (text.find_first_of("/@") != std::string::npos) return false;
  if (const auto range = reader::split_range(text)) {
    const auto is_valid = [&](const std::string& end) {
      return end.empty() || reader::parse_revision(repository, end);
    };
    return !(is_valid(range->from) && is_valid(range->to)) && find_vm(repository, text);
  }
  const std::size_t colon = text.rfind(':');
  return colon != std::string::npos && !reader::parse_simple_revision(text) &&
         !find_vm(repository, text.substr(0, colon)) && find_vm(repository, text);
}

/// Applies one operand to `options`. The interpretations are tried in this order: -COUNT; a range;
/// a sequence number; a VM; any other revision; a path. A VM name that is also a revision is an
/// error.
Result<void> apply_operand(const reader::Repository& repository, const std::string& text,
                           LogOptions& options) {
  using Kind = Error::Kind;
  if (text.starts_with('-')) {
    if (const auto count = parse_integer<std::uint64_t>(std::string_view(text).substr(1))) {
      options.limit = *count;
      return {};
    }
  }
  const auto set_end = [&](const std::string& revision) {
    return set_once(options.until, revision, "end of the range", text);
  };
  if (is_punctuated_vm_name(repository, text)) return set_once(options.match.vm, text, "VM", text);
  if (const auto range = reader::split_range(text)) {
    return set_once(options.since, range->from, "start of the range", text).and_then([&] {
      return set_end(range->to);
    });
  }
  const auto simple_revision = reader::parse_simple_revision(text);
  if (simple_revision && simple_revision->kind == reader::Revision::Kind::kSeq)
    return set_end(text);
  // A "^" or "~" after the "@" of VM@REV belongs to the VM argument.
  const bool has_ancestry = text.find_first_of("^~") < text.find('@', 1);
  if (!text.starts_with('/') && !has_ancestry && text.find_first_of(":*") == std::string::npos) {
    const auto vm = find_vm(repository, text);
    const bool is_time = simple_revision && simple_revision->kind == reader::Revision::Kind::kTime;
    if (vm && (is_time || find_revision(repository, text))) {
      return invalid(fmt::format(
          "ambiguous argument '{0}': both a VM and a revision; use '--vm {0}' or '--until {0}'",
          text));
    }
    if (vm) return set_once(options.match.vm, text, "VM", text);
    const bool is_vm_syntax = text.find_first_of("#(") != std::string::npos;
    if (is_vm_syntax || vm.error().kind == Kind::kIo) return tl::make_unexpected(vm.error());
  }
  const auto revision = reader::parse_revision(repository, text);
  if (revision) return set_end(text);
  if (revision.error().kind != Kind::kInvalid ||
      (has_ancestry && text.find_first_of("/:") == std::string::npos)) {
    return tl::make_unexpected(revision.error());
  }
  options.paths.push_back(text);
  return {};
}

int run(Context& context, const LogOptions& raw_options) {
  if (const auto valid = check_op(raw_options.match.op); !valid)
    return report(context, valid.error());
  const auto repository = open_history(context);
  if (!repository) return report(context, repository.error());
  LogOptions options = raw_options;
  options.paths.clear();
  for (const std::string& operand : raw_options.paths) {
    const auto applied = apply_operand(*repository, operand, options);
    if (!applied) return report(context, applied.error());
  }
  reader::LogFilter filter;
  if (const auto result = set_range(*repository, options.since, options.until, filter); !result) {
    return report(context, result.error());
  }
  if (!options.domain.empty()) {
    const auto vm = find_vm(*repository, options.domain);
    if (!vm) return report(context, vm.error());
    filter.domain = vm->domid;
    restrict_range(filter, vm->from_seq, vm->to_seq);
  }
  auto resolved_paths = resolve_paths(*repository, options.paths);
  if (!resolved_paths) return report(context, resolved_paths.error());
  if (resolved_paths->size() == 1 && resolved_paths->front().path.find('*') == std::string::npos) {
    // Changes to a single path can be found by comparing trees, without parsing every commit.
    filter.path = resolved_paths->front().path;
    restrict_range(filter, resolved_paths->front().vm.from_seq, resolved_paths->front().vm.to_seq);
    if (options.match.op.empty() && options.match.value.empty()) resolved_paths->clear();
  }
  const auto matcher = LogMatcher::create(*repository, options.match, *std::move(resolved_paths));
  if (!matcher) return report(context, matcher.error());
  filter.key_filters = matcher->index_predicates();
  if (matcher->selected_vm())
    restrict_range(filter, matcher->selected_vm()->from_seq, matcher->selected_vm()->to_seq);
  LogPrinter printer(context, options, *repository, filter, *matcher);
  return options.follow ? printer.follow() : printer.list();
}

}  // namespace

Command log_command() {
  Command command(
      "log",
      "List changes, newest first\n\n"
      "On a terminal, the columns are the time, sequence number, author, VM and change. In a pipe "
      "or file, they are the sequence number, full time, commit ID and subject.\n\n"
      "A guest's write that changes nothing is recorded only in a transaction or below device/, "
      "control/ or error/. 'vxs top' still counts it as a request.");
  LogOptions& options = command.runs<LogOptions>(run);
  command.add("FILTER", &options.paths,
              "Select a PATH, glob, VM, range (A..B) or last REV to show. A number is a REV; "
              "write dom7 for a domain. A PATH includes its descendants, but a glob does not: "
              "* matches within one component and ** any number of components");
  command.add("-p,--patch", &options.patch, "Show the changed values and permissions");
  command.add("--since", &options.since, "Show changes after this revision or time").takes("REV");
  command.add("--until", &options.until, "Show changes up to this revision or time").takes("REV");
  command
      .add("--by,--author", &options.match.by,
           "Show changes made by this command, process or VM (alias: --author)")
      .takes("COMMAND|PID|VM");
  command.add("--domain", &options.domain, "Show changes made by this domain").takes("VM");
  command.add("--vm", &options.match.vm, "Show this VM's nodes, devices and domain events")
      .takes("VM");
  command
      .add("--op", &options.match.op,
           "Show one operation (create, write, rm, perms), domain event (introduced, "
           "shutdown, resumed, uuid-changed, released, refused) or internal commit type "
           "(snapshot, gap, split)")
      .takes("OP");
  command.add("--value", &options.match.value, "Show changes whose new value contains TEXT")
      .takes("TEXT");
  command
      .add("--grep", &options.match.grep,
           "Search subjects, paths and new values with an extended regular expression")
      .takes("REGEX");
  command.add("-i,--ignore-case", &options.match.ignore_case, "Ignore case in --grep");
  command.add("--commits", &options.commits, "Show commit IDs on a terminal too");
  command.add("--oneline", &options.oneline, "Show only sequence numbers and subjects");
  command.add("-r,--reverse", &options.reverse, "Show the oldest change first");
  command
      .add("-n,--limit", &options.limit, "Show only the newest COUNT changes (or -COUNT; 0: all)")
      .takes("COUNT");
  command.add("-f,--follow", &options.follow, "Keep printing new changes as they happen");
  command.uses_pager = [&options] { return !options.follow; };
  command.examples = {"vxs log -5", "vxs log web1 --since '1 hour ago'",
                      "vxs log -p 80..HEAD /tool", "vxs log -i --grep 'bridge|hotplug'",
                      "vxs log -f 'web1:device/*/*/state'"};
  return command;
}

}  // namespace vxs::tools
