#include "replication/pool/lineage_file.hh"

#include <system_error>
#include <utility>

#include "daemon/logging/spdlog.hh"
#include "replication/pool/os.hh"
#include "store/base/checksum_line.hh"
#include "store/base/replace_file.hh"
#include "store/base/text.hh"

namespace vxs::replication {
namespace {

constexpr Time kRecordSaveInterval = std::chrono::seconds(1);
constexpr Time kHeartbeatSaveInterval = std::chrono::minutes(1);

std::optional<Lineage> parse_lineage_file(std::string_view bytes) {
  const CheckedContents file = verify_checksum(bytes);
  return file.is_verified() ? parse_lineage(trim(file.contents)) : std::nullopt;
}

Result<void> write_lineage(Env& env, const std::string& path, const Lineage& lineage) {
  return write_state_file(env, path, with_checksum(format_lineage(lineage) + '\n'));
}

}  // namespace

LineageFile::LineageFile(Env& env, std::string path)
    : env_(env), path_(std::move(path)), saved_at_(now()) {}

Result<Lineage> LineageFile::load() {
  const auto lineage = VXS_TRY(
      read_state_file(env_, path_, parse_lineage_file, "may hide an earlier rollback of etcd"));
  saved_ = lineage.value_or(Lineage());
  return saved_;
}

void LineageFile::update(const Lineage& lineage) {
  if (write_.valid()) {
    if (write_.wait_for(Time::zero()) != std::future_status::ready) return;
    report(write_.get());
  }
  const Time age = now() - saved_at_;
  const bool is_due =
      lineage.term() != saved_.term() || lineage.generation != saved_.generation ||
      lineage.members != saved_.members ||
      (age >= kRecordSaveInterval && (has_failed_ || lineage.seq() != saved_.seq())) ||
      (age >= kHeartbeatSaveInterval && lineage.revision != saved_.revision);
  if (!is_due) return;
  saved_ = lineage;
  saved_at_ = now();
  try {
    write_ = std::async(std::launch::async, write_lineage, std::ref(env_), path_, lineage);
  } catch (const std::system_error& error) {
    report(os_error("cannot start a thread", error.code().value()));
  }
}

void LineageFile::flush(const Lineage& lineage) {
  if (write_.valid()) report(write_.get());
  if (lineage == saved_ && !has_failed_) return;
  saved_ = lineage;
  report(write_lineage(env_, path_, lineage));
}

void LineageFile::report(const Result<void>& result) {
  if (std::exchange(has_failed_, !result) || result) return;
  spdlog::warn("{}. After a reboot, this host may not detect a rollback of etcd",
               result.error().text());
}

}  // namespace vxs::replication
