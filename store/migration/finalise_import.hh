// Turns the result of import_state() into a state that the daemon can start from, either without
// the connections (`vxs import`) or with them (live update from C xenstored).
#pragma once

#include "store/migration/import_state.hh"
#include "store/tree/tree.hh"

namespace vxs::store::migration {

/// Finalises `imported` for use without the original descriptors, and adds a note for everything
/// that is lost.
///
/// Socket connections and their watches are dropped. A ring with in-flight requests or replies is
/// disabled until its domain is introduced again, because the remaining data would be misparsed.
///
/// Domain details that the stream lacks are read from the toolstack's nodes: the handle from
/// /local/domain/<n>/vm, and the guest's event channel and ring frame from store/port and
/// store/ring-ref. A daemon running on Xen verifies them at start-up, so a wrong value only causes
/// that domain to lose its nodes and cannot grant access. A domain whose event channel is unknown
/// is no longer introduced. Dom0, the store domain and the control domain need no such lookup.
void finalise_offline_import(const Tree& tree, const ImportOptions& options,
                             ImportResult& imported);

/// Like finalise_offline_import(), but for a process that has inherited the descriptors, so
/// connections keep their watches and in-flight data. An event channel that is already known is not
/// changed. A missing domain handle does not produce a note, because the caller may be able to
/// query Xen for it.
void finalise_live_import(const Tree& tree, const ImportOptions& options, ImportResult& imported);

/// Handles a ring whose in-flight data cannot be preserved: drops its watches, disables it and adds
/// a note. Does nothing if the ring has no in-flight data.
void disable_ring_if_busy(const LiveConnection& ring, ImportResult& imported);

}  // namespace vxs::store::migration
