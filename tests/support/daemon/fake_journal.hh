// An in-memory Journal for tests. It discards the records' contents, tracks their sizes,
// and lets the test inject errors and control when records become durable.
#pragma once

#include <cerrno>
#include <functional>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "store/journal/format/record_codec.hh"
#include "store/journal/format/segment_format.hh"
#include "store/journal/journal.hh"

namespace vxs::test {

class FakeJournal final : public store::Journal {
 public:
  enum class Mode {
    kImmediate,  // durable when append() returns
    kDeferred,   // durable when the test calls mark_durable(), as in an HA store
  };
  explicit FakeJournal(Mode mode) : mode_(mode) {}

  // If non-zero, append() fails with this errno.
  int append_errno = 0;
  bool is_damaged = false;
  std::uint64_t journal_bytes = 0;
  std::uint64_t appended_bytes = 0;
  std::vector<std::size_t> frame_sizes;    // frame size of each record in bytes
  std::vector<store::RequestId> requests;  // the request that each record completes
  struct Refusal {
    std::string text;  // "DOMID REQUEST PATH ERROR [QUOTA=LIMIT] COUNT"
    std::uint64_t count = 0;
  };
  std::vector<Refusal> refusals;
  std::function<void(const store::Record&)> on_append;

  // For kDeferred: marks all records up to `seq` as durable.
  void mark_durable(Seq seq) { durable_ = seq; }

  Seq last_seq() const noexcept override { return last_; }
  // For kDeferred: the next query of the durable sequence number still returns the old value, and
  // then all records become durable.
  bool durable_after_next_query = false;
  Seq durable_seq() const noexcept override {
    const Seq previous = durable_;
    if (durable_after_next_query) durable_ = last_;
    return previous;
  }
  void set_replicated_seq(Seq seq) override { mark_durable(seq); }
  bool append_is_durable() const noexcept override { return mode_ == Mode::kImmediate; }
  Result<void> append(const store::Record& record) override {
    if (append_errno != 0 || store::record_seq(record) != last_ + 1) {
      failing_ = true;
      return os_error("append to", "the fake journal", append_errno);
    }
    failing_ = false;
    if (std::size_t size = 0; encoder_.measure(record, size)) {
      appended_bytes += size;
      frame_sizes.push_back(store::frame_bytes(size));
    }
    ++last_;
    if (on_append) on_append(record);
    requests.push_back(completed_request(record));
    if (const auto* state = std::get_if<store::StateRecord>(&record)) note_refusal(state->change);
    if (append_is_durable()) durable_ = last_;
    return {};
  }
  bool failing() const noexcept override { return failing_; }
  bool damaged() const noexcept override { return is_damaged; }
  bool probe() override {
    failing_ = append_errno != 0;
    return !failing_;
  }
  bool wants_preparation() const noexcept override { return false; }
  void prepare() override {}
  std::uint64_t bytes() const noexcept override { return journal_bytes; }
  std::uint64_t bytes_since_checkpoint() const noexcept override { return appended_bytes; }
  void checkpoint_done(Seq) override {}
  void history_done(Seq) override {}

 private:
  void note_refusal(const store::StateChange& change) {
    const auto* refused = std::get_if<store::RequestRefused>(&change);
    if (refused == nullptr) return;
    std::string text = std::to_string(refused->domid) + ' ';
    for (const auto word : {refused->request, refused->path, refused->error}) {
      text.append(word) += ' ';
    }
    if (!refused->quota.empty()) {
      text.append(refused->quota) += '=' + std::to_string(refused->limit) + ' ';
    }
    refusals.push_back({text + std::to_string(refused->count), refused->count});
  }
  static store::RequestId completed_request(const store::Record& record) {
    if (const auto* commit = std::get_if<store::CommitRecord>(&record)) {
      return {commit->origin.connection, commit->origin.ordinal};
    }
    if (const auto* attempt = std::get_if<store::AttemptRecord>(&record)) {
      return {attempt->origin.connection, attempt->origin.ordinal};
    }
    const auto* state = std::get_if<store::StateRecord>(&record);
    return state != nullptr ? state->request : store::RequestId{};
  }

  Mode mode_;
  Seq last_ = 0;
  mutable Seq durable_ = 0;
  bool failing_ = false;
  store::RecordEncoder encoder_;
};

}  // namespace vxs::test
