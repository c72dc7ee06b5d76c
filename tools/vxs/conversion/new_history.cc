#include "tools/vxs/conversion/new_history.hh"

#include <fmt/format.h>
#include <sys/stat.h>

#include <cerrno>
#include <ctime>
#include <filesystem>
#include <utility>

#include "daemon/config/config.hh"
#include "daemon/config/file.hh"
#include "daemon/config/options.hh"
#include "daemon/config/settings.hh"
#include "store/base/time_text.hh"
#include "store/base/version.hh"
#include "store/history/writer/history_writer.hh"

namespace vxs::tools {
namespace {

std::int64_t local_seconds_to_utc(std::int64_t local) {
  const std::time_t seconds = local;
  std::tm fields{};
  if (::gmtime_r(&seconds, &fields) == nullptr) return local;
  fields.tm_isdst = -1;
  return std::mktime(&fields);
}

}  // namespace

NewHistory::NewHistory(std::string path, bool may_number, std::vector<std::string> redaction_rules)
    : path_(std::move(path)),
      may_number_(may_number),
      redaction_rules_(std::move(redaction_rules)) {}

NewHistory::~NewHistory() = default;

void NewHistory::limit_size(const std::string& directory) {
  guest_quota_bytes_ = std::uint64_t{16} << 20U;  // About 15,000 ordinary writes.
  limited_env_ = std::make_unique<KeepFreeEnv>(*env_);
  limited_env_->set_limit({.percent = 0, .mib = 0});
  limited_env_->reserve([bytes = env_->space(directory).free / 2] { return bytes; });
}

Result<void> NewHistory::open(const ingest::Snapshot& snapshot) {
  unfinished_ = VXS_TRY(TemporaryHistory::create([this] { return create_directory(); }));
  // Within the quota, every change gets its own commit, however fast a guest wrote.
  const store::HistoryOptions options{
      .repository = path_,
      .host = "unknown",
      .boot_id = snapshot.boot_id,
      .version = std::string(version()),
      .sync = false,
      .squash_rate = 0,
      .guest_burst_bytes = guest_quota_bytes_,
      .guest_bytes_per_day = guest_quota_bytes_ / 16,  // A log can cover months.
      .redact = redaction_rules_,
      .record_watches = store::parse_history_source(snapshot.boot_id).has_times()};
  writer_ = VXS_TRY(store::open_history_writer(limited_env_ ? *limited_env_ : *env_, options));
  const store::SystemState no_watches;
  return writer_->add_snapshot(snapshot.tree, 1, snapshot.time_us, 0, 0, 0, snapshot.reason,
                               snapshot.domains,
                               {.state = snapshot.has_all_watches ? &no_watches : nullptr});
}

Result<void> NewHistory::add_gap(Seq seq, std::int64_t time_us, std::string_view reason) {
  VXS_TRY(writer_->add_gap(seq, time_us, reason));
  return publish_if_full();
}

Result<void> NewHistory::add(const store::Record& record) {
  VXS_TRY(writer_->add(record));
  return publish_if_full();
}

Result<void> NewHistory::add_reset(const store::StartRecord& start) {
  VXS_TRY(writer_->add_reset(start, start.seq));
  return publish_if_full();
}

Result<void> NewHistory::finish() {
  VXS_TRY(writer_->flush_aggregate(store::HistoryWriter::kShutdownTime));
  for (const DomId domid : writer_->take_newly_over_quota()) over_quota_.insert(domid);
  VXS_TRY(writer_->publish());
  for (bool has_work = true; has_work;) has_work = VXS_TRY(writer_->maintain());
  VXS_TRY(writer_->remove_superseded_packs());
  unfinished_->keep();
  unfinished_.reset();
  return {};
}

Result<std::string> NewHistory::create_directory() {
  const std::string stem = std::filesystem::path(path_).stem();
  for (unsigned number = 2; ::mkdir(path_.c_str(), 0700) != 0; ++number) {
    if (errno != EEXIST) return os_error("cannot create", path_, errno);
    if (!may_number_) {
      return rejected("cannot create " + path_ + ": it already exists",
                      "remove it or choose another --output");
    }
    path_ = fmt::format("{}-{}.git", stem, number);
  }
  return path_;
}

Result<void> NewHistory::publish_if_full() {
  return writer_->pack_is_full() ? writer_->publish() : Result<void>();
}

Result<std::vector<std::string>> read_redaction_rules(const std::string& file) {
  const auto environment = config::process_environment();
  const auto resolved =
      config::read_selected_files(file.empty() ? std::nullopt : std::optional(file), environment)
          .and_then([&](const config::ConfigFiles& files) {
            return config::resolve([](config::Config&) {}, files, environment);
          });
  if (resolved) return resolved->redaction_rules();
  return rejected("cannot read the redaction rules: " + resolved.error().message,
                  "correct the configuration, or select another file with --config");
}

ingest::IngestOptions local_ingest_options() {
  return {.now_us = std::int64_t{std::time(nullptr)} * kSecondUs,
          .local_to_utc = local_seconds_to_utc};
}

}  // namespace vxs::tools
