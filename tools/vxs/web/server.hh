// The HTTP server of `vxs web`. It serves the static files in page/, and the queries defined in
// query.hh under /api/. It is single-threaded.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "store/base/descriptor.hh"
#include "tools/vxs/web/command_response.hh"
#include "tools/vxs/web/event_handles.hh"

namespace vxs::web {

class Server {
 public:
  /// Takes ownership of the listening socket `listener`. API requests must present `token` (see
  /// access.hh). `base_args` is the start of each child's command line: the program name and the
  /// global options. For `default_host`, see query_to_args(). A request with the header Pulse gets
  /// the state of the daemon at `daemon_socket`, unless that is empty. Unless `fixed_zone` is
  /// empty, it replaces the time zone of each request. Throws std::runtime_error if
  /// libevent cannot be set up.
  Server(Descriptor listener, std::string token, std::vector<std::string> base_args,
         std::string default_host, std::string daemon_socket, std::string fixed_zone);
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  /// Serves until SIGINT, SIGTERM or SIGHUP.
  void run();

 private:
  void handle_request(evhttp_request* request);
  void handle_api_request(evhttp_request* request, std::string_view command);

  std::string token_;
  std::vector<std::string> base_args_;
  std::string default_host_, daemon_socket_, fixed_zone_;
  EventBase base_;
  HttpServer http_;
  /// Requests in progress. Declared last, so that they are destroyed before the libevent objects
  /// that they use.
  std::map<const evhttp_request*, CommandResponse> responses_;
};

}  // namespace vxs::web
