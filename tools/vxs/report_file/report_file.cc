#include "tools/vxs/report_file/report_file.hh"

#include <fmt/format.h>
#include <zlib.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <filesystem>
#include <map>

#include "store/base/replace_file.hh"
#include "store/base/text.hh"
#include "store/history/git/repository_files.hh"
#include "tools/vxs/report_file/report_pack.hh"

namespace vxs::tools {
namespace {

constexpr const char* kReportRepository = "vxs-report/history.git/";
constexpr const char* kReportPack = "objects/pack/pack-report.pack";
constexpr std::array kReportRefs{std::pair("refs/heads/main", &ReportHistory::main),
                                 std::pair("refs/heads/failed", &ReportHistory::failed),
                                 std::pair("shallow", &ReportHistory::shallow)};

constexpr std::size_t kMaxReportArchiveBytes = 2 * kMaxReportPackBytes;
constexpr const char* kDamagedArchive = "the file is truncated or damaged";

// The ustar header, as specified in pax(1p).
constexpr std::size_t kTarBlock = 512;
constexpr std::size_t kTarMode = 100, kTarSize = 124, kTarTime = 136, kTarChecksum = 148,
                      kTarType = 156, kTarMagic = 257;

std::size_t tar_padding(std::size_t size) { return (kTarBlock - size % kTarBlock) % kTarBlock; }

/// The header names no user, and has a fixed time.
void append_tar_member(std::string& out, std::string header, std::string_view contents) {
  constexpr unsigned kYear2000 = 946'684'800;
  header.resize(kTarMode);
  header += fmt::format("0000644{0}0000000{0}0000000{0}{1:011o}{0}{2:011o}{0}        0", '\0',
                        contents.size(), kYear2000);
  header.resize(kTarMagic);
  header += fmt::format("ustar{}00", '\0');
  header.resize(kTarBlock);
  unsigned sum = 0;
  for (const char c : header) sum += static_cast<unsigned char>(c);
  header.replace(kTarChecksum, 7, fmt::format("{:06o}{}", sum, '\0'));
  out.append(header).append(contents).append(tar_padding(contents.size()), '\0');
}

Result<std::string> gzip_report(std::string data) {
  constexpr int kGzipFormat = MAX_WBITS + 16;
  z_stream stream{};
  if (deflateInit2(&stream, Z_DEFAULT_COMPRESSION, Z_DEFLATED, kGzipFormat, MAX_MEM_LEVEL,
                   Z_DEFAULT_STRATEGY) != Z_OK)
    return os_error("cannot compress the report", ENOMEM);
  std::string out(deflateBound(&stream, data.size()), '\0');
  stream.next_in = reinterpret_cast<Bytef*>(data.data());
  stream.avail_in = static_cast<uInt>(data.size());
  stream.next_out = reinterpret_cast<Bytef*>(out.data());
  stream.avail_out = static_cast<uInt>(out.size());
  const int status = deflate(&stream, Z_FINISH);
  out.resize(stream.total_out);
  deflateEnd(&stream);
  if (status != Z_STREAM_END) return io_error("cannot compress the report");
  return out;
}

/// Returns the contents of each file of the repository, by relative path.
Result<std::map<std::string, std::string>> report_repository_files(const ReportHistory& history) {
  std::map<std::string, std::string> files;
  if (history.main.is_null()) return files;
  std::string index = VXS_TRY(index_report_pack(history.pack));
  files["objects/pack/pack-report.idx"] = std::move(index);
  files[kReportPack] = history.pack;
  files["HEAD"] = store::RepositoryFiles::kHeadContents;
  files["config"] = "[core]\n\trepositoryformatversion = 0\n\tbare = true\n";
  for (const auto& [name, field] : kReportRefs) {
    if (!(history.*field).is_null()) files[name] = (history.*field).hex() + '\n';
  }
  return files;
}

Result<std::string> read_archive_bytes(gzFile file, std::size_t size) {
  std::string bytes(size, '\0');
  if (::gzread(file, bytes.data(), static_cast<unsigned>(size)) != static_cast<int>(size))
    return damaged(kDamagedArchive);
  return bytes;
}

/// Verifies the gzip checksum, which zlib does only at the end of the data, and rewinds the file.
/// Data beyond the size of any report is not read.
Result<void> verify_archive(gzFile file) {
  if (::gzdirect(file) != 0) return {};
  (void)::gzseek(file, kMaxReportArchiveBytes, SEEK_SET);
  (void)read_archive_bytes(file, 1);  // performs the seek
  int status = Z_OK;
  (void)::gzerror(file, &status);
  if (status != Z_OK || ::gzrewind(file) != 0) return damaged(kDamagedArchive);
  return {};
}

}  // namespace

Result<std::string> format_report_file(const std::string& summary, const ReportHistory& history) {
  std::string archive;
  append_tar_member(archive, kReportSummary, summary);
  const auto files = VXS_TRY(report_repository_files(history));
  for (const auto& [name, contents] : files)
    append_tar_member(archive, kReportRepository + name, contents);
  archive.append(2 * kTarBlock, '\0');
  return gzip_report(std::move(archive));
}

bool may_be_report_file(const std::string& path) {
  const auto close = [](gzFile file) { (void)::gzclose(file); };
  const std::unique_ptr<gzFile_s, decltype(close)> file(::gzopen(path.c_str(), "re"), close);
  if (!file) return true;
  const auto start = read_archive_bytes(file.get(), std::string_view(kReportSummary).size());
  return start ? *start == kReportSummary : !verify_archive(file.get());
}

Result<ReportHistory> read_report_file(const std::string& path) {
  const auto close = [](gzFile file) { (void)::gzclose(file); };
  const std::unique_ptr<gzFile_s, decltype(close)> file(::gzopen(path.c_str(), "re"), close);
  if (!file) return os_error("cannot read the file", errno);
  VXS_TRY(verify_archive(file.get()));
  std::string header = read_archive_bytes(file.get(), kTarBlock).value_or("");
  if (!header.starts_with(kReportSummary)) return io_error("not a report");
  ReportHistory history;
  for (std::size_t total = 0; header.front() != '\0';) {
    std::size_t size = 0;
    if (std::from_chars(&header[kTarSize], &header[kTarTime], size, 8).ec != std::errc() ||
        header[kTarType] != '0')
      return damaged("it has a member that is not a regular file");
    total += kTarBlock + size;
    if (total > kMaxReportArchiveBytes) return damaged("it is too large");
    std::string contents = VXS_TRY(read_archive_bytes(file.get(), size + tar_padding(size)));
    contents.resize(size);
    // A member's name only selects a field. It is never used as a path.
    std::string_view name = std::string_view(header).substr(0, header.find('\0'));
    if (consume_prefix(name, kReportRepository)) {
      for (const auto& [ref, field] : kReportRefs) {
        if (name != ref) continue;
        const auto id = store::ObjectId::from_hex(trim(contents));
        if (!id) return damaged("it has an invalid ref");
        history.*field = *id;
      }
      if (name == kReportPack) history.pack = std::move(contents);
    }
    header = VXS_TRY(read_archive_bytes(file.get(), kTarBlock));
  }
  if (!history.main.is_null()) return history;
  return with_hint(io_error("this report has no history"),
                   fmt::format("read its summary with 'tar -xOf FILE {} | less'", kReportSummary));
}

Result<std::unique_ptr<TemporaryHistory>> unpack_report(const ReportHistory& history) {
  auto report = VXS_TRY(TemporaryHistory::create());
  const auto files = VXS_TRY(report_repository_files(history));
  for (const auto& [name, contents] : files) {
    const std::filesystem::path path = report->path() + '/' + name;
    std::error_code ignored;  // Writing the file reports any error.
    std::filesystem::create_directories(path.parent_path(), ignored);
    if (const auto written = replace_file(path, contents, 0600); !written)
      return os_error("cannot write", path.string(), written.error());
  }
  return report;
}

}  // namespace vxs::tools
