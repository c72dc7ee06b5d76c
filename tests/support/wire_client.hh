// A raw Xenstore client (frame_client.hh) that uses a Unix socket.
#pragma once

#include "tests/support/frame_client.hh"

namespace vxs::support {

class WireClient : public FrameClient {
 public:
  // Connects to the socket. Throws WireError on failure.
  explicit WireClient(const std::string& socket_path);
  ~WireClient() override;
  WireClient(WireClient&& other) noexcept;
  WireClient& operator=(WireClient&& other) noexcept;

  [[nodiscard]] int fd() const { return fd_; }

  void send_bytes(std::string_view bytes) override;

  // Waits until the daemon closes the connection. Returns false on timeout.
  bool closed_by_peer(std::chrono::milliseconds timeout);

 protected:
  // For subclasses that replace the socket with another transport.
  WireClient() = default;

 private:
  bool fill(Deadline deadline) override;

  int fd_ = -1;
};

}  // namespace vxs::support
