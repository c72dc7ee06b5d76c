#include "replication/copies/worker/ha.hh"

#include <algorithm>

#include "daemon/process/host_info.hh"
#include "store/base/version.hh"
#include "store/history/writer/history_writer.hh"

namespace vxs::replication::copy_worker {

Result<void> describe_history(const std::string& repository, std::vector<std::string>& lines) {
  const auto env = make_posix_env();
  store::RepositoryFiles files(*env, repository, false);
  const Seq newest = VXS_TRY(store::newest_history_seq(*env, repository));
  const auto epochs = VXS_TRY(store::read_epochs(files));
  const auto periods = store::read_missing_periods(files);
  Seq last_missing = 0;
  for (const store::MissingPeriod& period : periods) {
    if (!store::removes_epochs(period.cause) && period.last <= newest)
      last_missing = std::max(last_missing, period.last);
  }
  // A period can be listed although its epoch is present, so only the holes count.
  Seq end = 0;
  for (const store::Epoch& epoch : epochs) {
    if (epoch.is_set_aside) continue;
    for (const store::MissingPeriod& period : periods) {
      const Seq last = std::min(period.last, epoch.start.seq);
      const auto explains = [last](const store::MissingPeriod& other) {
        return (store::loss_info(other.cause).kind == store::LossKind::kExpiry ||
                other.cause == store::LossCause::kRedaction) &&
               other.first <= last && last <= other.last;
      };
      if (period.first <= last && last > end && std::ranges::none_of(periods, explains))
        last_missing = std::max(last_missing, last);
    }
    end = epoch.end.seq;
  }
  lines.insert(lines.end(), {std::to_string(newest), std::to_string(last_missing)});
  const Rules rules = read_rules(files).value_or(Rules());
  lines.insert(lines.end(), rules.begin(), rules.end());
  return {};
}

Result<void> start_redacted_epoch(const std::string& repository, const Rules& rules) {
  if (rules.empty()) return {};
  const auto env = make_posix_env();
  const store::HistoryOptions options{.repository = repository,
                                      .host = daemon::host_name(),
                                      .boot_id = daemon::boot_id(),
                                      .version = std::string(version()),
                                      .is_suspended = true,
                                      .record_watches = true};
  const auto writer = VXS_TRY(store::open_history_writer(*env, options));
  return writer->add_redaction_rules(std::vector(rules.begin(), rules.end()));
}

}  // namespace vxs::replication::copy_worker
