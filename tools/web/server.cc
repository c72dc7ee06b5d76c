#include "tools/web/server.hh"

#include <event2/keyvalq_struct.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <nlohmann/json.hpp>
#include <stdexcept>
#include <system_error>
#include <utility>

#include "tools/web/access.hh"
#include "tools/web/assets.hh"
#include "tools/web/question.hh"

namespace vxs::web {
namespace {

/// Limit on concurrent API requests, each of which runs a process. A browser makes up to six at a
/// time.
constexpr std::size_t kMostAnswers = 24;
/// A Xenstore path can be 3 KiB long, and percent-encoding can triple its length.
constexpr ev_ssize_t kMostHeaders = 32 << 10;
constexpr ev_ssize_t kMostBody = 4 << 10;  // No valid request has a body.
constexpr std::string_view kApi = "/api/";

/// Guests control much of the displayed text. This policy ensures that even text injected into the
/// page cannot run scripts or exfiltrate data.
constexpr const char* kPolicy =
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
    "require-trusted-types-for 'script'; trusted-types 'none'";

void add_headers(evhttp_request* request, const char* type) {
  evkeyvalq* const headers = evhttp_request_get_output_headers(request);
  for (const auto& [name, value] : std::initializer_list<std::pair<const char*, const char*>>{
           {"Content-Type", type},
           {"Content-Security-Policy", kPolicy},
           {"X-Content-Type-Options", "nosniff"},
           {"Referrer-Policy", "no-referrer"},
           {"Cross-Origin-Resource-Policy", "same-origin"},
           {"Cross-Origin-Opener-Policy", "same-origin"},
           // Values may contain secrets, which must not end up in the browser's disk cache.
           {"Cache-Control", "no-store"}}) {
    evhttp_add_header(headers, name, value);
  }
}

const char* type_of(std::string_view name) {
  if (name.ends_with(".js")) return "text/javascript; charset=utf-8";
  if (name.ends_with(".css")) return "text/css; charset=utf-8";
  if (name.ends_with(".svg")) return "image/svg+xml";
  return "text/html; charset=utf-8";
}

void reply(evhttp_request* request, int status, std::string_view body) {
  const Buffer buffer(evbuffer_new());
  const bool is_head = evhttp_request_get_command(request) == EVHTTP_REQ_HEAD;
  if (!is_head) evbuffer_add(buffer.get(), body.data(), body.size());
  evhttp_send_reply(request, status, nullptr, buffer.get());
}

void refuse_with(evhttp_request* request, int status, const std::string& text) {
  add_headers(request, "application/json");
  if (status == 405) {
    evhttp_add_header(evhttp_request_get_output_headers(request), "Allow", "GET, HEAD");
  }
  reply(request, status, nlohmann::json{{"error", text}}.dump() + '\n');
}

std::string_view header(evhttp_request* request, const char* name) {
  const char* const value = evhttp_find_header(evhttp_request_get_input_headers(request), name);
  return value == nullptr ? std::string_view() : value;
}

Caller caller_of(evhttp_request* request) {
  const evhttp_cmd_type method = evhttp_request_get_command(request);
  return {.only_reads = method == EVHTTP_REQ_GET || method == EVHTTP_REQ_HEAD,
          .host = header(request, "Host"),
          .site = header(request, "Sec-Fetch-Site"),
          .origin = header(request, "Origin")};
}

Fields fields_of(evhttp_request* request) {
  Fields fields;
  const char* const query = evhttp_uri_get_query(evhttp_request_get_evhttp_uri(request));
  evkeyvalq parsed{};
  if (query == nullptr || evhttp_parse_query_str(query, &parsed) != 0) return fields;
  for (const evkeyval* each = parsed.tqh_first; each != nullptr; each = each->next.tqe_next) {
    fields.emplace_back(each->key, each->value);
  }
  evhttp_clear_headers(&parsed);
  return fields;
}

}  // namespace

Server::Server(process::Descriptor listener, std::string token, std::vector<std::string> vxs)
    : token_(std::move(token)), vxs_(std::move(vxs)), base_(event_base_new()) {
  if (base_) http_.reset(evhttp_new(base_.get()));
  if (!http_)
    throw std::runtime_error("cannot start the web server: libevent initialisation failed");
  evhttp_set_max_headers_size(http_.get(), kMostHeaders);
  evhttp_set_max_body_size(http_.get(), kMostBody);
  evhttp_set_gencb(
      http_.get(),
      [](evhttp_request* request, void* self) { static_cast<Server*>(self)->serve(request); },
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

void Server::serve(evhttp_request* request) {
  if (const auto refusal = refuse(caller_of(request))) {
    return refuse_with(request, refusal->status, refusal->text);
  }
  const char* const said = evhttp_uri_get_path(evhttp_request_get_evhttp_uri(request));
  const std::string_view path = said == nullptr ? "" : said;
  if (path.starts_with(kApi)) return answer(request, path.substr(kApi.size()));
  const std::string_view name =
      path == "/" ? "index.html" : path.substr(std::min<std::size_t>(1, path.size()));
  const auto found = std::ranges::find(assets(), name, &Asset::name);
  if (found == assets().end()) return refuse_with(request, 404, "file not found");
  add_headers(request, type_of(name));
  reply(request, HTTP_OK, found->bytes);
}

void Server::answer(evhttp_request* request, std::string_view command) {
  if (!has_token(header(request, "Authorization"), token_)) {
    return refuse_with(request, 401,
                       "missing or invalid token: open the URL that 'vxs web' printed");
  }
  const auto words = words_of(command, fields_of(request));
  if (!words)
    return refuse_with(request, 400,
                       "unknown API endpoint or parameter: see 'web' in vxs-history(1)");
  if (answers_.size() >= kMostAnswers) {
    return refuse_with(request, 503, "too many concurrent requests: close some browser tabs");
  }
  std::vector<std::string> line = vxs_;
  line.insert(line.end(), words->begin(), words->end());
  if (evhttp_request_get_command(request) == EVHTTP_REQ_HEAD) {
    add_headers(request, "application/json");
    return reply(request, HTTP_OK, "");
  }
  try {
    answers_.try_emplace(request, base_.get(), request, std::move(line),
                         [this, request] { answers_.erase(request); });
    add_headers(request, "application/json");
  } catch (const std::system_error& error) {
    refuse_with(request, 500, error.what());
  }
}

}  // namespace vxs::web
