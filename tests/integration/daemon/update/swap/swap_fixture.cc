#include "tests/integration/daemon/update/swap/swap_fixture.hh"

#include <gmock/gmock.h>

#include <cstdio>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <string_view>

#include "tests/support/eventually.hh"
#include "tests/support/processes.hh"
#include "tests/support/requests.hh"

namespace vxs::test {

using support::FakeGuest;
using support::FrameClient;
using support::WireClient;
using support::zstrings;

void SwapFixture::TearDown() {
  if (HasFailure()) std::printf("Daemon output:\n%s\n", output().c_str());
}

FakeGuest SwapFixture::guest(std::uint32_t domid) {
  machine().create_domain(domid);
  FakeGuest guest(machine().machine(), domid);
  WireClient dom0 = client();
  EXPECT_EQ(support::create_domain_path(dom0, domid), "");
  const std::string domain_path = "/local/domain/" + std::to_string(domid);
  EXPECT_EQ(write(dom0, domain_path + "/store/port", std::to_string(guest.port())), "");
  EXPECT_EQ(dom0.call(support::kIntroduce, guest.introduce_payload()).payload, zstrings({"OK"}));
  return guest;
}

void SwapFixture::swap_to_vxenstored() {
  WireClient requester = client();
  ASSERT_EQ(live_update(requester, vxenstored_binary()), "OK");
  ASSERT_EQ(read(requester, "/"), "");
  ASSERT_EQ(program(), std::filesystem::canonical(vxenstored_binary()).string());
}

void SwapFixture::swap_to_stock(const std::vector<std::string>& start_args) {
  WireClient requester = client();
  ASSERT_EQ(live_update(requester, stock_binary(), start_args), "OK");
  ASSERT_EQ(read(requester, "/"), "");
  ASSERT_EQ(program(), stock_binary());
  EXPECT_THAT(support::children_of(pid()), testing::IsEmpty());
}

std::string SwapFixture::program() const {
  return std::filesystem::read_symlink("/proc/" + std::to_string(pid()) + "/exe").string();
}

pid_t SwapFixture::daemon_pid() const {
  const pid_t daemon = support::daemon_of(pid());
  if (daemon == 0) throw std::runtime_error("the daemon is not running:\n" + output());
  return daemon;
}

bool SwapFixture::wait_for_log(std::string_view text, std::size_t from) const {
  return support::eventually([&] { return output().find(text, from) != std::string::npos; });
}

std::string SwapFixture::write(FrameClient& client, std::string_view path, std::string_view value,
                               std::uint32_t tx) {
  return support::write(client, path, value, tx);
}

std::string SwapFixture::read(FrameClient& client, std::string_view path, std::uint32_t tx) {
  return support::read(client, path, tx);
}

}  // namespace vxs::test
