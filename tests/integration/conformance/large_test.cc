// Tests for very large directories and very deep paths. IDs in test names refer to
// docs/internals/conformance.md.
#include <algorithm>
#include <cstdio>
#include <fstream>

#include "tests/integration/conformance/fixture.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/vxenstored_process.hh"

namespace vxs::conformance {
namespace {

using std::chrono::steady_clock;

constexpr std::uint32_t kChildren = 100'000;

class Large : public Conformance {
 protected:
  /// Sends the `count` requests built by `make(i)` in pipelined batches. Returns the elapsed time
  /// in seconds.
  template <typename Make>
  static double time_requests(Client& client, std::uint32_t count, Make make) {
    const auto begin = steady_clock::now();
    constexpr std::uint32_t kBatchSize = 1000;
    for (std::uint32_t done = 0; done < count; done += kBatchSize) {
      std::string bytes;
      const std::uint32_t batch_size = std::min(kBatchSize, count - done);
      for (std::uint32_t i = 0; i < batch_size; ++i) bytes += encode(make(done + i));
      client.send_bytes(bytes);
      for (std::uint32_t i = 0; i < batch_size; ++i) {
        const Frame reply = client.reply();
        EXPECT_FALSE(reply.is_error()) << reply.error();
      }
    }
    return std::chrono::duration<double>(steady_clock::now() - begin).count();
  }

  static double create(Client& client, const std::string& parent, std::uint32_t first,
                       std::uint32_t count) {
    return time_requests(client, count, [&](std::uint32_t i) {
      return Frame{kWrite, i, 0, zstrings({parent + "/" + std::to_string(first + i)}) + "v"};
    });
  }

  static double cpu_seconds() {
    support::wait_until_asleep(daemon_pid());  // The kernel then updates the counter.
    return std::chrono::duration<double>(support::read_schedstat(daemon_pid()).cpu_time).count();
  }

  /// Runs create() and returns the CPU time of the daemon's main thread in seconds. Unlike elapsed
  /// time, this does not depend on system load.
  static double cpu_time_to_create(Client& client, const std::string& parent, std::uint32_t first,
                                   std::uint32_t count) {
    const double before = cpu_seconds();
    create(client, parent, first, count);
    return cpu_seconds() - before;
  }

  /// Reads a whole directory with DIRECTORY_PART and stores the number of requests in `requests`.
  static std::string list_all(Client& client, const std::string& path, int& requests,
                              std::uint32_t tx = 0) {
    std::string names;
    std::string generation;
    for (requests = 1;; ++requests) {
      const std::string reply = client.request(
          kDirectoryPart, std::string_view(zstrings({path, std::to_string(names.size())})), tx);
      const auto start = reply.find('\0') + 1;
      if (requests == 1) generation = reply.substr(0, start);
      EXPECT_EQ(reply.substr(0, start), generation);
      names += reply.substr(start);
      const bool end = reply.size() == start + 1 || reply.ends_with(std::string_view("\0\0", 2));
      if (end || reply.starts_with('!') || requests > 1000) break;
    }
    names.pop_back();
    return names;
  }
};

TEST_F(Large, B5_B6_HandlesHundredThousandChildren) {
  support::reserve_shared_memory();
  Client client = connect();
  const double small_dir_cpu = cpu_time_to_create(client, test_path("/few"), 0, 2000);
  const double fill_seconds = cpu_time_to_create(client, test_path("/many"), 0, kChildren - 2000);
  const double large_dir_cpu =
      cpu_time_to_create(client, test_path("/many"), kChildren - 2000, 2000);
  std::printf("%.1f us per child initially, %.1f us with %u children\n", small_dir_cpu / 2000 * 1e6,
              large_dir_cpu / 2000 * 1e6, kChildren);
  EXPECT_GT(small_dir_cpu, 0) << "the kernel does not report per-thread CPU time";
  EXPECT_LT(large_dir_cpu, 20 * small_dir_cpu) << "insertion cost grows with the directory size";

  EXPECT_EQ(client.request(kDirectory, {test_path("/many")}), "!E2BIG");
  std::string expected;
  for (std::uint32_t i = 0; i < kChildren; ++i) expected += std::to_string(i) + '\0';
  int requests = 0;
  const double cpu_before = cpu_seconds();
  EXPECT_TRUE(list_all(client, test_path("/many"), requests) == expected);
  const double list_seconds = cpu_seconds() - cpu_before;
  std::printf("created in %.0f ms, and listed with %d DIRECTORY_PART requests in %.0f ms\n",
              fill_seconds * 1e3, requests, list_seconds * 1e3);
  EXPECT_LT(requests, 200);
  EXPECT_LT(list_seconds, 10 * fill_seconds);

  // A transaction sees the same children. Removing and recreating one moves it to the end.
  const std::uint32_t tx = client.start();
  ASSERT_EQ(client.rm(test_path("/many/50000"), tx), kOk);
  ASSERT_EQ(client.write(test_path("/many/50000"), "again", tx), kOk);
  const std::string reordered_names = list_all(client, test_path("/many"), requests, tx);
  EXPECT_EQ(reordered_names.size(), expected.size());
  EXPECT_TRUE(reordered_names.ends_with(std::string_view("99999\00050000\0", 12)));
  EXPECT_EQ(client.commit(tx), kOk);
  EXPECT_EQ(client.read(test_path("/many/50000")), "again");

  ASSERT_EQ(client.watch(test_path("/many/77777"), "t"), kOk);
  ASSERT_EQ(client.rm(test_path("/many")), kOk);
  EXPECT_THAT(client.take_event_paths(), ElementsAre(test_path("/many/77777")));
  EXPECT_EQ(client.list(test_path()), "few");
  EXPECT_EQ(client.control({"check"}), "OK");
}

TEST_F(Large, J18_XSA418_HandlesPathWithThousandComponents) {
  Client client = connect();
  std::string path;
  for (int i = 0; i < 1500; ++i) path += i % 2 == 0 ? "/a" : "/b";
  ASSERT_EQ(path.size(), 3000U);
  const std::string deep_path = path.substr(0, 2000);
  ASSERT_EQ(client.write(deep_path, "deep"), kOk);
  EXPECT_EQ(client.read(deep_path), "deep");
  ASSERT_EQ(client.write(path, "deeper"), kOk);
  EXPECT_EQ(client.list(deep_path), "a");
  EXPECT_EQ(client.perms(path), "n0");
  ASSERT_EQ(client.watch(path, "t"), kOk);
  ASSERT_EQ(client.watch("/a", "t", "999"), kOk);
  ASSERT_EQ(client.write(deep_path, "x"), kOk);
  EXPECT_THAT(client.take_event_paths(), ElementsAre(deep_path));
  const std::uint32_t tx = client.start();
  ASSERT_EQ(client.write(path, "in a transaction", tx), kOk);
  ASSERT_EQ(client.rm(deep_path, tx), kOk);
  ASSERT_EQ(client.abort(tx), kOk);
  EXPECT_EQ(client.control({"check"}), "OK");
  ASSERT_EQ(client.rm("/a"), kOk);
  EXPECT_THAT(client.take_event_paths(), ElementsAre(path, "/a"));
  EXPECT_EQ(client.read(deep_path), "!ENOENT");
}

TEST_F(Large, B5_LargeDirectorySurvivesRestart) {
  support::reserve_shared_memory();
  VxenstoredProcess other({.parent_dir = "/dev/shm"});
  std::string path;
  for (int i = 0; i < 1000; ++i) path += "/d";
  {
    Client client(other.socket_path());
    create(client, "/many", 0, 20'000);
    ASSERT_EQ(client.write(path, "deep"), kOk);
  }
  other.restart();
  Client client(other.socket_path());
  int requests = 0;
  const std::string names = list_all(client, "/many", requests);
  EXPECT_EQ(std::count(names.begin(), names.end(), '\0'), 20'000);
  EXPECT_EQ(client.read("/many/19999"), "v");
  EXPECT_EQ(client.read(path), "deep");
}

/// Provides a large /vm directory, which xapi's clients list on hosts with many domains.
class LargeDirectoryReplies : public testing::Test {
 protected:
  static constexpr int kDomains = 6000;  // The 222,000-byte listing exceeds the socket buffer.

  std::string make_domains(Client& client) {
    std::string expected;
    for (int i = 0; i < kDomains; ++i) {
      char name[40];
      std::snprintf(name, sizeof name, "%08x-0000-4000-8000-000000000000", i);
      client.send({kMkdir, 1, 0, zstrings({std::string("/vm/") + name})});
      expected += std::string(name) + '\0';
    }
    for (int i = 0; i < kDomains; ++i) EXPECT_FALSE(client.reply().is_error());
    return expected;
  }

  VxenstoredProcess daemon{{.args = {"--large-directory-replies", "on"}, .parent_dir = "/dev/shm"}};
  Client client{daemon.socket_path()};
};

TEST_F(LargeDirectoryReplies, B5_B0_6_SendsWholeListingWhenEnabled) {
  const std::string expected = make_domains(client);
  EXPECT_TRUE(client.request(kDirectory, {"/vm"}) == expected);
  const std::uint32_t tx = client.start();
  EXPECT_TRUE(client.request(kDirectory, {"/vm"}, tx) == expected);
  EXPECT_EQ(client.commit(tx), kOk);
  EXPECT_EQ(client.read("/vm"), "");
}

// The unsent part of a reply is stored in the session area, and the restarted daemon must determine
// where that reply ends.
TEST_F(LargeDirectoryReplies, PartlySentReplySurvivesDaemonCrash) {
  const std::string expected = make_domains(client);
  for (std::uint32_t id = 1; id <= 3; ++id) client.send({kDirectory, id, 0, zstrings({"/vm"})});
  support::wait_until_asleep(daemon.daemon_pid());  // The socket is full.
  daemon.kill_daemon();
  Client other(daemon.socket_path());
  EXPECT_EQ(other.write("/b", "w"), kOk);
  for (std::uint32_t id = 1; id <= 3; ++id) {
    const Frame reply = client.reply();
    EXPECT_EQ(reply.req_id, id);
    EXPECT_TRUE(reply.payload == expected) << reply.payload.size();
  }
  EXPECT_EQ(client.read("/b"), "w");
}

}  // namespace
}  // namespace vxs::conformance
