// The history process's connection to the daemon, which is its only source of records.
#pragma once

#include <history.pb.h>

#include <chrono>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

#include "daemon/history/protocol/channel.hh"
#include "daemon/history/protocol/snapshot.hh"
#include "store/journal/writer/tail.hh"

namespace vxs::daemon::history {

/// Not thread-safe. Any call that needs the daemon exits the process if the daemon has gone.
class DaemonLink final : public store::SegmentSource {
 public:
  explicit DaemonLink(Channel channel) : channel_(std::move(channel)) {}

  /// Waits for the first message, and stores its descriptor in `file`.
  [[nodiscard]] pb::Task receive_task(Descriptor& file);
  void send(const pb::Report& report);
  void log(pb::Log::Level level, std::string_view text);

  /// Applies all waiting updates. If there is none, waits up to `timeout` for one.
  void receive_updates(std::chrono::milliseconds timeout = {});
  /// Returns the newest update. Requests to the daemon also replace it.
  [[nodiscard]] const pb::Update& state() const noexcept { return state_; }
  /// These return true once after an update has asked for publication or changed the rules.
  [[nodiscard]] bool take_publish_request() { return std::exchange(publish_requested_, false); }
  [[nodiscard]] bool take_urgent_request() { return std::exchange(urgent_requested_, false); }
  [[nodiscard]] bool take_redaction_change() { return std::exchange(redaction_changed_, false); }

  /// Returns the daemon's newest durable state. `stats` and `perms` must outlive it.
  [[nodiscard]] Result<Snapshot> get_snapshot(store::TreeStats& stats, store::PermTable& perms);

  Seq durable_seq() override { return state_.durable_seq(); }
  std::optional<store::SegmentInfo> find_segment(Seq seq) override;
  Seq next_reset(Seq from) override;
  std::unique_ptr<EnvFile> open() override;

 private:
  /// Sends a request and waits for the reply. Stores its descriptor in reply_file_.
  pb::Reply request(const pb::Report& report);
  pb::Reply request_segment(Seq seq);

  Channel channel_;
  pb::Update state_;
  bool publish_requested_ = false;
  bool urgent_requested_ = false;
  bool redaction_changed_ = false;
  bool updated_by_request_ = false;  ///< The caller of receive_updates() has not seen state_ yet.
  std::optional<pb::Reply> reply_;
  Descriptor reply_file_;
};

}  // namespace vxs::daemon::history
