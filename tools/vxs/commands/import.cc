// `vxs import`: creates a checkpoint in the journal directory from a Xenstore migration stream.
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <ctime>
#include <filesystem>
#include <optional>
#include <string>

#include "daemon/config/quota.hh"
#include "daemon/process/crash_record.hh"
#include "daemon/process/file_lock.hh"
#include "daemon/process/instance.hh"
#include "daemon/process/journal_directory.hh"
#include "protocol/ring_page.hh"
#include "store/base/error_text.hh"
#include "store/base/plural.hh"
#include "store/base/result.hh"
#include "store/base/shell_text.hh"
#include "store/base/subprocess.hh"
#include "store/history/format/newest_seq.hh"
#include "store/journal/checkpoint/checkpoint.hh"
#include "store/journal/recovery/load_state.hh"
#include "store/migration/finalise_import.hh"
#include "store/migration/import_state.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/daemon_state.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/ingest/ingest.hh"
#include "tools/vxs/output/json.hh"
#include "tools/vxs/output/permission.hh"

namespace vxs::tools {
namespace {

namespace migration = store::migration;

struct ImportOptions {
  std::string file;
  std::string journal_dir;  ///< default: the daemon's journal
  bool replace = false;
};

/// Whether the directory contains anything other than the lock file. A failed hot swap leaves only
/// the lock file behind, and importing the stream that it could not read must remain possible.
bool has_contents(const std::string& directory) {
  std::error_code error;
  const auto entries = std::filesystem::directory_iterator(directory, error);
  return !error && std::any_of(begin(entries), end(entries), [](const auto& entry) {
    return entry.path().filename() != process::kLockName;
  });
}

/// Fails unless both directories are empty or missing. Otherwise the daemon could mistake the old
/// journal or history for a newer state than the imported one.
Result<void> check_directories_empty(const std::string& journal, const std::string& history) {
  for (const std::string& directory : {journal, history}) {
    if (const auto denied = read_permission_error(directory)) return tl::unexpected(*denied);
    if (!has_contents(directory)) continue;
    return rejected(fmt::format("cannot import: {} is not empty", directory),
                    "run 'vxs stop' and use --replace, or use --journal-dir and "
                    "--state-dir to import elsewhere");
  }
  return {};
}

Result<store::RecoveryReport> read_old_journal(const std::string& journal,
                                               const Location& location) {
  StateTree old(location.control_domid);
  store::RecoveryReport found;
  const auto loaded = store::load_state(*make_posix_env(), journal, current_boot_id(), old.perms(),
                                        old.tree(), found);
  if (loaded) return found;
  Error error = loaded.error();
  if (error.kind == Error::Kind::kDamaged)
    error.hint =
        fmt::format("run 'mv {0} {0}.damaged', and repeat the import", shell_word(journal));
  return tl::unexpected(error);
}

void note_dropped_domains(const store::RecoveryReport& old, migration::ImportResult& imported) {
  if (old.from_other_boot) return;
  for (const auto& [domid, domain] : old.system.domains) {
    if (!domain.introduced || imported.system.domains.contains(domid)) continue;
    imported.notes.push_back(fmt::format(
        "dom{} is only in the replaced store, and loses its nodes and its connection", domid));
  }
}

/// Stops `vxs status` from reporting a lost store, and from offering a stream that is now outdated.
void clear_store_loss(const std::string& socket, migration::ImportResult& imported) {
  ::unlink(process::loss_record_path(socket).c_str());
  const std::string stream = std::filesystem::path(socket).replace_filename("state_dump");
  if (make_posix_env()->rename_file(stream, stream + ".old"))
    imported.notes.push_back(fmt::format("renamed {0} to {0}.old", stream));
}

/// Returns the counters for a checkpoint that supersedes any existing journal and history.
Result<store::CheckpointMeta> next_counters(const store::RecoveryReport& found,
                                            const Location& location) {
  const auto env = make_posix_env();
  const Seq history_seq = VXS_TRY(store::newest_history_seq(*env, location.history_dir));
  store::CheckpointMeta meta;
  meta.seq = std::max(found.last_seq, history_seq) + 1;
  meta.start_count = found.start_count;
  meta.last_connection = found.last_connection;
  return meta;
}

/// Acquires the journal directory's lock if the lock file exists. A daemon may be running even
/// though it has not yet written anything to the directory.
Result<std::optional<process::FileLock>> lock_journal_directory(const std::string& directory) {
  const std::string path = directory + "/" + process::kLockName;
  std::error_code ignored;  // If the directory is inaccessible, writing to it reports the error.
  if (!std::filesystem::exists(path, ignored)) return std::nullopt;
  auto lock = process::FileLock::acquire(path, "journal directory lock");
  if (!lock) return with_kind(Error::Kind::kRejected, lock.error());
  return std::optional(*std::move(lock));
}

/// Reads a whole file, or standard input if `path` is "-".
Result<std::string> read_import_input(const std::string& path) {
  if (path != "-") {
    auto bytes = make_posix_env()->read_file(path);
    if (!bytes) return with_kind(Error::Kind::kIo, bytes.error());
    return *std::move(bytes);
  }
  if (::isatty(STDIN_FILENO) == 1) {
    return invalid(
        "cannot read a binary stream from a terminal: redirect standard input or name a file");
  }
  auto bytes = read_to_end(STDIN_FILENO);
  if (!bytes)
    return io_error(fmt::format("cannot read standard input: {}", std::strerror(bytes.error())));
  return *std::move(bytes);
}

Result<migration::ImportResult> read_stream(const std::string& path, StateTree& state,
                                            const migration::ImportOptions& options) {
  const auto bytes = VXS_TRY(read_import_input(path));
  auto imported = migration::import_state(bytes, options, state.perms(), state.tree());
  if (!imported) {
    const auto format =
        migration::looks_like_saved_state(bytes) ? std::nullopt : ingest::detect_format(bytes);
    const std::string cause =
        format ? fmt::format("it is {}", ingest::format_name(*format)) : imported.error().message;
    return with_hint(
        io_error(fmt::format("cannot import {}: {}", path == "-" ? "standard input" : path, cause)),
        format ? "use 'vxs ingest' to create a history from it" : "");
  }
  migration::finalise_offline_import(state.tree(), options, *imported);
  return std::move(*imported);
}

Result<void> write_state(const std::string& directory, StateTree& state,
                         const migration::ImportResult& imported, store::CheckpointMeta meta) {
  const auto env = make_posix_env();
  if (const auto created = process::prepare_journal_directory(directory); !created) {
    return with_kind(Error::Kind::kIo, created.error());
  }
  meta.time_us = std::int64_t{std::time(nullptr)} * 1'000'000;
  meta.boot_id = current_boot_id();
  for (const auto& connection : imported.connections)
    meta.last_connection = std::max(meta.last_connection, connection.id);
  meta.clean_shutdown = true;
  meta.is_imported = true;
  const auto written =
      store::write_checkpoint(*env, directory, meta, state.tree(), imported.system);
  if (!written) return with_kind(Error::Kind::kIo, written.error());
  return {};
}

void print(Context& context, const std::string& directory,
           const migration::ImportResult& imported) {
  const auto version = static_cast<unsigned>(imported.version);
  if (context.json()) {
    context.out.write(json_line("import", {{"journal_dir", directory},
                                           {"stream_version", version},
                                           {"nodes", imported.nodes},
                                           {"rings", imported.connections.size()},
                                           {"watches", imported.watches},
                                           {"domains", imported.system.domains.size()},
                                           {"notes", imported.notes}}));
    return;
  }
  for (const std::string& note : imported.notes) {
    context.out.write(Colour::kYellow, "note: ");
    context.out.write(note + "\n");
  }
  context.out.write(fmt::format(
      "Imported {}, {}, {} and {} into {} (stream version {})\n", plural(imported.nodes, "node"),
      plural(imported.connections.size(), "ring"), plural(imported.watches, "watch", "watches"),
      plural(imported.system.domains.size(), "domain"), directory, version));
}

int run(Context& context, const ImportOptions& options) {
  const auto location = context.source.configured_location(StateDirAccess::kAllow);
  if (!location) return report(context, location.error());
  const std::string& directory =
      options.journal_dir.empty() ? location->journal_dir : options.journal_dir;
  if (!options.replace) {
    const auto checked = check_directories_empty(directory, location->history_dir);
    if (!checked) return report(context, checked.error());
  }
  const auto lock = lock_journal_directory(directory);
  if (!lock) return report(context, lock.error());
  const auto old = read_old_journal(directory, *location);
  if (!old) return report(context, old.error());
  const auto meta = next_counters(*old, *location);
  if (!meta) return report(context, meta.error());
  migration::ImportOptions import_options;
  import_options.seq = meta->seq;
  import_options.first_connection = meta->last_connection + 1;
  import_options.store_domid = location->store_domid;
  import_options.control_domid = location->control_domid;
  import_options.offered_features = protocol::kAllRingFeatures;
  import_options.default_quotas = store::migration::stock_default_quotas();
  for (const auto& info : config::quota_infos()) {
    import_options.default_quotas.push_back({.name = info.name, .value = info.default_value});
  }
  StateTree state(location->control_domid);
  auto imported = read_stream(options.file, state, import_options);
  if (!imported) return report(context, imported.error());
  const auto written = write_state(directory, state, *imported, *meta);
  if (!written) return report(context, written.error());
  note_dropped_domains(*old, *imported);
  if (directory == location->journal_dir) clear_store_loss(location->socket, *imported);
  print(context, directory, *imported);
  return kExitOk;
}

}  // namespace

Command import_command() {
  Command command(
      "import",
      "Create a new store from a migration stream\n\n"
      "Reads a version 1 or 2 stream, or an oxenstored database, and writes a journal that "
      "vxenstored loads at its next start. Without --replace, fails if a journal or history "
      "already exists. Import on the host that wrote the stream, without rebooting in between. To "
      "examine the output of xenstore-ls or the log of another daemon, use 'vxs ingest' instead.");
  ImportOptions& options = command.runs<ImportOptions>(run);
  command.add("FILE", &options.file, "File to read, or - for standard input").required();
  command
      .add("--journal-dir", &options.journal_dir,
           "Create the journal here (default: from the configuration)")
      .takes("DIR");
  command.add("--replace", &options.replace,
              "Replace a stopped daemon's store, and keep its history");
  command.declare(kModifiesHost);
  command.examples = {"vxs import state.dump", "zcat state.dump.gz | vxs import -"};
  return command;
}

}  // namespace vxs::tools
