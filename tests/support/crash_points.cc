#include "tests/support/crash_points.hh"

#include <elf.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstring>
#include <fstream>
#include <sstream>
#include <stdexcept>
#include <string_view>

#include "store/base/text.hh"

namespace vxs::test::preserved {
namespace {

constexpr const char* kSection = ".vxs_crash_points";

#if defined(__aarch64__)
constexpr unsigned char kBreakpoint[] = {0x00, 0x00, 0x20, 0xD4};
constexpr unsigned char kNop[] = {0x1F, 0x20, 0x03, 0xD5};
#else
constexpr unsigned char kBreakpoint[] = {0xCC};
constexpr unsigned char kNop[] = {0x90};
#endif

using Phase = DocumentedCrashPoint::Phase;
const std::map<std::string, Phase, std::less<>> kPhasesByName{
    {"serving", Phase::kServing},
    {"checkpoint", Phase::kCheckpoint},
    {"start", Phase::kStart},
    {"ring", Phase::kRing},
    {"ring-reset", Phase::kRingReset},
    {"update", Phase::kUpdate},
    {"trial", Phase::kTrial},
    {"outcome", Phase::kOutcome},
    {"handover", Phase::kHandover},
    {"takeover", Phase::kTakeover},
    {"restart", Phase::kRestart},
    {"child", Phase::kChild},
    {"supervisor", Phase::kSupervisorServing},
    {"supervisor-start", Phase::kSupervisorStart},
    {"supervisor-update", Phase::kSupervisorUpdate},
    {"supervisor-trial", Phase::kSupervisorTrial},
    {"supervisor-alone", Phase::kSupervisorNoDaemon},
    {"supervisor-managed", Phase::kSupervisorManaged},
    {"supervisor-swap", Phase::kSupervisorSwap}};

// Maps the binary instead of reading it: it is large, only a small part is needed, and a starting
// daemon is blocked in the meantime.
class MappedFile {
 public:
  explicit MappedFile(const std::string& path) {
    const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
    struct stat status {};
    if (fd >= 0 && fstat(fd, &status) == 0) size_ = static_cast<std::size_t>(status.st_size);
    data_ = mmap(nullptr, size_, PROT_READ, MAP_PRIVATE, fd, 0);
    if (fd >= 0) close(fd);
    if (data_ == MAP_FAILED) throw std::runtime_error("cannot read " + path);
  }
  ~MappedFile() { munmap(data_, size_); }
  MappedFile(const MappedFile&) = delete;
  MappedFile& operator=(const MappedFile&) = delete;
  [[nodiscard]] std::string_view bytes() const { return {static_cast<const char*>(data_), size_}; }

 private:
  void* data_ = nullptr;
  std::size_t size_ = 0;
};

// Reads a T at `offset` in the file, with a bounds check.
template <typename T>
T read_at(std::string_view file, std::uint64_t offset) {
  T value;
  if (offset > file.size() || file.size() - offset < sizeof value) {
    throw std::runtime_error("truncated ELF file");
  }
  std::memcpy(&value, file.data() + offset, sizeof value);
  return value;
}

// Returns the link-time address of the binary's first page, which is 0 for a position-independent
// executable.
std::uint64_t link_address(std::string_view file, const Elf64_Ehdr& header) {
  for (std::uint64_t i = 0; i < header.e_phnum; ++i) {
    const auto segment = read_at<Elf64_Phdr>(file, header.e_phoff + i * sizeof(Elf64_Phdr));
    if (segment.p_type == PT_LOAD && segment.p_offset == 0) return segment.p_vaddr;
  }
  return 0;
}

// Returns the address at which the process has mapped the binary's first page, or 0 if it is not
// mapped.
std::uint64_t load_address(pid_t pid, const std::string& program) {
  std::ifstream maps("/proc/" + std::to_string(pid) + "/maps");
  for (std::string line; std::getline(maps, line);) {
    if (!line.ends_with(program)) continue;
    std::istringstream fields(line);
    std::string range, permissions, offset;
    fields >> range >> permissions >> offset;
    if (std::stoull(offset, nullptr, 16) == 0) return std::stoull(range, nullptr, 16);
  }
  return 0;
}

// Overwrites the instruction at each offset. `instruction` must be the same size as the no-op of a
// crash point.
template <std::size_t kSize>
bool patch_instructions(pid_t pid, const std::string& program,
                        const std::vector<std::uint64_t>& offsets,
                        const unsigned char (&instruction)[kSize]) {
  const std::uint64_t base = load_address(pid, program);
  const int memory = open(("/proc/" + std::to_string(pid) + "/mem").c_str(), O_RDWR | O_CLOEXEC);
  bool written = base != 0 && memory >= 0;
  for (const std::uint64_t offset : offsets) {
    if (!written) break;
    const ssize_t size = pwrite(memory, instruction, kSize, static_cast<off_t>(base + offset));
    // A running process may already have crashed at an earlier offset, and then has no memory to
    // write to.
    if (size == 0 && offset != offsets.front()) break;
    written = size == static_cast<ssize_t>(kSize);
  }
  if (memory >= 0) close(memory);
  return written;
}

}  // namespace

CrashPointOffsets read_crash_points(const std::string& program) {
  const MappedFile mapped(program);
  const std::string_view file = mapped.bytes();
  const auto header = read_at<Elf64_Ehdr>(file, 0);
  if (std::memcmp(header.e_ident, ELFMAG, SELFMAG) != 0) {
    throw std::runtime_error(program + " is not an ELF file");
  }
  const std::uint64_t first_page = link_address(file, header);
  const auto section = [&](std::uint64_t index) {
    return read_at<Elf64_Shdr>(file, header.e_shoff + index * sizeof(Elf64_Shdr));
  };
  const auto names = section(header.e_shstrndx);
  CrashPointOffsets points;
  for (std::uint64_t i = 0; i < header.e_shnum; ++i) {
    const auto section_header = section(i);
    if (std::strcmp(file.data() + names.sh_offset + section_header.sh_name, kSection) != 0)
      continue;
    for (std::uint64_t offset = section_header.sh_offset;
         offset + 8 < section_header.sh_offset + section_header.sh_size;) {
      const auto address = read_at<std::uint64_t>(file, offset);
      const std::string name(file.data() + offset + 8);
      points[name].push_back(address - first_page);
      offset += 8 + name.size() + 1;
    }
  }
  return points;
}

bool set_crash_point(pid_t pid, const std::string& program,
                     const std::vector<std::uint64_t>& offsets) {
  return patch_instructions(pid, program, offsets, kBreakpoint);
}

bool clear_crash_point(pid_t pid, const std::string& program,
                       const std::vector<std::uint64_t>& offsets) {
  return patch_instructions(pid, program, offsets, kNop);
}

std::vector<DocumentedCrashPoint> parse_crash_point_list(const std::string& file) {
  std::ifstream lines(file);
  if (!lines) throw std::runtime_error("cannot read " + file);
  std::vector<DocumentedCrashPoint> points;
  for (std::string line; std::getline(lines, line);) {
    std::string_view row = line;
    if (!consume_prefix(row, "| `")) continue;
    const std::string name(consume_until(row, '`'));
    consume_prefix(row, " | ");
    const auto phase = kPhasesByName.find(row.substr(0, row.find(" |")));
    if (phase == kPhasesByName.end()) throw std::runtime_error(file + ": " + line);
    points.push_back({.name = name, .phase = phase->second});
  }
  if (points.empty()) throw std::runtime_error(file + " lists no crash points");
  return points;
}

}  // namespace vxs::test::preserved
