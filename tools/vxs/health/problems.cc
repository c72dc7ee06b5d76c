#include "tools/vxs/health/problems.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <type_traits>

#include "daemon/client/query/queries.hh"
#include "protocol/escape.hh"
#include "store/base/byte_size.hh"
#include "store/base/plural.hh"
#include "store/base/version.hh"
#include "store/history/reader/revision.hh"
#include "tools/vxs/context/daemon_state.hh"
#include "tools/vxs/context/suggested_command.hh"

namespace vxs::tools {
namespace {

using client::HistoryState;
using client::RingState;

constexpr double kMaxReplicationLagSeconds = 60;
constexpr double kMaxHistoryLagSeconds = 60;
constexpr double kDiskWarningDays = 90;
/// Any further failed VMs share one time series without labels.
constexpr std::ptrdiff_t kMaxFailedVmSeries = 1000;

std::string format_time_to_second(std::int64_t time_us) {
  return reader::format_local_time(time_us / 1'000'000 * 1'000'000);
}

class ProblemFinder {
 public:
  explicit ProblemFinder(const HealthSnapshot& health) : health_(health) {}

  std::vector<Problem> find() {
    if (health_.is_ha_store()) {
      check_ha_member(*health_.replicator);
    } else if (!health_.daemon && !health_.is_witness()) {
      check_daemon_down(health_.daemon.error());
    }
    check_store_loss();
    check_configuration();
    check_disconnects();  // More urgent than the crash.
    check_crashes();
    if (health_.daemon) {
      check_completeness(*health_.daemon);
      check_host_ring(*health_.daemon);
      check_guest_rings(*health_.daemon);
      check_disabled_guests(*health_.daemon);
      check_cut_off_guests(*health_.daemon);
      check_ring_slots(*health_.daemon);
      check_zombies(*health_.daemon);
      check_missed_events(*health_.daemon);
      check_event_floods(*health_.daemon);
      check_journal(*health_.daemon);
      check_history(*health_.daemon);
      check_process(*health_.daemon);
    }
    check_state_dir();
    check_history_damage();
    check_history_gap();
    check_replicator();
    if (health_.pool) add_pool_problems(*health_.pool);
    check_guest_quotas();
    check_failed_vms();
    for (const auto& [message, advice] : health_.pending_changes)
      add("change-not-applied", message, advice);
    std::ranges::stable_sort(problems_, {},
                             [](const Problem& problem) { return problem.kind.severity; });
    return std::move(problems_);
  }

 private:
  void add(client::KnownProblem problem, std::string message, std::string advice,
           std::int64_t time_us = 0) {
    problems_.push_back({.kind = problem.kind,
                         .message = std::move(message),
                         .advice = std::move(advice),
                         .time_us = time_us});
  }

  [[nodiscard]] bool is_recent(std::int64_t time_us) const {
    return time_us > 0 && time_us > health_.time_us - kRecentWindowUs;
  }

  void check_daemon_down(const Error& error) {
    if (client::is_stock_daemon_error(error) && !health_.saved_state.empty()) {
      add("daemon-down", error.text() + ".",
          "The stock daemon started with an empty store, so older guests cannot use Xenstore. Run "
          "'vxenstored-enable --next-boot', and kill the stock daemon. " +
              start_advice());
    } else if (client::is_stock_daemon_error(error)) {
      add("daemon-down", error.text() + ".",
          "Xenstore works, but no history is recorded. 'vxs why' can still diagnose VMs. Run "
          "'vxenstored-enable' to switch to vxenstored without disconnecting clients or guests.");
    } else if (client::is_unresponsive_error(error)) {
      add("daemon-down", error.text() + ".",
          "The daemon or its supervisor is running, and stopping it would disconnect all clients. "
          "See 'journalctl -t xenstored'. If the daemon cannot accept clients, close idle ones "
          "('ss -xp' lists them) or shut down a domain.");
    } else {
      add("daemon-down", error.text() + ".",
          "Xenstore requests block or fail until the daemon is back; guests keep running. See "
          "'journalctl -t xenstored'. " +
              start_advice());
    }
  }

  [[nodiscard]] std::string start_advice() const {
    if (health_.saved_state.empty()) return health_.restart_advice.start_daemon;
    return fmt::format(
        "A failed hot swap has saved the store. To load it, run {}'vxs import --replace {}'. {}",
        health_.daemon ? "'vxs stop' and " : "", shell_word(health_.saved_state),
        health_.restart_advice.start_daemon);
  }

  void check_store_loss() {
    const process::CrashRecord& loss = health_.losses;
    if (loss.total_crashes == 0) return;
    const std::string time = format_time_to_second(loss.last_crash_us);
    const std::string reboot = fmt::format(
        "Shut the guests down from inside, and reboot the host. To dismiss this problem instead, "
        "run 'rm {}'.",
        process::loss_record_path(health_.location.socket));
    if (loss.cause == process::kRestoredStoreCause) {
      return add(
          "store-lost",
          fmt::format("The journal was lost, and the nodes were restored from the history at {}. "
                      "All watches, open transactions, per-domain quotas and features, stub domain "
                      "targets, redacted or omitted values and unrecorded changes were lost.",
                      time),
          "Without their watches, dom0's backends and running guests miss new devices and shutdown "
          "requests. " +
              reboot,
          loss.last_crash_us);
    }
    add("store-lost",
        fmt::format("The daemon started with an empty store at {}, without a reboot. All nodes and "
                    "watches were lost, and the guests that were running cannot use Xenstore.",
                    time),
        health_.saved_state.empty() ? reboot : start_advice(), loss.last_crash_us);
  }

  void check_ha_member(const client::ReplicatorStatus& member) {
    if (member.error) {
      add("ha-member-down",
          fmt::format("The HA store is unavailable on this host: {}.", *member.error),
          "Other members are unaffected. See 'journalctl -u vxenstored-ha', and run 'systemctl "
          "restart vxenstored-ha'.");
    } else if (member.no_leader_seconds) {
      add("ha-no-leader",
          fmt::format("The HA store has had no leader for {:.0f} s{}.", *member.no_leader_seconds,
                      member.leader ? fmt::format("; the last was {} (term {})", *member.leader,
                                                  member.term.value_or(0))
                                    : ""),
          "Its requests fail on this host; running VMs are unaffected. A failover normally takes a "
          "few seconds. Check etcd, and 'journalctl -u vxenstored-ha' on each member.");
    } else if (member.is_serving() && !health_.daemon) {
      add("ha-member-down",
          fmt::format("This host is the HA store's leader, but {}.", health_.daemon.error().text()),
          "Another member takes over if the daemon does not recover. See 'journalctl -u "
          "vxenstored-ha'.");
    } else if (member.leader_unreachable == true) {
      add("ha-member-down",
          fmt::format("This host cannot reach {}, the HA store's leader.",
                      member.leader.value_or("")),
          "Its requests fail. Check the leader's address, the firewall and the certificates, "
          "and see 'journalctl -u vxenstored-ha' on both hosts.");
    }
    if (member.obstacle && !member.is_serving()) {
      add("ha-member-down",
          fmt::format("This host cannot become the HA store's leader: {}.", *member.obstacle),
          "Its clients still reach any other leader. See 'journalctl -u vxenstored-ha'.");
    }
  }

  void add_pool_problems(const client::PoolStatus& pool) {
    for (const auto& [kind, message, advice] : pool.problems) {
      problems_.push_back({.kind = kind, .message = message, .advice = advice});
    }
  }

  void check_configuration() {
    const auto at_start = health_.daemon ? health_.daemon->config_error : std::nullopt;
    const auto& current = health_.location.config_error;
    if (!at_start && !current) {
      if (health_.location.pool_error.empty()) return;
      return add("config-invalid", "The configuration is invalid: " + health_.location.pool_error,
                 "Correct or remove the key. Until then, this host may be unable to lock disks or "
                 "to start the pool's services.");
    }
    const std::string& file = health_.location.config_option;
    add("config-invalid",
        current ? "The configuration is invalid: " + *current
                : "The daemon started with an invalid configuration: " + at_start.value_or(""),
        fmt::format(
            "{} Once 'vxenstored --check-config{}' passes, run 'systemctl reload vxenstored' or "
            "send SIGHUP to the daemon.",
            at_start
                ? "The daemon uses only the valid settings, and does not write the history."
                : "Reloads and live updates fail, and no history is written after the next boot.",
            file.empty() ? "" : " --config " + shell_word(file)));
  }

  void check_crashes() {
    const process::CrashRecord& crashes = health_.crashes;
    if (!is_recent(crashes.last_crash_us)) return;
    const std::string last =
        fmt::format("{} ({})", format_time_to_second(crashes.last_crash_us), crashes.cause);
    add("daemon-crashed",
        crashes.crashes_in_series == 1
            ? fmt::format("The daemon crashed at {}.", last)
            : fmt::format("The daemon crashed {} times since {}, most recently at {}.",
                          crashes.crashes_in_series, format_time_to_second(crashes.series_start_us),
                          last),
        fmt::format(
            "{} Find the cause with 'journalctl -t xenstored', and attach the file from "
            "'vxs report' to a bug report.",
            health_.daemon || health_.is_ha_store()
                ? (crashes.cause == process::kSupervisorCrashCause ? "It is serving requests."
                                                                   : "It has been restarted.")
                : "If the supervisor is running, do not stop it: it holds the "
                  "connections and keeps restarting the daemon."),
        crashes.last_crash_us);
  }

  void check_disconnects() {
    const process::CrashRecord& record = health_.disconnects;
    if (record.total_crashes == 0) return;
    add("clients-disconnected",
        fmt::format("Socket clients were disconnected: {} at {}.", record.cause,
                    format_time_to_second(record.last_crash_us)),
        fmt::format("{}Most clients do not reconnect, so VMs may fail to start or stop. {} To "
                    "clear this problem, run 'rm {}'.",
                    health_.daemon ? "" : "Start the daemon first. ",
                    health_.restart_advice.restart_clients,
                    process::disconnect_record_path(health_.location.socket)),
        record.last_crash_us);
  }

  /// The other checks pass if their fields are not set.
  void check_completeness(const client::Status& daemon) {
    if (const auto supported = check_supported_version(daemon.version.value_or("")); !supported) {
      add("status-incomplete", "Cannot check the daemon: " + supported.error().message + '.',
          "Problems may go undetected. To upgrade, " + supported.error().hint + '.');
      return;
    }
    std::vector<std::string_view> names;
    client::Status::for_each_field(
        daemon, [&]<typename T>(const client::Field& field, const std::optional<T>& value) {
          if (!value && field.presence == client::Field::kAlways) names.emplace_back(field.name);
          if constexpr (std::is_enum_v<T>) {
            if (value == T::kUnknown) names.emplace_back(field.name);
          }
        });
    if (names.empty()) return;
    add("status-incomplete",
        fmt::format("The daemon's status has no valid value for {}.", fmt::join(names, ", ")),
        "Problems may go undetected. Check that vxs and the daemon have the same version.");
  }

  void check_host_ring(const client::Status& daemon) {
    const RingState state = daemon.host_ring_state.value_or(RingState::kOk);
    if (state == RingState::kOk) return;
    const std::int64_t since_us = daemon.host_ring_time.value_or(client::Timestamp()).us;
    add("host-ring-unserved",
        fmt::format("The ring of dom{} has not been served since {}: {}.",
                    daemon.host_ring_domid.value_or(0), format_time_to_second(since_us),
                    daemon.host_ring_cause.value_or("")),
        fmt::format(
            "Its kernel cannot use Xenstore, so its backends cannot connect devices. {}",
            state == RingState::kDisabled
                ? "The ring stays disabled until the kernel resets it; restarting the "
                  "daemon does not help. Save the output of 'dmesg', run 'vxs report', then "
                  "reboot the host."
                : "The daemon retries every second. Check that xenfs is mounted on "
                  "/proc/xen, and see 'journalctl -t xenstored'."),
        since_us);
  }

  void check_guest_rings(const client::Status& daemon) {
    const std::uint64_t count = daemon.unserved_rings.value_or(0);
    if (count == 0) return;
    const std::int64_t since_us = daemon.unserved_rings_time.value_or(client::Timestamp()).us;
    add("guest-rings-unserved",
        fmt::format("{} ({}) {} been unable to use Xenstore since {}: {}.",
                    plural(count, "running guest"),
                    to_text(daemon.unserved_rings_domains.value_or(client::DomainList())),
                    count == 1 ? "has" : "have", format_time_to_second(since_us),
                    daemon.unserved_rings_cause.value_or("")),
        "The daemon could not attach the ring after a restart, and retries every second. See "
        "'journalctl -t xenstored'. A guest can cause this by revoking the grant of its ring page. "
        "If the error persists, restart the guest.",
        since_us);
  }

  void check_disabled_guests(const client::Status& daemon) {
    const auto guests = daemon.disabled_guests.value_or(client::DomainList());
    if (guests.domids.empty()) return;
    add("guests-disabled",
        fmt::format("{} ({}) repeatedly crashed the daemon and can no longer use Xenstore.",
                    plural(guests.domids.size() + guests.omitted, "guest"), to_text(guests)),
        fmt::format(
            "The guest may be hostile, and it has found a bug: report it with the file "
            "from 'vxs report'. Restart the guest, or enable its ring with 'xenstore-control "
            "vxs-enable-ring {}'.",
            guests.domids.front()));
  }

  void check_cut_off_guests(const client::Status& daemon) {
    const auto guests = daemon.cut_off_guests.value_or(client::DomainList());
    if (guests.domids.empty()) return;
    add("guests-cut-off",
        fmt::format("{} ({}) cannot use Xenstore: the daemon has disabled the ring.",
                    plural(guests.domids.size() + guests.omitted, "guest"), to_text(guests)),
        fmt::format("Until it reconnects, such a guest misses new devices and shutdown requests. "
                    "Run 'vxs why dom{}' for the reason, and restart the guest.",
                    guests.domids.front()));
  }

  void check_ring_slots(const client::Status& daemon) {
    const std::uint64_t limit = daemon.ring_limit.value_or(0);
    const std::uint64_t free = daemon.free_ring_slots.value_or(0);
    if (limit == 0 || free > limit / 10) return;
    const std::uint64_t rings = daemon.rings.value_or(0);
    add("ring-slots-low",
        fmt::format("{} can be started: rings use {} of {} connection slots{}.",
                    free == 0 ? "No more domains" : "Only " + plural(free, "more domain"), rings,
                    limit, rings + free < limit ? ", and socket clients occupy further slots" : ""),
        "Without a free connection slot, INTRODUCE fails with ENOSPC. Shut down or migrate "
        "domains, or close idle clients. A low LimitAS or LimitFSIZE on the daemon reduces "
        "the number of slots.");
  }

  void check_zombies(const client::Status& daemon) {
    const auto zombies = daemon.zombie_domains.value_or(client::DomainList());
    if (zombies.domids.empty()) return;
    const std::int64_t since_us = daemon.zombie_domains_time.value_or(client::Timestamp()).us;
    add("zombie-domains",
        fmt::format("Xen still lists {} ({}), since {} or earlier.",
                    plural(zombies.domids.size() + zombies.omitted, "released domain"),
                    to_text(zombies), format_time_to_second(since_us)),
        "Xen frees a destroyed domain only when its last page is unmapped. Check for a leftover "
        "QEMU or tapdisk process, a backend that did not close, or a guest that shared memory with "
        "it. 'xl debug-keys q' writes the remaining pages to 'xl dmesg'.",
        since_us);
  }

  void check_missed_events(const client::Status& daemon) {
    check_missed_events("host", daemon.missed_events.value_or(0),
                        daemon.missed_events_time.value_or(client::Timestamp()).us,
                        daemon.missed_events_domid.value_or(0),
                        daemon.missed_events_watcher.value_or(""));
    check_missed_events("guest", daemon.guest_missed_events.value_or(0),
                        daemon.guest_missed_events_time.value_or(client::Timestamp()).us,
                        daemon.guest_missed_events_domid.value_or(0),
                        daemon.guest_missed_events_watcher.value_or(""));
  }

  /// `watchers` ("host" or "guest") becomes the metric label of that name. The count excludes
  /// events that a guest lost by not reading its own ring.
  void check_missed_events(const std::string& watchers, std::uint64_t count, std::int64_t time_us,
                           DomId domid, const std::string& watcher) {
    if (count == 0 || !is_recent(time_us)) return;
    std::string advice;
    if (domid != health_.location.control_domid && domid != health_.location.store_domid) {
      // The domain may have gone since.
      const bool is_listed =
          std::ranges::count(health_.over_quota_domains, domid, &OverQuotaDomain::domid) != 0;
      advice = fmt::format(
          "dom{} exceeded its memory quota. {} 'memory' in the "
          "[quota] section of the configuration, and re-attach devices that did not connect.",
          domid, is_listed ? fmt::format("Check 'vxs quota {}', raise", domid) : "Raise");
    } else {
      advice =
          "The client stopped reading until its event queue was full. Restart that client if it "
          "has a pid; otherwise it is the kernel. Re-attach devices that did not connect.";
    }
    add("events-missed",
        fmt::format("{} could not be delivered, most recently at {} to {}.",
                    plural(count, "watch event"), format_time_to_second(time_us), watcher),
        std::move(advice), time_us);
    problems_.back().labels = {{"watchers", watchers}};
  }

  void check_event_floods(const client::Status& daemon) {
    const std::uint64_t count = daemon.event_floods.value_or(0);
    const std::int64_t time_us = daemon.event_flood_time.value_or(client::Timestamp()).us;
    if (count == 0 || !is_recent(time_us)) return;
    add("event-flood",
        fmt::format("dom{} flooded {} with watch events at {} ({} in total).",
                    daemon.event_flood_domid.value_or(0), daemon.event_flood_watcher.value_or(""),
                    format_time_to_second(time_us), plural(count, "flood")),
        "Only the events that this guest caused were coalesced. Run 'vxs top' to see what it "
        "writes, and inspect the guest.",
        time_us);
  }

  void check_journal(const client::Status& daemon) {
    const std::uint64_t bytes = daemon.journal_bytes.value_or(0);
    const std::uint64_t limit = daemon.journal_limit_bytes.value_or(0);
    const DiskSpace& space = health_.journal_space;
    if (daemon.journal_state == client::JournalState::kFailing) {
      add("journal-failing",
          fmt::format("All writes are rejected: cannot write the journal in {}.",
                      health_.journal_dir),
          "Reads still work. If the filesystem is full, free some space. If 'vxs fsck' reports "
          "corruption, see 'journalctl -t xenstored' for recovery instructions.");
    }
    if (const std::uint64_t overflow = daemon.journal_overflow_bytes.value_or(0); overflow != 0) {
      add("journal-disk-low",
          fmt::format("The filesystem of {} is full or not a tmpfs. The supervisor holds {} of the "
                      "journal in memory.",
                      health_.journal_dir, format_size(overflow)),
          "Xenstore is unaffected, but 'vxs export' and a rollback do not "
          "work. "
          "Free some space; the journal then moves back automatically.");
    } else if (space.total != 0 && space.free + bytes < limit) {
      add("journal-disk-low",
          fmt::format("Low disk space for the journal: {} free in {}.", format_size(space.free),
                      health_.journal_dir),
          fmt::format("The journal may grow by another {}. Free some disk space.",
                      format_size(limit - bytes)));
    }
    if (limit != 0 && bytes > limit / 4 * 3) {
      add("journal-nearly-full",
          fmt::format(
              "The journal is nearly full ({} of {}). Guests that write heavily are throttled.",
              format_size(bytes), format_size(limit)),
          "The journal shrinks when the history catches up. If the problem persists, raise "
          "journal-max-size in the configuration.");
    }
  }

  void check_history(const client::Status& daemon) {
    if (daemon.config_error || daemon.state_dir_unresponsive == true) return;  // reported by cause
    const std::optional<HistoryState> state = daemon.history_state;
    const std::string& directory = health_.location.history_dir;
    const DiskSpace& space = health_.history_space;
    const std::uint64_t min_free = daemon.history_min_free_bytes.value_or(0);
    const double lag_seconds = daemon.history_lag_seconds.value_or(0);
    const std::string backlog =
        fmt::format("{} ({:.0f} s) behind the store",
                    daemon.history_lag_records ? plural(*daemon.history_lag_records, "change")
                                               : "an unknown number of changes",
                    lag_seconds);
    if (state == HistoryState::kOk && lag_seconds > kMaxHistoryLagSeconds) {
      add("history-lagging", fmt::format("The history is {}.", backlog),
          "Xenstore is unaffected, but the history will have a gap if the journal fills up. Check "
          "the load on the disk, and find busy writers with 'vxs top'.");
    }
    if (state == HistoryState::kOff) {
      add("history-disabled", "The history is disabled: changes are not recorded.",
          "To record them, set enabled = true in the [history] section of the configuration.");
    } else if (state == HistoryState::kStalled) {
      add("history-not-written", fmt::format("The history has stalled, and is {}.", backlog),
          fmt::format("Xenstore is unaffected. Check whether the filesystem of {} is frozen or "
                      "overloaded, and see 'journalctl -t xenstored'. The history catches up "
                      "automatically, with a gap if the journal fills up first.",
                      directory));
    } else if (state == HistoryState::kSuspended) {
      add("history-not-written",
          fmt::format("The history is suspended: low disk space in {}.", directory),
          fmt::format("Xenstore is unaffected. Free space is {}, and keep-free reserves {}. "
                      "Free some disk space, or set max-size in the [history] section of the "
                      "configuration to a size that fits; the history then resumes automatically.",
                      space.total == 0 ? "unknown" : format_size(space.free),
                      format_size(min_free)));
    } else if (state == HistoryState::kFailing || state == HistoryState::kUnavailable) {
      add("history-not-written", fmt::format("The history in {} cannot be written.", directory),
          "Xenstore is unaffected. See 'journalctl -t xenstored' for the error.");
    } else if (state == HistoryState::kCrashed) {
      add("history-not-written", "The history process keeps terminating.",
          fmt::format("Xenstore is unaffected. Please report this with the daemon's log and {}. "
                      "The daemon restarts the process at least once a minute.",
                      directory));
    } else if (state == HistoryState::kOk && space.total != 0 && space.free < 2 * min_free) {
      add("history-disk-low",
          fmt::format("Low disk space for the history: {} free in {}.", format_size(space.free),
                      directory),
          fmt::format("At {} (keep-free), the history is suspended. Free some disk space, or set "
                      "max-size in the [history] section of the configuration to a size that fits.",
                      format_size(min_free)));
    } else if (state == HistoryState::kOk && health_.history_reach) {
      check_history_fits(*health_.history_reach);
    }
    if (state != HistoryState::kOff && health_.history_reach)
      check_age_expiry(*health_.history_reach);
    const auto& over_quota = daemon.history_over_quota_domains;
    if (over_quota && !over_quota->domids.empty()) {
      add("history-quota-exceeded",
          fmt::format("The history quota was exceeded by {}.", to_text(*over_quota)),
          "Values written over the quota are omitted from the history. Run 'vxs top' to see the "
          "writes, or raise max-size and guest-burst in the [history] section of the "
          "configuration.");
    }
  }

  void check_history_fits(const HistoryReach& reach) {
    const std::string text = reach.describe_missing_space();
    // A quiet host may never get near the default limit.
    const bool is_near = reach.usage.bytes_per_day * kDiskWarningDays >
                         static_cast<double>(reach.limits.spare_bytes.value_or(0));
    if (text.empty() || !(is_near || health_.location.is_max_size_custom)) return;
    add("history-disk-low", text + '.',
        "The history will be suspended at keep-free. Free some disk space, or lower max-size in "
        "the [history] section of the configuration.");
  }

  void check_age_expiry(const HistoryReach& reach) {
    if (const std::string wait = reach.describe_clock_wait(); !wait.empty()) {
      add("history-expiry-delayed", wait + '.',
          "Check the system time. After the wait, it decides which changes are older than "
          "max-age.");
      return;
    }
    // An epoch of the normal length is no problem, even if max-age was set after its end.
    const reader::EpochUsage* older = reader::find_older_data(reach.usage, reach.limits);
    if (older != nullptr && reach.usage.ages_from_us(*older) - older->first_change_us() >
                                store::ExpiryRules::kMaxEpochSpanUs + store::AgeClock::kDayUs) {
      add("history-expiry-delayed", reach.describe_older_data() + '.',
          "An epoch expires with its last recording. That can be late for one from version 0.3.0, "
          "from a clone, or from the end of a pause.");
    }
  }

  void check_state_dir() {
    if (!health_.is_state_dir_hung) return;
    const bool is_from_daemon = health_.daemon && health_.daemon->state_dir_unresponsive == true;
    add("state-dir-unresponsive",
        fmt::format(
            "The filesystem of {} does not respond.",
            is_from_daemon ? health_.daemon->state_dir.value_or("") : health_.location.history_dir),
        "The history can be neither read nor written. Check the disk or the network mount, and the "
        "output of 'dmesg'.");
  }

  void check_history_gap() {
    const auto& gap = health_.history_gap;
    // The problem must also end if the clock was far ahead at the time.
    if (!gap || !is_recent(gap->recorded_us) ||
        gap->recorded_us > health_.time_us + kRecentWindowUs)
      return;
    const std::int64_t time_us = std::min(gap->recorded_us, health_.time_us);
    add("history-gap",
        fmt::format("The history continued at {} after a gap{}: {}.",
                    format_time_to_second(time_us),
                    gap->last == 0 ? "" : fmt::format(" (#{}..#{})", gap->first, gap->last),
                    loss_info(gap->cause).reason),
        "'vxs log', 'blame' and 'why' cannot show any changes in that period. "
        "'vxs status --history' lists it. This problem ends after an hour.",
        time_us);
  }

  void check_history_damage() {
    if (health_.history_damage.empty()) return;
    const store::DamageFinding& latest = health_.history_damage.back();
    // The file may belong to a copy, so the time can have any value.
    const std::int64_t time_us = std::clamp<std::int64_t>(latest.time, 0, 1LL << 35) * 1'000'000;
    add("history-damaged",
        fmt::format("Damage to the history was found at {}: {}.", format_time_to_second(time_us),
                    latest.text),
        fmt::format("Xenstore is unaffected. Check the disk and run 'vxs fsck'. {}/{} has the "
                    "report and any epochs that were set aside; delete it to clear this problem.",
                    health_.location.history_dir, store::kDamagedDirectory),
        time_us);
  }

  void check_process(const client::Status& daemon) {
    if (daemon.supervisor == client::SupervisorState::kNone) {
      add("unsupervised",
          "No supervisor is running: all clients will be disconnected if the daemon exits.",
          fmt::format("Xenstore works, but cannot be updated or reloaded. Reboot the host when "
                      "convenient, or run 'vxs stop', which disconnects the clients. {} {}",
                      health_.restart_advice.start_daemon, health_.restart_advice.restart_clients));
    }
    if (const auto count = daemon.poison_requests.value_or(0); count != 0) {
      add("poison-requests",
          fmt::format("{} repeatedly crashed the daemon and had to be rejected.",
                      plural(count, "request")),
          fmt::format("Each request is saved in a file; the latest is {}. Attach the files to a "
                      "bug report, then delete them.",
                      daemon.poison_request_file.value_or("")));
    }
  }

  void check_replicator() {
    if (!health_.replicator || (health_.is_ha_store() && health_.replicator->error)) return;
    const std::string error = health_.replicator->error.value_or("");
    const std::string etcd = health_.replicator->etcd.value_or("");
    if (!error.empty()) {
      add("replication-lagging", fmt::format("Replication to etcd has stopped: {}.", error),
          "Check that the replicator is running, and see its log: 'systemctl status "
          "vxenstored-replicate vxenstored-ha'.");
    } else if (!etcd.empty() && etcd != client::ReplicatorStatus::kEtcdOk) {
      const auto is_same = [](const client::PoolProblem& problem) {
        return problem.kind.name == "replication-no-quorum";
      };
      // The pool's checks know the cause and the remedy.
      if (health_.pool && std::ranges::any_of(health_.pool->problems, is_same)) return;
      add("replication-no-quorum", fmt::format("Replication to etcd has stopped: {}.", etcd),
          "Disks cannot be locked and requests to an HA store fail until etcd has a quorum again. "
          "Run 'vxs pool status'.");
    } else if (const double lag = health_.replicator->lag_seconds.value_or(0);
               lag > kMaxReplicationLagSeconds && !health_.replicator->no_leader_seconds) {
      add("replication-lagging", fmt::format("Replication to etcd lags by {:.1f} s.", lag),
          "Check the health of etcd and the log of vxenstored-replicate.");
    }
  }

  void check_guest_quotas() {
    for (const OverQuotaDomain& domain : health_.over_quota_domains) {
      const client::ResourceUsage& latest = *std::ranges::max_element(
          domain.exceeded_resources, {}, &client::ResourceUsage::last_exceeded_us);
      const auto last_us = static_cast<std::int64_t>(latest.last_exceeded_us);
      if (!is_recent(last_us)) continue;
      add("guest-quota-exceeded", format_quota_exceeded(domain.label(), latest) + ".",
          fmt::format("Run 'vxs quota {}' to see its usage.", domain.domid), last_us);
      problems_.back().labels = {
          {"domid", std::to_string(domain.domid)}, {"name", domain.name}, {"quota", latest.name}};
    }
  }

  void check_failed_vms() {
    if (!health_.failed_vms) {
      return add("status-incomplete",
                 "Cannot check for failed VMs: " + health_.failed_vms.error().message + '.',
                 "Run 'vxs vms --failed'.");
    }
    for (const FailedVm& vm : *health_.failed_vms) {
      add("vm-failed",
          fmt::format("{} {} at {} ({}).", protocol::escaped(vm.name),
                      vm.has_crashed ? "crashed" : "failed to start",
                      format_time_to_second(vm.time_us), vm.kind),
          fmt::format("Run 'vxs why {}' to see the cause.", vm.operand), vm.time_us);
      if (&vm - health_.failed_vms->data() < kMaxFailedVmSeries)
        problems_.back().labels = {{"name", vm.name}, {"kind", std::string(vm.kind)}};
    }
  }

  const HealthSnapshot& health_;
  std::vector<Problem> problems_;
};

}  // namespace

std::vector<Problem> find_problems(const HealthSnapshot& health) {
  return ProblemFinder(health).find();
}

}  // namespace vxs::tools
