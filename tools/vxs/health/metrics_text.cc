#include "tools/vxs/health/metrics_text.hh"

#include <fmt/format.h>
#include <unistd.h>

#include <array>
#include <cstdlib>
#include <fstream>
#include <sstream>
#include <string_view>
#include <utility>
#include <vector>

#include "store/base/read_text.hh"
#include "tools/vxs/context/daemon_state.hh"
#include "tools/vxs/health/problems.hh"
#include "tools/vxs/output/output.hh"
#include "tools/vxs/output/permission.hh"

namespace vxs::tools {
namespace {

using Labels = std::vector<std::pair<std::string_view, std::string_view>>;

/// A metric whose value is copied from the line `key` of the daemon's status.
struct StatusMetric {
  std::string_view key, metric, help;
};
constexpr std::array kGauges{
    StatusMetric{"connections", "connections", "Number of open socket and ring connections."},
    StatusMetric{"watches", "watches", "Number of registered watches."},
    StatusMetric{"transactions", "open_transactions", "Number of open transactions."},
    StatusMetric{"nodes", "nodes", "Number of nodes in the store."},
    StatusMetric{"tree-bytes", "tree_bytes", "Memory used by the current tree in bytes."},
    StatusMetric{"snapshot-bytes", "snapshot_bytes",
                 "Memory used by the snapshots of open transactions in bytes."},
    StatusMetric{"journal-bytes", "journal_bytes", "Size of the journal in bytes."},
    StatusMetric{"journal-limit-bytes", "journal_limit_bytes",
                 "Maximum size of the journal in bytes."},
    StatusMetric{"poison-requests", "poison_requests",
                 "Number of saved requests that repeatedly crashed the daemon."},
    StatusMetric{"unserved-rings", "unserved_guest_rings",
                 "Number of running guests whose rings could not be attached after a restart."},
};
constexpr std::array kCounters{
    StatusMetric{"restarts", "restarts_total", "Total daemon restarts, including live updates."},
    StatusMetric{"requests", "requests_total", "Total requests received."},
    StatusMetric{"commits", "commits_total", "Total changes committed to the store."},
    StatusMetric{"merges", "merged_transactions_total",
                 "Total transactions merged with concurrent changes."},
    StatusMetric{"conflicts", "transaction_conflicts_total",
                 "Total transactions that failed with a conflict (EAGAIN)."},
    StatusMetric{"events", "watch_events_total", "Total watch events generated."},
    StatusMetric{"expired-events", "expired_watch_events_total",
                 "Total watch events discarded because a guest did not read them in time."},
    StatusMetric{"dropped-events", "dropped_watch_events_total",
                 "Total watch events dropped because a queue was full."},
    StatusMetric{"coalesced-events", "coalesced_watch_events_total",
                 "Total watch events replaced by an event for a common ancestor."},
    StatusMetric{"event-floods", "watch_event_floods_total",
                 "Total floods of watch events caused by guests."},
    StatusMetric{"rejected-writes", "rejected_writes_total",
                 "Total writes rejected because the journal could not store them."},
    StatusMetric{"delayed-writes", "delayed_writes_total",
                 "Total guest writes delayed by a dom0 transaction."},
};

std::string quote_label_value(std::string_view value) {
  std::string text = "\"";
  for (const char c : printable(value)) {
    if (c == '\\' || c == '"') text += '\\';
    text += c == '\n' ? ' ' : c;
  }
  return text + '"';
}

class MetricsWriter {
 public:
  /// Starts a metric. Subsequent calls to add() append its samples.
  void begin(std::string_view metric, std::string_view type, std::string_view help) {
    name_ = fmt::format("vxenstored_{}", metric);
    text_ += fmt::format("# HELP {0} {1}\n# TYPE {0} {2}\n", name_, help, type);
  }
  template <typename Number>
  void add(Number value, const Labels& labels = {}) {
    text_ += name_;
    char separator = '{';
    for (const auto& [label, label_value] : labels) {
      text_ += fmt::format("{}{}={}", std::exchange(separator, ','), label,
                           quote_label_value(label_value));
    }
    text_ += fmt::format("{} {}\n", separator == ',' ? "}" : "", value);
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

void add_process(MetricsWriter& writer, std::string_view pid) {
  // The format is "pid (comm) state ...", where comm may contain any character. Fields 14 and 15
  // are the user and system CPU time.
  const std::string stat = read_text(fmt::format("/proc/{}/stat", pid)).value_or("");
  std::istringstream fields(stat.substr(stat.rfind(')') + 1));
  std::string skipped;
  for (int field = 3; field < 14; ++field) fields >> skipped;
  double user = 0, system = 0;
  if (fields >> user >> system) {
    writer.begin("cpu_seconds_total", "counter",
                 "Total user and system CPU time of the daemon in seconds.");
    writer.add((user + system) / static_cast<double>(::sysconf(_SC_CLK_TCK)));
  }
  std::uint64_t size = 0, resident = 0;
  if (std::ifstream(fmt::format("/proc/{}/statm", pid)) >> size >> resident) {
    writer.gauge("resident_memory_bytes", "Resident memory of the daemon in bytes.",
                 resident * static_cast<std::uint64_t>(::sysconf(_SC_PAGESIZE)));
  }
}

void add_history(MetricsWriter& writer, const HealthSnapshot& health, const DaemonStatus& daemon) {
  std::string_view state = status_value(daemon, "history");
  if (state == "unavailable") state = "failing";
  writer.begin("history_state", "gauge",
               "State of the history: 1 for the current state, otherwise 0.");
  for (const std::string_view candidate : {"ok", "suspended", "failing", "crashed", "off"}) {
    writer.add(candidate == state ? 1 : 0, {{"state", candidate}});
  }
  if (state == "off") return;
  writer.gauge("history_lag_records", "Number of journal records not yet in the history.",
               status_number(daemon, "history-lag"));
  if (!read_permission_error(health.location.history_dir)) {
    writer.gauge("history_bytes", "Disk usage of the history in bytes.",
                 history_disk_usage(health.location.history_dir));
  }
  writer.gauge("history_min_free_bytes",
               "Free disk space in bytes below which the history is suspended (keep-free).",
               status_number(daemon, "history-min-free-bytes"));
  if (health.location.history_max_bytes != 0) {
    writer.gauge("history_limit_bytes", "Maximum size of the history in bytes (max-size).",
                 health.location.history_max_bytes);
  }
}

void add_daemon(MetricsWriter& writer, const HealthSnapshot& health, const DaemonStatus& daemon) {
  writer.begin("build_info", "gauge", "Version and durability mode of the daemon. Always 1.");
  writer.add(1, {{"version", status_value(daemon, "version")},
                 {"durability", status_value(daemon, "durability")}});
  if (const auto supervisor = status_value(daemon, "supervisor");
      !supervisor.empty() && supervisor != "disabled") {
    writer.gauge("supervised",
                 "Whether a supervisor preserves connections across daemon restarts. Absent if "
                 "preserve-connections is off.",
                 supervisor == "none" ? 0 : 1);
  }
  writer.gauge("journal_failing",
               "Whether all writes are rejected because the journal cannot be written.",
               status_value(daemon, "journal") == "failing" ? 1 : 0);
  if (const auto ring = status_value(daemon, "host-ring"); !ring.empty()) {
    writer.gauge("host_ring_up", "Whether the ring of dom0's kernel is served. Absent without Xen.",
                 ring == "ok" ? 1 : 0);
  }
  for (const StatusMetric& entry : kGauges) {
    writer.gauge(entry.metric, entry.help, status_number(daemon, entry.key));
  }
  for (const StatusMetric& entry : kCounters) {
    writer.begin(entry.metric, "counter", entry.help);
    writer.add(status_number(daemon, entry.key));
  }
  writer.begin("missed_watch_events_total", "counter",
               "Total watch events lost by dom0 or by a guest that reads its ring.");
  writer.add(status_number(daemon, "missed-events") + status_number(daemon, "guest-missed-events"));
  if (status_number(daemon, "ring-limit") != 0) {
    writer.gauge("free_ring_slots",
                 "Number of connection slots available to new domains. Absent without Xen.",
                 status_number(daemon, "free-ring-slots"));
  }
  add_process(writer, status_value(daemon, "pid"));
  add_history(writer, health, daemon);
}

/// Exports only the domains that have exceeded a quota, so that well-behaved domains add no time
/// series. The timestamp is needed to detect the first occurrence, because increase() does not
/// register a counter that first appears with the value 1.
void add_quota_exceeded(MetricsWriter& writer, const HealthSnapshot& health) {
  const auto add_samples = [&](const auto& get_value) {
    for (const OverQuotaDomain& domain : health.over_quota_domains) {
      for (const ResourceUsage& resource : domain.exceeded_resources) {
        writer.add(get_value(resource), {{"domid", std::to_string(domain.domid)},
                                         {"name", domain.name},
                                         {"quota", resource.name}});
      }
    }
  };
  if (health.over_quota_domains.empty()) return;
  writer.begin("quota_exceeded_total", "counter", "Total times that a domain exceeded a quota.");
  add_samples([](const ResourceUsage& resource) { return resource.exceeded_count; });
  writer.begin("quota_last_exceeded_timestamp_seconds", "gauge",
               "Unix time at which a domain last exceeded a quota.");
  add_samples([](const ResourceUsage& resource) { return resource.last_exceeded_us / 1'000'000; });
}

void add_free_space(MetricsWriter& writer, const HealthSnapshot& health) {
  const std::array<std::pair<std::string_view, const DiskSpace*>, 2> volumes{
      {{"history", &health.history_space}, {"journal", &health.journal_space}}};
  writer.begin("filesystem_free_bytes", "gauge",
               "Free space in bytes on the filesystem of the history or journal.");
  for (const auto& [volume, space] : volumes) {
    if (space->total != 0) writer.add(space->free, {{"volume", volume}});
  }
}

void add_crashes(MetricsWriter& writer, const process::CrashRecord& crashes) {
  writer.begin("crashes_total", "counter", "Total daemon crashes recorded by the supervisor.");
  writer.add(crashes.total_crashes);
  if (crashes.total_crashes == 0) return;
  writer.gauge("last_crash_timestamp_seconds", "Unix time of the last daemon crash.",
               crashes.last_crash_us / 1'000'000);
}

/// The alert rules use only this metric, so they cannot disagree with `vxs status`.
void add_problems(MetricsWriter& writer, const HealthSnapshot& health) {
  const std::vector<Problem> problems = find_problems(health);
  writer.begin("problem", "gauge", "Whether vxs status reports this problem.");
  for (const ProblemKind& kind : kProblemKinds) {
    bool present = false;
    for (const Problem& problem : problems) {
      if (problem.kind.name != kind.name) continue;
      Labels labels{{"problem", kind.name}};
      for (const auto& [label, value] : problem.labels) labels.emplace_back(label, value);
      writer.add(1, labels);
      present = true;
    }
    if (!present) writer.add(0, {{"problem", kind.name}});
  }
}

void add_replicator(MetricsWriter& writer, const DaemonStatus& replicator) {
  writer.gauge("replication_up", "Whether changes are being replicated to etcd.",
               status_value(replicator, "etcd") == "ok" ? 1 : 0);
  const std::string lag(status_value(replicator, "lag-seconds"));
  if (lag.empty()) return;
  writer.gauge("replication_lag_seconds", "Age of the state in etcd in seconds.",
               std::strtod(lag.c_str(), nullptr));
  writer.gauge("replication_lag_records", "Number of journal records not yet in etcd.",
               status_number(replicator, "lag-records"));
}

}  // namespace

std::string format_metrics(const HealthSnapshot& health) {
  MetricsWriter writer;
  writer.gauge("up", "Whether vxenstored responds to requests.", health.daemon ? 1 : 0);
  if (health.daemon) add_daemon(writer, health, *health.daemon);
  add_problems(writer, health);
  add_crashes(writer, health.crashes);
  add_quota_exceeded(writer, health);
  add_free_space(writer, health);
  if (health.replicator) add_replicator(writer, *health.replicator);
  return writer.take();
}

}  // namespace vxs::tools
