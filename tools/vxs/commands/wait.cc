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
#include <string>
#include <thread>
#include <utility>

#include "daemon/client/query/open_store.hh"
#include "store/base/duration.hh"
#include "store/base/text.hh"
#include "store/xen/paths.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/live_store.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"

extern "C" {  // xenstore.h does not declare C linkage
#include <xenstore.h>
}

namespace vxs::tools {
namespace {

struct WaitOptions {
  std::string condition;
  std::string timeout;  ///< a duration such as "10s"; default: no timeout
};

/// A parsed condition, such as "web1:device/vif/0/state = 4".
struct Condition {
  enum class Kind : std::uint8_t { kExists, kAbsent, kEquals, kNotEquals } kind = Kind::kExists;
  LivePath target;
  std::string value;

  [[nodiscard]] bool holds(const std::optional<std::string>& current) const {
    switch (kind) {
      case Kind::kExists:
        return current.has_value();
      case Kind::kAbsent:
        return !current.has_value();
      case Kind::kEquals:
        return current == value;
      case Kind::kNotEquals:
        break;
    }
    return current != value;
  }
};

Result<Condition> parse_condition(std::string_view text) {
  Condition condition;
  std::string_view target = trim(text);
  if (const std::size_t equals = target.find('='); equals != std::string_view::npos) {
    condition.value =
        trim(target.substr(equals + (target.substr(equals).starts_with("==") ? 2 : 1)));
    target = target.substr(0, equals);
    const bool is_negated = target.ends_with('!');
    condition.kind = is_negated ? Condition::Kind::kNotEquals : Condition::Kind::kEquals;
    target = trim(target.substr(0, target.size() - (is_negated ? 1 : 0)));
  } else if (target.starts_with('!')) {
    condition.kind = Condition::Kind::kAbsent;
    target = trim(target.substr(1));
  }
  condition.target = VXS_TRY(parse_live_path(target));
  return condition;
}

/// The most recently observed state of the node. Shared with the main thread, which prints it on
/// success or timeout.
struct Observation {
  std::mutex mutex;
  bool has_reply = false;  ///< the daemon has replied at least once
  std::string path;        ///< empty if the VM does not exist
  std::optional<std::string> value;
};

/// Watches one node until the condition holds.
class Waiter {
 public:
  Waiter(client::StoreHandle store, Condition condition, Observation& observation)
      : store_(std::move(store)), condition_(std::move(condition)), observation_(observation) {}

  /// Blocks until the condition holds. Returns an error if a request fails or the
  /// connection is closed.
  Result<void> run() {
    while (!check_condition()) {
      if (!error_.empty()) return io_error(error_);
      while (true) {
        unsigned int count = 0;
        const client::MallocPtr<char*> event(xs_read_watch(store_.get(), &count));
        if (!event) return io_error("cannot wait: the daemon closed the connection");
        if (is_relevant(*event)) break;
      }
    }
    return {};
  }

 private:
  /// Filters watch events. While waiting for the VM to appear, only changes to a domain path itself
  /// or to a name node are relevant.
  [[nodiscard]] bool is_relevant(std::string_view path) const {
    const bool is_domain_path = std::ranges::count(path, '/') <= 3;
    return !watched_.contains(std::string(xen::kDomainsPath)) || is_domain_path ||
           path.ends_with("/name");
  }

  /// Replaces the set of watched paths.
  void set_watches(const std::set<std::string>& paths) {
    for (const std::string& path : paths) {
      if (watched_.contains(path)) continue;
      if (!xs_watch(store_.get(), path.c_str(), "vxs")) {
        error_ = fmt::format("cannot watch {}: {}", path, std::strerror(errno));
      }
    }
    for (const std::string& path : watched_) {
      if (!paths.contains(path)) xs_unwatch(store_.get(), path.c_str(), "vxs");
    }
    watched_ = paths;
  }

  /// Returns true if the condition holds. Sets the watches before reading, so that no change is
  /// missed.
  bool check_condition() {
    const LivePath& target = condition_.target;
    std::string path = target.path;
    if (!target.vm.empty()) {
      std::string domain_path = find_domain_path(store_.get(), target.vm);
      if (domain_path.empty()) {
        set_watches({std::string(xen::kDomainsPath)});
        domain_path = find_domain_path(store_.get(), target.vm);
      }
      path = domain_path.empty() ? "" : domain_path + target.path;
      if (!domain_path.empty()) set_watches({path, domain_path + "/name"});
    } else {
      set_watches({path});
    }
    std::optional<std::string> value;
    if (!path.empty()) {
      auto result = client::read_node(store_.get(), path);
      if (!result) error_ = result.error().text();
      if (result) value = *std::move(result);
    }
    const std::lock_guard lock(observation_.mutex);
    observation_.has_reply = true;
    observation_.path = path;
    observation_.value = value;
    return error_.empty() && condition_.holds(value);
  }

  client::StoreHandle store_;
  Condition condition_;
  Observation& observation_;
  std::set<std::string> watched_;
  std::string error_;
};

void print_result(Context& context, const WaitOptions& options, Observation& observation,
                  bool satisfied) {
  const std::string& condition = options.condition;
  const std::lock_guard lock(observation.mutex);
  if (context.json()) {
    Json json{{"condition", condition}, {"satisfied", satisfied}};
    json["path"] = observation.path.empty() ? Json() : Json(observation.path);
    add_bytes(json, "value", observation.value);
    context.out.write(json_line("wait", json));
    return;
  }
  std::string state =
      observation.has_reply ? "the VM does not exist" : "the daemon is not responding";
  if (!observation.path.empty()) {
    state = observation.path +
            (observation.value ? " = " + display_value(*observation.value) : " does not exist");
  }
  if (satisfied) {
    context.out.write(state + "\n");
  } else {
    print_error(fmt::format("timed out after {} waiting for '{}': {}{}", options.timeout, condition,
                            observation.value ? "currently " : "", state));
  }
}

int run(Context& context, const WaitOptions& options) {
  const auto condition = parse_condition(options.condition);
  if (!condition) return report(context, condition.error());
  const auto timeout = parse_duration(options.timeout);
  if (!timeout && !options.timeout.empty()) {
    return report(context, invalid("invalid timeout '" + options.timeout +
                                   "': expected a duration such as 10s or 2m30s"));
  }
  const auto location = context.source.configured_location();
  if (!location) return report(context, location.error());
  context.out.end_progress();
  // Wait in a separate thread, because libxenstore has no timeout and blocks if the daemon hangs.
  const auto observation = std::make_shared<Observation>();
  std::promise<Result<void>> promise;
  std::future<Result<void>> future = promise.get_future();
  std::thread([promise = std::move(promise), observation, condition = *condition,
               socket = location->socket]() mutable {
    auto store = client::open_store(socket);
    promise.set_value(store ? Waiter(*std::move(store), std::move(condition), *observation).run()
                            : tl::make_unexpected(store.error()));
  }).detach();
  if (timeout && future.wait_for(*timeout) != std::future_status::ready) {
    print_result(context, options, *observation, false);
    return kExitFailure;
  }
  const Result<void> result = future.get();
  if (!result) return report(context, result.error());
  print_result(context, options, *observation, true);
  return kExitOk;
}

}  // namespace

Command wait_command() {
  Command command(
      "wait",
      "Wait until a node exists, is removed or has a value\n\n"
      "Watches the node and prints it when the condition is true. The path may belong to a VM that "
      "does not exist yet. Exits with status 1 on timeout.");
  WaitOptions& options = command.runs<WaitOptions>(run);
  command
      .add("CONDITION", &options.condition,
           "'PATH = VALUE', 'PATH != VALUE', PATH (exists) or '!PATH' (does not exist)")
      .required();
  command
      .add("--timeout", &options.timeout,
           "Fail after this long, such as 10s or 2m30s (default: no timeout)")
      .takes("DURATION");
  command.declare(kReadsHost);
  command.examples = {"vxs wait 'web1:device/vif/0/state = 4' --timeout 10s",
                      "vxs wait '!/local/domain/7'"};
  return command;
}

}  // namespace vxs::tools
