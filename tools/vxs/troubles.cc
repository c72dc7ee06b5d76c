// What `vxs status` says first.
#include <fmt/format.h>

#include <algorithm>

#include "store/history_reader/moment.hh"
#include "tools/vxs/state_place.hh"
#include "tools/vxs/survey.hh"

namespace vxs::tools {
namespace {

constexpr std::int64_t kDayUs = 86'400'000'000;
constexpr std::uint64_t kMib = 1U << 20U;

class TroubleFinder {
 public:
  explicit TroubleFinder(const Survey& survey) : survey_(survey) {}

  std::vector<Trouble> find() {
    if (!survey_.daemon && survey_.daemon.error() == another_daemon_at(survey_.location.socket)) {
      add_urgent(survey_.daemon.error() + ".",
                 "The host has a store, but no history is written. To change to vxenstored, with "
                 "all clients and guests: vxenstored-enable.");
    } else if (!survey_.daemon) {
      add_urgent(
          survey_.daemon.error() + ".",
          "Whatever asks Xenstore waits or fails until one does; guests go on running. Its log "
          "says more: journalctl -t xenstored. If none runs: systemctl start xenstored; on Debian: "
          "systemctl restart xen.");
    } else {
      look_at_journal(*survey_.daemon);
      look_at_history(*survey_.daemon);
      look_at_process(*survey_.daemon);
    }
    look_at_replicator();
    look_at_guests();
    std::ranges::stable_partition(troubles_, &Trouble::urgent);
    return std::move(troubles_);
  }

 private:
  void add(std::string what, std::string advice) {
    troubles_.push_back({.urgent = false, .what = std::move(what), .advice = std::move(advice)});
  }
  void add_urgent(std::string what, std::string advice) {
    add(std::move(what), std::move(advice));
    troubles_.back().urgent = true;
  }

  void look_at_journal(const DaemonStatus& daemon) {
    const std::uint64_t bytes = told_number(daemon, "journal-bytes");
    const std::uint64_t budget = told_number(daemon, "journal-budget");
    const store::Space& space = survey_.journal_space;
    if (told(daemon, "journal") == "failing") {
      add_urgent(
          fmt::format("Every write is refused: the journal in {} takes none.", survey_.journal_dir),
          "Reads go on. If its disk is full, make room there; if `vxs fsck` finds damage, the "
          "daemon's log says how to go on.");
    } else if (space.total != 0 && space.free + bytes < budget) {
      add(fmt::format("The journal lacks room: the file system of {} has {} MiB free.",
                      survey_.journal_dir, space.free / kMib),
          fmt::format("It may grow by {} MiB, and without room every write is refused. Make room "
                      "there.",
                      (budget - bytes) / kMib));
    } else if (budget != 0 && bytes > budget / 4 * 3) {
      add(fmt::format("The journal is nearly full: {} of {} MiB. Guests that write much wait.",
                      bytes / kMib, budget / kMib),
          "It empties when history has caught up. If that lasts: journal-budget-mib in the "
          "configuration.");
    }
  }

  void look_at_history(const DaemonStatus& daemon) {
    const std::string_view state = told(daemon, "history");
    const std::string& directory = survey_.location.history_dir;
    const store::Space& space = survey_.history_space;
    const std::uint64_t kept = told_number(daemon, "history-keeps-free");
    if (state == "resting") {
      add_urgent(
          fmt::format("History is not written: the file system of {} is nearly full.", directory),
          fmt::format("The store goes on. Make room there: {} MiB are free, and history "
                      "leaves {} MiB to others (keep-free). Then it goes on by itself.",
                      space.free / kMib, kept / kMib));
    } else if (state == "failing" || state == "cannot be written") {
      add_urgent(fmt::format("History is not written: {} has an error.", directory),
                 "The store goes on. The daemon's log names the error: journalctl -t xenstored.");
    } else if (state.starts_with("ended the daemon")) {
      add_urgent(
          "History is not written: the daemon died of it several times.",
          fmt::format("The store goes on. Please report it, with the daemon's log and {}. It "
                      "is tried again after an orderly stop, or by another version.",
                      directory));
    } else if (state == "ok" && space.total != 0 && space.free < 2 * kept) {
      add(fmt::format("History will rest soon: the file system of {} has {} MiB free.", directory,
                      space.free / kMib),
          fmt::format("It leaves {} MiB to others (keep-free). Make room there.", kept / kMib));
    }
    const std::string_view beyond = told(daemon, "history-beyond-share");
    if (!beyond.empty() && beyond != "none") {
      add(fmt::format("More than their share of the history was written by {}.", beyond),
          "Their values are left out of it. `vxs top` says who writes what; guest-daily-mib in "
          "[history] gives guests more.");
    }
  }

  void look_at_process(const DaemonStatus& daemon) {
    if (told(daemon, "supervisor") == "none") {
      add("No supervisor runs: when this daemon ends, everybody is disconnected.",
          "Start it by vxenstored.service, or as `vxenstored-supervise -- vxenstored -N …`.");
    }
    if (const auto kept = told_number(daemon, "poison-bundles"); kept != 0) {
      add(fmt::format("Requests that killed the daemon until it refused them: {}.", kept),
          fmt::format(
              "Please report them. Each is a file: {} is the newest. Remove what was reported.",
              told(daemon, "poison-newest")));
    }
  }

  void look_at_replicator() {
    if (!survey_.replicator) return;
    const std::string_view error = told(*survey_.replicator, "error");
    const std::string_view etcd = told(*survey_.replicator, "etcd");
    if (!error.empty()) {
      add(fmt::format("Nothing is copied to etcd: {}.", error),
          "systemctl status vxenstored-replicate vxenstored-shared");
    } else if (etcd.starts_with("no quorum")) {
      add_urgent(fmt::format("Nothing is copied to etcd: {}.", etcd),
                 "Clients of a shared store wait until etcd answers again.");
    } else if (!etcd.empty() && etcd != "ok") {
      add(fmt::format("Nothing is copied to etcd: {}.", etcd), "It goes on when that is mended.");
    }
  }

  /// Of the last day only, because what was stopped long ago is no matter for tonight.
  void look_at_guests() {
    for (const StoppedDomain& domain : survey_.stopped) {
      const Resource& latest = *std::ranges::max_element(domain.stopped, {}, &Resource::refused_us);
      const auto last_us = static_cast<std::int64_t>(latest.refused_us);
      if (last_us < survey_.time_us - kDayUs) continue;
      add(fmt::format("{} was stopped by its limit of {} ({}), {} times, last at {}.",
                      domain.label(), latest.name, latest.limit, latest.refused,
                      reader::format_local_time(last_us / 1'000'000 * 1'000'000)),
          fmt::format("`vxs quota {}` says what it uses.", domain.domid));
    }
  }

  const Survey& survey_;
  std::vector<Trouble> troubles_;
};

}  // namespace

std::vector<Trouble> find_troubles(const Survey& survey) { return TroubleFinder(survey).find(); }

}  // namespace vxs::tools
