#include "tests/unit/tools/vxs/ingest/ingested.hh"

namespace vxs::test {
namespace {

TEST(DumpTest, ReadsFullPathsEscapesAndPermissions) {
  const Ingested dump({R"dump(/@releaseDomain = ""   (n0)
/local = ""   (n0)
/local/domain/0 = ""   (n0)
/a = "x" = "\n\\\001\xe9 (n1)"   (n5,r0)
)dump"});
  EXPECT_EQ(dump.values(), Lines{"/a=x\" = \"\n\\\x01\xE9 (n1)"});
  EXPECT_EQ(dump.perms("/a"), "n5,r0");
  EXPECT_EQ(dump.perms("/local/domain"), "?");
  EXPECT_EQ(dump.history.lines, Lines{"snapshot"});
  EXPECT_EQ(dump.history.boot_id, "ingested-dump-1");
  EXPECT_EQ(dump.report->nodes, 4U);
}

TEST(DumpTest, ReadsIndentedFormWithPaddingAndTruncation) {
  const Ingested dump({R"(local = "" . . . . . . . .  (n0)
 domain = ""  . . . . . . .  (n0)
  0 = "" . . . . . . . . .  (n0)
   long = "abc\..."  (n0,r1)
vm = "1"  . . . . . . . . .  (n0)
)"});
  EXPECT_EQ(dump.values(), (Lines{"/local/domain/0/long=abc...", "/vm=1"}));
  EXPECT_EQ(dump.perms("/local/domain/0/long"), "n0,r1");
  EXPECT_FALSE(dump.report->source.is_partial);
}

TEST(DumpTest, ReadsQuotedAndWrappedMail) {
  const Ingested dump(
      {"Hello,\r\n\r\n> > # xenstore-ls -fp\r\n"
       "> > /a = \"1\" \r\n> >    (n0,r1)\r\n"
       "> > /b = \r\n> > \"2\"   (n2)\r\n"
       "> > /c = \"two\r\n> > words\"   (n3)\r\n"
       "> > /d\r\n> > =\xC2\xA0\"4\"   (n4,\r\n> > r0)\r\n\r\nThanks,\r\n/Jo\r\n"});
  EXPECT_EQ(dump.values(), (Lines{"/a=1", "/b=2", "/c=two words", "/d=4"}));
  EXPECT_EQ(dump.perms("/a"), "n0,r1");
  EXPECT_EQ(dump.perms("/d"), "n4,r0");
  EXPECT_EQ(dump.warnings.messages(), Lines{});
}

TEST(DumpTest, LocatesSubtreeFromCommandLineOrOption) {
  EXPECT_EQ(Ingested({"root@xen1:~# xenstore-ls -p /vm/ | less\na = \"1\"\n b = \"2\"\n"
                      "[root@xen1 ~]# xenstore-ls backend\nc = \"3\"\n"})
                .values(),
            (Lines{"/local/domain/0/backend/c=3", "/vm/a=1", "/vm/a/b=2"}));
  EXPECT_EQ(Ingested({"a = \"1\"\n"}, {.root = "/vm"}).values(), Lines{"/vm/a=1"});
  EXPECT_EQ(Ingested({"backend/a = \"1\"\n"}).values(), Lines{"/local/domain/0/backend/a=1"});
  EXPECT_THAT(Ingested({"a = \"1\"\n"}).values(),
              testing::ElementsAre(testing::HasSubstr("with --root")));
}

TEST(DumpTest, LocatesExcerptsFromTheirContents) {
  const Ingested dump({R"(My configuration:
name = "web1"
Output of xenstore-ls for the guest:

     vif = ""
      1 = ""
       0 = ""
        frontend = "/local/domain/1/device/vif/0"

     vif = ""
      0 = ""
       backend = "/local/domain/0/backend/vif/1/0"
    name = "web1"
...
   2 = ""
    domid = "2"
)"});
  EXPECT_EQ(dump.values(),
            (Lines{"/local/domain/0/backend/vif/1/0/frontend=/local/domain/1/device/vif/0",
                   "/local/domain/1/device/vif/0/backend=/local/domain/0/backend/vif/1/0",
                   "/local/domain/1/name=web1", "/local/domain/2/domid=2"}));
  EXPECT_EQ(dump.history.boot_id,
            "ingested-dump-partial-no-permissions-1.skipped.assumed-dom0.merged");
}

TEST(DumpTest, DoesNotGuessLocationAfterOmission) {
  const Ingested dump(
      {"local = \"\"\n domain = \"\"\n  0 = \"\"\n   a = \"1\"\n\x01\x02\n"
       "   b = \"2\"\n[snip]\n   c = \"3\"\n   d = \"cut"});
  EXPECT_EQ(dump.values(), (Lines{"/local/domain/0/a=1", "/local/domain/0/b=2"}));
  EXPECT_EQ(dump.warnings.messages(),
            (Lines{"1:5: skipped an incomplete line", "1:7: lines were omitted",
                   "1:9: skipped an incomplete line",
                   "1:8: skipped 1 indented node whose location is unknown"}));
  EXPECT_TRUE(dump.report->source.is_partial);
}

TEST(DumpTest, DetectsTruncationBetweenLines) {
  const std::string text =
      "/local = \"\"\n/local/domain/0 = \"\"\n/local/domain/5/vm = \"/vm/u\"\n";
  EXPECT_FALSE(Ingested({text + "/vm = \"\"\n"}).report->source.is_partial);
  const Ingested cut({text});
  EXPECT_TRUE(cut.report->source.is_partial);
  EXPECT_THAT(cut.warnings.messages(), testing::ElementsAre(testing::StartsWith("1:3: ")));
}

TEST(DumpTest, RejectsUnknownAndMixedFormats) {
  const Ingested prose({"Hello\n"});
  EXPECT_EQ(prose.report.error().kind, Error::Kind::kRejected);
  const Ingested mixed({"/a = \"1\"\n", "[20261227T10:00:00.250Z]  A1 write /a 1\n"});
  EXPECT_THAT(mixed.report.error().message, testing::HasSubstr("different formats"));
  EXPECT_EQ(prose.history.boot_id + mixed.history.boot_id, "");
}

std::string whole_dump(const std::string& line) {
  return "/local = \"\"\n/local/domain/0 = \"\"\n" + line + "\n/vm = \"\"\n";
}

TEST(DumpTest, ExcerptsArePartial) {
  const std::string whole = whole_dump("/local/a = \"1\"");
  const std::string head = whole.substr(0, whole.find("/vm"));
  EXPECT_FALSE(Ingested({whole}).report->source.is_partial);
  for (const std::string& text :
       {head, head + "/vm/u/domains/1 = \"/local/domain/1\"\n", "/libxl/1/type = \"pv\"\n" + whole,
        "# xenstore-ls -f |grep -v vif\n" + whole}) {
    EXPECT_TRUE(Ingested({text}).report->source.is_partial) << text;
  }
}

TEST(DumpTest, MaskedValueMakesDumpPartialOnlyIfItMayMatter) {
  const Ingested detail({whole_dump("/local/domain/8/data/a = <filtered for security>")});
  EXPECT_FALSE(detail.report->source.is_partial);
  EXPECT_TRUE(detail.has(store::Caveat::kMasked));
  const Ingested state({whole_dump("/local/domain/8/device/vif/0/state = ***")});
  EXPECT_TRUE(state.report->source.is_partial);
  EXPECT_EQ(state.values(), Lines{});
}

TEST(DumpTest, BackendWithoutFrontendDoesNotMakeDumpPartial) {
  const Ingested dump(
      {whole_dump("/local/domain/0/backend/vbd/8/768/online = \"1\"\n"
                  "/local/domain/8/name = \"a\"")});
  EXPECT_FALSE(dump.report->source.is_partial);
}

TEST(DumpTest, StopsAtTheFirstRepeatedNode) {
  for (const char* separator : {"", "\nAfter:\n\n"}) {
    const Ingested dump(
        {whole_dump("/local/a = \"1\"") + separator + whole_dump("/local/b = \"2\"")});
    EXPECT_EQ(dump.values(), Lines{"/local/a=1"});
    EXPECT_TRUE(dump.report->source.is_partial);
    EXPECT_THAT(dump.warnings.messages(), testing::Contains(testing::HasSubstr("is repeated")));
  }
  EXPECT_EQ(
      Ingested({"a = \"1\"\n", "a = \"2\"\n b = \"2\"\n/c = \"2\"\n"}, {.root = "/"}).values(),
      Lines{"/a=1"});
  // A parent that was only implied is not repeated.
  EXPECT_EQ(Ingested({"/a/b = \"1\"\n", "/a = \"2\"\n"}).values(), (Lines{"/a=2", "/a/b=1"}));
  EXPECT_TRUE(Ingested({"/a = \"1\"\n", "/b = \"2\"\n"}).has(store::Caveat::kMerged));
}

TEST(DumpTest, LocatesListingMadeInsideGuest) {
  for (const std::string start : {"device/vbd/768/", "# xenstore-ls device/vbd\n768 = \"\"\n "}) {
    EXPECT_THAT(
        Ingested({start + "backend = \"/local/domain/0/backend/qdisk/8/768\"\n"}).values(),
        testing::ElementsAre(testing::StartsWith("/local/domain/8/device/vbd/768/backend=")));
  }
}

TEST(DumpTest, DoesNotMisreadRearrangedLines) {
  const auto values = [](const std::string& text) {
    return Ingested({text}, {.root = "/"}).values();
  };
  EXPECT_EQ(values("a = \"\"\n  b = \"1\"\nc = \"2\"\n"), (Lines{"/a/b=1", "/c=2"}));
  EXPECT_EQ(values("a = \"1\"\nb = \"2\"    c = \"3\"\n"), Lines{"/a=1"});
  EXPECT_THAT(values("a = \"1\"\nstate = \"2\"\nstate = \"4\"\n").at(0),
              testing::HasSubstr("is unknown"));
}

TEST(DumpTest, QuotationMarksEndACommand) {
  for (const std::string command : {"`xenstore-ls /a`", "\"xenstore-ls /a\"", "'xenstore-ls /a'"})
    EXPECT_EQ(Ingested({"And " + command + " gives:\nb = \"1\"\n"}).values(), Lines{"/a/b=1"});
}

TEST(DumpTest, AValueCannotMoveTheNodesAfterIt) {
  EXPECT_EQ(
      Ingested({"data = \"\"\n a = \"\"  b = xenstore-ls /victim \"\n c = \"1\"\n"}, {.root = "/"})
          .values(),
      Lines{"/data/c=1"});
}

TEST(DumpTest, NamesTheProgramThatDecodesTheInput) {
  for (const auto& [text, program] : std::map<std::string, std::string>{
           {"/a =3D \"1\"\n", "quopri"},
           {"Content-Transfer-Encoding: base64\n\nL2Eg\n", "munpack"},
           {"/a = &quot;1&quot;\n", "browser"},
           {"PK\3\4", "unzip"},
           {"\xFF\xFE/", "iconv"},
           {std::string(257, '\0') + "ustar\n/a = \"1\"\n", "tar -x"}}) {
    EXPECT_THAT(Ingested({text}).values().at(0), testing::HasSubstr(program));
  }
}

}  // namespace
}  // namespace vxs::test
