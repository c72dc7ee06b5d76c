// Tests for the ELF note that identifies a binary as vxenstored.
//
// IDs such as H4 in test names refer to docs/internals/conformance.md.
#include "daemon/supervisor/protocol/elf_note.hh"

#include <elf.h>
#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cstdlib>
#include <cstring>
#include <random>
#include <string>

#include "daemon/update/build_elf_note.hh"
#include "store/base/descriptor.hh"
#include "tests/support/xen_program.hh"

namespace vxs::process {
namespace {

Descriptor open_file(const std::string& path) {
  return Descriptor(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
}

std::string build_path(const char* path) {
  return std::string(std::getenv("VXS_BUILD_DIR")) + path;
}

Descriptor make_memfd(const std::string& bytes) {
  Descriptor fd(::memfd_create("elf", MFD_CLOEXEC));
  EXPECT_EQ(::write(fd.get(), bytes.data(), bytes.size()), static_cast<ssize_t>(bytes.size()));
  return fd;
}

std::string to_bytes(const void* data, std::size_t size) {
  return {static_cast<const char*>(data), size};
}

std::string make_note(std::string name, std::uint32_t type, std::string content) {
  const Elf64_Nhdr header{static_cast<Elf64_Word>(name.size()),
                          static_cast<Elf64_Word>(content.size()), type};
  name.resize((name.size() + 3) / 4 * 4);
  content.resize((content.size() + 3) / 4 * 4);
  return to_bytes(&header, sizeof header) + name + content;
}

std::string vxenstored_note(ElfNote contents) {
  return make_note({kElfNoteName, sizeof kElfNoteName}, kElfNoteType,
                   to_bytes(&contents, sizeof contents));
}

/// Builds an ELF file that contains only a note segment.
std::string make_elf(const std::string& notes) {
  Elf64_Ehdr header{};
  std::memcpy(header.e_ident, ELFMAG, SELFMAG);
  header.e_ident[EI_CLASS] = ELFCLASS64;
  header.e_ident[EI_DATA] = ELFDATA2LSB;
  header.e_type = ET_DYN;
  header.e_phoff = sizeof header;
  header.e_phentsize = sizeof(Elf64_Phdr);
  header.e_phnum = 1;
  Elf64_Phdr segment{};
  segment.p_type = PT_NOTE;
  segment.p_offset = sizeof header + sizeof segment;
  segment.p_filesz = notes.size();
  segment.p_align = 4;
  return to_bytes(&header, sizeof header) + to_bytes(&segment, sizeof segment) + notes;
}

TEST(ElfNote, H4_PresentOnlyInVxenstored) {
  const auto daemon = open_file(build_path("/daemon/vxenstored"));
  ASSERT_TRUE(daemon) << "vxenstored has not been built: run 'ninja vxenstored'";
  EXPECT_EQ(read_elf_note(daemon.get()), daemon::kBuildElfNote);
  EXPECT_FALSE(read_elf_note(open_file(build_path("/tools/vxs")).get()).has_value());
  EXPECT_FALSE(read_elf_note(open_file("/bin/sh").get()).has_value());
  EXPECT_FALSE(read_elf_note(open_file(support::xen_program("xenstored")).get()).has_value());
  EXPECT_FALSE(read_elf_note(open_file("/etc/passwd").get()).has_value());
  EXPECT_FALSE(read_elf_note(open_file("/").get()).has_value());
  EXPECT_FALSE(read_elf_note(-1).has_value());
}

TEST(ElfNote, SkipsOtherNotesAndIgnoresExtraBytes) {
  const ElfNote future_note{2, 7, 8, 9, 8};
  std::string extended_contents = to_bytes(&future_note, sizeof future_note) + "and more";
  const std::string notes =
      make_note({"GNU\0", 4}, 3, "some build id") + make_note("", 1, "") +
      make_note({kElfNoteName, sizeof kElfNoteName}, 2, std::string(20, '\0')) +
      make_note({kElfNoteName, sizeof kElfNoteName}, kElfNoteType, extended_contents);
  EXPECT_EQ(read_elf_note(make_memfd(make_elf(notes)).get()), future_note);
}

TEST(ElfNote, RejectsTruncatedNote) {
  const std::string intact = make_elf(vxenstored_note({}));
  ASSERT_TRUE(read_elf_note(make_memfd(intact).get()).has_value());
  for (std::size_t size = 0; size < intact.size(); ++size) {
    EXPECT_FALSE(read_elf_note(make_memfd(intact.substr(0, size)).get()).has_value()) << size;
  }
  EXPECT_FALSE(read_elf_note(make_memfd(make_elf(make_note({kElfNoteName, sizeof kElfNoteName},
                                                           kElfNoteType, "short")))
                                 .get())
                   .has_value());
  EXPECT_FALSE(read_elf_note(make_memfd(make_elf(make_note("vxenstored", kElfNoteType,
                                                           std::string(20, '\1'))))  // no NUL
                                 .get())
                   .has_value());
}

// The reader must terminate and stay within bounds on any input.
TEST(ElfNote, HandlesRandomlyCorruptedFiles) {
  const std::string intact = make_elf(make_note({"GNU\0", 4}, 3, "id") + vxenstored_note({}));
  std::mt19937 random(7);
  for (int i = 0; i < 20'000; ++i) {
    std::string corrupted = intact;
    for (int flips = 1 + static_cast<int>(random() % 4); flips > 0; --flips) {
      corrupted[random() % corrupted.size()] =
          static_cast<char>(random() % 4 == 0 ? 0xFF : random());
    }
    (void)read_elf_note(make_memfd(corrupted).get());
  }
}

}  // namespace
}  // namespace vxs::process
