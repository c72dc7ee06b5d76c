// Accepts TCP connections on a background thread.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <thread>

#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::replication {

/// Returns whether the host in "HOST:PORT" is an IP address that can be bound now. Does not block.
[[nodiscard]] bool is_numeric_and_local(const std::string& address);

/// The peers are not authenticated, so a connection is closed immediately if half of the process's
/// descriptors are in use. Accepting resumes after any error.
class TcpListener {
 public:
  /// Receives the listening socket and a non-blocking connection, on the listener's thread.
  using Handler = std::function<void(int listener, Descriptor connection)>;

  /// `address` is "HOST:PORT", "[IPV6]:PORT", or ":PORT" for all interfaces.
  [[nodiscard]] static Result<std::unique_ptr<TcpListener>> start(const std::string& address,
                                                                  Handler handler);
  ~TcpListener();
  TcpListener(const TcpListener&) = delete;
  TcpListener& operator=(const TcpListener&) = delete;

 private:
  TcpListener(Descriptor socket, Handler handler);
  void run() const;

  Descriptor socket_;
  Handler handler_;
  std::thread thread_;
};

}  // namespace vxs::replication
