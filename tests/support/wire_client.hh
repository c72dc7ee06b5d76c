// A raw Xenstore client (frame_client.hh) that uses a Unix socket.
#pragma once

#include "store/base/descriptor.hh"
#include "tests/support/frame_client.hh"

namespace vxs::support {

class WireClient : public FrameClient {
 public:
  // Connects to the socket. Throws WireError on failure.
  explicit WireClient(const std::string& socket_path);
  // Adopts a connected socket. This can also be the server's end of a connection.
  explicit WireClient(Descriptor socket);

  [[nodiscard]] int fd() const { return socket_.get(); }

  void send_bytes(std::string_view bytes) override;

  // Waits until the daemon has read all bytes sent so far. Throws WireError on timeout.
  void wait_until_consumed() const;

  // Waits until the daemon closes the connection. Returns false on timeout.
  bool closed_by_peer(std::chrono::milliseconds timeout);

 protected:
  // For subclasses that replace the socket with another transport.
  WireClient() = default;

 private:
  bool fill(Deadline deadline) override;

  Descriptor socket_;
};

}  // namespace vxs::support
