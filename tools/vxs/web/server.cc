#include "tools/vxs/web/server.hh"

#include <event2/keyvalq_struct.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <memory>
#include <nlohmann/json.hpp>
#include <stdexcept>
#include <system_error>
#include <utility>

#include "tools/vxs/web/access.hh"
#include "tools/vxs/web/assets.hh"
#include "tools/vxs/web/daemon_probe.hh"
#include "tools/vxs/web/query.hh"
#include "tools/vxs/web/time_zone.hh"
#include "tools/vxs/web/xen_tables.hh"

namespace vxs::web {
namespace {

/// Limit on concurrent API requests, each of which runs a process. A browser makes up to six
/// requests at a time.
constexpr std::size_t kMaxConcurrentRequests = 24;
/// A Xenstore path can be 3 KiB long, and percent-encoding can triple its length.
constexpr ev_ssize_t kMaxHeaderBytes = 32 << 10;
constexpr ev_ssize_t kMaxBodyBytes = 4 << 10;  // No valid request has a body.
constexpr std::string_view kApiPrefix = "/api/";
constexpr const char* kTimeZoneHeader = "Time-Zone";
constexpr const char* kTimeZoneDatabase = "/usr/share/zoneinfo";

/// Guests control much of the displayed text. This policy ensures that even text injected into the
/// page cannot run scripts or exfiltrate data.
constexpr const char* kContentSecurityPolicy =
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
    "require-trusted-types-for 'script'; trusted-types 'none'";

void add_headers(evhttp_request* request, const char* type) {
  evkeyvalq* const headers = evhttp_request_get_output_headers(request);
  for (const auto& [name, value] : std::initializer_list<std::pair<const char*, const char*>>{
           {"Content-Type", type},
           {"Content-Security-Policy", kContentSecurityPolicy},
           {"X-Content-Type-Options", "nosniff"},
           {"Referrer-Policy", "no-referrer"},
           {"Cross-Origin-Resource-Policy", "same-origin"},
           {"Cross-Origin-Opener-Policy", "same-origin"},
           // Values may contain secrets, which must not end up in the browser's disk cache.
           {"Cache-Control", "no-store"}}) {
    evhttp_add_header(headers, name, value);
  }
}

const char* content_type(std::string_view name) {
  if (name.ends_with(".js")) return "text/javascript; charset=utf-8";
  if (name.ends_with(".css")) return "text/css; charset=utf-8";
  if (name.ends_with(".svg")) return "image/svg+xml";
  return "text/html; charset=utf-8";
}

void send_response(evhttp_request* request, int status, std::string_view body) {
  const Buffer buffer(evbuffer_new());
  const bool is_head = evhttp_request_get_command(request) == EVHTTP_REQ_HEAD;
  if (!is_head) evbuffer_add(buffer.get(), body.data(), body.size());
  evhttp_send_reply(request, status, nullptr, buffer.get());
}

void send_error(evhttp_request* request, int status, const std::string& message) {
  add_headers(request, "application/json");
  if (status == 405) {
    evhttp_add_header(evhttp_request_get_output_headers(request), "Allow", "GET, HEAD");
  }
  send_response(request, status, nlohmann::json{{"error", message}}.dump() + '\n');
}

std::string_view header(evhttp_request* request, const char* name) {
  const char* const value = evhttp_find_header(evhttp_request_get_input_headers(request), name);
  return value == nullptr ? std::string_view() : value;
}

RequestInfo request_info(evhttp_request* request) {
  const evhttp_cmd_type method = evhttp_request_get_command(request);
  return {.is_read_only = method == EVHTTP_REQ_GET || method == EVHTTP_REQ_HEAD,
          .host = header(request, "Host"),
          .site = header(request, "Sec-Fetch-Site"),
          .origin = header(request, "Origin")};
}

QueryParams parse_query_params(evhttp_request* request) {
  QueryParams params;
  const char* const query = evhttp_uri_get_query(evhttp_request_get_evhttp_uri(request));
  evkeyvalq parsed{};
  if (query == nullptr || evhttp_parse_query_str(query, &parsed) != 0) return params;
  for (const evkeyval* param = parsed.tqh_first; param != nullptr; param = param->next.tqe_next) {
    params.emplace_back(param->key, param->value);
  }
  evhttp_clear_headers(&parsed);
  return params;
}

}  // namespace

Server::Server(Descriptor listener, std::string token, std::vector<std::string> base_args,
               std::string default_host, std::string daemon_socket, std::string fixed_zone)
    : token_(std::move(token)),
      base_args_(std::move(base_args)),
      default_host_(std::move(default_host)),
      daemon_socket_(std::move(daemon_socket)),
      fixed_zone_(std::move(fixed_zone)),
      base_(event_base_new()) {
  if (base_) http_.reset(evhttp_new(base_.get()));
  if (!http_)
    throw std::runtime_error("cannot start the web server: libevent initialisation failed");
  evhttp_set_max_headers_size(http_.get(), kMaxHeaderBytes);
  evhttp_set_max_body_size(http_.get(), kMaxBodyBytes);
  evhttp_set_gencb(
      http_.get(),
      [](evhttp_request* request, void* self) {
        static_cast<Server*>(self)->handle_request(request);
      },
      this);
  evutil_make_socket_nonblocking(listener.get());
  if (evhttp_accept_socket(http_.get(), listener.get()) != 0) {
    throw std::runtime_error("cannot start the web server: libevent rejected the listening socket");
  }
  (void)listener.release();  // evhttp now owns the socket.
}

void Server::run() {
  std::array<Event, 3> signals;
  std::ranges::transform(std::array{SIGINT, SIGTERM, SIGHUP}, signals.begin(), [&](int signal) {
    return Event(evsignal_new(
        base_.get(), signal,
        [](evutil_socket_t, short, void* base) {
          event_base_loopbreak(static_cast<event_base*>(base));
        },
        base_.get()));
  });
  for (const Event& signal : signals) event_add(signal.get(), nullptr);
  event_base_dispatch(base_.get());
}

void Server::handle_request(evhttp_request* request) {
  if (const auto error = check_access(request_info(request))) {
    return send_error(request, error->status, error->message);
  }
  const char* const raw_path = evhttp_uri_get_path(evhttp_request_get_evhttp_uri(request));
  const std::string_view path = raw_path == nullptr ? "" : raw_path;
  if (path.starts_with(kApiPrefix))
    return handle_api_request(request, path.substr(kApiPrefix.size()));
  const std::string_view name =
      path == "/" ? "index.html" : path.substr(std::min<std::size_t>(1, path.size()));
  if (name == kXenTablesFile) {
    add_headers(request, content_type(name));
    return send_response(request, HTTP_OK, xen_tables_module());
  }
  const auto found = std::ranges::find(assets(), name, &Asset::name);
  if (found == assets().end()) return send_error(request, 404, "file not found");
  add_headers(request, content_type(name));
  send_response(request, HTTP_OK, found->bytes);
}

void Server::handle_api_request(evhttp_request* request, std::string_view command) {
  if (!has_token(header(request, "Authorization"), token_)) {
    return send_error(request, 401,
                      "missing or invalid token: open the URL that 'vxs web' printed");
  }
  const auto args = query_to_args(command, parse_query_params(request), default_host_);
  if (!args)
    return send_error(request, 400,
                      "unknown API endpoint or parameter: see 'web' in vxs-history(1)");
  if (responses_.size() >= kMaxConcurrentRequests) {
    return send_error(request, 503, "too many concurrent requests: close some browser tabs");
  }
  const std::string zone =
      fixed_zone_.empty() ? select_time_zone(header(request, kTimeZoneHeader), kTimeZoneDatabase)
                          : fixed_zone_;
  if (zone.empty() && !header(request, kTimeZoneHeader).empty())
    return send_error(request, 400, "invalid Time-Zone: expected a zone that this host has");
  CommandRequest child{.args = base_args_, .time_zone = zone};
  child.args.insert(child.args.end(), args->begin(), args->end());
  if (!header(request, "Pulse").empty()) {
    const auto probe =
        daemon_socket_.empty() ? nullptr : std::make_shared<DaemonProbe>(daemon_socket_);
    child.pulse = [probe] { return probe ? probe->poll() : std::string(); };
  }
  if (evhttp_request_get_command(request) == EVHTTP_REQ_HEAD) {
    add_headers(request, "application/json");
    return send_response(request, HTTP_OK, "");
  }
  try {
    responses_.try_emplace(request, base_.get(), request, std::move(child),
                           [this, request] { responses_.erase(request); });
    add_headers(request, "application/json");
    if (!zone.empty())
      evhttp_add_header(evhttp_request_get_output_headers(request), kTimeZoneHeader, zone.c_str());
  } catch (const std::system_error& error) {
    send_error(request, 500, error.what());
  }
}

}  // namespace vxs::web
