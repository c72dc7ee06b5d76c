#include "daemon/update/update_preparation.hh"

#include "store/state/system_state.hh"

namespace vxs::daemon {

Result<void> UpdatePreparation::check_allowed() const {
  if (!deps_.supervisor.connected())
    return rejected("The supervisor is not running, so the new binary cannot be started.");
  if (deps_.journal.failing()) {
    return rejected("The journal is not writable, so the new daemon could not recover the state.");
  }
  if (deps_.journal_files.is_lost(deps_.journal)) {
    return rejected(
        "The journal was removed, so the new daemon could not recover the state. Try again in a "
        "few seconds.");
  }
  return {};
}

Result<UpdateMarker> UpdatePreparation::stop() const {
  UpdateMarker marker;
  marker.stopped_us = deps_.server.clock().monotonic_us();
  if (!save_state()) {
    return io_error("Timed out waiting for the latest journal records to become durable.");
  }
  VXS_TRY(check_allowed());
  marker.seq = deps_.journal.last_seq();
  marker.tree_hash = deps_.server.head().tree().state_hash();
  marker.system_hash = store::state_hash(deps_.server.domains().state());
  return marker;
}

Result<void> UpdatePreparation::quiesce() const {
  deps_.transports.finish_backlog();
  deps_.transports.stop_reading();
  deps_.transports.drain_rings();
  if (!save_state()) {
    return io_error("timed out waiting for the latest journal records to become durable");
  }
  deps_.history.ending().finish(/*has_waiting_clients=*/true,
                                [this] { deps_.supervisor.heartbeat(); });
  return {};
}

bool UpdatePreparation::save_state() const {
  deps_.server.lifecycle().refresh_handles();
  const bool durable = deps_.transports.sync_and_flush();
  deps_.incidents.save(deps_.server.delivery().backpressure().losses());
  return durable;
}

}  // namespace vxs::daemon
