// `vxs web`: serves the read-only web UI.
#include <fmt/format.h>
#include <pwd.h>
#include <unistd.h>

#include <cstdlib>
#include <string>
#include <vector>

#include "daemon/config/runtime_directory.hh"
#include "daemon/process/host_info.hh"
#include "store/history/format/message_parts.hh"
#include "store/history/git/commit_object.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/ha_member.hh"
#include "tools/vxs/output/json.hh"
#include "tools/vxs/web/access.hh"
#include "tools/vxs/web/listen.hh"
#include "tools/vxs/web/server.hh"
#include "tools/vxs/web/time_zone.hh"

namespace vxs::tools {
namespace {

struct WebOptions {
  std::string listen;  ///< Empty for default_listen_address().
};

/// Local port of the suggested SSH tunnel if the server listens on a Unix socket.
constexpr int kDefaultTunnelPort = 8642;

/// Returns the host that wrote the newest commit, or "" if the history does not name one.
std::string recorded_hostname(const reader::Repository& repository) {
  const auto head = repository.main_head();
  if (!head) return {};
  const std::string text = repository.object(*head, GIT_OBJECT_COMMIT).value_or("");
  const auto commit = store::parse_commit(text);
  return commit && commit->host != "unknown" ? store::sanitise_name(commit->host) : "";
}

/// Returns the host whose history the page shows. Fails if the history is unreadable.
Result<std::string> displayed_hostname(const Context& context, const Location& location) {
  const auto repository = VXS_TRY(open_history(context));
  if (!context.common.host.empty()) return context.common.host;
  return context.common.repository.empty() ? location.host_name : recorded_hostname(repository);
}

/// Returns the start of the command line for the vxs subprocesses that serve API requests. They
/// inherit the global options of this process.
std::vector<std::string> subprocess_args(CommonOptions common) {
  common.host.clear();  // Each query has its own.
  // The page shows the commands that they suggest, which the user may paste into any shell.
  auto args = source_arguments(with_absolute_paths(common), Subject::kHistory);
  args.insert(args.begin(), {"vxs", "--json", "--color=never"});
  return args;
}

/// A saved history is usually read on a workstation, which has a browser but no daemon and
/// therefore no runtime directory. A private daemon usually runs on a workstation too. A host with
/// a stock daemon has no runtime directory either.
std::string default_listen_address(const Context& context, const Location& location) {
  const bool is_host = !context.common.names_other_history() && !context.source.is_temporary() &&
                       location.runtime_dir == config::kHostRuntimeDirectory;
  return is_host ? location.runtime_dir + "/web.socket" : "127.0.0.1:0";
}

bool can_select_hosts(const Context& context, const Location& location) {
  const CommonOptions& common = context.common;
  if (context.source.is_temporary()) return false;
  return !common.host.empty() ||
         (location.is_in_pool && !common.names_history() && !read_ha_member(location.socket));
}

/// Returns the part of the URL that tells the page which kind of history it shows.
std::string source_parameter(const Context& context, const Location& location) {
  if (can_select_hosts(context, location)) return "&member=" + location.host_name;
  if (!context.source.conversion_note().empty()) return "&copy=once";
  if (context.source.is_temporary()) return "&copy=report";
  return context.common.repository.empty() ? "" : "&copy=1";
}

/// Lets the queries use this process's temporary history, and prevents them from making their own.
void export_temporary_history(const Source& source, const Location& location) {
  ::setenv(kTemporaryHistoryVariable, source.is_temporary() ? location.history_dir.c_str() : "", 1);
  std::string note = source.conversion_note();
  if (!note.empty()) {
    const std::string once = "the source was read once; restart vxs web to see later changes";
    print_error("note: " + once);
    note += "; " + once;
  }
  ::setenv(kConversionNoteVariable, note.c_str(), 1);
}

void print_instructions(Context& context, const Location& location, const web::Listener& listener,
                        const std::string& host, const std::string& token) {
  const int port = listener.port == 0 ? kDefaultTunnelPort : listener.port;
  // The token goes in the URL fragment, which browsers do not send to the server.
  const std::string url = fmt::format("http://localhost:{}/#host={}{}&token={}", port, host,
                                      source_parameter(context, location), token);
  const passwd* const user = ::getpwuid(::geteuid());
  const std::string ssh =
      fmt::format("ssh -CN -L {}:{} {}@{}", port,
                  listener.port == 0 ? listener.path : fmt::format("localhost:{}", port),
                  user == nullptr ? "root" : user->pw_name, daemon::host_name());
  if (context.json()) {
    context.out.write(json_line("web", {{"url", url}, {"ssh_command", ssh}}));
  } else {
    context.out.write(fmt::format(
        "{}\n    {}\n",
        listener.port == 0 ? "To open the web UI, run this on the machine with your browser:"
                           : "If your browser is on another machine, first run this there:",
        ssh));
    context.out.write(fmt::format("Then open:\n    {}\nPress Ctrl-C to stop the server.\n", url));
  }
  context.out.flush();
}

int run(Context& context, const WebOptions& options) {
  const auto location = context.source.location();
  if (!location) return report(context, location.error());
  // Fail before printing the URL if the history is unreadable, because the web UI could only show
  // that error.
  const auto host = displayed_hostname(context, *location);
  if (!host) return report(context, host.error());
  // A query that is still connecting to a hung daemon has changed this variable (open_store.cc).
  ::setenv("XENSTORED_PATH", location->socket.c_str(), 1);
  export_temporary_history(context.source, *location);
  const std::string listen_address =
      options.listen.empty() ? default_listen_address(context, *location) : options.listen;
  auto listener = web::listen_on(listen_address);
  if (!listener) return report(context, listener.error());
  const std::string token = web::make_token();
  // Lower the priority, so that the web UI does not take CPU time from the daemon and the guests.
  constexpr int kNiceIncrement = 10;
  (void)!::nice(kNiceIncrement);
  const bool is_saved = !context.common.repository.empty() || context.source.is_temporary();
  // The times of a log may lack a zone. A copied command must read them as the conversion has.
  const std::string fixed_zone =
      context.source.conversion_note().empty() ? "" : web::own_time_zone();
  web::Server server(std::move(listener->socket), token, subprocess_args(context.common),
                     can_select_hosts(context, *location) ? *host : "",
                     is_saved ? "" : location->socket, fixed_zone);
  print_instructions(context, *location, *listener, *host, token);
  server.run();
  if (!listener->path.empty()) ::unlink(listener->path.c_str());
  return kExitOk;
}

}  // namespace

Command web_command() {
  Command command(
      "web",
      "Serve the web UI\n\n"
      "Serves a read-only web UI until interrupted, and prints its URL and an SSH command for "
      "remote access. The URL contains a new access token each time. Anyone with the token can "
      "read all of Xenstore, including secrets.");
  WebOptions& options = command.runs<WebOptions>(run);
  command
      .add("--listen", &options.listen,
           "Listen on this port of 127.0.0.1 (0: any free port) or on this Unix socket "
           "(default: web.socket in /run/vxenstored; with --repository, --host, a private daemon "
           "or no history, any free port)")
      .takes("PORT|SOCKET")
      .normalised_by(web::with_loopback_host);
  command.declare(kReadsHistory.claiming(Claim::kOwnStatus));
  command.examples = {"vxs web", "vxs web --listen 8080", "vxs -R saved.git web"};
  return command;
}

}  // namespace vxs::tools
