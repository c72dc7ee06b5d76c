// A HistorySink that checks the records of `vxs ingest` by applying them to its own tree, and
// describes each of them in one line.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "store/history/format/meta_file.hh"
#include "store/history/format/refusal.hh"
#include "store/history/format/transaction_steps.hh"
#include "tools/vxs/ingest/history_sink.hh"

namespace vxs::test {

// Its methods fail if the records violate the contract of HistorySink or do not apply to the tree.
class ReplayedHistory final : public ingest::HistorySink {
 public:
  struct Node {
    std::string value, perms;
  };

  // For example "socket-2: /a=1 -/b", "dom5: perms /a", "introduced 5" or "gap".
  std::vector<std::string> lines;
  std::vector<std::int64_t> times;  // One for each line.
  // For example "socket-2: conflict; rm /a", "dom5: watch /a 1" or "close".
  std::vector<std::string> attempts, watches;
  std::string boot_id;

  [[nodiscard]] std::map<std::string, Node> nodes() const {
    std::map<std::string, Node> found;
    state_.tree.walk([&](std::string_view path, const store::Node& node) {
      const auto perms = node.perms()->entries();
      found[std::string(path)] = {
          std::string(node.value()),
          store::are_permissions_unknown(perms) ? "?" : store::format_permissions(perms)};
      return true;
    });
    found.erase("/");
    return found;
  }

  Result<void> open(const ingest::Snapshot& snapshot) override {
    if (!boot_id.empty()) return invalid("opened twice");
    boot_id = snapshot.boot_id;
    bool is_loaded = true;
    snapshot.tree.walk([&](std::string_view path, const store::Node& node) {
      return is_loaded = state_.tree.load(path, node.value(), own(node.perms()), 1);
    });
    if (!is_loaded) return invalid("invalid snapshot");
    std::string line = "snapshot";
    for (const auto& domain : snapshot.domains) line += ' ' + std::to_string(domain.domid);
    return note(1, snapshot.time_us, line);
  }

  Result<void> add_gap(Seq seq, std::int64_t time_us, std::string_view /*reason*/) override {
    return note(seq, time_us, "gap");
  }

  Result<void> add_reset(const store::StartRecord& start) override {
    clear();
    return note(start.seq, start.time_us, "reset");
  }

  Result<void> add(const store::Record& record) override {
    if (lines.empty()) return invalid("a record precedes the first snapshot");
    if (const auto* commit = std::get_if<store::CommitRecord>(&record)) return add_commit(*commit);
    if (const auto* attempt = std::get_if<store::AttemptRecord>(&record))
      return add_attempt(*attempt);
    const auto* state = std::get_if<store::StateRecord>(&record);
    if (state == nullptr) return invalid("unexpected record");
    if (std::string line = describe_watch(*state); !line.empty()) {
      watches.push_back(std::move(line));
      return advance(state->seq, state->time_us);
    }
    return note(state->seq, state->time_us, describe(*state));
  }

 private:
  static std::string client(const store::Origin& origin) {
    return origin.command.empty() ? "dom" + std::to_string(origin.domid)
                                  : std::string(origin.command);
  }

  static std::string describe_watch(const store::StateRecord& record) {
    const std::string number = ' ' + std::to_string(record.watch_number);
    if (const auto* change = std::get_if<store::WatchAdded>(&record.change)) {
      if (record.watcher.connection == 0) return "lost";
      return client(record.watcher) + ": watch " + std::string(change->path) + number;
    }
    if (std::holds_alternative<store::WatchRemoved>(record.change)) return "unwatch" + number;
    return std::holds_alternative<store::ConnectionReset>(record.change) ? "close" : "";
  }

  Result<void> add_attempt(const store::AttemptRecord& attempt) {
    if (attempt.base_seq >= attempt.seq) return invalid("an attempt precedes its base");
    std::string line =
        client(attempt.origin) + ": " + std::string(store::outcome_name(attempt.outcome));
    if (!attempt.path.empty()) line += " at " + std::string(attempt.path);
    if (const auto number = attempt.details.retry.attempt)
      line += ", attempt " + std::to_string(number);
    for (const std::string& step : store::format_steps(attempt.details, {}, store::Redaction()))
      line += "; " + step;
    attempts.push_back(std::move(line));
    return advance(attempt.seq, attempt.time_us);
  }

  static std::string describe(const store::StateRecord& record) {
    if (const auto* change = std::get_if<store::DomainIntroduced>(&record.change)) {
      return "introduced " + std::to_string(change->domid);
    }
    if (const auto* change = std::get_if<store::DomainRemoved>(&record.change)) {
      return "released " + std::to_string(change->domid);
    }
    if (const auto* change = std::get_if<store::DomainShutdown>(&record.change)) {
      return "shutdown " + std::to_string(change->domid);
    }
    const auto& refused = std::get<store::RequestRefused>(record.change);
    return client(record.watcher) + ": " +
           store::format_refusal({.request = std::string(refused.request),
                                  .error = std::string(refused.error),
                                  .path = std::string(refused.path),
                                  .quota = std::string(refused.quota),
                                  .count = refused.count});
  }

  Result<void> add_commit(const store::CommitRecord& commit) {
    std::string line = client(commit.origin);
    if (commit.kind == store::CommitKind::kDaemon) line = commit.note;
    if (!commit.changes.empty()) line += ':';
    for (store::Change change : commit.changes) {
      if (change.perms) change.perms = own(change.perms);
      if (!state_.tree.apply(change, commit.seq)) return invalid("a change does not apply");
      if (change.implicit) continue;
      const std::string path(change.path);
      if (change.kind == store::ChangeKind::kRemove) {
        line += " -" + path;
      } else if (change.kind == store::ChangeKind::kSetPerms) {
        line += " perms " + path;
      } else {
        line += ' ' + path + '=' + std::string(change.value);
      }
    }
    return note(commit.seq, commit.time_us, line);
  }

  Result<void> advance(Seq seq, std::int64_t time_us) {
    if (boot_id.empty() || seq <= seq_ || time_us < 0) return invalid("invalid order or time");
    seq_ = seq;
    return {};
  }

  Result<void> note(Seq seq, std::int64_t time_us, std::string line) {
    VXS_TRY(advance(seq, time_us));
    lines.push_back(std::move(line));
    times.push_back(time_us);
    return {};
  }

  store::PermRef own(const store::PermRef& perms) { return state_.perms.intern(perms->entries()); }
  void clear() {
    state_.tree = store::Tree(state_.stats, state_.unknown, state_.unknown, state_.unknown);
  }

  ingest::WorkingTree state_;
  Seq seq_ = 0;
};

}  // namespace vxs::test
