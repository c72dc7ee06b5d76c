#include "tools/vxs/troubles.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>

#include "store/byte_size.hh"
#include "store/history_reader/moment.hh"
#include "tools/vxs/state_place.hh"

namespace vxs::tools {
namespace {

using store::format_size;

constexpr double kMaxReplicationLagSeconds = 60;

/// An entry of kProblemKinds, selected by name. An unknown name does not compile.
struct KnownProblem {
  consteval KnownProblem(const char* name)  // NOLINT(google-explicit-constructor)
      : kind(*std::ranges::find(kProblemKinds, std::string_view(name), &ProblemKind::name)) {}
  ProblemKind kind;
};

std::string whole_seconds(std::int64_t time_us) {
  return reader::format_local_time(time_us / 1'000'000 * 1'000'000);
}

std::int64_t status_time(const DaemonStatus& daemon, std::string_view key) {
  return static_cast<std::int64_t>(told_number(daemon, key));
}

class TroubleFinder {
 public:
  explicit TroubleFinder(const Survey& survey) : survey_(survey) {}

  std::vector<Trouble> find() {
    if (!survey_.daemon) check_down(survey_.daemon.error());
    check_crashes();
    if (survey_.daemon) {
      check_host_ring(*survey_.daemon);
      check_guest_rings(*survey_.daemon);
      check_ring_slots(*survey_.daemon);
      check_missed_events(*survey_.daemon, "missed-events", "host");
      check_missed_events(*survey_.daemon, "guest-missed-events", "guest");
      check_event_floods(*survey_.daemon);
      look_at_journal(*survey_.daemon);
      look_at_history(*survey_.daemon);
      look_at_process(*survey_.daemon);
    }
    look_at_replicator();
    look_at_guests();
    std::ranges::stable_sort(troubles_, {}, [](const Trouble& each) { return each.kind.severity; });
    return std::move(troubles_);
  }

 private:
  void add(KnownProblem problem, std::string what, std::string advice, std::int64_t time_us = 0) {
    troubles_.push_back({.kind = problem.kind,
                         .what = std::move(what),
                         .advice = std::move(advice),
                         .time_us = time_us});
  }

  [[nodiscard]] bool is_recent(std::int64_t time_us) const {
    return time_us > 0 && time_us > survey_.time_us - kRecentUs;
  }

  void check_down(const std::string& error) {
    if (error == another_daemon_at(survey_.location.socket)) {
      add("daemon-down", error + ".",
          "Xenstore works, but no history is recorded. Run `vxenstored-enable` to switch to "
          "vxenstored without disconnecting clients or guests.");
    } else if (is_unresponsive_error(error, survey_.location.socket)) {
      add("daemon-down", error + ".",
          "The daemon or its supervisor is running, and stopping it would disconnect all clients. "
          "See `journalctl -t xenstored`. If the daemon cannot accept clients, close idle ones "
          "(`ss -xp` lists them) or shut down a domain.");
    } else {
      add("daemon-down", error + ".",
          "Xenstore requests block or fail until the daemon is back; guests keep running. See "
          "`journalctl -t xenstored`. If no daemon is running, run `systemctl start xenstored` (on "
          "Debian, `systemctl restart xen`).");
    }
  }

  void check_crashes() {
    const process::CrashRecord& crashes = survey_.crashes;
    if (!is_recent(crashes.last_us)) return;
    const std::string last = fmt::format("{} ({})", whole_seconds(crashes.last_us), crashes.cause);
    add("daemon-crashed",
        crashes.series == 1
            ? fmt::format("The daemon crashed at {}.", last)
            : fmt::format("The daemon crashed {} times since {}, most recently at {}.",
                          crashes.series, whole_seconds(crashes.first_us), last),
        fmt::format("{} Find the cause with `journalctl -t xenstored`, and attach the output of "
                    "`vxs report` to a bug report.",
                    survey_.daemon ? "It has been restarted."
                                   : "If the supervisor is running, do not stop it: it holds the "
                                     "connections and keeps restarting the daemon."),
        crashes.last_us);
  }

  void check_host_ring(const DaemonStatus& daemon) {
    const std::string_view state = told(daemon, "host-ring");
    if (state.empty() || state == "ok") return;
    const std::int64_t since_us = status_time(daemon, "host-ring-time-us");
    add("host-ring-unserved",
        fmt::format("The ring of dom{} has not been served since {}: {}.",
                    told_number(daemon, "host-ring-domid"), whole_seconds(since_us),
                    told(daemon, "host-ring-cause")),
        fmt::format("Its kernel cannot use Xenstore, so its backends cannot connect devices. {}",
                    state == "disabled"
                        ? "The ring stays disabled until the kernel resets it; restarting the "
                          "daemon does not help. Save the output of `dmesg` and `vxs report`, then "
                          "reboot the host."
                        : "The daemon retries every second. Check that xenfs is mounted on "
                          "/proc/xen, and see `journalctl -t xenstored`."),
        since_us);
  }

  void check_guest_rings(const DaemonStatus& daemon) {
    const std::uint64_t count = told_number(daemon, "unserved-rings");
    if (count == 0) return;
    const std::int64_t since_us = status_time(daemon, "unserved-rings-time-us");
    add("guest-rings-unserved",
        fmt::format("{} ({}) {} been unable to use Xenstore since {}: {}.",
                    quantity(count, "running guest"), told(daemon, "unserved-rings-domains"),
                    count == 1 ? "has" : "have", whole_seconds(since_us),
                    told(daemon, "unserved-rings-cause")),
        "The daemon could not attach the ring after a restart, and retries every second. See "
        "`journalctl -t xenstored`. A guest can cause this by revoking the grant of its ring page. "
        "If the error persists, restart the guest.",
        since_us);
  }

  void check_ring_slots(const DaemonStatus& daemon) {
    const std::uint64_t limit = told_number(daemon, "ring-limit");
    const std::uint64_t free = told_number(daemon, "free-ring-slots");
    if (limit == 0 || free > limit / 10) return;
    const std::uint64_t rings = told_number(daemon, "rings");
    add("ring-slots-low",
        fmt::format("{} can be started: the daemon has {} of at most {}{}.",
                    free == 0 ? "No more domains" : "Only " + quantity(free, "more domain"),
                    quantity(rings, "ring"), limit,
                    rings + free < limit ? ", and socket clients use the other slots" : ""),
        "Without a free connection slot, INTRODUCE fails with ENOSPC. Shut down or migrate "
        "domains, or close idle clients. An address space limit (LimitAS) on the daemon reduces "
        "the number of slots.");
  }

  /// Reports missed watch events from the status lines that start with `key`. `watchers` is the
  /// value of the metric label. The daemon excludes events that a guest lost by not reading its own
  /// ring.
  void check_missed_events(const DaemonStatus& daemon, const std::string& key,
                           const std::string& watchers) {
    const std::uint64_t count = told_number(daemon, key);
    const std::int64_t time_us = status_time(daemon, key + "-time-us");
    if (count == 0 || !is_recent(time_us)) return;
    const std::string watcher(told(daemon, key + "-watcher"));
    const std::uint64_t domid = told_number(daemon, key + "-domid");
    std::string advice;
    if (domid != survey_.location.control_domid && domid != survey_.location.store_domid) {
      advice = fmt::format(
          "dom{0} exceeded its memory quota. Check `vxs quota {0}`, raise `memory` in the "
          "[quota] section of the configuration, and re-attach devices that did not connect.",
          domid);
    } else if (watcher.find("(pid ") != std::string_view::npos) {
      advice = "The client stopped reading until its event queue was full. Restart that client.";
    } else {
      advice =
          "The kernel stopped reading until its event queue was full. Re-attach devices that did "
          "not connect.";
    }
    add("events-missed",
        fmt::format("{} could not be delivered, most recently at {} to {}.",
                    quantity(count, "watch event"), whole_seconds(time_us), watcher),
        std::move(advice), time_us);
    troubles_.back().labels = {{"watchers", watchers}};
  }

  void check_event_floods(const DaemonStatus& daemon) {
    const std::uint64_t count = told_number(daemon, "event-floods");
    const std::int64_t time_us = status_time(daemon, "event-flood-time-us");
    if (count == 0 || !is_recent(time_us)) return;
    add("event-flood",
        fmt::format("dom{} flooded {} with watch events at {} ({} in total).",
                    told_number(daemon, "event-flood-domid"), told(daemon, "event-flood-watcher"),
                    whole_seconds(time_us), quantity(count, "flood")),
        "Only the events that this guest caused were coalesced. Run `vxs top` to see what it "
        "writes, and inspect the guest.",
        time_us);
  }

  void look_at_journal(const DaemonStatus& daemon) {
    const std::uint64_t bytes = told_number(daemon, "journal-bytes");
    const std::uint64_t budget = told_number(daemon, "journal-limit-bytes");
    const store::Space& space = survey_.journal_space;
    if (told(daemon, "journal") == "failing") {
      add("journal-failing",
          fmt::format("All writes are rejected: cannot write the journal in {}.",
                      survey_.journal_dir),
          "Reads still work. If the filesystem is full, free some space. If `vxs fsck` reports "
          "corruption, see `journalctl -t xenstored` for recovery instructions.");
    }
    if (space.total != 0 && space.free + bytes < budget) {
      add("journal-disk-low",
          fmt::format("Low disk space for the journal: {} free in {}.", format_size(space.free),
                      survey_.journal_dir),
          fmt::format("The journal may grow by another {}, and all writes are rejected if the "
                      "filesystem fills up. Free some disk space.",
                      format_size(budget - bytes)));
    }
    if (budget != 0 && bytes > budget / 4 * 3) {
      add("journal-nearly-full",
          fmt::format(
              "The journal is nearly full ({} of {}). Guests that write heavily are throttled.",
              format_size(bytes), format_size(budget)),
          "The journal shrinks when the history catches up. If the problem persists, raise "
          "journal-max-size in the configuration.");
    }
  }

  void look_at_history(const DaemonStatus& daemon) {
    const std::string_view state = told(daemon, "history");
    const std::string& directory = survey_.location.history_dir;
    const store::Space& space = survey_.history_space;
    const std::uint64_t kept = told_number(daemon, "history-min-free-bytes");
    if (state == "suspended") {
      add("history-not-written",
          fmt::format("The history is suspended: low disk space in {}.", directory),
          fmt::format("Xenstore is unaffected. Free space is {}, and keep-free reserves {}. "
                      "Free some disk space; the history then resumes automatically.",
                      space.total == 0 ? "unknown" : format_size(space.free), format_size(kept)));
    } else if (state == "failing" || state == "unavailable") {
      add("history-not-written", fmt::format("The history in {} cannot be written.", directory),
          "Xenstore is unaffected. See `journalctl -t xenstored` for the error.");
    } else if (state == "crashed") {
      add("history-not-written",
          "The history is disabled because it repeatedly crashed the daemon.",
          fmt::format("Xenstore is unaffected. Please report this with the daemon's log and {}. "
                      "The history is enabled again after a graceful restart or an upgrade.",
                      directory));
    } else if (state == "ok" && space.total != 0 && space.free < 2 * kept) {
      add("history-disk-low",
          fmt::format("Low disk space for the history: {} free in {}.", format_size(space.free),
                      directory),
          fmt::format("The history is suspended when free space falls to {} (keep-free). Free some "
                      "disk space.",
                      format_size(kept)));
    }
    const std::string_view beyond = told(daemon, "history-over-quota-domains");
    if (!beyond.empty() && beyond != "none") {
      add("history-quota-exceeded", fmt::format("The history quota was exceeded by {}.", beyond),
          "Values written over the quota are omitted from the history. Run `vxs top` to see the "
          "writes, or raise guest-rate in the [history] section of the configuration.");
    }
  }

  void look_at_process(const DaemonStatus& daemon) {
    if (told(daemon, "supervisor") == "none") {
      add("unsupervised",
          "No supervisor is running: all clients will be disconnected if the daemon exits.",
          "Start the daemon with vxenstored.service, or as `vxenstored-supervise -- vxenstored -N "
          "…`.");
    }
    if (const auto kept = told_number(daemon, "poison-requests"); kept != 0) {
      add("poison-requests",
          fmt::format("{} repeatedly crashed the daemon and had to be rejected.",
                      quantity(kept, "request")),
          fmt::format("Each request is saved in a file; the latest is {}. Attach the files to a "
                      "bug report, then delete them.",
                      told(daemon, "poison-request-file")));
    }
  }

  void look_at_replicator() {
    if (!survey_.replicator) return;
    const std::string_view error = told(*survey_.replicator, "error");
    const std::string_view etcd = told(*survey_.replicator, "etcd");
    if (!error.empty()) {
      add("replication-lagging", fmt::format("Replication to etcd has stopped: {}.", error),
          "Check that the replicator is running, and see its log: `systemctl status "
          "vxenstored-replicate vxenstored-ha`.");
    } else if (etcd.starts_with("no quorum")) {
      add("replication-no-quorum", fmt::format("Replication to etcd has stopped: {}.", etcd),
          "Requests to an HA store block until etcd has a quorum again. Check the health of etcd.");
    } else if (!etcd.empty() && etcd != "ok") {
      add("replication-lagging", fmt::format("Replication to etcd has stopped: {}.", etcd),
          "Replication resumes automatically once that error is resolved.");
    } else if (const std::string lag(told(*survey_.replicator, "lag-seconds"));
               std::strtod(lag.c_str(), nullptr) > kMaxReplicationLagSeconds) {
      add("replication-lagging", fmt::format("Replication to etcd lags by {} s.", lag),
          "If this host fails, its latest changes are lost. Check the health of etcd and the "
          "log of vxenstored-replicate.");
    }
  }

  void look_at_guests() {
    for (const StoppedDomain& domain : survey_.stopped) {
      const Resource& latest = *std::ranges::max_element(domain.stopped, {}, &Resource::refused_us);
      const auto last_us = static_cast<std::int64_t>(latest.refused_us);
      if (!is_recent(last_us)) continue;
      add("guest-quota-exceeded", format_quota_exceeded(domain.label(), latest) + ".",
          fmt::format("Run `vxs quota {}` to see its usage.", domain.domid), last_us);
      troubles_.back().labels = {
          {"domid", std::to_string(domain.domid)}, {"name", domain.name}, {"quota", latest.name}};
    }
  }

  const Survey& survey_;
  std::vector<Trouble> troubles_;
};

}  // namespace

std::string_view to_string(Severity severity) {
  constexpr std::array<std::string_view, 3> kNames{"critical", "warning", "info"};
  return kNames.at(static_cast<std::size_t>(severity));
}

std::vector<Trouble> find_troubles(const Survey& survey) { return TroubleFinder(survey).find(); }

}  // namespace vxs::tools
