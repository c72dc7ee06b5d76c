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

/// A metric whose value is copied from the line `key` of the daemon's status.
struct Told {
  std::string_view key, metric, help;
};
constexpr std::array kGauges{
    Told{"connections", "connections", "Number of open socket and ring connections."},
    Told{"watches", "watches", "Number of registered watches."},
    Told{"transactions", "open_transactions", "Number of open transactions."},
    Told{"nodes", "nodes", "Number of nodes in the store."},
    Told{"tree-bytes", "tree_bytes", "Memory used by the current tree in bytes."},
    Told{"snapshot-bytes", "snapshot_bytes",
         "Memory used by the snapshots of open transactions in bytes."},
    Told{"journal-bytes", "journal_bytes", "Size of the journal in bytes."},
    Told{"journal-limit-bytes", "journal_limit_bytes", "Maximum size of the journal in bytes."},
    Told{"poison-requests", "poison_requests",
         "Number of saved requests that repeatedly crashed the daemon."},
    Told{"unserved-rings", "unserved_guest_rings",
         "Number of running guests whose rings could not be attached after a restart."},
};
constexpr std::array kCounters{
    Told{"restarts", "restarts_total", "Total daemon restarts, including live updates."},
    Told{"requests", "requests_total", "Total requests received."},
    Told{"commits", "commits_total", "Total changes committed to the store."},
    Told{"merges", "merged_transactions_total",
         "Total transactions merged with concurrent changes."},
    Told{"conflicts", "transaction_conflicts_total",
         "Total transactions that failed with a conflict (EAGAIN)."},
    Told{"events", "watch_events_total", "Total watch events generated."},
    Told{"expired-events", "expired_watch_events_total",
         "Total watch events discarded because a guest did not read them in time."},
    Told{"dropped-events", "dropped_watch_events_total",
         "Total watch events dropped because a queue was full."},
    Told{"coalesced-events", "coalesced_watch_events_total",
         "Total watch events replaced by an event for a common ancestor."},
    Told{"event-floods", "watch_event_floods_total",
         "Total floods of watch events caused by guests."},
    Told{"rejected-writes", "rejected_writes_total",
         "Total writes rejected because the journal could not store them."},
    Told{"delayed-writes", "delayed_writes_total",
         "Total guest writes delayed by a dom0 transaction."},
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
  /// Starts a metric. Subsequent calls to add() append its samples.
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
  // The format is "pid (comm) state ...", where comm may contain any character. Fields 14 and 15
  // are the user and system CPU time.
  const std::string stat = store::read_text(fmt::format("/proc/{}/stat", pid)).value_or("");
  std::istringstream fields(stat.substr(stat.rfind(')') + 1));
  std::string skipped;
  for (int field = 3; field < 14; ++field) fields >> skipped;
  double user = 0, system = 0;
  if (fields >> user >> system) {
    text.begin("cpu_seconds_total", "counter",
               "Total user and system CPU time of the daemon in seconds.");
    text.add((user + system) / static_cast<double>(::sysconf(_SC_CLK_TCK)));
  }
  std::uint64_t size = 0, resident = 0;
  if (std::ifstream(fmt::format("/proc/{}/statm", pid)) >> size >> resident) {
    text.gauge("resident_memory_bytes", "Resident memory of the daemon in bytes.",
               resident * static_cast<std::uint64_t>(::sysconf(_SC_PAGESIZE)));
  }
}

void add_history(Text& text, const Survey& survey, const DaemonStatus& daemon) {
  std::string_view state = told(daemon, "history");
  if (state == "unavailable") state = "failing";
  text.begin("history_state", "gauge",
             "State of the history: 1 for the current state, otherwise 0.");
  for (const std::string_view each : {"ok", "suspended", "failing", "crashed", "off"}) {
    text.add(each == state ? 1 : 0, {{"state", each}});
  }
  if (state == "off") return;
  text.gauge("history_lag_records", "Number of journal records not yet in the history.",
             told_number(daemon, "history-lag"));
  if (!read_denied(survey.location.history_dir)) {
    text.gauge("history_bytes", "Disk usage of the history in bytes.",
               bytes_of_history(survey.location.history_dir));
  }
  text.gauge("history_min_free_bytes",
             "Free disk space in bytes below which the history is suspended (keep-free).",
             told_number(daemon, "history-min-free-bytes"));
  if (survey.location.history_bytes != 0) {
    text.gauge("history_limit_bytes", "Maximum size of the history in bytes (max-size).",
               survey.location.history_bytes);
  }
}

void add_daemon(Text& text, const Survey& survey, const DaemonStatus& daemon) {
  text.begin("build_info", "gauge", "Version and durability mode of the daemon. Always 1.");
  text.add(1, {{"version", told(daemon, "version")}, {"durability", told(daemon, "durability")}});
  if (const auto supervisor = told(daemon, "supervisor");
      !supervisor.empty() && supervisor != "disabled") {
    text.gauge("supervised",
               "Whether a supervisor preserves connections across daemon restarts. Absent if "
               "preserve-connections is off.",
               supervisor == "none" ? 0 : 1);
  }
  text.gauge("journal_failing",
             "Whether all writes are rejected because the journal cannot be written.",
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
             "Total watch events lost by dom0 or by a guest that reads its ring.");
  text.add(told_number(daemon, "missed-events") + told_number(daemon, "guest-missed-events"));
  if (told_number(daemon, "ring-limit") != 0) {
    text.gauge("free_ring_slots",
               "Number of connection slots available to new domains. Absent without Xen.",
               told_number(daemon, "free-ring-slots"));
  }
  add_process(text, told(daemon, "pid"));
  add_history(text, survey, daemon);
}

/// Exports only the domains that have exceeded a quota, so that well-behaved domains add no time
/// series. The timestamp is needed to detect the first occurrence, because increase() does not
/// register a counter that first appears with the value 1.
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
  text.begin("quota_exceeded_total", "counter", "Total times that a domain exceeded a quota.");
  each([](const Resource& resource) { return resource.refused; });
  text.begin("quota_last_exceeded_timestamp_seconds", "gauge",
             "Unix time at which a domain last exceeded a quota.");
  each([](const Resource& resource) { return resource.refused_us / 1'000'000; });
}

void add_room(Text& text, const Survey& survey) {
  const std::array<std::pair<std::string_view, const store::Space*>, 2> places{
      {{"history", &survey.history_space}, {"journal", &survey.journal_space}}};
  text.begin("filesystem_free_bytes", "gauge",
             "Free space in bytes on the filesystem of the history or journal.");
  for (const auto& [place, space] : places) {
    if (space->total != 0) text.add(space->free, {{"volume", place}});
  }
}

void add_crashes(Text& text, const process::CrashRecord& crashes) {
  text.begin("crashes_total", "counter", "Total daemon crashes recorded by the supervisor.");
  text.add(crashes.total);
  if (crashes.total == 0) return;
  text.gauge("last_crash_timestamp_seconds", "Unix time of the last daemon crash.",
             crashes.last_us / 1'000'000);
}

/// The alert rules use only this metric, so they cannot disagree with `vxs status`.
void add_problems(Text& text, const Survey& survey) {
  const std::vector<Trouble> troubles = find_troubles(survey);
  text.begin("problem", "gauge", "Whether vxs status reports this problem.");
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
  text.gauge("replication_up", "Whether changes are being replicated to etcd.",
             told(replicator, "etcd") == "ok" ? 1 : 0);
  const std::string behind(told(replicator, "lag-seconds"));
  if (behind.empty()) return;
  text.gauge("replication_lag_seconds", "Age of the state in etcd in seconds.",
             std::strtod(behind.c_str(), nullptr));
  text.gauge("replication_lag_records", "Number of journal records not yet in etcd.",
             told_number(replicator, "lag-records"));
}

}  // namespace

std::string metrics_text(const Survey& survey) {
  Text text;
  text.gauge("up", "Whether vxenstored responds to requests.", survey.daemon ? 1 : 0);
  if (survey.daemon) add_daemon(text, survey, *survey.daemon);
  add_problems(text, survey);
  add_crashes(text, survey.crashes);
  add_stopped(text, survey);
  add_room(text, survey);
  if (survey.replicator) add_replicator(text, *survey.replicator);
  return text.take();
}

}  // namespace vxs::tools
