// Unit tests for the web UI server's access control, query translation and listener
// (tools/web/access.hh, query.hh and listen.hh).
#include <gmock/gmock.h>
#include <sys/stat.h>

#include <fstream>

#include "tests/support/temp_dir.hh"
#include "tools/web/access.hh"
#include "tools/web/listen.hh"
#include "tools/web/question.hh"

namespace vxs::web {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::Optional;

int status(const Caller& caller) {
  const auto refusal = refuse(caller);
  return refusal ? refusal->status : 200;
}

constexpr Caller kOwnPage{
    .only_reads = true, .host = "localhost:8642", .site = "same-origin", .origin = ""};

TEST(PageAccess, AllowsSameOriginAndNonBrowserRequests) {
  EXPECT_EQ(status(kOwnPage), 200);
  for (const char* const host : {"127.0.0.1", "127.0.0.1:1", "[::1]:8642", "LocalHost"}) {
    EXPECT_EQ(status({.only_reads = true, .host = host, .site = "none", .origin = ""}), 200)
        << host;
    EXPECT_EQ(status({.only_reads = true, .host = host, .site = "", .origin = ""}), 200) << host;
  }
}

TEST(PageAccess, RejectsOtherHostNames) {
  for (const char* const host : {"", "xen1", "localhost.evil.example", "127.0.0.1.evil.example",
                                 "evil.example:8642", "localhost:80a", "[::1].evil.example"}) {
    Caller caller = kOwnPage;
    caller.host = host;
    EXPECT_EQ(status(caller), 421) << host;
  }
}

TEST(PageAccess, RejectsCrossOriginAndWriteRequests) {
  for (const char* const site : {"cross-site", "same-site", "anything"}) {
    Caller caller = kOwnPage;
    caller.site = site;
    EXPECT_EQ(status(caller), 403) << site;
  }
  Caller caller = kOwnPage;
  caller.origin = "http://localhost:3000";
  EXPECT_EQ(status(caller), 403);
  caller.origin = "http://localhost:8642";
  EXPECT_EQ(status(caller), 200);
  caller.only_reads = false;
  EXPECT_EQ(status(caller), 405);
}

TEST(PageAccess, RequiresExactToken) {
  const std::string token = make_token();
  EXPECT_THAT(token, testing::MatchesRegex("[0-9a-f]{32}"));
  EXPECT_NE(token, make_token());
  EXPECT_TRUE(has_token("Bearer " + token, token));
  for (const std::string& other : {std::string(), token, "Bearer " + token.substr(1),
                                   "Bearer " + token + "0", std::string("Bearer ")}) {
    EXPECT_FALSE(has_token(other, token)) << other;
  }
}

TEST(PageQuestion, TranslatesToCommandLine) {
  EXPECT_THAT(words_of("log", {{"path", "/a"}, {"limit", "20"}, {"patch", "1"}, {"path", "/b"}}),
              Optional(ElementsAre("log", "--limit=20", "--patch", "--", "/a", "/b")));
  EXPECT_THAT(words_of("at", {{"path", "/"}, {"action", "ls"}, {"rev", "-5m"}}),
              Optional(ElementsAre("at", "--", "-5m", "ls", "/")));
  EXPECT_THAT(words_of("vms", {{"orphans", "1"}}), Optional(ElementsAre("vms", "--orphans", "--")));
  EXPECT_THAT(words_of("pins", {}), Optional(ElementsAre("pin", "list")));
  EXPECT_THAT(words_of("status", {}), Optional(ElementsAre("status")));
  EXPECT_THAT(words_of("fleet", {}), Optional(ElementsAre("fleet", "vms")));
}

TEST(PageQuestion, PreventsOptionInjection) {
  EXPECT_THAT(words_of("log", {{"path", "--repository=/x"}, {"value", "--follow"}}),
              Optional(ElementsAre("log", "--value=--follow", "--", "--repository=/x")));
  EXPECT_FALSE(words_of("log", {{"path", std::string("/a\0b", 4)}}));
}

TEST(PageQuestion, RejectsDisallowedCommandsAndOptions) {
  for (const char* const command : {"restore", "pin", "redact", "import", "export", "web", "wait",
                                    "report", "fsck", "", "log/", "--help"}) {
    EXPECT_FALSE(words_of(command, {})) << command;
  }
  for (const char* const field : {"repository", "config", "state-dir", "json", "", "limit=1"}) {
    EXPECT_FALSE(words_of("log", {{field, "1"}})) << field;
  }
  EXPECT_FALSE(words_of("fleet", {{"command", "put"}}));
}

TEST(PageListener, SocketIsAccessibleOnlyToOwner) {
  const support::TempDir dir;
  const std::string path = dir.path() + "/web.socket";
  {
    const auto listener = listen_at(path);
    ASSERT_TRUE(listener) << listener.error();
    struct stat file {};
    ASSERT_EQ(::stat(path.c_str(), &file), 0);
    EXPECT_EQ(file.st_mode & 0777, 0600U);
    EXPECT_THAT(listen_at(path).error(),
                HasSubstr(path + ": another 'vxs web' is using this socket"));
  }
  EXPECT_TRUE(listen_at(path)) << "a stale socket is replaced";
}

TEST(PageListener, DoesNotReplaceRegularFile) {
  const support::TempDir dir;
  const std::string path = dir.path() + "/file";
  std::ofstream(path) << "text";
  EXPECT_THAT(listen_at(path).error(), HasSubstr("cannot listen on " + path));
  EXPECT_EQ(std::ifstream(path).get(), 't');
}

TEST(PageListener, ListensOnlyOnLoopback) {
  const auto listener = listen_at("127.0.0.1:0");
  ASSERT_TRUE(listener) << listener.error();
  EXPECT_GT(listener->port, 0);
  for (const char* const address : {"0.0.0.0:80", ":80", "80", "", "relative/path",
                                    "localhost:", "localhost:70000", "127.0.0.1:80x", "[::]:80"}) {
    const auto refused = listen_at(address);
    ASSERT_FALSE(refused) << address;
    EXPECT_THAT(refused.error(), HasSubstr("invalid listen address")) << address;
  }
}

}  // namespace
}  // namespace vxs::web
