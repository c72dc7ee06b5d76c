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

/// Logs each cause of a trouble once, because the first may be a mere timeout. Logs its end too.
class Trouble {
 public:
  /// `since`: when it began, if `what` says that there is one.
  void say(const std::string& what, Time since) {
    if (what.empty() && !said_.empty()) {
      spdlog::info("replication resumed after {} s", (now() - since_) / std::chrono::seconds(1));
    }
    if (what.empty()) return said_.clear();
    if (said_.empty()) since_ = since;
    const std::string cause = what.substr(what.find(": ") + 1);  // without the member's address
    if (said_.size() < kMostCauses && said_.insert(cause).second) {
      spdlog::warn("replication stalled: {}", what);
    }
  }

 private:
  static constexpr std::size_t kMostCauses = 8;
  std::set<std::string> said_;
  Time since_{};
};

/// A transaction may be lost now and then, when etcd has another leader, say.
constexpr Time kWorthSaying = std::chrono::seconds(3);

/// etcd keeps every value that a key ever had, and each beat is one. Whoever writes lets it forget.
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
    // Other hosts compact the same etcd.
    if (done || has_said_ || done.error().find("compacted") != std::string::npos) return;
    has_said_ = true;
    spdlog::warn(
        "cannot compact etcd: {}. Its database will keep growing unless its members run with "
        "--auto-compaction-retention=5m",
        done.error());
  }

 private:
  static constexpr Time kEvery = std::chrono::minutes(1);
  static constexpr std::size_t kKept = 5;  ///< so many minutes, for whoever reads pages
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
    // A full etcd still answers reads, and one without the right to write does so, too.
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
  void carry_out(const End& /*end*/) { is_over_ = true; }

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

  /// For people; empty: none.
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
  std::string error_;         ///< of the last question; empty: it was answered
  bool writes_fail_ = false;  ///< the last one did
  tl::expected<void, std::string> outcome_;
  bool is_over_ = false;
};

}  // namespace

tl::expected<void, std::string> run(Writer& writer, Etcd& etcd, Host& host,
                                    const std::string& status_directory) {
  return Loop(writer, etcd, host, status_directory).run();
}

}  // namespace vxs::replication
