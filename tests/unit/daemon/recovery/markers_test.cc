// Tests the checksums of the files that one daemon leaves for the next.
#include <gtest/gtest.h>
#include <sys/mman.h>
#include <unistd.h>

#include <fstream>

#include "daemon/recovery/shutdown_marker.hh"
#include "daemon/reload/saved_configuration.hh"
#include "store/base/checksum_line.hh"
#include "store/base/read_text.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::daemon {
namespace {

supervisor::InheritedState inherit_file(std::string_view name, const std::string& bytes) {
  Descriptor file(::memfd_create("test", MFD_CLOEXEC));
  EXPECT_EQ(::write(file.get(), bytes.data(), bytes.size()), std::ssize(bytes));
  supervisor::InheritedState inherited;
  inherited.descriptors.push_back({std::string(name), std::move(file)});
  return inherited;
}

std::string with_changed_byte(std::string bytes, std::size_t offset, char mask) {
  bytes.at(offset) ^= mask;
  return bytes;
}

TEST(Markers, ShutdownMarkerIsUsedOnlyWithValidChecksum) {
  const support::TempDir dir;
  const auto env = make_posix_env();
  const std::string path = dir.path() + "/clean-shutdown";
  ASSERT_TRUE((ShutdownMarker{.last_seq = 120, .boot_id = "b"}.write(*env, dir.path())));
  const std::string bytes = *read_text(path);
  const auto seq_from = [&](const std::string& text) {
    std::ofstream(path) << text;
    return ShutdownMarker::take(*env, dir.path()).value_or(ShutdownMarker{}).last_seq;
  };
  EXPECT_EQ(seq_from(bytes), 120U);
  EXPECT_EQ(seq_from(with_changed_byte(bytes, 1, 2)), 0U);
  EXPECT_EQ(seq_from(with_changed_byte(bytes, 1, 3)), 0U);
  EXPECT_EQ(seq_from("120 b\n"), 0U);
}

TEST(Markers, SavedConfigurationIsIgnoredIfCorrupt) {
  const std::string fields = "1:f5:a = 1;1:f5:a = 2;1:f5:a = 3;";
  const auto text_from = [](const std::string& text) {
    const auto saved = load_saved_configuration(inherit_file(supervisor::kConfigurationName, text));
    return saved ? saved->startup.at(0).text : "none";
  };
  EXPECT_EQ(text_from(with_checksum(fields)), "a = 1");
  EXPECT_EQ(text_from(with_changed_byte(with_checksum(fields), 9, 2)), "none");
  EXPECT_EQ(text_from(with_changed_byte(with_checksum(fields), 9, 3)), "none");
  EXPECT_EQ(text_from(fields), "a = 1") << "an earlier version";
}

}  // namespace
}  // namespace vxs::daemon
