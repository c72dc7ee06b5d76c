#include "daemon/history/follower/daemon_link.hh"

#include <algorithm>
#include <cstdlib>
#include <string>

#include "store/journal/writer/overflow_env.hh"

namespace vxs::daemon::history {
namespace {

constexpr std::chrono::minutes kLongWait{1};

/// The repository is consistent at every moment, so there is nothing to clean up.
[[noreturn]] void exit_without_daemon() { std::_Exit(EXIT_FAILURE); }

}  // namespace

pb::Task DaemonLink::receive_task(Descriptor& file) {
  pb::Task task;
  // The daemon sends the task before it starts this process.
  if (!channel_.receive(task, file).value_or(false)) exit_without_daemon();
  return task;
}

void DaemonLink::send(const pb::Report& report) {
  if (!channel_.send_and_wait(report)) exit_without_daemon();
}

void DaemonLink::log(pb::Log::Level level, std::string_view text) {
  constexpr std::size_t kMaxTextBytes = 16384;
  pb::Report report;
  report.mutable_log()->set_level(level);
  report.mutable_log()->set_text(std::string(text.substr(0, kMaxTextBytes)));
  send(report);
}

void DaemonLink::receive_updates(std::chrono::milliseconds timeout) {
  if (!std::exchange(updated_by_request_, false) && timeout.count() > 0) {
    channel_.wait_readable(timeout);
  }
  for (;;) {
    pb::Update update;
    Descriptor file;
    const auto received = channel_.receive(update, file);
    if (!received) exit_without_daemon();
    if (!*received) return;
    publish_requested_ |= update.publish();
    urgent_requested_ |= update.publish_urgent();
    redaction_changed_ |= !std::ranges::equal(update.redact(), state_.redact());
    if (update.has_reply()) {
      reply_ = update.reply();
      reply_file_ = std::move(file);
    }
    state_ = std::move(update);
  }
}

pb::Reply DaemonLink::request(const pb::Report& report) {
  reply_.reset();
  send(report);
  while (!reply_) receive_updates(kLongWait);
  updated_by_request_ = true;
  return *reply_;
}

pb::Reply DaemonLink::request_segment(Seq seq) {
  pb::Report report;
  report.set_find_segment(seq);
  return request(report);
}

Result<Snapshot> DaemonLink::get_snapshot(store::TreeStats& stats, store::PermTable& perms) {
  pb::Report report;
  report.set_get_snapshot(true);
  const pb::Reply reply = request(report);
  if (!reply.error().empty()) return io_error(reply.error());
  return read_snapshot(std::exchange(reply_file_, {}), stats, perms);
}

std::optional<store::SegmentInfo> DaemonLink::find_segment(Seq seq) {
  const pb::Reply reply = request_segment(seq);
  if (reply.last_seq() == 0) return std::nullopt;
  return store::SegmentInfo{
      .number = reply.number(), .seed = reply.seed(), .last_seq = reply.last_seq()};
}

Seq DaemonLink::next_reset(Seq from) { return request_segment(from).next_reset(); }

std::unique_ptr<EnvFile> DaemonLink::open() {
  if (!reply_file_) return nullptr;
  return store::read_extent({.file = std::move(reply_file_), .offset = reply_->offset()});
}

}  // namespace vxs::daemon::history
