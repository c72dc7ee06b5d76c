// Tests the Wireshark dissector by running tshark on traces from a real daemon. Covers every filter
// in docs/how-to/packet-trace.md.
#include <sys/prctl.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <map>
#include <random>
#include <regex>
#include <sstream>

#include "tests/integration/conformance/fixture.hh"
#include "tests/integration/conformance/run_client.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/requests.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::conformance {
namespace {

using testing::Contains;
using testing::UnorderedElementsAre;
using testing::UnorderedElementsAreArray;
using Rows = std::vector<std::string>;

constexpr std::uint32_t kCapturedGuest = 5;
const std::string kSource = support::required_env("VXS_SOURCE_DIR");

using support::contents;

class Wireshark : public testing::Test {
 protected:
  Wireshark() {
    support::require_package("tshark", "command -v tshark");
    const std::string plugins = home_.path() + "/.local/lib/wireshark/plugins";
    std::filesystem::create_directories(plugins);
    std::filesystem::copy(kSource + "/tools/wireshark/xenstore.lua", plugins);
    prctl(PR_SET_NAME, "xl");  // The daemon uses the process name to identify the client.
    dom0_.emplace(daemon_.socket_path());
    machine_.create_domain(kCapturedGuest);
    EXPECT_EQ(create_domain_path(*dom0_, kCapturedGuest), "");
    guest_.emplace(machine_.machine(), kCapturedGuest);
    EXPECT_EQ(dom0_->request(kIntroduce, guest_->introduce_payload()), kOk);
  }

  /// Runs tshark on the trace and returns its output lines.
  [[nodiscard]] Rows tshark(const std::string& arguments) const {
    // Debian 13's tshark does not load personal plugins when run as root.
    const std::string user =
        support::can_change_user() ? "setpriv --reuid nobody --regid nogroup --clear-groups" : "";
    const std::string script =
        "cd && cp $0 trace && chmod -R a+rX . && exec " + user + " tshark -2 -r trace " + arguments;
    const ClientResult run =
        run_client(dir_.path(), {"/bin/sh", "-c", script, trace_}, {"HOME=" + home_.path()});
    Rows rows;
    std::istringstream lines(run.output);
    for (std::string line; std::getline(lines, line);) rows.push_back(line);
    EXPECT_EQ(run.exit_code, 0) << arguments << "\n" << run.output;
    return rows;
  }
  /// Returns one row, such as "5 reply READ /local/domain/5/x ENOENT", for each message that
  /// matches `filter`.
  [[nodiscard]] Rows filter_rows(const std::string& filter) const {
    Rows rows =
        tshark("-Y '" + filter +
               "' -T fields -E separator=/s -e xenstore.domid -e xenstore.kind -e xenstore.type "
               "-e xenstore.path -e xenstore.error");
    for (auto& row : rows) row = std::regex_replace(row, std::regex(" +( |$)"), "$1");
    return rows;
  }

  TempDir dir_{"/dev/shm"};
  TempDir home_{"/dev/shm"};  ///< Home directory for tshark.
  FakeMachine machine_;
  VxenstoredProcess daemon_{{.parent_dir = "/dev/shm", .machine = machine_.dir()}};
  std::string trace_ = daemon_.dir() + "/trace.pcapng";
  std::optional<Client> dom0_;
  std::optional<FakeGuest> guest_;
};

/// Sends a request and disconnects before the daemon reads it, so that the trace contains a request
/// without a reply.
void send_and_disconnect(VxenstoredProcess& daemon, const std::string& trace) {
  daemon.stop_daemon();
  {
    Client short_lived(daemon.socket_path());
    short_lived.send({kRead, 1, 0, zstrings({"/noreply"})});
  }
  daemon.resume_daemon();
  EXPECT_TRUE(eventually([&] { return contents(trace).find("/noreply") != std::string::npos; }));
}

/// Extracts the filters from the table in docs/how-to/packet-trace.md.
Rows documented_filters() {
  const std::string text = contents(kSource + "/docs/how-to/packet-trace.md");
  const std::regex row(R"(\n\| [^|]*\? \| `([^`]*)` \|)");
  Rows filters;
  for (std::sregex_iterator match(text.begin(), text.end(), row), end; match != end; ++match) {
    filters.push_back(match->str(1));
  }
  return filters;
}

TEST_F(Wireshark, DocumentedFiltersMatchExpectedMessages) {
  Client& dom0 = *dom0_;
  FakeGuest& guest = *guest_;
  const std::string domain_path = "/local/domain/5/";
  ASSERT_EQ(dom0.write(domain_path + "large", std::string(2000, 'x')), kOk);
  ASSERT_EQ(dom0.control({"logfile", trace_}), "OK");

  ASSERT_EQ(dom0.watch(domain_path + "data", "token"), kOk);
  const auto tx = dom0.start();
  ASSERT_EQ(dom0.read(domain_path + "data", tx), "!ENOENT");
  ASSERT_EQ(write(guest, "data", "1"), "");
  ASSERT_EQ(dom0.write("/result", "1", tx), kOk);
  ASSERT_EQ(dom0.commit(tx), "!EAGAIN");
  ASSERT_EQ(write(guest, "/local/domain/0/x", "1"), "EACCES");
  ASSERT_EQ(write(guest, "device/vif/0/state", "3"), "");
  ASSERT_EQ(write(guest, "device/vif/0/state", "4"), "");
  guest.send({kRead, 77, 0, zstrings({"large"})});  // The reply does not fit into the ring.
  // Response time is measured from when the daemon reads the request, so wait until the daemon has
  // started to reply before adding the delay.
  ASSERT_TRUE(eventually([&] {
    return guest.page().get(GuestPage::kRspProd) != guest.page().get(GuestPage::kRspCons);
  }));
  // Delay: the minimum response time that the trace must show.
  std::this_thread::sleep_for(std::chrono::milliseconds(50));
  ASSERT_EQ(guest.reply().payload.size(), 2000U);
  send_and_disconnect(daemon_, trace_);
  ASSERT_EQ(dom0.control({"log", "off"}), "OK");

  const std::string data = domain_path + "data";
  const std::string state = domain_path + "device/vif/0/state";
  const Rows guest_rows{"5 request WRITE " + data,
                        "5 reply WRITE " + data,
                        "5 request WRITE /local/domain/0/x",
                        "5 reply WRITE /local/domain/0/x EACCES",
                        "5 request WRITE " + state,
                        "5 reply WRITE " + state,
                        "5 request WRITE " + state,
                        "5 reply WRITE " + state,
                        "5 request READ " + domain_path + "large",
                        "5 reply READ " + domain_path + "large"};
  const Rows transaction_rows{"0 request TRANSACTION_START", "0 reply TRANSACTION_START",
                              "0 request READ " + data,      "0 reply READ " + data + " ENOENT",
                              "0 request WRITE /result",     "0 reply WRITE /result",
                              "0 request TRANSACTION_END",   "0 reply TRANSACTION_END EAGAIN"};
  const std::string event = "0 event WATCH_EVENT " + data;
  Rows xl_rows = transaction_rows;
  xl_rows.insert(xl_rows.end(), {"0 request WATCH " + data, "0 reply WATCH " + data, event, event,
                                 "0 request READ /noreply", "0 request CONTROL"});
  // Client::watch() uses this round trip to wait for the initial event.
  xl_rows.insert(xl_rows.end(), {"0 request GET_DOMAIN_PATH", "0 reply GET_DOMAIN_PATH"});
  // The reply to `logfile` is sent after tracing has started.
  xl_rows.emplace_back("0 reply CONTROL");

  std::map<std::string, testing::Matcher<Rows>> expected{
      {R"(xenstore.domid == 5)", UnorderedElementsAreArray(guest_rows)},
      {"xenstore.client contains \" xl)\"", UnorderedElementsAreArray(xl_rows)},
      {R"(xenstore.path == "/local/domain/5/data")",
       UnorderedElementsAre("0 request WATCH " + data, "0 reply WATCH " + data, event,
                            "0 request READ " + data, "0 reply READ " + data + " ENOENT",
                            "5 request WRITE " + data, "5 reply WRITE " + data, event)},
      {R"(xenstore.error)",
       ElementsAre("0 reply READ " + data + " ENOENT", "0 reply TRANSACTION_END EAGAIN",
                   "5 reply WRITE /local/domain/0/x EACCES")},
      {R"(xenstore.error == "EAGAIN")", ElementsAre("0 reply TRANSACTION_END EAGAIN")},
      {R"(xenstore.transaction == 42)", testing::ElementsAreArray(transaction_rows)},
      // Other replies may also be slow on a busy machine.
      {R"(xenstore.kind == "reply" && xenstore.time > 0.01)",
       Contains("5 reply READ " + domain_path + "large")},
      {R"(xenstore.kind == "request" && !xenstore.reply_in)",
       ElementsAre("0 request READ /noreply", "0 request CONTROL")},
      {R"(xenstore.kind == "event" && xenstore.domid == 0)", ElementsAre(event, event)},
      {R"(xenstore.type == "WRITE" && xenstore.path matches "/vif/.*/state$" && xenstore.value == "4")",
       ElementsAre("5 request WRITE " + state)},
  };
  const Rows transaction_frames =
      tshark("-Y 'xenstore.error == \"EAGAIN\"' -T fields -e xenstore.transaction");
  ASSERT_EQ(transaction_frames.size(), 1U);
  const Rows filters = documented_filters();
  EXPECT_EQ(filters.size(), expected.size());
  for (const auto& filter : filters) {
    ASSERT_TRUE(expected.contains(filter)) << "no expected result for filter " << filter;
    EXPECT_THAT(
        filter_rows(std::regex_replace(filter, std::regex("== 42"), "== " + transaction_frames[0])),
        expected.at(filter))
        << filter;
  }
}

TEST_F(Wireshark, LinksRepliesAndEventsToRequests) {
  ASSERT_EQ(dom0_->control({"logfile", trace_}), "OK");
  ASSERT_EQ(dom0_->watch("/local/domain/5/a/b", "token"), kOk);
  ASSERT_EQ(write(*guest_, "a/b", "1"), "");
  EXPECT_EQ(dom0_->drain().size(), 1U);
  const auto tx = begin(*guest_);
  ASSERT_EQ(write(*guest_, "a/b", "2", tx), "");
  ASSERT_EQ(end(*guest_, tx), "");
  EXPECT_EQ(dom0_->drain().size(), 1U);
  ASSERT_EQ(guest_->call(kRm, zstrings({"a"})).error(), "");
  EXPECT_EQ(dom0_->drain().size(), 1U);

  std::map<std::string, std::string> requests;  // Message type by frame number.
  Rows causes;
  for (const auto& row : tshark("-T fields -E separator=/s -e frame.number -e xenstore.kind "
                                "-e xenstore.type -e xenstore.request_in")) {
    std::istringstream fields(row);
    std::string number, kind, type, request;
    fields >> number >> kind >> type >> request;
    if (kind == "request") requests[number] = type;
    if (kind == "event") causes.push_back(requests[request]);
    if (kind == "reply" && type != "CONTROL") {
      EXPECT_EQ(requests[request], type) << row;
    }
  }
  EXPECT_THAT(causes, ElementsAre("WATCH", "WRITE", "WRITE", "RM"));
}

// Guest-controlled data passes through the dissector and reaches the user's terminal.
TEST_F(Wireshark, HandlesArbitraryGuestInput) {
  ASSERT_EQ(dom0_->control({"logfile", trace_, "domid=5"}), "OK");
  std::mt19937 random(5);
  const Rows fields{
      "a", "/local/domain/5/a/b", "T", "17", "@releaseDomain", "\x1b[2J", "\xff%s\n", "//", ""};
  constexpr int kRequests = 300;
  for (int i = 0; i < kRequests; ++i) {
    std::string payload;
    for (auto strings = random() % 4; strings > 0; --strings) {
      payload += fields[random() % fields.size()];
      if (random() % 8 != 0) payload += '\0';
    }
    guest_->send({static_cast<std::uint32_t>(random() % 30),
                  static_cast<std::uint32_t>(random() % 3),
                  static_cast<std::uint32_t>(random() % 4), payload});
    (void)guest_->reply();
  }
  ASSERT_EQ(dom0_->control({"log", "off"}), "OK");
  const Rows lines = tshark("-O xenstore");
  int dissected = 0;
  for (const auto& line : lines) {
    if (line == "Xenstore") ++dissected;
    EXPECT_EQ(line.find("Lua Error"), std::string::npos) << line;
    EXPECT_EQ(line.find('\x1b'), std::string::npos) << line;
  }
  EXPECT_GE(dissected, 2 * kRequests);
}

}  // namespace
}  // namespace vxs::conformance
