#include "tools/vxs/metrics_text.hh"

#include <fmt/format.h>
#include <unistd.h>

#include <array>
#include <cstdlib>
#include <fstream>
#include <sstream>
#include <string_view>
#include <utility>
#include <vector>

#include "store/read_text.hh"
#include "tools/vxs/output.hh"
#include "tools/vxs/permission.hh"
#include "tools/vxs/state_place.hh"
#include "tools/vxs/troubles.hh"

namespace vxs::tools {
namespace {

using Labels = std::vector<std::pair<std::string_view, std::string_view>>;

/// A number that the daemon says under `key` of its status.
struct Told {
  std::string_view key, metric, help;
};
constexpr std::array kGauges{
    Told{"connections", "connections", "Clients on sockets and rings."},
    Told{"watches", "watches", "Watches that clients have set."},
    Told{"transactions", "open_transactions", "Transactions that have begun and not ended."},
    Told{"nodes", "nodes", "Nodes of the tree."},
    Told{"tree-bytes", "tree_bytes", "Memory of the tree."},
    Told{"pinned-bytes", "pinned_bytes", "Memory of old versions that open transactions need."},
    Told{"journal-bytes", "journal_bytes", "Size of the journal."},
    Told{"journal-budget", "journal_limit_bytes", "Size up to which the journal may grow."},
    Told{"poison-bundles", "killing_requests",
         "Requests that killed the daemon until it refused them, and that are kept for a report."},
    Told{"unserved-rings", "unserved_guest_rings",
         "Running guests whose rings could not be attached after a restart."},
};
constexpr std::array kCounters{
    Told{"start", "starts_total", "Starts of the daemon on this state."},
    Told{"requests", "requests_total", "Requests of all clients."},
    Told{"commits", "commits_total", "Changes of the tree."},
    Told{"merges", "merged_transactions_total", "Transactions that ended on a newer tree."},
    Told{"conflicts", "conflicts_total", "Transactions that failed because of others (EAGAIN)."},
    Told{"events", "watch_events_total", "Events for watches."},
    Told{"expired-events", "expired_watch_events_total",
         "Events that a guest did not read in time, and that were given up."},
    Told{"dropped-events", "dropped_watch_events_total",
         "Watch events dropped because a queue was full."},
    Told{"coalesced-events", "coalesced_watch_events_total",
         "Watch events replaced by an event for a common ancestor."},
    Told{"event-floods", "watch_event_floods_total", "Floods of watch events caused by guests."},
    Told{"refused-writes", "refused_writes_total",
         "Writes that failed because the journal did not take them."},
    Told{"delayed-writes", "delayed_writes_total",
         "Writes of guests that waited for a transaction of dom0."},
};

std::string quoted(std::string_view value) {
  std::string text = "\"";
  for (const char c : printable(value)) {
    if (c == '\\' || c == '"') text += '\\';
    text += c == '\n' ? ' ' : c;
  }
  return text + '"';
}

class Text {
 public:
  /// Samples of this metric follow.
  void begin(std::string_view metric, std::string_view type, std::string_view help) {
    name_ = fmt::format("vxenstored_{}", metric);
    text_ += fmt::format("# HELP {0} {1}\n# TYPE {0} {2}\n", name_, help, type);
  }
  template <typename Number>
  void add(Number value, const Labels& labels = {}) {
    text_ += name_;
    char before = '{';
    for (const auto& [label, of] : labels) {
      text_ += fmt::format("{}{}={}", std::exchange(before, ','), label, quoted(of));
    }
    text_ += fmt::format("{} {}\n", before == ',' ? "}" : "", value);
  }
  template <typename Number>
  void gauge(std::string_view metric, std::string_view help, Number value) {
    begin(metric, "gauge", help);
    add(value);
  }
  [[nodiscard]] std::string take() { return std::move(text_); }

 private:
  std::string text_, name_;
};

void add_process(Text& text, std::string_view pid) {
  // "pid (name) state …": the name may hold anything. Processor time is fields 14 and 15.
  const std::string stat = store::read_text(fmt::format("/proc/{}/stat", pid)).value_or("");
  std::istringstream fields(stat.substr(stat.rfind(')') + 1));
  std::string skipped;
  for (int field = 3; field < 14; ++field) fields >> skipped;
  double user = 0, system = 0;
  if (fields >> user >> system) {
    text.begin("cpu_seconds_total", "counter", "Processor time of the daemon.");
    text.add((user + system) / static_cast<double>(::sysconf(_SC_CLK_TCK)));
  }
  std::uint64_t size = 0, resident = 0;
  if (std::ifstream(fmt::format("/proc/{}/statm", pid)) >> size >> resident) {
    text.gauge("resident_memory_bytes", "Memory of the daemon.",
               resident * static_cast<std::uint64_t>(::sysconf(_SC_PAGESIZE)));
  }
}

void add_history(Text& text, const Survey& survey, const DaemonStatus& daemon) {
  constexpr std::array<std::pair<std::string_view, std::string_view>, 5> kStates{{
      {"ok", "ok"},
      {"resting", "resting"},
      {"failing", "failing"},
      {"cannot be written", "failing"},
      {"off", "off"},
  }};
  std::string_view state = "given-up";  // it ended the daemon
  for (const auto& [said, name] : kStates) {
    if (told(daemon, "history") == said) state = name;
  }
  text.begin("history_state", "gauge", "1 for the state that the history is in.");
  for (const std::string_view each : {"ok", "resting", "failing", "given-up", "off"}) {
    text.add(each == state ? 1 : 0, {{"state", each}});
  }
  if (state == "off") return;
  text.gauge("history_behind_records", "Changes that are not in the history yet.",
             told_number(daemon, "history-lag"));
  if (!read_denied(survey.location.history_dir)) {
    text.gauge("history_bytes", "Size of the history.",
               bytes_of_history(survey.location.history_dir));
  }
  text.gauge("history_keeps_free_bytes",
             "Room that the history leaves to others. It rests when there is no more.",
             told_number(daemon, "history-keeps-free"));
  if (survey.location.history_bytes != 0) {
    text.gauge("history_limit_bytes", "Size that the history keeps to.",
               survey.location.history_bytes);
  }
}

void add_daemon(Text& text, const Survey& survey, const DaemonStatus& daemon) {
  text.begin("build_info", "gauge", "The daemon's version.");
  text.add(1, {{"version", told(daemon, "version")}, {"durability", told(daemon, "durability")}});
  if (const auto supervisor = told(daemon, "supervisor");
      !supervisor.empty() && supervisor != "not wanted") {
    text.gauge("supervised",
               "Whether a supervisor keeps everybody connected when the daemon ends. Missing: the "
               "configuration wants none.",
               supervisor == "none" ? 0 : 1);
  }
  text.gauge("journal_failing", "Whether every write is refused, because the journal takes none.",
             told(daemon, "journal") == "failing" ? 1 : 0);
  if (const auto ring = told(daemon, "host-ring"); !ring.empty()) {
    text.gauge("host_ring_up", "Whether the ring of dom0's kernel is served. Absent without Xen.",
               ring == "ok" ? 1 : 0);
  }
  for (const Told& each : kGauges) {
    text.gauge(each.metric, each.help, told_number(daemon, each.key));
  }
  for (const Told& each : kCounters) {
    text.begin(each.metric, "counter", each.help);
    text.add(told_number(daemon, each.key));
  }
  text.begin("missed_watch_events_total", "counter",
             "Watch events lost by dom0 or by a guest that reads its ring.");
  text.add(told_number(daemon, "missed-events") + told_number(daemon, "guest-missed-events"));
  if (told_number(daemon, "ring-limit") != 0) {
    text.gauge("free_ring_slots", "Connection slots available to new domains. Absent without Xen.",
               told_number(daemon, "free-ring-slots"));
  }
  add_process(text, told(daemon, "pid"));
  add_history(text, survey, daemon);
}

/// Only of domains that were stopped, so that a thousand well-behaved ones cost nothing. A time
/// says so from the first event on, where the increase of a counter that begins at 1 would not.
void add_stopped(Text& text, const Survey& survey) {
  const auto each = [&](const auto& number_of) {
    for (const StoppedDomain& domain : survey.stopped) {
      for (const Resource& resource : domain.stopped) {
        text.add(number_of(resource), {{"domid", std::to_string(domain.domid)},
                                       {"name", domain.name},
                                       {"quota", resource.name}});
      }
    }
  };
  if (survey.stopped.empty()) return;
  text.begin("domain_stopped_total", "counter", "How often a limit stopped a domain.");
  each([](const Resource& resource) { return resource.refused; });
  text.begin("domain_stopped_timestamp_seconds", "gauge", "When a limit last stopped a domain.");
  each([](const Resource& resource) { return resource.refused_us / 1'000'000; });
}

void add_room(Text& text, const Survey& survey) {
  const std::array<std::pair<std::string_view, const store::Space*>, 2> places{
      {{"history", &survey.history_space}, {"journal", &survey.journal_space}}};
  text.begin("filesystem_free_bytes", "gauge", "Room beside the history, and beside the journal.");
  for (const auto& [place, space] : places) {
    if (space->total != 0) text.add(space->free, {{"beside", place}});
  }
}

void add_crashes(Text& text, const process::CrashRecord& crashes) {
  text.begin("crashes_total", "counter", "Daemon crashes recorded by the supervisor.");
  text.add(crashes.total);
  if (crashes.total == 0) return;
  text.gauge("last_crash_timestamp_seconds", "Time of the last daemon crash.",
             crashes.last_us / 1'000'000);
}

/// The alert rules use only this metric, so they cannot disagree with `vxs status`.
void add_problems(Text& text, const Survey& survey) {
  const std::vector<Trouble> troubles = find_troubles(survey);
  text.begin("problem", "gauge", "1 for each problem that vxs status reports.");
  for (const ProblemKind& kind : kProblemKinds) {
    bool present = false;
    for (const Trouble& trouble : troubles) {
      if (trouble.kind.name != kind.name) continue;
      Labels labels{{"problem", kind.name}};
      for (const auto& [label, value] : trouble.labels) labels.emplace_back(label, value);
      text.add(1, labels);
      present = true;
    }
    if (!present) text.add(0, {{"problem", kind.name}});
  }
}

void add_replicator(Text& text, const DaemonStatus& replicator) {
  text.gauge("replication_up", "Whether changes are copied to etcd.",
             told(replicator, "etcd") == "ok" ? 1 : 0);
  const std::string behind(told(replicator, "behind"));  // "0.2 s"
  if (behind.empty()) return;
  text.gauge("replication_behind_seconds", "How old the copy in etcd is.",
             std::strtod(behind.c_str(), nullptr));
  text.gauge("replication_behind_records", "Changes that etcd does not have yet.",
             told_number(replicator, "records behind"));
}

}  // namespace

std::string metrics_text(const Survey& survey) {
  Text text;
  text.gauge("up", "Whether a vxenstored answers.", survey.daemon ? 1 : 0);
  if (survey.daemon) add_daemon(text, survey, *survey.daemon);
  add_problems(text, survey);
  add_crashes(text, survey.crashes);
  add_stopped(text, survey);
  add_room(text, survey);
  if (survey.replicator) add_replicator(text, *survey.replicator);
  return text.take();
}

}  // namespace vxs::tools
