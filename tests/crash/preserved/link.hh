// Non-blocking byte transport between a soak client and the daemon.
#pragma once

#include <poll.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

namespace vxs::test::preserved {

class Link {
 public:
  virtual ~Link() = default;
  // Descriptor to poll for incoming data.
  [[nodiscard]] virtual int fd() const = 0;
  // Entry to poll for space to send.
  [[nodiscard]] virtual pollfd output_pollfd() const { return {fd(), POLLOUT, 0}; }
  // Returns the number of bytes accepted, or -1 if the peer has closed the connection.
  virtual long send(std::string_view bytes) = 0;
  // Appends the available data. Returns false once the peer has closed the connection and all data
  // has been read.
  virtual bool receive(std::string& bytes) = 0;
  // Called before the client disconnects voluntarily. If `domain_dies`, the guest is destroyed
  // along with the nodes that it owns. Otherwise it will reconnect and expects its nodes to remain.
  virtual void before_disconnect(bool /*domain_dies*/) {}
  // The guest's domid, or 0 for a socket.
  [[nodiscard]] virtual std::uint32_t domid() const { return 0; }

 protected:
  Link() = default;
  Link(const Link&) = default;
  Link& operator=(const Link&) = default;
};

// Opens a link. Returns null if the caller should retry later. Throws Violation if the daemon
// should be listening but is not.
using Connect = std::function<std::unique_ptr<Link>()>;

// Takes ownership of a connected stream socket and makes it non-blocking.
std::unique_ptr<Link> make_socket_link(int fd);

// Returns a connector for the Unix socket at `path`. If `must_listen` is true, a refused connection
// is a Violation.
Connect socket_connector(std::string path, bool must_listen);

}  // namespace vxs::test::preserved
