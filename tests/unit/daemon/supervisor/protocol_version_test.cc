// The daemon refuses to run under a supervisor that uses an older protocol version.
#include <gmock/gmock.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cstdlib>
#include <string>

#include "daemon/supervisor/client/client.hh"
#include "daemon/supervisor/protocol/channel.hh"

namespace vxs::supervisor {
namespace {

TEST(ProtocolVersion, DaemonRefusesOlderSupervisor) {
  const auto pair = Channel::make_pair();
  ASSERT_TRUE(pair);
  const struct {
    std::uint16_t version = kProtocolVersion - 1;
    std::uint16_t type = static_cast<std::uint16_t>(MessageType::kHello);
    std::uint16_t flags = 0, name_size = 0;
    std::uint64_t value = 1, extra = 0;
  } hello{};
  ASSERT_GT(::send(pair->first.get(), &hello, sizeof(hello), 0), 0);
  InheritedState inherited;
  const auto client = Client::adopt(::dup(pair->second.get()), inherited);
  ASSERT_FALSE(client);
  EXPECT_THAT(client.error().message,
              testing::HasSubstr("unsupported supervisor protocol version " +
                                 std::to_string(hello.version)));
  EXPECT_THAT(client.error().message, testing::HasSubstr("stop the daemon and its supervisor"));
}

}  // namespace
}  // namespace vxs::supervisor
