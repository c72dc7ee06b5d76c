#include "daemon/history/history_orders.hh"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "store/history/history_writer.hh"

namespace vxs::daemon {
namespace {

constexpr std::size_t kRemembered = 100;
constexpr std::string_view kWaiting = "pending";
constexpr std::string_view kBusy = "running";

tl::expected<void, store::HistoryError> obey(store::HistoryWriter& writer,
                                             const std::vector<std::string>& words) {
  if (words.size() == 3 && words[0] == "pin") {
    const auto commit = store::ObjectId::from_hex(words[2]);
    return writer.pin(words[1], commit.value_or(store::ObjectId{}));
  }
  if (words.size() == 2 && words[0] == "unpin") return writer.unpin(words[1]);
  if (words.size() >= 2 && words[0] == "redact") {
    // The rewrite starts afterwards, so one rewrite applies all of the rules.
    for (std::size_t i = 1; i < words.size(); ++i) {
      if (auto done = writer.redact_history(words[i]); !done) return done;
    }
    return {};
  }
  return store::mismatch(
      "invalid history command: expected status <id>, pin <name> <commit>, unpin <name> or redact "
      "<pattern>...");
}

}  // namespace

std::uint64_t HistoryOrders::add(std::vector<std::string> words) {
  const std::lock_guard lock(mutex_);
  if (orders_.size() == kRemembered) orders_.pop_front();
  orders_.push_back({.number = ++last_, .words = std::move(words)});
  return last_;
}

std::string HistoryOrders::answer(std::uint64_t number) const {
  const std::lock_guard lock(mutex_);
  const auto order = std::ranges::find(orders_, number, &Order::number);
  return order == orders_.end() ? "unknown" : order->answer;
}

void HistoryOrders::carry_out(store::HistoryWriter& writer) {
  // Work on a copy, so that the main thread never blocks on the mutex during disk I/O.
  std::vector<Order> waiting;
  {
    const std::lock_guard lock(mutex_);
    std::ranges::copy_if(orders_, std::back_inserter(waiting),
                         [](const Order& order) { return order.answer == kWaiting; });
  }
  for (const Order& order : waiting) {
    const auto done = obey(writer, order.words);
    // The writer must be reopened. The command stays pending and is retried with the new writer.
    if (!done && done.error().code == store::HistoryWriter::kWrittenAnew) return;
    std::string answer = done ? "done" : "error " + done.error().message;
    if (done && order.words[0] == "redact") answer = kBusy;
    const std::lock_guard lock(mutex_);
    const auto at = std::ranges::find(orders_, order.number, &Order::number);
    if (at != orders_.end()) at->answer = std::move(answer);
  }
}

void HistoryOrders::look_at(const store::HistoryStats& stats) {
  const std::lock_guard lock(mutex_);
  for (Order& order : orders_) {
    if (!order.answer.starts_with(kBusy)) continue;
    if (!stats.redact_error.empty()) {
      order.answer = "error " + stats.redact_error;
    } else if (stats.to_redact_bytes == 0) {
      order.answer = "done";
    } else {
      order.answer = fmt::format("{} {} {}", kBusy, stats.redacted_bytes, stats.to_redact_bytes);
    }
  }
}

}  // namespace vxs::daemon
