// A stream as a C daemon might leave it, written record by record, and vxenstored started with it.
// This process plays the daemon before.
#pragma once

#include <gtest/gtest.h>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/host/process/descriptor.hh"
#include "protocol/migration/stream_writer.hh"
#include "tests/support/child_process.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {

class StreamByHand : public testing::Test {
 protected:
  StreamByHand();
  ~StreamByHand() override;
  void TearDown() override;

  [[nodiscard]] std::string socket_path() const { return dir_.path() + "/socket"; }
  [[nodiscard]] std::string output() const;
  // Waits for this text in output(), because another thread writes the log.
  [[nodiscard]] bool says(std::string_view text) const;

  // --- record by record, in the order of H8 ----------------------------------------
  // The stream's header, GLOBAL_DATA and the ring of dom0.
  void begin(protocol::migration::Version version, int event_fd);
  void put(const protocol::migration::Record& record);
  // The guest's ring; its number in the stream. `port`: of the daemon's before.
  std::uint32_t put_ring(const support::FakeGuest& guest, std::uint32_t port,
                         std::optional<std::uint64_t> unique_id = {}, std::string_view input = {});
  // What a toolstack writes of these guests: each owns its home.
  void put_homes(const std::vector<const support::FakeGuest*>& guests);
  // Ends the stream, and starts vxenstored with it as an update of the daemon before would.
  void go_on(const std::vector<std::string>& options = {});

  // All of that for one guest, in version 1.
  void start(int event_fd, const support::FakeGuest& guest, std::uint32_t port,
             const std::string& input, const std::vector<std::string>& options = {});

  // What the daemon before has bound; `events_` is its device, which begin() does not name by
  // itself.
  std::uint32_t bind(const support::FakeGuest& guest);
  // Kills the daemon below its supervisor: everybody goes on with the next one.
  void kill_daemon();

  support::FakeMachine machine_;
  process::Descriptor events_;
  support::TempDir dir_{"/dev/shm"};
  process::Descriptor listener_;
  std::optional<support::ChildProcess> process_;

 private:
  std::string stream_;
  std::optional<protocol::migration::StreamWriter> writer_;
  std::uint32_t last_id_ = 0;
};

}  // namespace vxs::test
