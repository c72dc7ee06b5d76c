// Collects consecutive records that will be written as one squashed commit, and builds its message.
#pragma once

#include <deque>
#include <span>
#include <string>
#include <vector>

#include "store/history/format/message_builder.hh"
#include "store/history/writer/history_quota.hh"

namespace vxs::store {

class PendingSquash {
 public:
  /// The squash is full once its record list reaches this size.
  static constexpr std::size_t kMaxBytes = 64U << 10U;

  [[nodiscard]] bool empty() const noexcept { return count_ == 0; }
  [[nodiscard]] std::size_t count() const noexcept { return count_; }
  [[nodiscard]] bool is_full() const noexcept { return lines_.size() >= kMaxBytes; }
  /// The Git author of all records, or "" if they have several.
  [[nodiscard]] const std::string& author() const noexcept { return author_; }
  /// The payer of each record, and its estimated share of the cost of the commit.
  [[nodiscard]] std::span<const Payer> payers() const noexcept { return payers_; }
  [[nodiscard]] std::span<const std::uint64_t> weights() const noexcept { return weights_; }
  /// The sequence number and time of the last record.
  [[nodiscard]] Seq seq() const noexcept { return last_seq_; }
  [[nodiscard]] std::int64_t time_us() const noexcept { return time_us_; }

  /// Adds a record whose changes have already been applied to the tree. The arguments are copied.
  /// REQUIRES: parts.kind == kOrdinary.
  void add(const MessageParts& parts, std::string_view author, const Payer& payer,
           std::uint64_t weight);
  /// The message fields of the first record, with the changes of all records. The result, including
  /// its `changes`, is valid until the next add() or clear().
  [[nodiscard]] const MessageParts& parts() const noexcept { return parts_; }
  /// Returns the commit message. A single record gets the message of an ordinary commit.
  [[nodiscard]] std::string message() const;
  void clear();

 private:
  MessageParts parts_;  // describes the first record; its views point into this object
  std::string author_, command_, started_by_, host_, note_, boot_id_;
  std::deque<std::string> paths_;
  std::vector<FormattedChange> changes_;
  std::vector<Payer> payers_;
  std::vector<std::uint64_t> weights_;
  std::string first_message_;  // used if no other record follows
  std::string lines_;          // the Record and Request lines
  std::size_t count_ = 0;
  Seq last_seq_ = 0;
  std::int64_t time_us_ = 0;
  bool single_domain_ = true;
};

}  // namespace vxs::store
