// A fake host that runs the model of xenopsd against one of the three daemons.
#pragma once

#include <optional>
#include <string>

#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/stock_daemon.hh"
#include "tests/support/toolstack/xenopsd.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::xenopsd {

inline const Vm kWeb{.uuid = "3f9c1a52-7be4-4d0a-9c11-5e2f8a6b7c01", .name = "web1"};
inline const Vm kDb{.uuid = "b04d77e0-19aa-4c35-8f6e-0d9c3b2a1e02", .name = "db1"};

enum class Daemon : std::uint8_t { kVxenstored, kC, kOxenstored };

class Host {
 public:
  explicit Host(Daemon daemon = Daemon::kVxenstored) : socket_(start(daemon)) {}

  [[nodiscard]] const std::string& socket() const { return socket_; }
  [[nodiscard]] Xenopsd& xenopsd() { return xenopsd_; }
  [[nodiscard]] support::VxenstoredProcess& vxenstored() { return vxenstored_.value(); }

 private:
  std::string start(Daemon daemon) {
    using support::StockDaemon;
    if (daemon == Daemon::kVxenstored) {
      const support::VxenstoredOptions options{.parent_dir = "/dev/shm", .machine = machine_.dir()};
      return vxenstored_.emplace(options).socket_path();
    }
    stock_.emplace(daemon == Daemon::kC
                       ? StockDaemon::start_c(dir_.path(), "", machine_.dir())
                       : StockDaemon::start_oxenstored(dir_.path(), "", machine_.dir()));
    return stock_->socket_path();
  }

  support::FakeMachine machine_;
  support::TempDir dir_{"/dev/shm"};
  std::optional<support::VxenstoredProcess> vxenstored_;
  std::optional<support::StockDaemon> stock_;
  std::string socket_;
  support::WireClient toolstack_{socket_}, scripts_{socket_};
  support::FakeGuest kernel_{machine_.machine(), 0};
  Xenopsd xenopsd_{machine_, toolstack_, scripts_, kernel_};
};

}  // namespace vxs::xenopsd
