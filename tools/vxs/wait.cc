// `vxs wait`: blocks until a node exists, is removed or has a given value.
#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <future>
#include <iostream>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <thread>
#include <utility>

#include "store/history_reader/moment.hh"
#include "tools/vxs/commands.hh"
#include "tools/vxs/exit_code.hh"
#include "tools/vxs/json.hh"
#include "tools/vxs/live_store.hh"

extern "C" {  // xenstore.h does not declare C linkage
#include <xenstore.h>
}

namespace vxs::tools {
namespace {

constexpr const char* kDomains = "/local/domain";

/// A parsed condition, such as "web1:device/vif/0/state = 4".
struct Condition {
  enum class Kind : std::uint8_t { kThere, kGone, kEquals, kDiffers } kind = Kind::kThere;
  LivePath place;
  std::string value;

  [[nodiscard]] bool holds(const std::optional<std::string>& now) const {
    switch (kind) {
      case Kind::kThere:
        return now.has_value();
      case Kind::kGone:
        return !now.has_value();
      case Kind::kEquals:
        return now == value;
      case Kind::kDiffers:
        break;
    }
    return now != value;
  }
};

std::string_view trimmed(std::string_view text) {
  while (text.starts_with(' ')) text.remove_prefix(1);
  while (text.ends_with(' ')) text.remove_suffix(1);
  return text;
}

reader::ReadResult<Condition> parse_condition(std::string_view text) {
  Condition condition;
  std::string_view place = trimmed(text);
  if (const std::size_t equals = place.find('='); equals != std::string_view::npos) {
    condition.value = trimmed(place.substr(equals + 1));
    place = place.substr(0, equals);
    const bool is_not = place.ends_with('!');
    condition.kind = is_not ? Condition::Kind::kDiffers : Condition::Kind::kEquals;
    place = trimmed(place.substr(0, place.size() - (is_not ? 1 : 0)));
  } else if (place.starts_with('!')) {
    condition.kind = Condition::Kind::kGone;
    place = trimmed(place.substr(1));
  }
  auto parsed = parse_live_path(place);
  if (!parsed) return tl::make_unexpected(parsed.error());
  condition.place = *std::move(parsed);
  return condition;
}

/// The most recently observed state of the node. Shared with the main thread, which prints it on
/// success or timeout.
struct Seen {
  std::mutex mutex;
  bool has_answer = false;  ///< the daemon has replied at least once
  std::string path;         ///< empty if the VM does not exist
  std::optional<std::string> value;
};

/// Watches one node until the condition holds.
class Waiter {
 public:
  Waiter(StoreHandle store, Condition condition, Seen& seen)
      : store_(std::move(store)), condition_(std::move(condition)), seen_(seen) {}

  /// Blocks until the condition holds. Returns an error message if a request fails or the
  /// connection is closed.
  tl::expected<void, std::string> run() {
    while (!look()) {
      if (!error_.empty()) return tl::make_unexpected(error_);
      while (true) {
        unsigned int count = 0;
        const Freed<char*> event(xs_read_watch(store_.get(), &count));
        if (!event) return tl::make_unexpected("cannot wait: the daemon closed the connection");
        if (matters(*event)) break;
      }
    }
    return {};
  }

 private:
  /// Filters watch events. While waiting for the VM to appear, only changes to a domain path itself
  /// or to a name node are relevant.
  [[nodiscard]] bool matters(std::string_view path) const {
    const bool is_home = std::ranges::count(path, '/') <= 3;
    return !watched_.contains(kDomains) || is_home || path.ends_with("/name");
  }

  /// Replaces the set of watched paths.
  void watch(const std::set<std::string>& wanted) {
    for (const std::string& path : wanted) {
      if (watched_.contains(path)) continue;
      if (!xs_watch(store_.get(), path.c_str(), "vxs")) {
        error_ = fmt::format("cannot watch {}: {}", path, std::strerror(errno));
      }
    }
    for (const std::string& path : watched_) {
      if (!wanted.contains(path)) xs_unwatch(store_.get(), path.c_str(), "vxs");
    }
    watched_ = wanted;
  }

  /// Returns true if the condition holds. Sets the watches before reading, so that no change is
  /// missed.
  bool look() {
    const LivePath& place = condition_.place;
    std::string path = place.path;
    if (!place.vm.empty()) {
      std::string home = find_home(store_.get(), place.vm);
      if (home.empty()) {
        watch({kDomains});
        home = find_home(store_.get(), place.vm);
      }
      path = home.empty() ? "" : home + place.path;
      if (!home.empty()) watch({path, home + "/name"});
    } else {
      watch({path});
    }
    std::optional<std::string> value;
    if (!path.empty()) {
      auto read = read_node(store_.get(), path);
      if (!read) error_ = read.error();
      if (read) value = *std::move(read);
    }
    const std::lock_guard lock(seen_.mutex);
    seen_.has_answer = true;
    seen_.path = path;
    seen_.value = value;
    return error_.empty() && condition_.holds(value);
  }

  StoreHandle store_;
  Condition condition_;
  Seen& seen_;
  std::set<std::string> watched_;
  std::string error_;
};

using Waited = tl::expected<void, std::string>;

void print(Context& context, const WaitOptions& options, Seen& seen, bool holds) {
  const std::string& condition = options.condition;
  const std::lock_guard lock(seen.mutex);
  if (context.json()) {
    Json json{{"condition", condition}, {"satisfied", holds}};
    json["path"] = seen.path.empty() ? Json() : Json(seen.path);
    add_bytes(json, "value", seen.value);
    context.out.write(json_line("wait", json));
    return;
  }
  std::string state = seen.has_answer ? "the VM does not exist" : "the daemon is not responding";
  if (!seen.path.empty()) {
    state = seen.path + (seen.value ? " = " + display_value(*seen.value) : " does not exist");
  }
  if (holds) {
    context.out.write(state + "\n");
  } else {
    print_error(fmt::format("timed out after {} waiting for '{}': {}{}", options.timeout, condition,
                            seen.value ? "currently " : "", state));
  }
}

}  // namespace

int run(Context& context, const WaitOptions& options) {
  const auto condition = parse_condition(options.condition);
  if (!condition) return report(context, condition.error());
  const auto timeout = reader::parse_duration(options.timeout);
  if (!timeout && !options.timeout.empty()) {
    return report(context, {reader::ReadError::Kind::kUsage,
                            "invalid timeout '" + options.timeout +
                                "': expected a duration such as 10s or 2m30s"});
  }
  const auto location = locate(context.common);
  if (!location) return report(context, location.error());
  // Wait in a separate thread, because libxenstore has no timeout and blocks if the daemon hangs.
  const auto seen = std::make_shared<Seen>();
  std::promise<Waited> promise;
  std::future<Waited> answer = promise.get_future();
  std::thread([promise = std::move(promise), seen, condition = *condition,
               socket = location->socket]() mutable {
    auto store = open_store(socket);
    promise.set_value(store ? Waiter(*std::move(store), std::move(condition), *seen).run()
                            : tl::make_unexpected(store.error()));
  }).detach();
  if (timeout && answer.wait_for(std::chrono::seconds(*timeout)) != std::future_status::ready) {
    print(context, options, *seen, false);
    return kExitFinding;
  }
  const Waited done = answer.get();
  if (!done) return report(context, {reader::ReadError::Kind::kUnreadable, done.error()});
  print(context, options, *seen, true);
  return kExitOk;
}

}  // namespace vxs::tools
