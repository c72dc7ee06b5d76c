#include "tools/vxs/health/metrics_text.hh"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <optional>
#include <set>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "store/base/text.hh"
#include "tools/vxs/context/daemon_state.hh"
#include "tools/vxs/health/problems.hh"
#include "tools/vxs/health/process_usage.hh"
#include "tools/vxs/output/output.hh"
#include "tools/vxs/output/permission.hh"

namespace vxs::tools {
namespace {

using Labels = std::vector<std::pair<std::string_view, std::string_view>>;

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
  /// Sets the labels that all subsequent samples have.
  void set_common_labels(Labels labels) { common_labels_ = std::move(labels); }
  /// Starts or resumes a metric. Subsequent calls to add() append its samples. The format requires
  /// all samples of a metric to be adjacent.
  void begin(std::string_view metric, std::string_view type, std::string_view help) {
    const std::string name = fmt::format("vxenstored_{}", metric);
    current_ = static_cast<std::size_t>(std::ranges::find(metrics_, name, &Metric::name) -
                                        metrics_.begin());
    if (current_ < metrics_.size()) return;
    metrics_.push_back({name, fmt::format("# HELP {0} {1}\n# TYPE {0} {2}\n", name, help, type)});
  }
  template <typename Number>
  void add(Number value, Labels labels = {}, std::string_view suffix = "") {
    labels.insert(labels.end(), common_labels_.begin(), common_labels_.end());
    auto& [name, text] = metrics_.at(current_);
    text += name;
    text += suffix;
    char separator = '{';
    for (const auto& [label, label_value] : labels) {
      text += fmt::format("{}{}={}", std::exchange(separator, ','), label,
                          quote_label_value(label_value));
    }
    text += fmt::format("{} {}\n", separator == ',' ? "}" : "", value);
  }
  template <typename Number>
  void gauge(std::string_view metric, std::string_view help, Number value) {
    begin(metric, "gauge", help);
    add(value);
  }
  [[nodiscard]] std::string to_text() const {
    std::string text;
    for (const Metric& metric : metrics_) text += metric.text;
    return text;
  }

 private:
  struct Metric {
    std::string name, text;
  };
  std::vector<Metric> metrics_;
  std::size_t current_ = 0;
  Labels common_labels_;
};

/// Exports the fields that define a metric. A field that is not set has no sample.
template <typename AnyStatus>
void add_fields(MetricsWriter& writer, const AnyStatus& status) {
  AnyStatus::for_each_field(
      status, [&]<typename T>(const client::Field& field, const std::optional<T>& value) {
        if (!value || field.metric.name == nullptr) return;
        writer.begin(field.metric.name, field.metric.type, field.help);
        if constexpr (std::is_arithmetic_v<T>) {
          writer.add(+*value);  // A bool becomes 0 or 1.
        } else if constexpr (std::is_same_v<T, client::DomainList>) {
          writer.add(value->domids.size() + value->omitted);
        }
      });
}

void add_process(MetricsWriter& writer, std::uint64_t pid) {
  const auto usage = read_process_usage(pid);
  if (!usage) return;
  writer.begin("cpu_seconds_total", "counter",
               "Total user and system CPU time of the daemon in seconds.");
  writer.add(usage->cpu_seconds);
  writer.gauge("resident_memory_bytes", "Resident memory of the daemon in bytes.",
               usage->resident_bytes);
}

void add_reply_waits(MetricsWriter& writer, const client::Status& daemon) {
  const auto& bounds = client::kReplyWaitBoundsUs;
  if (!daemon.reply_wait_counts || daemon.reply_wait_counts->size() != bounds.size() + 1) return;
  writer.begin("reply_wait_seconds", "histogram", "Time that requests waited for their replies.");
  std::uint64_t count = 0;
  for (std::size_t i = 0; i <= bounds.size(); ++i) {
    count += daemon.reply_wait_counts->at(i);
    const std::string bound =
        i < bounds.size() ? fmt::format("{}", static_cast<double>(bounds.at(i)) / 1e6) : "+Inf";
    writer.add(count, {{"le", bound}}, "_bucket");
  }
  writer.add(static_cast<double>(daemon.reply_wait_us.value_or(0)) / 1e6, {}, "_sum");
  writer.add(count, {}, "_count");
}

void add_history(MetricsWriter& writer, const HealthSnapshot& health,
                 const client::Status& daemon) {
  using enum client::HistoryState;
  client::HistoryState state = daemon.history_state.value_or(kUnknown);
  if (state == kUnavailable) state = kFailing;
  writer.begin("history_state", "gauge",
               "State of the history: 1 for the current state, otherwise 0.");
  for (const client::HistoryState candidate :
       {kOk, kStalled, kSuspended, kFailing, kCrashed, kOff}) {
    writer.add(candidate == state ? 1 : 0, {{"state", to_text(candidate)}});
  }
  if (state == kOff) return;
  if (health.history_gap) {
    writer.gauge("history_last_gap_timestamp_seconds",
                 "Unix time of the history's newest unexpected gap.",
                 health.history_gap->recorded_us / 1'000'000);
  }
  if (!health.is_state_dir_hung && !read_permission_error(health.location.history_dir)) {
    writer.gauge("history_bytes", "Disk usage of the history in bytes.",
                 history_disk_usage(health.location.history_dir));
  }
  if (const auto& reach = health.history_reach) {
    writer.gauge("history_start_timestamp_seconds",
                 "Unix time back to which the history reaches without a hole.",
                 reach->usage.since_us / 1'000'000);
    if (reach->projection) {
      writer.gauge("history_projected_retention_seconds",
                   "How far back the history will reach at the current rate.",
                   reach->projection->days * 86'400);
    }
  }
  if (health.location.history_max_bytes != 0) {
    writer.gauge("history_limit_bytes", "Maximum size of the history in bytes (max-size).",
                 health.location.history_max_bytes);
  }
}

void add_daemon(MetricsWriter& writer, const HealthSnapshot& health, const client::Status& daemon) {
  writer.begin("build_info", "gauge", "Version of the daemon. Always 1.");
  writer.add(1, {{"version", daemon.version.value_or("")}});
  if (daemon.supervisor) {
    writer.gauge("supervised", "Whether a supervisor preserves connections across daemon restarts.",
                 daemon.supervisor == client::SupervisorState::kRunning ? 1 : 0);
  }
  if (daemon.journal_state) {
    writer.gauge("journal_failing",
                 "Whether all writes are rejected because the journal cannot be written.",
                 daemon.journal_state == client::JournalState::kOk ? 0 : 1);
  }
  if (const auto ring = daemon.host_ring_state) {
    writer.gauge("host_ring_up", "Whether the ring of dom0's kernel is served. Absent without Xen.",
                 ring == client::RingState::kOk ? 1 : 0);
  }
  add_fields(writer, daemon);
  add_reply_waits(writer, daemon);
  if (daemon.missed_events && daemon.guest_missed_events) {
    writer.begin("missed_watch_events_total", "counter",
                 "Total watch events lost by dom0 or by a guest that reads its ring.");
    writer.add(*daemon.missed_events + *daemon.guest_missed_events);
  }
  if (daemon.pid) add_process(writer, *daemon.pid);
  add_history(writer, health, daemon);
}

/// Exports only the domains that have exceeded a quota, so that well-behaved domains add no time
/// series. The timestamp is needed to detect the first occurrence, because increase() does not
/// register a counter that first appears with the value 1.
void add_quota_exceeded(MetricsWriter& writer, const HealthSnapshot& health) {
  const auto add_samples = [&](const auto& get_value) {
    for (const OverQuotaDomain& domain : health.over_quota_domains) {
      for (const client::ResourceUsage& resource : domain.exceeded_resources) {
        writer.add(get_value(resource), {{"domid", std::to_string(domain.domid)},
                                         {"name", domain.name},
                                         {"quota", resource.name}});
      }
    }
  };
  if (health.over_quota_domains.empty()) return;
  writer.begin("quota_exceeded_total", "counter", "Total times that a domain exceeded a quota.");
  add_samples([](const client::ResourceUsage& resource) { return resource.exceeded_count; });
  writer.begin("quota_last_exceeded_timestamp_seconds", "gauge",
               "Unix time at which a domain last exceeded a quota.");
  add_samples(
      [](const client::ResourceUsage& resource) { return resource.last_exceeded_us / 1'000'000; });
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
    std::set<Labels> series;  // Prometheus rejects two samples with the same labels.
    for (const Problem& problem : problems) {
      if (problem.kind.name != kind.name) continue;
      Labels labels{{"problem", kind.name}};
      for (const auto& [label, value] : problem.labels) labels.emplace_back(label, value);
      if (series.insert(labels).second) writer.add(1, labels);
    }
    if (series.empty()) writer.add(0, {{"problem", kind.name}});
  }
}

void add_replicator(MetricsWriter& writer, const client::ReplicatorStatus& replicator) {
  writer.gauge("replication_up", "Whether changes are being replicated to etcd.",
               replicator.etcd == client::ReplicatorStatus::kEtcdOk ? 1 : 0);
  add_fields(writer, replicator);
}

void add_ha_member(MetricsWriter& writer, const client::ReplicatorStatus& member) {
  writer.gauge("ha_is_leader", "Whether this host serves the HA store.",
               member.is_serving() ? 1 : 0);
  writer.gauge("ha_has_leader", "Whether this host knows a leader that serves the HA store.",
               member.has_leader() ? 1 : 0);
}

void add_store(MetricsWriter& writer, const HealthSnapshot& health) {
  const bool is_ha = health.is_ha_store();
  const std::string_view ha_label = "ha";
  writer.set_common_labels(is_ha ? Labels{{"store", ha_label}} : Labels{});
  const bool has_remote_leader =
      is_ha && health.replicator->has_leader() && !health.replicator->is_serving();
  writer.gauge("up", "Whether vxenstored responds to requests.",
               health.daemon || has_remote_leader ? 1 : 0);
  if (health.daemon) add_daemon(writer, health, *health.daemon);
  add_problems(writer, health);
  add_crashes(writer, health.crashes);
  add_quota_exceeded(writer, health);
  add_free_space(writer, health);
  if (health.replicator) add_replicator(writer, *health.replicator);
  if (health.pool) add_fields(writer, *health.pool);
  if (is_ha) add_ha_member(writer, *health.replicator);
}

}  // namespace

std::string format_metrics(const HealthSnapshot& health) {
  MetricsWriter writer;
  add_store(writer, health);
  if (health.ha_store) add_store(writer, *health.ha_store);
  return writer.to_text();
}

}  // namespace vxs::tools
