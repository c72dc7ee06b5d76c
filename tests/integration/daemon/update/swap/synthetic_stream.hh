// Fixture that builds a state stream record by record and starts vxenstored with it. The test
// process takes the role of the old C xenstored.
#pragma once

#include <gtest/gtest.h>

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/descriptor.hh"
#include "store/migration/stream/stream_writer.hh"
#include "tests/support/child_process.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {

class SyntheticStream : public testing::Test {
 protected:
  SyntheticStream();
  ~SyntheticStream() override;
  void TearDown() override;

  [[nodiscard]] std::string socket_path() const { return dir_.path() + "/socket"; }
  [[nodiscard]] std::string output() const;
  // Waits until output(), which is written asynchronously, contains `text`. Returns false on
  // timeout.
  [[nodiscard]] bool wait_for_log(std::string_view text) const;

  // The following methods append records. Call them in the order that the stream requires (H8).

  // Writes the stream header, GLOBAL_DATA and dom0's ring.
  void begin(store::migration::stream::Version version, int event_fd);
  void put(const store::migration::stream::Record& record);
  // Writes the guest's ring and returns its connection ID. `port` is the old daemon's local port.
  std::uint32_t put_ring(const support::FakeGuest& guest, std::uint32_t port,
                         std::optional<std::uint64_t> unique_id = {}, std::string_view input = {});
  // Writes the nodes that a toolstack creates for these guests. Each guest owns its domain path.
  void put_domain_paths(const std::vector<const support::FakeGuest*>& guests);
  // Finishes the stream and starts vxenstored with it, as the old daemon would in a live update.
  // This hands `events_` over.
  void start_daemon(const std::vector<std::string>& options = {});

  // Writes a complete version 1 stream with one guest and starts vxenstored.
  void start(int event_fd, const support::FakeGuest& guest, std::uint32_t port,
             const std::string& input, const std::vector<std::string>& options = {});

  // Binds the guest's event channel on `events_`, as the old daemon would have, and returns the
  // local port. The stream only refers to `events_` if the caller passes it to begin().
  std::uint32_t bind(const support::FakeGuest& guest);
  // Kills the daemon but not its supervisor, which restarts it. Clients stay connected.
  void kill_daemon();

  support::FakeMachine machine_;
  Descriptor events_;
  support::TempDir dir_{"/dev/shm"};
  Descriptor listener_;
  std::optional<support::ChildProcess> process_;
  std::map<std::string, std::string> env_;  // Additional variables for the daemon.

 private:
  std::string stream_;
  std::optional<store::migration::stream::StreamWriter> writer_;
  std::uint32_t last_id_ = 0;
};

}  // namespace vxs::test
