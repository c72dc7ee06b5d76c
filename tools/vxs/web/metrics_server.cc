#include "tools/vxs/web/metrics_server.hh"

#include <event2/buffer.h>
#include <event2/event.h>
#include <event2/http.h>
#include <fmt/format.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdint>
#include <optional>

#include "store/base/descriptor.hh"
#include "store/base/numbers.hh"
#include "store/base/process_exit.hh"
#include "store/base/subprocess.hh"
#include "tools/vxs/web/event_handles.hh"

namespace vxs::web {
namespace {

/// Just below Prometheus's default scrape timeout of ten seconds.
constexpr unsigned kRenderTimeoutSeconds = 9;
constexpr int kClientTimeoutSeconds = 10;
constexpr int kMaxRequestBytes = 8192;

struct Address {
  std::string host;
  std::uint16_t port = 0;
};

std::optional<Address> parse_address(std::string_view text) {
  const std::size_t colon = text.rfind(':');
  if (colon == std::string_view::npos) return std::nullopt;
  const auto port = parse_integer<std::uint16_t>(text.substr(colon + 1));
  std::string_view host = text.substr(0, colon);
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  if (!port || *port == 0 || host.empty()) return std::nullopt;
  return Address{.host = std::string(host), .port = *port};
}

// Runs in the child: writes the result of `render` to `pipe` and exits. SIGALRM terminates the
// child if this takes too long.
[[noreturn]] void render_and_exit(int pipe, const std::function<std::string()>& render) {
  ::alarm(kRenderTimeoutSeconds);
  ::_exit(write_fully(pipe, render()) ? 0 : 1);
}

/// Calls `render` in a child process and returns the result, or "" if the child fails or times out.
std::string render_in_child(const std::function<std::string()>& render) {
  std::array<int, 2> pipe_fds{};
  if (::pipe(pipe_fds.data()) != 0) return {};
  const Descriptor read_end(pipe_fds[0]);
  Descriptor write_end(pipe_fds[1]);
  const pid_t child = ::fork();
  if (child < 0) return {};
  if (child == 0) render_and_exit(write_end.get(), render);
  write_end.reset();
  const std::string body = read_to_end(read_end.get()).value_or("");
  const int status = reap_child(child).value_or(0);
  return status == 0 ? body : std::string();
}

void handle_request(evhttp_request* request, void* argument) {
  const auto& render = *static_cast<const std::function<std::string()>*>(argument);
  const std::string body = render_in_child(render);
  if (body.empty()) return evhttp_send_error(request, HTTP_SERVUNAVAIL, nullptr);
  evhttp_add_header(evhttp_request_get_output_headers(request), "Content-Type",
                    "text/plain; version=0.0.4");
  evbuffer_add(evhttp_request_get_output_buffer(request), body.data(), body.size());
  evhttp_send_reply(request, HTTP_OK, "OK", nullptr);
}

}  // namespace

Result<void> serve_metrics(const std::string& address, const std::function<std::string()>& render) {
  const auto endpoint = parse_address(address);
  if (!endpoint) {
    return invalid(
        fmt::format("invalid listen address '{}': expected PORT or ADDRESS:PORT, such as "
                    "127.0.0.1:9817 or [::]:9817",
                    address));
  }
  const EventBase base(event_base_new());
  const HttpServer http(base ? evhttp_new(base.get()) : nullptr);
  if (!http || evhttp_bind_socket(http.get(), endpoint->host.c_str(), endpoint->port) != 0) {
    return os_error("cannot listen on", address, errno);
  }
  evhttp_set_allowed_methods(http.get(), EVHTTP_REQ_GET | EVHTTP_REQ_HEAD);
  evhttp_set_timeout(http.get(), kClientTimeoutSeconds);
  evhttp_set_max_headers_size(http.get(), kMaxRequestBytes);
  evhttp_set_max_body_size(http.get(), kMaxRequestBytes);
  // libevent's callback argument is a non-const pointer; the callback does not modify it.
  evhttp_set_cb(http.get(), "/metrics", handle_request,
                const_cast<std::function<std::string()>*>(&render));
  event_base_dispatch(base.get());
  return io_error("the metrics server stopped unexpectedly");
}

}  // namespace vxs::web
