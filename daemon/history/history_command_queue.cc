#include "daemon/history/history_command_queue.hh"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "store/base/result.hh"
#include "store/history/writer/history_writer.hh"

namespace vxs::daemon {
namespace {

constexpr std::size_t kMaxCommands = 100;
constexpr std::string_view kPending = "pending";
constexpr std::string_view kRunning = "running";

Result<void> execute(store::HistoryWriter& writer, const std::vector<std::string>& args) {
  if (args.size() == 3 && args[0] == "pin") {
    const auto commit = store::ObjectId::from_hex(args[2]);
    return writer.pin(args[1], commit.value_or(store::ObjectId{}));
  }
  if (args.size() == 2 && args[0] == "unpin") return writer.unpin(args[1]);
  if (args.size() >= 2 && args[0] == "redact") {
    // The rewrite starts afterwards, so one rewrite applies all of the rules.
    for (std::size_t i = 1; i < args.size(); ++i) {
      VXS_TRY(writer.redact_history(args[i]));
    }
    return {};
  }
  return rejected(
      "invalid history command: expected status <id>, pin <name> <commit>, unpin <name> or redact "
      "<pattern>...");
}

}  // namespace

std::uint64_t HistoryCommandQueue::add(std::vector<std::string> args) {
  const std::lock_guard lock(mutex_);
  if (commands_.size() == kMaxCommands) commands_.pop_front();
  commands_.push_back({.id = ++last_id_, .args = std::move(args)});
  return last_id_;
}

std::string HistoryCommandQueue::status(std::uint64_t id) const {
  const std::lock_guard lock(mutex_);
  const auto command = std::ranges::find(commands_, id, &Command::id);
  return command == commands_.end() ? "unknown" : command->status;
}

void HistoryCommandQueue::execute_pending(store::HistoryWriter& writer) {
  // Work on a copy, so that the main thread never blocks on the mutex during disk I/O.
  std::vector<Command> pending;
  {
    const std::lock_guard lock(mutex_);
    std::ranges::copy_if(commands_, std::back_inserter(pending),
                         [](const Command& command) { return command.status == kPending; });
  }
  for (const Command& command : pending) {
    const auto result = execute(writer, command.args);
    // The writer must be reopened. The command stays pending and is retried with the new writer.
    if (!result && result.error().code == store::HistoryWriter::kRewritten) return;
    std::string status = result ? "done" : "error " + result.error().message;
    if (result && command.args[0] == "redact") status = kRunning;
    const std::lock_guard lock(mutex_);
    const auto it = std::ranges::find(commands_, command.id, &Command::id);
    if (it != commands_.end()) it->status = std::move(status);
  }
}

void HistoryCommandQueue::update_progress(const store::HistoryStats& stats) {
  const std::lock_guard lock(mutex_);
  for (Command& command : commands_) {
    if (!command.status.starts_with(kRunning)) continue;
    if (!stats.redact_error.empty()) {
      command.status = "error " + stats.redact_error;
    } else if (stats.redact_total_bytes == 0) {
      command.status = "done";
    } else {
      command.status =
          fmt::format("{} {} {}", kRunning, stats.redact_written_bytes, stats.redact_total_bytes);
    }
  }
}

}  // namespace vxs::daemon
