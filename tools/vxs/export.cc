// `vxs export`: converts the state in the journal to a Xenstore migration stream.
#include <fmt/format.h>

#include <charconv>
#include <cstring>

#include "daemon/server/connection.hh"
#include "store/migration/export_state.hh"
#include "tools/vxs/commands.hh"
#include "tools/vxs/daemon_status.hh"
#include "tools/vxs/exit_code.hh"
#include "tools/vxs/json.hh"
#include "tools/vxs/state_place.hh"

namespace vxs::tools {
namespace {

namespace migration = store::migration;

/// Returns the newest sequence number that the daemon reports as durable, or 0 if it reports none.
Seq safe_seq(const DaemonStatus& daemon) {
  const std::string_view value = told(daemon, "durable-seq");
  Seq seq = 0;
  (void)std::from_chars(value.data(), value.data() + value.size(), seq);
  return seq;
}

/// Replaces `path` atomically by writing a temporary file and renaming it.
reader::ReadResult<void> write_stream(const std::string& path, std::string_view stream) {
  const auto env = store::make_posix_env();
  const std::string unfinished = path + ".tmp";
  if (const auto written = store::write_file(*env, unfinished, stream); !written) {
    return reader::unreadable(written.error().what);
  }
  if (const auto renamed = env->rename_file(unfinished, path); !renamed) {
    (void)env->remove_file(unfinished);
    return reader::unreadable(renamed.error().what);
  }
  return {};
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
           const migration::Exported& exported) {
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
      "Exported {}, {}, {} and {} at #{} to {} (stream version {}); {} not exported\n",
      quantity(exported.nodes, "node"), quantity(exported.connections, "ring"),
      quantity(exported.watches, "watch", "watches"), quantity(exported.domains, "domain"), seq,
      options.file == "-" ? "standard output" : options.file, options.version,
      quantity(exported.losses.size(), "item")));
}

}  // namespace

int run(Context& context, const ExportOptions& options) {
  const bool to_stdout = options.file == "-";
  if (to_stdout && context.out.is_terminal()) {
    return report(
        context,
        {reader::ReadError::Kind::kUsage,
         "cannot write a binary stream to a terminal: redirect standard output or name a file"});
  }
  const auto location = locate(context.common);
  if (!location) return report(context, location.error());
  std::string directory = options.journal_dir;
  Seq running = 0;
  if (directory.empty()) {
    const auto daemon = ask_daemon(location->socket);
    directory = journal_directory(context.common, *location, daemon ? &*daemon : nullptr);
    if (daemon && told(*daemon, "journal-dir") == directory) running = safe_seq(*daemon);
  }
  StateTree state(location->control_domid);
  const auto loaded = load_state(directory, state);
  if (!loaded) return report(context, loaded.error());
  if (loaded->last_seq < running) {
    return report(
        context,
        {reader::ReadError::Kind::kUnreadable,
         fmt::format(
             "cannot export: the running daemon is at #{}, but the journal in {} ends at #{} "
             "(--durability memory?); stop the daemon first, so that it saves its state",
             running, directory, loaded->last_seq)});
  }
  if (loaded->fresh) {
    return report(context, {reader::ReadError::Kind::kNotFound,
                            fmt::format("cannot export: no journal in {}", directory)});
  }
  migration::ExportOptions wanted;
  wanted.version =
      options.version == 1 ? protocol::migration::Version::k1 : protocol::migration::Version::k2;
  wanted.store_domid = location->store_domid;
  wanted.offered_features = daemon::kOfferedFeatures;
  const auto exported = migration::export_state(state.tree(), loaded->system,
                                                migration::rings_of(loaded->system), wanted);
  if (!exported) return report(context, {reader::ReadError::Kind::kUnreadable, exported.error()});
  if (to_stdout) {
    context.out.write_raw(exported->stream);
    context.out.flush();
    if (!context.out.open()) {
      return report(context, {reader::ReadError::Kind::kUnreadable,
                              fmt::format("cannot write to standard output: {}",
                                          std::strerror(context.out.error()))});
    }
    Output errors(context.common.colour, STDERR_FILENO);
    Context on_stderr{context.common, errors};
    print(on_stderr, options, loaded->last_seq, *exported);
    return kExitOk;
  }
  if (const auto written = write_stream(options.file, exported->stream); !written) {
    return report(context, written.error());
  }
  print(context, options, loaded->last_seq, *exported);
  return kExitOk;
}

}  // namespace vxs::tools
