// `vxs log`: lists the changes in the history, optionally following new ones.
#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <memory>
#include <vector>

#include "protocol/path_glob.hh"
#include "store/history/history_epochs.hh"
#include "store/history_reader/change_log.hh"
#include "store/history_reader/main_line.hh"
#include "store/history_reader/whole_number.hh"
#include "tools/vxs/commands.hh"
#include "tools/vxs/entry.hh"
#include "tools/vxs/exit_code.hh"
#include "tools/vxs/log_match.hh"
#include "tools/vxs/since.hh"
#include "tools/vxs/terminal_log.hh"
#include "tools/vxs/up_to_date.hh"

namespace vxs::tools {
namespace {

/// Number of past entries that --follow prints if no limit or start is given, as in tail(1).
constexpr std::uint64_t kFollowBacklog = 10;

class Log {
 public:
  Log(Context& context, const LogOptions& options, const reader::Repository& repository,
      const reader::LogFilter& filter, const LogMatch& match)
      : context_(context),
        options_(options),
        repository_(repository),
        filter_(filter),
        match_(match),
        terminal_(context.out, repository, options.commits),
        labels_(repository) {}

  int list() {
    const auto head = options_.pin.empty() ? repository_.main_head()
                                           : repository_.ref(store::pin_ref(options_.pin));
    if (!head) return report(context_, head.error());
    const auto shown = options_.reverse ? print_oldest_first(*head, filter_, options_.limit)
                                        : print_newest_first(*head);
    if (!shown) return report(context_, shown.error());
    if (error_) return report(context_, *error_);
    return *shown == 0 ? nothing() : kExitOk;
  }

  int follow() {
    const bool bounded = options_.limit != 0 || filter_.since_us || filter_.after_seq != 0;
    std::uint64_t limit = bounded ? options_.limit : kFollowBacklog;
    reader::LogFilter filter = filter_;
    store::ObjectId seen;
    HistoryWatch watch(repository_.path());
    while (going()) {
      const auto head = repository_.main_head();
      if (!head && head.error().kind != reader::ReadError::Kind::kNotFound) {
        return report(context_, head.error());
      }
      if (head && *head != seen) {
        if (!catch_up(*head, filter, limit)) return report(context_, *error_);
        seen = *head;
        limit = 0;
      }
      if (going()) watch.wait();
    }
    return kExitOk;
  }

 private:
  [[nodiscard]] bool going() const { return context_.out.open() && !error_; }

  /// Visits the entries that satisfy both `filter` and the matcher.
  reader::ReadResult<void> walk(const store::ObjectId& head, const reader::LogFilter& filter,
                                const std::function<bool(const reader::LogEntry&)>& visit) {
    reader::ReadResult<bool> matches;
    const auto done = reader::walk_log(repository_, head, filter, [&](const auto& entry) {
      matches = match_.matches(entry.commit);
      if (!matches) return false;
      return *matches ? visit(entry) : context_.out.open();
    });
    if (done && !matches) return tl::make_unexpected(matches.error());
    return done;
  }

  /// Returns the number of entries printed.
  reader::ReadResult<std::uint64_t> print_newest_first(const store::ObjectId& head) {
    std::uint64_t shown = 0;
    const auto done = walk(head, filter_, [&](const auto& entry) {
      print(entry);
      ++shown;
      return going() && (options_.limit == 0 || shown < options_.limit);
    });
    return done.map([&] { return shown; });
  }

  /// Prints the newest `limit` entries (0: all) in chronological order and returns their number.
  reader::ReadResult<std::uint64_t> print_oldest_first(const store::ObjectId& head,
                                                       const reader::LogFilter& filter,
                                                       std::uint64_t limit) {
    // There may be millions, so ordinary commits are read again instead of being held in memory.
    struct Match {
      store::ObjectId id, merge;
      /// Set for a record of a squashed or aggregate commit.
      std::unique_ptr<reader::HistoryCommit> record;
    };
    std::vector<Match> matches;
    const auto done = walk(head, filter, [&](const reader::LogEntry& entry) {
      const reader::HistoryCommit& commit = entry.commit;
      matches.push_back({commit.id, entry.merge,
                         commit.fold ? std::make_unique<reader::HistoryCommit>(commit) : nullptr});
      return limit == 0 || matches.size() < limit;
    });
    if (!done) return tl::make_unexpected(done.error());
    for (auto match = matches.rbegin(); match != matches.rend() && going(); ++match) {
      auto commit = match->record ? reader::ReadResult<reader::HistoryCommit>(*match->record)
                                  : reader::read_commit(repository_, match->id);
      if (!commit) return tl::make_unexpected(commit.error());
      print({*std::move(commit), match->merge});
    }
    return matches.size();
  }

  /// Prints the new entries up to `head`, oldest first, and advances `filter` past them. If `limit`
  /// is not 0, only the last `limit` entries are printed. Returns false on error.
  bool catch_up(const store::ObjectId& head, reader::LogFilter& filter, std::uint64_t limit) {
    const auto shown = print_oldest_first(head, filter, limit);
    const auto newest = reader::read_commit_head(repository_, head);
    if (!shown || !newest) {
      error_ = shown ? newest.error() : shown.error();
      return false;
    }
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
    if (entry.commit.seq() == 0) return;  // A split commit moves files but changes no node.
    if (entry.commit.fold) return write_listed(context_.out, entry.commit);
    const auto done =
        commit_changes(repository_, entry.commit, filter_.path.empty() ? "/" : filter_.path,
                       [&](const reader::NodeChange& change) {
                         write_change(context_.out, change);
                         return context_.out.open();
                       });
    if (!done) error_ = done.error();
  }

  int nothing() {
    std::string text = "no matching changes";
    if (!filter_.path.empty()) text += " under " + filter_.path;
    const bool is_word = options_.paths.size() == 1 &&
                         options_.paths.front().find_first_of("/:@") == std::string::npos;
    if (is_word) text += ", and no VM or pin is named '" + options_.paths.front() + "'";
    return report(context_, {reader::ReadError::Kind::kNotFound, text});
  }

  Context& context_;
  const LogOptions& options_;
  const reader::Repository& repository_;
  const reader::LogFilter& filter_;
  const LogMatch& match_;
  TerminalLog terminal_;
  reader::VmLabels labels_;
  std::optional<reader::ReadError> error_;
};

/// Resolves a glob pattern, which may be relative to a VM's domain path: "web1:device/*/0/state".
reader::ReadResult<Place> find_pattern(const reader::Repository& repository,
                                       const store::ObjectId& head, const std::string& text) {
  const std::size_t colon = text.rfind(':');
  Place place;
  place.path = text;
  if (colon != std::string::npos) {
    auto home = find_place(repository, head, text.substr(0, colon + 1));
    if (!home) return home;
    place = *std::move(home);
    place.path += '/' + text.substr(colon + 1);
  }
  if (protocol::is_path_glob(place.path)) return place;
  return reader::bad_request("invalid pattern '" + text +
                             "': expected /PATH or VM:PATH, where * matches within one path "
                             "component and ** matches any number of components");
}

reader::ReadResult<std::vector<Place>> find_places(const reader::Repository& repository,
                                                   const std::vector<std::string>& texts) {
  std::vector<Place> places;
  if (texts.empty()) return places;
  const auto head = repository.main_head();
  if (!head) return tl::make_unexpected(head.error());
  for (const std::string& text : texts) {
    auto place = text.find('*') == std::string::npos ? find_place(repository, *head, text)
                                                     : find_pattern(repository, *head, text);
    if (!place) return tl::make_unexpected(place.error());
    places.push_back(*std::move(place));
  }
  return places;
}

/// With --pin, limits the log to the ten minutes before the pin. Otherwise a pin that has no
/// commits of its own yet would show the entire earlier history.
reader::ReadResult<void> begin_with_pin(const reader::Repository& repository,
                                        const std::string& pin, reader::LogFilter& filter) {
  constexpr std::int64_t kBeforePinUs = 600'000'000;
  if (pin.empty()) return {};
  const auto commit = repository.ref(store::pin_ref(pin));
  if (!commit)
    return reader::not_found("cannot find pin '" + pin + "'; run 'vxs pin list' to see all pins");
  const auto moment = reader::read_commit(repository, *commit);
  if (!moment) return tl::make_unexpected(moment.error());
  filter.since_us = std::max(filter.since_us.value_or(0), moment->time_us - kBeforePinUs);
  return {};
}

/// Sets `option` from an operand, unless an option or another operand has already set it.
reader::ReadResult<void> set_once(std::string& option, const std::string& value,
                                  std::string_view what, const std::string& operand) {
  if (value.empty()) return {};
  if (!option.empty()) {
    return reader::bad_request(
        fmt::format("unexpected argument '{}': the {} is already '{}'", operand, what, option));
  }
  option = value;
  return {};
}

/// Applies one operand to `options`. The interpretations are tried in this order: -COUNT; a range;
/// a sequence number, HEAD or a time; a VM; any other revision; a path.
reader::ReadResult<void> apply_operand(const reader::Repository& repository,
                                       const std::string& text, LogOptions& options) {
  using Kind = reader::ReadError::Kind;
  if (text.starts_with('-')) {
    if (const auto count = reader::whole_number<std::uint64_t>(std::string_view(text).substr(1))) {
      options.limit = *count;
      return {};
    }
  }
  const auto set_end = [&](const std::string& revision) {
    return set_once(options.until, revision, "end of the range", text);
  };
  if (const auto range = reader::split_range(text)) {
    return set_once(options.since, range->from, "start of the range", text).and_then([&] {
      return set_end(range->to);
    });
  }
  const auto plain = reader::parse_moment(text);
  if (plain && plain->kind != reader::Moment::Kind::kCommit) return set_end(text);
  // A "^" or "~" after the "@" of VM@REV belongs to the VM argument.
  const bool has_ancestry = text.find_first_of("^~") < text.find('@', 1);
  if (!text.starts_with('/') && !has_ancestry && text.find_first_of(":*") == std::string::npos) {
    const auto vm = find_vm(repository, text);
    if (vm) return set_once(options.vm, text, "VM", text);
    const bool is_vm_syntax = text.find_first_of("#(") != std::string::npos;
    if (is_vm_syntax || vm.error().kind == Kind::kUnreadable)
      return tl::make_unexpected(vm.error());
  }
  const auto revision = reader::parse_revision(repository, text);
  if (revision) return set_end(text);
  if (revision.error().kind != Kind::kUsage ||
      (has_ancestry && text.find_first_of("/:") == std::string::npos)) {
    return tl::make_unexpected(revision.error());
  }
  options.paths.push_back(text);
  return {};
}

}  // namespace

int run(Context& context, const LogOptions& given) {
  if (const auto valid = check_op(given.op); !valid) return report(context, valid.error());
  const auto repository = open_history(context);
  if (!repository) return report(context, repository.error());
  LogOptions options = given;
  options.paths.clear();
  for (const std::string& operand : given.paths) {
    const auto applied = apply_operand(*repository, operand, options);
    if (!applied) return report(context, applied.error());
  }
  reader::LogFilter filter;
  if (const auto set = set_range(*repository, options.since, options.until, filter); !set) {
    return report(context, set.error());
  }
  if (const auto set = begin_with_pin(*repository, options.pin, filter); !set) {
    return report(context, set.error());
  }
  if (!options.domain.empty()) {
    const auto vm = find_vm(*repository, options.domain);
    if (!vm) return report(context, vm.error());
    filter.domain = vm->domid;
    narrow(filter, vm->from, vm->to);
  }
  auto places = find_places(*repository, options.paths);
  if (!places) return report(context, places.error());
  if (places->size() == 1 && places->front().path.find('*') == std::string::npos) {
    // Changes to a single path can be found by comparing trees, without parsing every commit.
    filter.path = places->front().path;
    narrow(filter, places->front().vm.from, places->front().vm.to);
    if (options.op.empty() && options.value.empty()) places->clear();
  }
  const auto match = LogMatch::make(*repository, options, *std::move(places));
  if (!match) return report(context, match.error());
  filter.wants = match->keys();
  if (match->about()) narrow(filter, match->about()->from, match->about()->to);
  Log log(context, options, *repository, filter, *match);
  return options.follow ? log.follow() : log.list();
}

}  // namespace vxs::tools
