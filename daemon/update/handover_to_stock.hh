// Building blocks for a hot swap to C xenstored: validating its binary, building its command line
// and writing the state stream. See conformance H5..H12, docs/internals/state-stream.md, and
// docs/explanation/architecture.md, "Hot swap".
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "daemon/config/config.hh"
#include "daemon/server/server.hh"
#include "daemon/session/session_slot.hh"
#include "daemon/supervisor/protocol/handover.hh"
#include "protocol/wire.hh"
#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/journal/checkpoint/checkpoint.hh"
#include "store/migration/export_state.hh"
#include "store/state/system_state.hh"
#include "store/tree/tree.hh"

namespace vxs::swap {

/// Fails while a domain is being created or removed. C xenstored aborts if the owner of a node has
/// no ring in the state stream; version 4.17 does so in its own live update too. Changes
/// nothing, because the events of a change could no longer be sent once the daemon is quiesced.
[[nodiscard]] Result<void> check_stock_can_load(daemon::Server& server);

/// Returns a C xenstored command line that matches `config` and `quotas` as closely as possible. It
/// contains the settings that differ from C xenstored's defaults, followed by -U. If `command_line`
/// (from -c) is given, it replaces all settings but the quotas, which it can override.
[[nodiscard]] std::vector<std::string> stock_command(
    const config::Config& config, const config::QuotaSettings& quotas, bool in_foreground,
    const std::string& file, const std::optional<std::string>& command_line);

/// Returns true if the executable in `fd` supports version 2 state streams. The test is whether it
/// contains the unsupported-version message, which was added together with version 2 in Xen 4.21.
/// Returns false if the file cannot be read.
[[nodiscard]] bool supports_stream_v2(int fd);

/// Returns the Feature bits that the C xenstored in `fd` implements. Xen 4.22 is recognised by the
/// name GET_QUOTA, which was added in that release.
[[nodiscard]] std::uint32_t stock_features(int fd);

/// Splits a -c command line at each run of characters from `separators`.
[[nodiscard]] std::vector<std::string> split_args(std::string_view text,
                                                  std::string_view separators = " \t");

/// Returns true if `fd` is an ELF file that contains `needle`. Returns false if it cannot be read.
[[nodiscard]] bool elf_contains(int fd, std::string_view needle);

/// Returns true if the executable in `fd` is a C xenstored that can load a state stream. The test
/// is whether it contains the name of the stream file. Returns false for oxenstored. Also returns
/// false for all scripts, because the binary that a script runs cannot be determined. On Debian,
/// /usr/sbin/xenstored and /usr/sbin/oxenstored are the same wrapper script.
[[nodiscard]] bool accepts_state_stream(int fd);

/// Returns the C xenstored binaries that Debian's packages have installed for `release`, which is a
/// Xen version such as "4.17", or "*".
[[nodiscard]] std::vector<std::string> installed_daemons(const std::string& release);

/// The quiesced state to hand over to C xenstored.
struct HandoverState {
  const config::Config& config;
  const store::Tree& tree;
  const store::SystemState& system;
  /// Sockets are identified by the supervisor's descriptor numbers, and rings by the local event
  /// channel ports.
  std::vector<store::migration::LiveConnection> connections;
  store::migration::stream::Global descriptors;
  store::migration::stream::Version version = store::migration::stream::Version::k1;
  /// Ring features that C xenstored supports. Ring pages advertise no others.
  std::uint32_t features = 0;
  std::size_t path_max = protocol::kGuestPathLimit;  ///< as on C xenstored's command line
};

/// Replaces the contents of `file` with the state stream. Fails on an I/O error or if a
/// connection does not fit in a stream record.
[[nodiscard]] Result<store::migration::ExportResult> write_stream(const HandoverState& state,
                                                                  EnvFile& file);

/// Writes a checkpoint of an empty store under a temporary name, and returns the rename (from, to)
/// that activates it. After the rename, a vxenstored that is later started on this host begins with
/// an empty store and continues the sequence numbers. The state that was handed over then exists
/// only in the history. `meta.seq` must exceed every sequence number in the journal.
[[nodiscard]] Result<std::pair<std::string, std::string>> stage_empty_checkpoint(
    Env& env, const std::string& journal_dir, const store::CheckpointMeta& meta,
    const store::Tree& empty_tree);

/// Completes the requester's pending request in the exported state (H5): removes the request from
/// the front of its input, if it is there, and appends an OK reply to its output.
void append_ok_reply(const protocol::Header& request, store::migration::LiveConnection& requester);

}  // namespace vxs::swap
