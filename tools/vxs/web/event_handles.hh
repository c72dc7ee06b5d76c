// RAII handles for libevent objects.
#pragma once

#include <event2/buffer.h>
#include <event2/event.h>
#include <event2/http.h>

#include <memory>

namespace vxs::web {

struct EventDeleter {
  void operator()(event_base* base) const noexcept { event_base_free(base); }
  void operator()(event* ev) const noexcept { event_free(ev); }
  void operator()(evbuffer* buffer) const noexcept { evbuffer_free(buffer); }
  void operator()(evhttp* server) const noexcept { evhttp_free(server); }
};
using EventBase = std::unique_ptr<event_base, EventDeleter>;
using Event = std::unique_ptr<event, EventDeleter>;
using Buffer = std::unique_ptr<evbuffer, EventDeleter>;
using HttpServer = std::unique_ptr<evhttp, EventDeleter>;

}  // namespace vxs::web
