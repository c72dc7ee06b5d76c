// `vxs export`: converts the state in the journal to a Xenstore migration stream.
#include <fmt/format.h>

#include <cstring>
#include <string>

#include "protocol/ring_page.hh"
#include "store/base/error_text.hh"
#include "store/base/plural.hh"
#include "store/base/replace_file.hh"
#include "store/base/result.hh"
#include "store/migration/export_state.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/daemon_state.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

namespace migration = store::migration;

struct ExportOptions {
  std::string file;
  std::string journal_dir;  ///< default: the daemon's journal
  unsigned version = 2;
};

Result<void> write_stream(const std::string& path, std::string_view stream) {
  VXS_TRY(check_replaceable(path));
  return write_state_file(*make_posix_env(), path, stream);
}

Json loss_json(const migration::Loss& loss) {
  using Kind = migration::Loss::Kind;
  const bool is_watch = loss.kind == Kind::kWatch || loss.kind == Kind::kWatchDepth;
  const bool is_quota = loss.kind == Kind::kDomainQuota || loss.kind == Kind::kGlobalQuota;
  const bool has_setting = loss.kind != Kind::kWatch && loss.kind != Kind::kDomain;
  Json json{{"kind", migration::loss_name(loss.kind)},
            {"domid", or_null(loss.domid)},
            {"connection", loss.connection == 0 ? Json() : Json(loss.connection)},
            {"path", is_watch ? Json(loss.name) : Json()}};
  add_bytes(json, "token", is_watch ? std::optional<std::string_view>(loss.token) : std::nullopt);
  json["quota"] = is_quota ? Json(loss.name) : Json();
  json["setting"] = has_setting ? Json(loss.number) : Json();
  json["message"] = migration::describe(loss);
  return json;
}

void print(Context& context, const ExportOptions& options, Seq seq,
           const migration::ExportResult& exported) {
  if (context.json()) {
    Json losses = Json::array();
    for (const auto& loss : exported.losses) losses.push_back(loss_json(loss));
    context.out.write(json_line("export", {{"file", options.file},
                                           {"stream_version", options.version},
                                           {"seq", seq},
                                           {"nodes", exported.nodes},
                                           {"rings", exported.connections},
                                           {"watches", exported.watches},
                                           {"domains", exported.domains},
                                           {"losses", std::move(losses)}}));
    return;
  }
  for (const auto& loss : exported.losses) {
    context.out.write(Colour::kYellow, "not exported: ");
    context.out.write(migration::describe(loss) + "\n");
  }
  context.out.write(fmt::format(
      "Exported {}, {}, {} and {} at #{} to {} (stream version {}){}\n",
      plural(exported.nodes, "node"), plural(exported.connections, "ring"),
      plural(exported.watches, "watch", "watches"), plural(exported.domains, "domain"), seq,
      options.file == "-" ? "standard output" : options.file, options.version,
      exported.losses.empty() ? "" : "; skipped " + plural(exported.losses.size(), "item")));
}

int run(Context& context, const ExportOptions& options) {
  const bool to_stdout = options.file == "-";
  if (to_stdout && context.out.is_terminal()) {
    return report(
        context,
        invalid(
            "cannot write a binary stream to a terminal: redirect standard output or name a file"));
  }
  const auto location = options.journal_dir.empty()
                            ? context.source.location(StateDirAccess::kAvoid)
                            : context.source.configured_location();
  if (!location) return report(context, location.error());
  std::string directory = options.journal_dir;
  Seq daemon_seq = 0;
  if (directory.empty()) {
    const auto& daemon = context.source.daemon();
    directory = journal_directory(context.common, *location, daemon ? &*daemon : nullptr);
    if (const auto complete = check_journal_is_complete(daemon, directory); !complete) {
      return report(context, complete.error());
    }
    if (daemon && daemon->journal_dir == directory) daemon_seq = daemon->durable_seq.value_or(0);
  }
  StateTree state(location->control_domid);
  const auto loaded = load_state(directory, state);
  if (!loaded) return report(context, loaded.error());
  if (loaded->last_seq < daemon_seq) {
    return report(context,
                  {Error::Kind::kIo, 0,
                   fmt::format("cannot export: the running daemon is at #{}, but the journal in {} "
                               "ends at #{}; run 'vxs stop' first, to save its state",
                               daemon_seq, directory, loaded->last_seq)});
  }
  if (loaded->is_fresh) {
    return report(context, not_found(fmt::format("cannot export: no journal in {}", directory)));
  }
  migration::ExportOptions export_options;
  export_options.version = options.version == 1 ? store::migration::stream::Version::k1
                                                : store::migration::stream::Version::k2;
  export_options.store_domid = location->store_domid;
  export_options.offered_features = protocol::kAllRingFeatures;
  const auto exported = migration::export_state(
      state.tree(), loaded->system, migration::rings_from_state(loaded->system), export_options);
  // Report the error as kIo, so that the exit code is kExitUnavailable.
  if (!exported) return report(context, with_kind(Error::Kind::kIo, exported.error()));
  if (to_stdout) {
    context.out.write_raw(exported->stream);
    context.out.flush();
    if (!context.out.is_open()) {
      return report(context, io_error(fmt::format("cannot write to standard output: {}",
                                                  std::strerror(context.out.error()))));
    }
    Output stderr_output(context.common.colour, STDERR_FILENO);
    Context stderr_context{context.common, stderr_output, context.source, context.limits};
    print(stderr_context, options, loaded->last_seq, *exported);
    return kExitOk;
  }
  if (const auto written = write_stream(options.file, exported->stream); !written) {
    return report(context, written.error());
  }
  print(context, options, loaded->last_seq, *exported);
  return kExitOk;
}

}  // namespace

Command export_command() {
  Command command(
      "export",
      "Write the store to a Xenstore migration stream\n\n"
      "Reads nodes, domains, guest watches and quotas from the journal, and reports anything that "
      "the stream cannot represent. The daemon may be running. The file contains every current "
      "value, including passwords and other secrets that the history redacts.");
  ExportOptions& options = command.runs<ExportOptions>(run);
  command.add("FILE", &options.file, "File to replace atomically, or - for standard output")
      .required();
  command
      .add("--stream-version", &options.version,
           "Write version 1 (for C xenstored) or 2 (default; for 'vxs import'). C xenstored "
           "4.22 also reads version 2, unless a watch has a depth")
      .takes("VERSION")
      .one_of({"1", "2"});
  command.add("--journal-dir", &options.journal_dir, "Read this journal (default: the daemon's)")
      .takes("DIR");
  command.declare(kReadsHost);
  command.examples = {"vxs export --stream-version 1 state.dump",
                      "vxs export - | gzip > state.dump.gz"};
  return command;
}

}  // namespace vxs::tools
