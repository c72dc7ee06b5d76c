// The daemon's side of daemon/client/history_sharing.hh.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "daemon/client/history_sharing.hh"
#include "daemon/history/history_process.hh"

namespace vxs::daemon::history {

/// Applies the replicator's grants to the history process and the journal. Main thread only.
class SharedHistory {
 public:
  /// Pauses `process` until the first grant. The references must outlive this object.
  SharedHistory(Descriptor socket, const config::Config& config, EventLoop& loop,
                store::Journal& journal, HistoryProcess& process);

  /// Sends any news to the replicator, and releases the journal's records that neither the history
  /// nor the other members' copies need.
  void update();
  /// Like the methods of HistoryProcess, but a command is done only once the replicator has passed
  /// its result on.
  [[nodiscard]] std::uint64_t add_command(const std::vector<std::string>& args);
  [[nodiscard]] std::string command_status(std::uint64_t id) const;

 private:
  void receive();
  void collect_finished_commands();
  void release_records();

  const config::Config& config_;
  store::Journal& journal_;
  HistoryProcess& process_;
  client::SharingChannel channel_;
  EventHandle readable_;
  client::HistoryGrant grant_;
  client::HistoryNotice notice_;
  std::map<std::uint64_t, std::vector<std::string>> pending_commands_;
};

}  // namespace vxs::daemon::history
