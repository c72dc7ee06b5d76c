// Tests the masking of credentials in node values.

#include "protocol/credentials.hh"

#include <gtest/gtest.h>

#include <cctype>
#include <ctime>
#include <string>
#include <utility>
#include <vector>

#include "protocol/escape.hh"

namespace vxs::protocol {
namespace {

// In each value, backticks delimit the credentials, which consist of 'Z' and punctuation.
const std::vector<std::string> kValuesWithCredentials{
    R"(aio:rbd:vms/db1:id=libvirt:key=`ZZ/Z+ZZ==`:auth_supported=cephx\;none:mon_host=h\:6789)",
    R"(rbd:vms/db1@snap:key=`ZZ\:Z\;Z`:id=a)",
    "rbd:vms/db1:key=`ZZZ=` does not exist.",
    "iqn=iqn.2001-04.com.example:a,user=u,password=`Z:Z;Z&Z Z@Z`,portal=10.0.0.1",
    "aio:password=`Z:Z,Z`,user=u",
    "PASSWORD=`ZZ`;incoming_chappassword=`Z,Z`;user=u",
    "a=1,password=`\"Z,Z\"`,b=2",
    "-spice port=1,password=`Z,,Z`,addr=a -object secret,id=s,data=`ZZ==`,format=base64",
    "iscsi://user%`Z/Z:Z+Z`@10.0.0.1:3260/iqn.a:b/0?target_password=`Z@Z`&iser",
    "raw:https://`user:Z@Z%40Z`@host/a.iso",
    "https://`ZZ`@host/a.iso",
    "HTTP://`ZZ:x-oauth-basic`@host",
    "https://`u:1234/ZZ`@host/a",
    "https://`u:Z@Z/ZZ`@host/a",
    "https://host/a?accessToken=`ZZ`&authkey=`ZZ`&b=1",
    "user:`ZZ=Z`@host",
    "user:`/ZZ`@host",
    "user:`1234/ZZ`@host",
    "user:`Z,Z,Z=Z`@host",
    "user:`Z@Z/Z`@host",
    "u$:`ZZ`@host",
    "jos\xc3\xa9:`ZZ`@host",
    "first.last:`ZZ`@host",
    "DOMAIN/user%`ZZ`@host",
    "file=user:`Z,Z`@host,id=a@b",
    "qcow2:/srv/a,user:`/ZZ`@host",
    "nbd://user:`ZZ`@[fd00::1]:10809/a",
    R"(json:{"url":"user:`ZZ=Z`@host","user":"a@b"})",
    "ssh://user@example.org:`Z Z`@host/a",
    "user:`ZZ`@host:/export",
    "nbd:user:`Z/Z:Z==`@host",
    "//user%`ZZ`@host/share",
    R"(json:{"user": "u", "password" : "`Z\"Z,Z`", "lun": 0})",
    R"(json:{'password':'`ZZ`'})",
    R"({"params":"json:{\"password\":\"`Z\\\"Z`\"}"})",
    R"(json:{"filename":"rbd:a/b:key=`ZZ==`"})",
    "user=u\nkey=`ZZ`",
    "password=`on;Z`",
    "nbd://user:`123456/Z`@host",
    "nbd:user:`1234:Z`@host",
    "user:`ab.9`@host",
    "user:`ab.1Z`@host",
};

// Returns the value without its backticks, and its expected masked form.
std::pair<std::string, std::string> plain_and_masked(const std::string& marked) {
  std::string plain, masked;
  bool is_inside = false;
  for (const char c : marked) {
    if (c == '`') {
      is_inside = !is_inside;
      if (is_inside) masked += kMask;
      continue;
    }
    plain += c;
    if (!is_inside) masked += c;
  }
  return {plain, masked};
}

TEST(Credentials, MasksOnlyCredentials) {
  for (const std::string& marked : kValuesWithCredentials) {
    const auto [plain, masked] = plain_and_masked(marked);
    EXPECT_EQ(mask_credentials(plain), masked);
    EXPECT_EQ(mask_credentials(masked), std::nullopt) << "masking is idempotent";
  }
}

void expect_masks(std::initializer_list<std::string> marked_values) {
  for (const std::string& marked : marked_values) {
    const auto [plain, masked] = plain_and_masked(marked);
    EXPECT_EQ(mask_credentials(plain).value_or(plain), masked);
  }
}

TEST(Credentials, NameDecidesWhetherAValueIsACredential) {
  for (const std::string part :
       {"password", "passwd", "passphrase", "secret", "apikey", "accesskey", "authkey"})
    expect_masks({"x" + part + "x=`Z`", part + "_FILE=a"});
  for (const std::string word : {"key", "pass", "pwd", "psk", "cookie", "sig", "signature"})
    expect_masks({word + "=`Z`", "a.b_" + word + "=`Z`", "x" + word + "=a", word + "_=a"});
  for (char c = '!'; c <= '~'; ++c) {
    if (c == '`') continue;
    const bool joins_words = std::isalnum(static_cast<unsigned char>(c)) != 0;
    expect_masks({std::string("a") + c + (joins_words ? "key=a" : "key=`Z`")});
    const bool continues_name = joins_words || c == '_' || c == '-' || c == '.';
    if (c != '=') expect_masks({std::string("secret") + c + (continues_name ? "=`Z`" : "=a")});
  }
  expect_masks({"APIKEY=`Z`", "data=a", "secret data=`Z` id=a", R"(\nkey=`Z`)", R"(\nmonkey=a)",
                "key=on a", "key=off,a", "key=`onZ`", "key=`Z`", "a key key=`Z`"});
}

TEST(Credentials, SeparatorBeforeTheNameDecidesWhereAnOptionEnds) {
  expect_masks({"a,key=`Z;a=Z&a=Z a=Z:a=Z`,b", "a;key=`Z,a=Z&a=Z`;b", "a?key=`Z,a=Z;a=Z`&b",
                "a&key=`Z,a=Z;a=Z`&b", "a:key=`Z,a=Z`:b", "a:key=`Z` b", "a:key=`Z`\"b",
                "a,key=`Z,,`,b", "a;key=`Z,,`;b", R"(a,key=`Z\,Z`,b)", R"(a,key=`Z\\,Z`,b)",
                "a,key=`'Z,Z'Z`,b", "a,key=`''`,b", R"(a,key=`\"Z,Z\"`,b)", "a,key=`'Z,Z\",Z`",
                "a,key=`Z`,key=`Z`"});
  // Without such a separator, only another option ends the value.
  for (const std::string separator : {":", ",", ";", "&", " "}) {
    const std::string start = "key=`Z" + separator;
    expect_masks({"key=`Z`" + separator + "a=b", start + "Z`", start + "=Z`", start + "Z==`",
                  start + "Z=@Z`"});
  }
  expect_masks({"nbd:user:`Z=`@host", "key=`Z/a=Z`", "a:pass=`Z:Z`"});
}

TEST(Credentials, JsonValueEndsAtTheMatchingQuote) {
  expect_masks({R"("key":"`Z`","pass":"`Z'Z`")", "'key'\t:\n'`Z`'", R"("key":"")", R"("key":"`Z`)",
                R"("key":1,"a":"b")", R"("key","a":"b")", R"(key :"a")", R"("key":"`Z\"`")",
                R"(\"key\":\"`Z"Z`\")", R"("key":"`\"`","a":"b")"});
}

TEST(Credentials, SyntaxBeforeAColonDecidesWhetherAPasswordFollows) {
  expect_masks({// Paths, disks and lists.
                "/a:b@c", "/a@b:c@d", "/a+b:c@d", "/a/b:c@d", "a/u:`Z`@h", "/a,u:`Z`@h",
                "/a u:`Z`@h", "nbd:h:/a@b", "rbd:a:id=b@c", "nbd:h:22/a@b", "rbd:a/b:c@d",
                "nbd:u:`Z`@h", "xnbd:`Z`@h", "raw:a\"u:`/Z`@h", "raw:a;u:/a@b", "raw:a u:`/Z`@h",
                "a=u:b,c=d@e", "{u:b,'c@d", R"({u:b,\"c@d)", "a=u:`Z,Z`@h", "a=u:`Z;a=Z`@h",
                "a=1 u:`Z,a=Z`@h", "a=s://u:`Z`@h,b=c@d", "a=u:b c@d",
                // The separator itself.
                "a :b@c", "a=:b@c", "a':b@c", R"(a\:b@c)", ":b@c", "u:@h", "a:b c@d", "[a:b]@c",
                "[u:`Z`@h", "[::1]u:`Z`@h",
                // URLs.
                "s://u:`1/Z`@h", "s://h:22/a@b", "s://h:65535?a@b", "s://h:22 a@b",
                "s://u%`22/Z`@h", "s://u:`22:Z`@h", "s://h?a:b c@d", "s://h/a:b@c", "s://nbd:`Z`@h",
                "s:///a:b@c", "git+https://`Z`@h", "http//a@b", "http://h?a@b", "http://h a@b",
                "http://[::1]/a@b", "http://`u:Z Z`@h", "http://`Z%Z Z`@h", "http://@h", "http://h",
                // The end of the password.
                "u:`Z`@h?a=b@c", "u:`Z@Z?Z`@h", "u:`Z@`@h", "u:`Z`@h a@b", "u:`Z`@h u:`Z`@h",
                "u:`Z`@ u:`Z`@"});
}

TEST(Credentials, OnlyAWellFormedPciAddressIsNotAPassword) {
  for (char c = '!'; c <= '~'; ++c) {
    if (c == '`' || c == '@') continue;
    const auto expect_address = [c](const std::string& before, const std::string& after,
                                    bool is_valid) {
      const std::string rest = before + c + after;
      EXPECT_EQ(!mask_credentials("u:" + rest + "@7"), is_valid) << rest;
    };
    const bool is_hex = std::isxdigit(static_cast<unsigned char>(c)) != 0;
    expect_address("", "0.1", is_hex);
    expect_address("0", ".1", is_hex);
    expect_address("00", "1", c == '.');
    expect_address("00.", "", (c >= '0' && c <= '7') || c == '*');
    expect_address("00.1", "", c == ',');
    expect_address("00", "00.1", c == ':');
    expect_address("0", ":00.1", is_hex);
  }
}

TEST(Credentials, TruncationMasksOnlyWhatMayBeTheStartOfAPassword) {
  for (const char* marked :
       {"\"u:`Z`\"…", "\"u:`Z@Z`\"…", "\"u:`Z`@h a\"…", "\"a:b c\"…", "\"u:\"…", "\"a:b\"→\"c\"",
        "\"u:`Z`@h\"→\"key=`Z`\"", "\"http://`Z`\"…", "→…"}) {
    const auto [plain, masked] = plain_and_masked(marked);
    EXPECT_EQ(mask_displayed_credentials(plain), masked);
  }
}

TEST(Credentials, PasswordsMayContainAnyPunctuation) {
  const std::string punctuation = R"(!"#$%&'()*+,-./:;<=>?@[\]^_`{|}~)";
  for (const std::string user : {"user:", "first.last%", "https://user:", "iscsi://user%"}) {
    for (const char first : punctuation) {
      for (const char second : punctuation) {
        const std::string value = user + 'Z' + first + 'Z' + second + "Z@host/a";
        EXPECT_EQ(mask_credentials(value).value_or(value).find('Z'), std::string::npos) << value;
      }
    }
  }
}

TEST(Credentials, MasksEscapedTextTruncatedAtAnyByte) {
  for (const std::string& marked : kValuesWithCredentials) {
    const std::string plain = plain_and_masked(marked).first;
    for (std::size_t size = 1; size <= plain.size(); ++size) {
      const std::string displayed =
          '"' + escaped(plain.substr(0, size)) + '"' + (size < plain.size() ? "…" : "");
      const std::string line =
          mask_displayed_credentials("write /a " + displayed + "→" + displayed);
      EXPECT_EQ(line.find('Z'), std::string::npos) << line;
      EXPECT_NE(line.find("→\""), std::string::npos) << line;
    }
  }
}

TEST(Credentials, OrdinaryValuesAreUnchanged) {
  for (const char* value : {"",
                            "4",
                            "00:16:3e:00:00:01",
                            "qcow2:/var/lib/xen/a@b.qcow2",
                            "phy:/dev/zvol/tank/vm@snap",
                            "aio:rbd:image@snap",
                            "rbd:vms/db1@snap:id=a:keyring=/etc/k:keyfile=/etc/f",
                            "nbd://host:10809/image@snap",
                            "ssh://user@host:22/a",
                            "https://host/a%20b@c",
                            "nbd:unix:/run/nbd.sock:exportname=a@b",
                            "nbd+unix:///a?socket=/run/a",
                            "root@example.org",
                            "iscsi://10.0.0.1:3260/iqn.2001-04.com.example:a/0",
                            "monkey=1,keymap=de,bypass=1",
                            "secretfile=/etc/s",
                            "-vnc :0,password=on,to=99",
                            "-vnc :0,password=off",
                            "a=1,password=,b=2",
                            "nbd:host:10809:exportname=vm@snap",
                            "nbd://[fd00::1]:10809/vm@snap",
                            "nbd:[fd00::1]:10809:exportname=vm@snap",
                            "vhdx:disk@2.vhdx",
                            "0000:03:00.0@7",
                            "03:00.0@7",
                            "0000:03:00.0,0000:04:00.1@1f",
                            "/mnt/2026-01-01T10:00:00@daily/a.img",
                            "iscsi://10.0.0.1:3260/iqn.a:b@c/0",
                            "iqn=iqn.a:b,user=me@example.org",
                            "ks=http://host:8080/a rootflags=subvol=@root",
                            R"(rbd:a/b:mon_host=h1\:6789\;h2\:6789:id=a@b)",
                            R"(json:{"host":"a:b","user":"me@example.org"})",
                            R"({"keys":"a","user":"password"})"}) {
    EXPECT_EQ(mask_credentials(value), std::nullopt) << value;
    EXPECT_EQ(mask_displayed_credentials(value), value);
  }
}

const std::vector<std::string> kGeneralValues{
    // Command lines.
    "root=/dev/xvda rootpw=`Z1Z` quiet",
    " template=domP name=r-4-VM vmpassword=`Z,Z` eth0ip=192.0.2.5",
    "%template=domP%vmpassword=`ZZ%eth0ip=a`",
    "ro inst.vncpassword=`ZZ` systemd.set_credential=`a:ZZ` quiet",
    "ks=http://`u:ZZ`@host/ks.cfg netroot=iscsi://u:`ZZ`@host",
    "a=1 password=\"`Z Z`\" quiet",
    "password=`Z Z`",
    "agent --api-key `ZZ` --verbose",
    "agent --token=`ZZ` -password '`Z Z`' a",
    R"(["agent", "--password", "`Z Z`", "--verbose"])",
    std::string("agent\0--secret\0`Z Z`\0-v", 23),
    "net /user:a /password:`ZZ`",
    "rootpw --plaintext `ZZ11ZZ`\nreboot",
    "machine h login u password `ZZ11ZZ`",
    "curl -H 'Authorization: `Basic ZZ'`",
    "The password is `ZZ11ZZ`",
    "Bearer `ZZ11ZZ`",
    // Lists and files.
    "Server=h; User Id=u; Password=`Z Z`; Database=d",
    "AccountName=a;AccountKey=`ZZ==`;EndpointSuffix=b",
    "[db]\nuser = u\npassword = `Z Z`\nhost = h",
    "USER=u\nDB_PASS=`Z Z`\r\nHOST=h",
    "export ADMIN_TOKEN='`Z Z`'",
    "user[password]=`ZZ`",
    "'password' => '`ZZ`', 'a' => 1",
    "user: u\npassword: `Z Z`\nhost: h",
    "user:u,password:`ZZ`,host:h",
    "user: u password: `ZZ` host: h",
    "The API key: `ZZ`",
    "password: '`Z''Z`'",
    "a:\n  secret: `|\n    ZZ\n    ZZ`\n  b: c",
    "chpasswd:\n  `list:\n  - root:ZZ`\nb: c",
    "#cloud-config\n`runcmd: [ZZ]`",
    "io.systemd.credential:`a=Z Z,b=Z`",
    "io.systemd.credential.binary:`a=ZZ==`",
    // JSON.
    R"({"email":"a@example.org","password":"`Z\"Z`","url":"http://h:80"})",
    R"({"a":{"adminPass" : `12345`,"b":2}})",
    R"({"credentials":`{"a":"Z}","b":["Z"]}`,"c":1})",
    R"({"a":"{\"rootpw\":\"`ZZ`\",\"b\":1}"})",
    R"({"a":"b: c\npassword: `ZZ"}`)",
    R"({"name":"password","value":"`ZZ`"})",
    R"({"url":"smb:\/\/u:`ZZ`@h"})",
    R"([["user","u"],["password", "`ZZ`"]])",
    R"({"auths":{"r":{"auth":"`dXNlcjpZZ1ZZ1ZZ=`"}}})",
    "ro cc:password:`ZZ`",
    "password: `failed ZZ11ZZ`",
    "regcode=`ZZ`",
    // XML.
    "<a><password>`Z Z`</password><b>c</b></a>",
    "<x:AdminPassword a=\"b\">`<Value>ZZ</Value>`</x:AdminPassword><b/>",
    "<graphics type='vnc' passwd='`ZZ`'/>",
    R"(<Property oe:key="root-password" oe:value="`ZZ`"/>)",
    "<name>password</name><value>`ZZ`</value>",
    // URLs, and credentials without a name.
    "postgres://u:`Z/Z@Z`@h:5432/d",
    "smtp://u@example.org:`ZZ`@h",
    "https://`ZZ`@h/a.git",
    "https://h/a?session_id=`OpaqueRef:ZZ`&b=1&sig=`ZZ`",
    "a: -----BEGIN OPENSSH PRIVATE KEY-----`\nZZ\n`-----END OPENSSH PRIVATE KEY-----\n",
    "-----BEGIN PGP PRIVATE KEY BLOCK-----`\nZZ`",
    "root:$6$`ZZZZZZZZ$ZZZZ/ZZZZ.ZZ`:19000:0",
    "a `eyJZ.eyJZ.ZZ` b",
};

TEST(Credentials, MasksGeneralForms) {
  for (const std::string& marked : kGeneralValues) {
    const auto [plain, masked] = plain_and_masked(marked);
    EXPECT_EQ(mask_credentials(plain, kGeneralForms).value_or(plain), masked);
    EXPECT_EQ(mask_credentials(plain, kAllForms).value_or(plain).find('Z'), std::string::npos);
    const std::string displayed = '"' + escaped(plain) + '"';
    EXPECT_EQ(mask_displayed_credentials(displayed, kGeneralForms), '"' + escaped(masked) + '"');
  }
}

TEST(Credentials, GeneralFormsLeaveOrdinaryValuesUnchanged) {
  for (const char* value : {
           "colour=blue,key=F5",
           R"({"key":"F5","sort_key":"name","publicKey":"a"})",
           "user:name@host",
           "Jan 5 12:00@home",
           "root=UUID=1234 ro console=hvc0 vconsole.keymap=de pci=passthrough",
           R"({"url":"http://h:8080","mail":"a@example.org"})",
           "http://h:8080/a@b, or mail a@example.org",
           "ssh://git@h:22/a",
           "secrets.example.org:8200",
           "secret-server:/export",
           "iqn.2001-04.com.example:secret:disk1",
           R"({"password":null,"has_token":true,"secret":"","credentials":{}})",
           "password_length=12 token_ttl=60 password-file=/a PasswordAuthentication=no",
           "agent --password-stdin a --no-password b --password --verbose",
           "cannot open /etc/passwd: No such file or directory",
           "cannot read the secret: Permission denied",
           "the password has expired",
           "/etc/xen/scripts/block failed; passwd: Authentication token manipulation error",
           "chpasswd: (user root) pam_chauthtok() failed",
           "Authorization: failed, host not in ACL",
           "PWD=/root OLDPWD=/tmp rd.luks.key=/etc/key",
           "tests: pass=12 fail=0",
           R"({"fields":["password","user","host"],"auth":"certificate-based"})",
           "secret 8d3f2a10-0000-4000-8000-000000000001 not found",
           "<secret type='ceph' uuid='1'/><b>c</b>",
           "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIPw= a@h",
           R"({"digest":"AAAAC3NzaC1lZDI1NTE5AAAAIPw=","a":"b"})",
           "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----",
           "echo $1$2 costs $5",
       }) {
    EXPECT_EQ(mask_credentials(value, kGeneralForms), std::nullopt) << value;
  }
}

// `vxs redact` verifies its result by scanning the masked values again.
TEST(Credentials, MaskedValuesNeedNoFurtherMasking) {
  for (const std::string& first : kGeneralValues) {
    const std::string head = plain_and_masked(first).first;
    for (std::size_t size = 0; size <= head.size(); ++size) {
      const std::string tail = plain_and_masked(kGeneralValues[size % kGeneralValues.size()]).first;
      for (const std::string& value : {head.substr(0, size), head.substr(0, size) + tail}) {
        for (const CredentialForms forms : {kGeneralForms, kAllForms}) {
          const std::string masked = mask_credentials(value, forms).value_or(value);
          EXPECT_EQ(mask_credentials(masked, forms), std::nullopt) << value;
        }
      }
    }
  }
}

// The limit is far above linear growth (16), and far below quadratic growth (256).
TEST(Credentials, GeneralFormsTakeLinearTime) {
  const auto cpu_time = [](const std::string& unit, std::size_t size) {
    std::string text = "a=1 ";
    while (text.size() < size) text += unit;
    const std::clock_t start = std::clock();
    EXPECT_NE(mask_credentials(text + " pw=Z", kAllForms), std::nullopt) << unit;
    return std::clock() - start;
  };
  for (const std::string unit : {"a",
                                 " ",
                                 "\\",
                                 "\"",
                                 "- ",
                                 "aa]",
                                 "aa ",
                                 "aa:",
                                 "aa=",
                                 "aA",
                                 "pw=",
                                 "pw=1 ",
                                 "pw:",
                                 "pw: 1 ",
                                 " pw: a a",
                                 "pw:\n ",
                                 "pw a",
                                 "--pw ",
                                 "--pw \"-",
                                 "--pw\",",
                                 "<pw>",
                                 "<pw ",
                                 "<pw></",
                                 "<a:pw/>",
                                 "\"pw\":[",
                                 "\"pw\"",
                                 "pw:''",
                                 "pw:[\\",
                                 "//",
                                 "//a:",
                                 "//a:b@",
                                 "//a:@?a=",
                                 "$6$",
                                 "$",
                                 "eyJ",
                                 "PRIVATE KEY",
                                 "pw:a, ",
                                 "a+/",
                                 "#cloud-config",
                                 "\npw: error ",
                                 ";pw: a ",
                                 "[\"pw\",",
                                 "\"auth\":\"a"}) {
    constexpr std::size_t kSize = 4096;
    constexpr std::clock_t kResolution = CLOCKS_PER_SEC / 100;
    EXPECT_LT(cpu_time(unit, 16 * kSize), 64 * cpu_time(unit, kSize) + kResolution) << unit;
  }
}

// A quadratic scan of any of these inputs would exceed the test's timeout.
TEST(Credentials, HostileInputTakesLinearTime) {
  for (const std::string unit :
       {"a",       "a:",           "a:b ",    "a://", "a://b:",  "a:b@", "key=",
        ",key=\"", "key\":\"",     "key\" ",  "\\",   "key=on ", "a%",   "…",
        "http://", "http://a:80/", "=a:b,c=", "[a:",  "a:b@?c=", "a:1"}) {
    std::string text;
    while (text.size() < (512U << 10U)) text += unit;
    for (const char* end : {"", " @"}) {
      EXPECT_TRUE(mask_displayed_credentials(text + end + "…").ends_with("…"));
    }
  }
}

}  // namespace
}  // namespace vxs::protocol
