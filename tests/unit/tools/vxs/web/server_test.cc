// Unit tests for the web UI server's access control, query translation and listener
// (tools/vxs/web/access.hh, query.hh and listen.hh).
#include <gmock/gmock.h>
#include <sys/stat.h>

#include <fstream>

#include "tests/support/temp_dir.hh"
#include "tools/vxs/web/access.hh"
#include "tools/vxs/web/listen.hh"
#include "tools/vxs/web/query.hh"
#include "tools/vxs/web/time_zone.hh"

namespace vxs::web {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::Optional;

int status(const RequestInfo& request) {
  const auto error = check_access(request);
  return error ? error->status : 200;
}

constexpr RequestInfo kSameOriginRequest{
    .is_read_only = true, .host = "localhost:8642", .site = "same-origin", .origin = ""};

TEST(WebAccess, AllowsSameOriginAndNonBrowserRequests) {
  EXPECT_EQ(status(kSameOriginRequest), 200);
  for (const char* const host : {"127.0.0.1", "127.0.0.1:1", "[::1]:8642", "LocalHost"}) {
    EXPECT_EQ(status({.is_read_only = true, .host = host, .site = "none", .origin = ""}), 200)
        << host;
    EXPECT_EQ(status({.is_read_only = true, .host = host, .site = "", .origin = ""}), 200) << host;
  }
}

TEST(WebAccess, RejectsOtherHostNames) {
  for (const char* const host : {"", "xen1", "localhost.evil.example", "127.0.0.1.evil.example",
                                 "evil.example:8642", "localhost:80a", "[::1].evil.example"}) {
    RequestInfo request = kSameOriginRequest;
    request.host = host;
    EXPECT_EQ(status(request), 421) << host;
  }
}

TEST(WebAccess, RejectsCrossOriginAndWriteRequests) {
  for (const char* const site : {"cross-site", "same-site", "anything"}) {
    RequestInfo request = kSameOriginRequest;
    request.site = site;
    EXPECT_EQ(status(request), 403) << site;
  }
  RequestInfo request = kSameOriginRequest;
  request.origin = "http://localhost:3000";
  EXPECT_EQ(status(request), 403);
  request.origin = "http://localhost:8642";
  EXPECT_EQ(status(request), 200);
  request.is_read_only = false;
  EXPECT_EQ(status(request), 405);
}

TEST(WebAccess, RequiresExactToken) {
  const std::string token = make_token();
  EXPECT_THAT(token, testing::MatchesRegex("[0-9a-f]{32}"));
  EXPECT_NE(token, make_token());
  EXPECT_TRUE(has_token("Bearer " + token, token));
  for (const std::string& header : {std::string(), token, "Bearer " + token.substr(1),
                                    "Bearer " + token + "0", std::string("Bearer ")}) {
    EXPECT_FALSE(has_token(header, token)) << header;
  }
}

TEST(WebQuery, TranslatesToCommandLine) {
  EXPECT_THAT(
      query_to_args("log", {{"path", "/a"}, {"limit", "20"}, {"patch", "1"}, {"path", "/b"}}),
      Optional(ElementsAre("log", "--limit=20", "--patch", "--", "/a", "/b")));
  EXPECT_THAT(query_to_args("ls", {{"path", "/"}, {"at", "-5m"}}),
              Optional(ElementsAre("ls", "--at=-5m", "--", "/")));
  EXPECT_THAT(query_to_args("top", {{"path", "/a"}, {"grouping", "conflicts"}}),
              Optional(ElementsAre("top", "--", "conflicts", "/a")));
  EXPECT_THAT(query_to_args("vms", {{"orphans", "1"}}),
              Optional(ElementsAre("vms", "--orphans", "--")));
  EXPECT_THAT(query_to_args("pins", {}), Optional(ElementsAre("pin", "list")));
  EXPECT_THAT(query_to_args("status", {}), Optional(ElementsAre("status")));
  EXPECT_THAT(query_to_args("pool", {}), Optional(ElementsAre("pool", "vms")));
  EXPECT_THAT(query_to_args("pool", {}, "a"), Optional(ElementsAre("pool", "vms")));
  EXPECT_THAT(query_to_args("status", {}, "a"), Optional(ElementsAre("--host=a", "status")));
  EXPECT_THAT(query_to_args("status", {{"host", "b"}}, "a"),
              Optional(ElementsAre("--host=b", "status")));
  EXPECT_FALSE(query_to_args("status", {{"host", "b"}}));
}

TEST(WebQuery, PreventsOptionInjection) {
  EXPECT_THAT(query_to_args("log", {{"path", "--repository=/x"}, {"value", "--follow"}}),
              Optional(ElementsAre("log", "--value=--follow", "--", "--repository=/x")));
  EXPECT_FALSE(query_to_args("log", {{"path", std::string("/a\0b", 4)}}));
}

TEST(WebQuery, RejectsDisallowedCommandsAndOptions) {
  for (const char* const command : {"restore", "pin", "redact", "import", "export", "web", "wait",
                                    "report", "fsck", "", "log/", "--help"}) {
    EXPECT_FALSE(query_to_args(command, {})) << command;
  }
  for (const char* const field : {"repository", "config", "state-dir", "json", "", "limit=1"}) {
    EXPECT_FALSE(query_to_args("log", {{field, "1"}})) << field;
  }
  EXPECT_FALSE(query_to_args("pool", {{"command", "bootstrap"}}));
}

TEST(WebTimeZone, SelectsTheFirstZoneThatTheHostCanUse) {
  const support::TempDir database;
  std::filesystem::create_directory(database.path() + "/Asia");
  std::ofstream(database.path() + "/Asia/Tokyo") << "TZif";
  const auto select = [&](const std::string& list) {
    return select_time_zone(list, database.path());
  };
  EXPECT_EQ(select("Asia/Tokyo, UTC-9:00"), "Asia/Tokyo");
  EXPECT_EQ(select("Asia/Katmandu, UTC-5:45"), "UTC-5:45");
  EXPECT_EQ(select(database.path() + "/Asia/Tokyo"), "");
  for (const char* const list : {"", "Asia", "Asia/../Asia/Tokyo", ":Asia/Tokyo", "UTC+"})
    EXPECT_EQ(select(list), "") << list;
}

TEST(WebListener, SocketIsAccessibleOnlyToOwner) {
  const support::TempDir dir;
  const std::string path = dir.path() + "/web.socket";
  {
    const auto listener = listen_on(path);
    ASSERT_TRUE(listener) << listener.error().message;
    struct stat file {};
    ASSERT_EQ(::stat(path.c_str(), &file), 0);
    EXPECT_EQ(file.st_mode & 0777, 0600U);
    EXPECT_THAT(listen_on(path).error().message,
                HasSubstr(path + ": another 'vxs web' is using this socket"));
  }
  EXPECT_TRUE(listen_on(path)) << "a stale socket is replaced";
}

TEST(WebListener, DoesNotReplaceRegularFile) {
  const support::TempDir dir;
  const std::string path = dir.path() + "/file";
  std::ofstream(path) << "text";
  EXPECT_THAT(listen_on(path).error().message, HasSubstr("cannot listen on " + path));
  EXPECT_EQ(std::ifstream(path).get(), 't');
}

TEST(WebListener, ListensOnlyOnLoopback) {
  const auto listener = listen_on("127.0.0.1:0");
  ASSERT_TRUE(listener) << listener.error().message;
  EXPECT_GT(listener->port, 0);
  for (const char* const address : {"0.0.0.0:80", ":80", "80", "", "relative/path",
                                    "localhost:", "localhost:70000", "127.0.0.1:80x", "[::]:80"}) {
    const auto rejected = listen_on(address);
    ASSERT_FALSE(rejected) << address;
    EXPECT_THAT(rejected.error().message, HasSubstr("invalid listen address")) << address;
  }
}

}  // namespace
}  // namespace vxs::web
