#include "replication/app/driver.hh"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <deque>
#include <set>
#include <variant>

#include "replication/app/program.hh"
#include "replication/app/status_file.hh"
#include "store/byte_size.hh"

namespace vxs::replication {
namespace {

/// Logs replication stalls and their end. Each distinct cause is logged once, because the first
/// error may be only a timeout that hides the real cause.
class Trouble {
 public:
  /// Reports an error that started at `since`, or success if `error` is empty.
  void say(const std::string& what, Time since) {
    if (what.empty() && !said_.empty()) {
      spdlog::info("replication resumed after {} s", (now() - since_) / std::chrono::seconds(1));
    }
    if (what.empty()) return said_.clear();
    if (said_.empty()) since_ = since;
    const std::string cause = what.substr(what.find(": ") + 1);  // strip the member's address
    if (said_.size() < kMostCauses && said_.insert(cause).second) {
      spdlog::warn("replication stalled: {}", what);
    }
  }

 private:
  static constexpr std::size_t kMostCauses = 8;
  std::set<std::string> said_;
  Time since_{};
};

/// Errors are reported only after this long without a success. Occasional failures are normal, for
/// example during an etcd leader election.
constexpr Time kWorthSaying = std::chrono::seconds(3);

/// Periodically compacts etcd's history. etcd keeps every past value of a key, and each heartbeat
/// adds one.
class Compactor {
 public:
  explicit Compactor(Etcd& etcd) : etcd_(etcd) {}
  void look(std::int64_t revision) {
    if (now() < next_) return;
    next_ = now() + kEvery;
    revisions_.push_back(revision);
    if (revisions_.size() <= kKept) return;
    const auto done = etcd_.compact(revisions_.front());
    revisions_.pop_front();
    // An "already compacted" error is expected, because other hosts compact the same cluster.
    if (done || has_said_ || done.error().find("compacted") != std::string::npos) return;
    has_said_ = true;
    spdlog::warn(
        "cannot compact etcd: {}. Its database will keep growing unless its members run with "
        "--auto-compaction-retention=5m",
        done.error());
  }

 private:
  static constexpr Time kEvery = std::chrono::minutes(1);
  /// minutes of history to keep, so that paged reads can finish
  static constexpr std::size_t kKept = 5;
  Etcd& etcd_;
  std::deque<std::int64_t> revisions_;
  Time next_{};
  bool has_said_ = false;
};

class Loop {
 public:
  Loop(Writer& writer, Etcd& etcd, Host& host, const std::string& status_directory)
      : writer_(writer), etcd_(etcd), host_(host), status_(status_directory) {}

  tl::expected<void, std::string> run() {
    while (!is_over_) {
      Action action = writer_.next(now(), clock_text());
      std::visit([this](auto& each) { carry_out(each); }, action);
      status_.keep(writer_, trouble());
    }
    return outcome_;
  }

 private:
  void carry_out(const Wait& wait) {
    if (!wait.trouble.empty()) journal_.say(wait.trouble, now());
    host_.attend(writer_, wait.until);
  }
  void carry_out(const Read& read) {
    const Time sent = now();
    const auto page = etcd_.read(read);
    // etcd still serves reads when it is full or when we lack write permission, so a successful
    // read must not clear a write error.
    if (!page || !writes_fail_) answered(page ? std::string() : page.error());
    writer_.answer(sent, now(), page);
    host_.attend(writer_, sent);
  }
  void carry_out(const Commit& commit) {
    const Time sent = now();
    const Committed committed = etcd_.commit(*commit.transaction);
    writes_fail_ = !committed.error.empty();
    answered(committed.error);
    if (committed.error.empty()) status_.committed(now() - sent);
    writer_.answer(sent, now(), committed);
    if (committed.error.empty()) journal_.say({}, {});
    host_.attend(writer_, sent);
    if (committed.revision > 0) compactor_.look(committed.revision);
  }
  void carry_out(const Fence& fence) { writer_.fenced(now(), host_.fence(fence.silent)); }
  void carry_out(const Install& install) {
    spdlog::info("restored the journal from etcd up to #{} ({} {}, {})", install.restored.seq,
                 install.restored.files, install.restored.files == 1 ? "file" : "files",
                 store::format_size(install.restored.bytes));
    if (const auto installed = host_.install(); !installed) return end(installed.error());
    writer_.installed();
    status_.took_over();
  }
  void carry_out(const Stop& stop) {
    spdlog::warn("{}", stop.why);
    host_.stop();
    writer_.stopped();
    writes_fail_ = false;
  }
  void carry_out(const Refuse& refuse) { end(refuse.why); }
  void carry_out(const End& /*exit*/) { is_over_ = true; }

  void end(const std::string& why) {
    host_.stop();
    outcome_ = tl::unexpected(why);
    is_over_ = true;
  }
  void answered(const std::string& error) {
    error_ = error;
    if (error.empty()) answered_at_ = now();
    if (!error.empty()) status_.failed(error);
    if (error.empty() || now() - answered_at_ > kWorthSaying) cluster_.say(error, answered_at_);
  }

  /// Describes the current etcd outage for the status file, or returns "" if there is none.
  [[nodiscard]] std::string trouble() const {
    const Time silent = now() - answered_at_;
    if (error_.empty() || silent < kWorthSaying) return {};
    return fmt::format("no quorum for {} s: {}", silent / std::chrono::seconds(1), error_);
  }

  Writer& writer_;
  Etcd& etcd_;
  Host& host_;
  StatusFile status_;
  Trouble cluster_, journal_;
  Compactor compactor_{etcd_};
  Time answered_at_ = now();
  std::string error_;         ///< error of the last request; empty if it succeeded
  bool writes_fail_ = false;  ///< the last transaction failed with an error
  tl::expected<void, std::string> outcome_;
  bool is_over_ = false;
};

}  // namespace

tl::expected<void, std::string> run(Writer& writer, Etcd& etcd, Host& host,
                                    const std::string& status_directory) {
  return Loop(writer, etcd, host, status_directory).run();
}

}  // namespace vxs::replication
