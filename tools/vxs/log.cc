// vxs log
#include <algorithm>
#include <functional>
#include <vector>

#include "protocol/path_glob.hh"
#include "store/history/history_epochs.hh"
#include "store/history_reader/change_log.hh"
#include "store/history_reader/main_line.hh"
#include "tools/vxs/commands.hh"
#include "tools/vxs/entry.hh"
#include "tools/vxs/exit_code.hh"
#include "tools/vxs/log_match.hh"
#include "tools/vxs/since.hh"
#include "tools/vxs/terminal_log.hh"
#include "tools/vxs/up_to_date.hh"

namespace vxs::tools {
namespace {

/// What --follow shows of the past when nothing else is asked for, as tail does.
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

  int newest_first() {
    const auto head = options_.pin.empty() ? repository_.main_head()
                                           : repository_.ref(store::pin_ref(options_.pin));
    if (!head) return report(context_, head.error());
    std::uint64_t shown = 0;
    const auto done = walk(*head, filter_, [&](const auto& entry) {
      print(entry);
      ++shown;
      return going() && (options_.limit == 0 || shown < options_.limit);
    });
    if (!done) return report(context_, done.error());
    if (error_) return report(context_, *error_);
    return shown == 0 ? nothing() : kExitOk;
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

  /// Visits the entries that match all that was asked for.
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

  /// Prints what is new up to `head`, oldest first; the last `limit` only unless that is 0.
  bool catch_up(const store::ObjectId& head, reader::LogFilter& filter, std::uint64_t limit) {
    std::vector<reader::LogEntry> entries;
    const auto done = walk(head, filter, [&](const auto& entry) {
      entries.push_back(entry);
      return limit == 0 || entries.size() < limit;
    });
    const auto newest = reader::read_commit_head(repository_, head);
    if (!done || !newest) {
      error_ = done ? newest.error() : done.error();
      return false;
    }
    std::for_each(entries.rbegin(), entries.rend(), [&](const auto& entry) { print(entry); });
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
      context_.out.write(json_line(*json));
    } else {
      if (context_.out.is_terminal()) {
        terminal_.write(entry);
      } else {
        write_entry_line(context_.out, entry);
        context_.out.write("\n");
      }
      if (options_.patch) print_changes(entry);
    }
    context_.out.end_of_item();
  }

  void print_changes(const reader::LogEntry& entry) {
    if (entry.commit.seq() == 0) return;  // a split: files moved, no node changed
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
    std::string text = "no commit matches";
    if (!filter_.path.empty()) text += " at " + filter_.path;
    const bool is_word = options_.paths.size() == 1 &&
                         options_.paths.front().find_first_of("/:@") == std::string::npos;
    if (is_word) text += "; for what is in the home of a VM say " + options_.paths.front() + ":";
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

/// A pattern, which may be in the home of a VM too: "web1:device/*/0/state".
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
  return reader::bad_request("\"" + text +
                             "\" is no pattern: it begins with / or a VM's name and a colon, * "
                             "stands for any part of a name, and ** for any names");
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

/// While a pin has no commits of its own, the whole history is before it.
reader::ReadResult<void> begin_with_pin(const reader::Repository& repository,
                                        const std::string& pin, reader::LogFilter& filter) {
  constexpr std::int64_t kBeforePinUs = 600'000'000;
  if (pin.empty()) return {};
  const auto commit = repository.ref(store::pin_ref(pin));
  if (!commit) return reader::not_found("there is no pin " + pin + ": vxs pin list lists them");
  const auto moment = reader::read_commit(repository, *commit);
  if (!moment) return tl::make_unexpected(moment.error());
  filter.since_us = std::max(filter.since_us.value_or(0), moment->time_us - kBeforePinUs);
  return {};
}

}  // namespace

int run(Context& context, const LogOptions& options) {
  const auto repository = open_history(context);
  if (!repository) return report(context, repository.error());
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
    // The trees tell where one path changed, without a look at each commit.
    filter.path = places->front().path;
    narrow(filter, places->front().vm.from, places->front().vm.to);
    if (options.op.empty() && options.value.empty()) places->clear();
  }
  const auto match = LogMatch::make(*repository, options, *std::move(places));
  if (!match) return report(context, match.error());
  filter.wants = match->keys();
  if (match->about()) narrow(filter, match->about()->from, match->about()->to);
  Log log(context, options, *repository, filter, *match);
  return options.follow ? log.follow() : log.newest_first();
}

}  // namespace vxs::tools
