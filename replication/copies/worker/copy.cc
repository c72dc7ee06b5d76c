#include "replication/copies/worker/copy.hh"

#include <fmt/format.h>
#include <sys/stat.h>
#include <algorithm>
#include <cerrno>
#include <filesystem>

#include "store/base/hash_combine.hh"
#include "store/base/numbers.hh"
#include "store/base/version.hh"
#include "store/history/format/expiry.hh"
#include "store/history/format/repository_setup.hh"
#include "store/history/format/state_files.hh"
#include "store/history/git/pack_file.hh"
#include "store/history/index/indexer.hh"
#include "store/history/reader/secret_scan.hh"
#include "store/history/writer/redaction_rules.hh"

namespace vxs::replication::copy_worker {

namespace {

namespace fs = std::filesystem;

/// When an epoch has more index files below kSmallPartBytes than this, they are rebuilt as one.
constexpr std::size_t kMaxSmallParts = 8;
constexpr std::uint64_t kSmallPartBytes = 160U << 10U;
/// A temporary copy, or an earlier one that is being created or deleted.
constexpr const char* kUnfinishedCopy = "/vxenstored/earlier/unfinished";

std::uint64_t earlier_bytes(const std::string& repository) {
  std::uint64_t bytes = 0;
  for (const std::string& path : store::earlier_copies(repository))
    bytes += store::read_copy_record(path).value_or(store::CopyRecord()).bytes;
  return bytes;
}

Result<void> remove_tree(const std::string& path) {
  std::error_code error;
  fs::remove_all(path, error);
  if (error) return os_error("cannot remove", path, error.value());
  return {};
}

/// Makes hard links, which is safe because the files of a history are only ever replaced.
Result<void> link_tree(Env& env, const std::string& from, const std::string& to) {
  const auto names = env.list_directory(from);
  if (!names) {
    if (::link(from.c_str(), to.c_str()) != 0) return os_error("cannot create", to, errno);
    return {};
  }
  VXS_TRY(env.make_directories(to));
  for (const std::string& name : *names) {
    const std::string path = fmt::format("{}/{}", from, name);
    if (!path.ends_with(store::kEarlierCopiesDirectory))
      VXS_TRY(link_tree(env, path, fmt::format("{}/{}", to, name)));
  }
  return env.sync_directory(to);
}

}  // namespace

Result<void> Copy::open(const std::string& host) {
  VXS_TRY(files_.prepare(store::history_repository_setup(host, std::string(version()))));
  VXS_TRY(remove_tree(files_.path() + kUnfinishedCopy));
  record_ = store::read_copy_record(files_.path()).value_or(store::CopyRecord());
  progress_ = Progress::read(files_);
  for (const std::string_view name : store::kStateFiles) {
    const std::string path = fmt::format("vxenstored/{}", name);
    const CheckedContents file = VXS_TRY(files_.read_checked(path));
    if (file.is_corrupt()) record_.stamps.clear();
    if (file.is_corrupt() || name == "socket") VXS_TRY(files_.remove(path));
  }
  if (files_.env().read_file(files_.path() + "/HEAD") != store::RepositoryFiles::kHeadContents)
    VXS_TRY(files_.replace_file("HEAD", store::RepositoryFiles::kHeadContents));
  clock_ = VXS_TRY(read_clock(files_));
  store::ObjectStore objects = VXS_TRY(store::ObjectStore::open(files_.path()));
  objects_ = std::make_unique<store::ObjectStore>(std::move(objects));
  compactor_ = std::make_unique<store::PackCompactor>(files_, *objects_);
  set_ = std::make_unique<store::EpochSet>(files_, *objects_, *compactor_, removed_pins_, nullptr);
  VXS_TRY(compactor_->open());
  VXS_TRY(set_->open());
  VXS_TRY(load_epochs());
  EpochNumbers found = fingerprints();
  for (const store::Epoch& epoch : std::vector(epochs_)) {
    if (progress_.fingerprints[epoch.number] == found[epoch.number]) continue;
    record_.stamps.clear();
    VXS_TRY(verify(epoch.number));
  }
  return {};
}

Result<void> Copy::load_epochs() {
  // Unlike the EpochSet's, these dates are not extended, so saving them changes nothing.
  epochs_ = VXS_TRY(store::read_epochs(files_));
  if (epochs_.empty()) return damaged("cannot read the list of epochs");
  head_ = VXS_TRY(read_head(files_));
  const auto end = boundary_at(*objects_, head_.heads);
  if (!end && end.error().kind != Error::Kind::kDamaged) return tl::unexpected(end.error());
  epochs_.back().end = end.value_or(store::EpochBoundary());
  epochs_.back().is_set_aside = !end || epochs_.back().awaits_snapshot();
  std::vector<store::Epoch> intact = epochs_;
  std::erase_if(intact, [](const store::Epoch& epoch) { return epoch.is_set_aside; });
  if (epochs_.size() == 1 && compactor_->packs().empty() &&
      files_.read_ref(store::RepositoryFiles::kMain) == store::ObjectId{})
    epochs_.clear();
  return set_epochs(std::move(intact));
}

EpochNumbers Copy::fingerprints() {
  EpochNumbers sums;
  for (const store::PackCompactor::Pack& pack : compactor_->packs()) {
    const bool is_adopted = !epochs_.empty() && epochs_.front().owns(pack.epoch);
    for (const char* suffix : {".pack", ".idx"}) {
      struct stat status {};
      (void)::stat(fmt::format("{}/objects/pack/{}{}", files_.path(), pack.name, suffix).c_str(),
                   &status);
      sums[is_adopted ? epochs_.front().number : pack.epoch] ^=
          hash_text(0, fmt::format("{} {} {} {}", pack.name, status.st_size, status.st_mtim.tv_sec,
                                   status.st_mtim.tv_nsec)) >>
          32U;
    }
  }
  return sums;
}

EpochNumbers Copy::sizes() {
  EpochNumbers sizes = index_sizes(files_);
  for (const store::Epoch& epoch : epochs_) sizes[epoch.number] += set_->bytes(epoch);
  return sizes;
}

std::uint64_t Copy::own_bytes() {
  std::uint64_t bytes = compactor_->bytes();
  for (const auto& [number, size] : index_sizes(files_)) bytes += size;
  return bytes;
}

std::uint64_t Copy::own_allowance() {
  return record_.max_bytes - std::min(record_.max_bytes / 2, earlier_bytes(files_.path()));
}

Result<void> Copy::add_pack(const std::string& stem, store::EpochNumber epoch) {
  store::FinishedPack pack;
  pack.index = VXS_TRY(files_.env().read_file(stem + ".idx"));
  if (pack.index.size() < 2 * store::ObjectId::kSize)
    return damaged("invalid index of a fetched pack");
  pack.pack.spool_path = stem + ".pack";
  pack.pack.checksum = store::ObjectId::from_raw(
      std::string_view(pack.index).substr(pack.index.size() - 2 * store::ObjectId::kSize));
  return compactor_->import_pack(pack, epoch);
}

Result<void> Copy::with_staging(const std::function<Result<void>(Copy&)>& work) {
  Copy staging(files_.env(), files_.path() + kUnfinishedCopy, log_);
  const auto result = staging.open("").and_then([&] {
    staging.record_.max_bytes = own_allowance();
    return work(staging);
  });
  const auto removed = remove_tree(staging.files_.path());
  return result ? removed : result;
}

Result<void> Copy::take_objects(Copy& staging) {
  for (const store::PackCompactor::Pack& pack : staging.compactor_->packs())
    VXS_TRY(add_pack(staging.files_.path() + "/objects/pack/" + pack.name, pack.epoch));
  progress_.unindexed += staging.progress_.unindexed;
  // An adopted epoch can have holes.
  auto shallow = VXS_TRY(files_.read_shallow());
  auto added = VXS_TRY(staging.files_.read_shallow());
  shallow.merge(added);
  VXS_TRY(files_.write_shallow(shallow));
  for (const store::BranchIndex branch : store::kBranches) {
    const std::string prefix = store::epoch_ref_prefix(branch);
    const auto names = VXS_TRY(staging.files_.ref_names(prefix));
    for (const std::string& name : names) {
      const store::ObjectId id = VXS_TRY(staging.files_.read_ref(prefix + name));
      VXS_TRY(files_.write_ref(prefix + name, id));
    }
  }
  return {};
}

Result<void> Copy::remove_index_files(
    const std::function<bool(store::EpochNumber, std::uint64_t)>& is_selected) {
  const std::string directory = std::string(store::kIndexDirectory) + '/';
  const auto names = VXS_TRY(files_.list(directory));
  for (const std::string& name : names) {
    if (is_selected(store::parse_epoch_file(name).epoch,
                    files_.file_size(directory + name).value_or(0)))
      VXS_TRY(files_.remove(directory + name));
  }
  return {};
}

Result<void> Copy::set_epochs(std::vector<store::Epoch> epochs, const store::RecordedHead& head) {
  const store::EpochBoundary end = epochs.empty() ? store::EpochBoundary() : epochs.back().end;
  const auto is_lost = [&epochs](const store::Epoch& old) {
    const store::Epoch* kept = find_epoch(epochs, old.number);
    return kept == nullptr || kept->end.seq < old.end.seq;
  };
  if (!epochs_.empty() && is_lost(epochs_.back())) {
    // This comes first, so that the record never claims changes that the copy lacks.
    record_.current_us =
        epochs.empty() ? 0 : std::min(record_.current_us, end.time_us - record_.skew_us);
    record_.seq = end.seq;
    record_.is_complete = false;
    record_.stamps.clear();
    ++record_.updated_us;
    (void)files_.write_state(store::kCopyRecordFile, record_.format());  // The disk may be full.
  }
  VXS_TRY(remove_index_files([&](store::EpochNumber number, std::uint64_t) {
    return find_epoch(epochs, number) == nullptr;
  }));
  if (head.heads == end.heads) head_ = head;
  if (head_.heads != end.heads) head_ = {end.heads};
  head_.seq = std::max(head_.seq, end.seq);
  const bool was_empty = std::exchange(epochs_, epochs).empty();
  // An empty history has an epoch without packs.
  if (epochs.empty()) epochs.push_back({.number = set_->current().number + (was_empty ? 0 : 1)});
  return set_->replace(std::move(epochs), head_);
}

Result<void> Copy::set_missing(std::span<const store::MissingPeriod> periods) {
  std::vector<store::MissingPeriod> remaining;
  for (store::MissingPeriod period : periods) {
    for (const store::Epoch& epoch : epochs_) {
      if (period.cause != store::LossCause::kNotCopied || epoch.end.seq < period.first ||
          epoch.start.seq >= period.last)
        continue;
      if (period.first <= epoch.start.seq)
        remaining.push_back(
            {period.cause, period.first, epoch.start.seq, period.start_us, epoch.start.time_us});
      period.first = epoch.end.seq + 1;
      period.start_us = epoch.end.time_us;
    }
    if (period.first <= period.last) remaining.push_back(period);
  }
  return store::write_missing_periods(files_, remaining);
}

Result<void> Copy::drop(const Removals& removals) {
  std::vector<store::Epoch> kept;
  std::vector<store::MissingPeriod> periods;
  EpochNumbers bytes = sizes();
  for (const store::Epoch& epoch : epochs_) {
    const auto removal = removals.find(epoch.number);
    if (removal == removals.end()) {
      kept.push_back(epoch);
      continue;
    }
    periods.push_back(store::MissingPeriod::of(epoch, removal->second));
    if (removal->second == store::LossCause::kNotCopied)
      progress_.evicted[epoch.number] = bytes[epoch.number];
  }
  if (periods.empty()) return {};
  // This makes room for the new list on a full disk.
  VXS_TRY(remove_index_files(
      [&](store::EpochNumber number, std::uint64_t) { return removals.contains(number); }));
  (void)store::record_missing_periods(files_, periods);
  return set_epochs(std::move(kept));
}

Result<void> Copy::check_epoch(const store::Epoch& epoch) {
  for (const store::PackCompactor::Pack& pack : compactor_->packs()) {
    if (epoch.owns(pack.epoch))
      VXS_TRY(store::verify_pack(files_.env(), files_.path() + "/objects/pack/" + pack.name,
                                 objects_->hasher()));
  }
  // A pack that is missing takes commits with it.
  const auto shallow = VXS_TRY(files_.read_shallow());
  std::string text;
  for (const store::BranchIndex branch : store::kBranches) {
    const store::ObjectId& start = epoch.start.heads[branch];
    for (const store::ObjectId& id : {start, epoch.end.heads[branch]}) {
      if (!id.is_null() && !VXS_TRY(set_->contains(epoch, id)))
        return damaged("commit " + id.hex() + " is missing");
    }
    for (store::ObjectId id = epoch.end.heads[branch];
         !id.is_null() && id != start && !shallow.contains(id);) {
      const store::ParsedCommit commit = VXS_TRY(objects_->read_commit(id, text));
      id = commit.parents.empty() ? store::ObjectId{} : commit.parents[0];
    }
  }
  return {};
}

Result<void> Copy::verify(store::EpochNumber number) {
  const store::Epoch* epoch = find_epoch(epochs_, number);
  if (epoch == nullptr) return {};
  progress_.unindexed = store::Indexer::kMaxUnindexedCommits;
  auto checked = check_epoch(*epoch);
  if (checked || (checked.error().kind != Error::Kind::kDamaged && checked.error().code != EIO))
    return checked;
  log_.push_back(fmt::format("dropped epoch {} of the copy: {}", number, checked.error().text()));
  record_.stamps.clear();
  record_.is_complete = false;
  return drop({{number, store::LossCause::kDamage}});
}

Result<void> Copy::verify_all() {
  for (const store::Epoch& epoch : std::vector(epochs_)) VXS_TRY(verify(epoch.number));
  return {};
}

Result<void> Copy::drop_secrets(const Rules& rules, std::span<const store::Epoch> candidates) {
  store::reader::SecretScanner scanner(files_.path(),
                                       store::Redaction(std::vector(rules.begin(), rules.end())));
  Removals removals;
  for (const store::Epoch& epoch : candidates) {
    if (VXS_TRY(scanner.scan(epoch)) != store::reader::Exposure::kNone)
      removals[epoch.number] = store::LossCause::kRedaction;
  }
  if (!removals.empty()) record_.stamps.clear();
  return drop(removals);
}

Result<void> Copy::redact(Rules rules) {
  if (rules.empty()) return {};
  VXS_TRY(drop_secrets(rules, epochs_));
  // open() may have deleted the rest of a pack that an interrupted redaction left behind.
  VXS_TRY(files_.sync_directory(files_.path() + "/objects/pack"));
  Rules saved = VXS_TRY(read_rules(files_));
  rules.merge(saved);
  return files_.write_state(store::RedactionRules::kFile, format_rules(rules));
}

Removals Copy::select_expired(std::span<const store::Epoch> epochs, EpochNumbers sizes,
                              bool applies_age) {
  if (epochs.empty()) return {};
  std::vector<store::ExpiryRules::Candidate> candidates;
  for (const store::Epoch& epoch : epochs) {
    store::EpochDates dates = epoch.dates;
    if (!dates.empty()) dates.last_recorded_us -= progress_.expiry_skew_us;
    dates.newest_us -= record_.skew_us;
    candidates.push_back(
        {epoch.number, dates, sizes[epoch.number], progress_.pinned.contains(epoch.number)});
  }
  store::ExpiryRules::Candidate newest = candidates.back();
  candidates.pop_back();
  const std::int64_t max_age = applies_age ? record_.max_age_seconds : 0;
  Removals removals =
      store::ExpiryRules(own_allowance(), max_age).select(candidates, newest.bytes, clock_);
  for (auto& [number, cause] : removals) {
    if (cause == store::LossCause::kMaxSize) cause = store::LossCause::kNotCopied;
  }
  // The newest tree was the host's state until the last contact.
  const std::int64_t last_us =
      std::max(record_.current_us, epochs.back().end.time_us - record_.skew_us);
  newest.dates.add(last_us, last_us);
  removals.merge(store::ExpiryRules(0, max_age).select({&newest, 1}, 0, clock_));
  return removals;
}

Result<void> Copy::keep_as_earlier() {
  const auto earlier = store::earlier_copies(files_.path());
  auto number = static_cast<unsigned>(clock_.system_us() / kSecondUs);
  if (!earlier.empty()) {
    // A killed worker may have done this already.
    if (store::RepositoryFiles(files_.env(), earlier[0], false)
            .read_ref(store::RepositoryFiles::kMain) == head_.heads[store::kMainBranch])
      return {};
    number = std::max(
        number, parse_integer<unsigned>(fs::path(earlier[0]).filename().string()).value_or(0) + 1);
  }
  VXS_TRY(save());
  const std::string directory = fmt::format("{}/{}", files_.path(), store::kEarlierCopiesDirectory);
  VXS_TRY(link_tree(files_.env(), files_.path(), files_.path() + kUnfinishedCopy));
  VXS_TRY(files_.env().rename_file(files_.path() + kUnfinishedCopy,
                                   fmt::format("{}/{}", directory, number)));
  log_.push_back(
      fmt::format("the history was replaced; its earlier copy is now {}/{}", directory, number));
  return files_.sync_directory(directory);
}

Result<void> Copy::maintain() {
  constexpr std::int64_t kHourUs = 3600 * kSecondUs;
  const std::int64_t now_us = clock_.system_us();
  // While the original is in contact, it alone decides which changes are too old.
  const bool is_alone =
      now_us - record_.current_us > std::min(kHourUs, record_.max_age_seconds * kSecondUs / 8);
  VXS_TRY(drop(select_expired(epochs_, sizes(), is_alone)));
  for (const store::Epoch& epoch : std::vector(epochs_)) {
    const std::int64_t phase_us =
        static_cast<std::int64_t>(epoch.end.heads[store::kMainBranch].bytes[0] % 24) * kHourUs;
    if (record_.maintained_us != 0 &&
        (now_us + phase_us) / store::AgeClock::kDayUs !=
            (record_.maintained_us + phase_us) / store::AgeClock::kDayUs)
      VXS_TRY(verify(epoch.number));
  }
  record_.maintained_us = now_us;
  if (!std::exchange(progress_.failures, {}).empty()) record_.stamps.clear();
  // A fetch compacts only when it is complete.
  if (!record_.is_complete)
    (void)compact(std::chrono::steady_clock::now() + std::chrono::seconds(3));
  VXS_TRY(compactor_->remove_superseded());
  // A fetch can replace the newest epoch with its end.
  if (record_.max_bytes != 0 && own_bytes() > own_allowance()) record_.stamps.clear();
  return update_index();
}

Result<void> Copy::maintain_earlier() {
  const std::uint64_t limit = record_.max_bytes;
  std::uint64_t left = limit - std::min(limit / 2, own_bytes());
  std::size_t count = 0;
  for (const std::string& path : store::earlier_copies(files_.path())) {
    Copy earlier(files_.env(), path, log_);
    VXS_TRY(earlier.open(""));
    Rules rules = VXS_TRY(read_rules(files_));
    const Rules applied = VXS_TRY(read_rules(earlier.files_));
    for (const std::string& rule : applied) rules.erase(rule);
    VXS_TRY(earlier.redact(rules));
    store::CopyRecord& record = earlier.record_;
    if (record_.max_age_seconds != 0) record.max_age_seconds = record_.max_age_seconds;
    record.max_bytes = limit == 0 ? 0 : std::max<std::uint64_t>(left, 1);
    VXS_TRY(earlier.maintain());
    VXS_TRY(earlier.save());
    if (!earlier.epochs_.empty() && (limit == 0 || record.bytes <= left) &&
        ++count <= kMaxEarlierCopies) {
      left -= std::min(left, record.bytes);
      continue;
    }
    log_.push_back("deleted " + path + ": it has expired, was redacted or does not fit");
    VXS_TRY(files_.env().rename_file(path, files_.path() + kUnfinishedCopy));
    VXS_TRY(remove_tree(files_.path() + kUnfinishedCopy));
  }
  return {};
}

Result<void> Copy::update_index() {
  if (progress_.unindexed < store::Indexer::kMaxUnindexedCommits || epochs_.empty()) return {};
  EpochNumbers small;
  VXS_TRY(remove_index_files([&](store::EpochNumber number, std::uint64_t size) {
    if (size < kSmallPartBytes) ++small[number];
    return false;
  }));
  VXS_TRY(remove_index_files([&](store::EpochNumber number, std::uint64_t size) {
    return size < kSmallPartBytes && small[number] > kMaxSmallParts;
  }));
  store::Indexer indexer(files_, *objects_);
  VXS_TRY(indexer.open(epochs_, head_.heads));
  if (const auto done = indexer.step(~std::size_t{0}); !done) {
    if (done.error().kind != Error::Kind::kDamaged) return tl::unexpected(done.error());
    log_.push_back(done.error().text());
    VXS_TRY(verify_all());
  }
  progress_.unindexed = 0;
  return {};
}

Result<bool> Copy::compact(Deadline deadline) {
  compactor_->set_size_limit(own_allowance());
  for (;;) {
    const std::size_t packs = compactor_->packs().size();
    auto has_worked = compactor_->step();
    if (!has_worked && has_worked.error().kind != Error::Kind::kDamaged) return has_worked;
    if (!has_worked) VXS_TRY(verify_all());
    if (has_worked == false) return true;
    // An unfinished merge would be lost.
    if ((!has_worked || compactor_->packs().size() != packs) &&
        std::chrono::steady_clock::now() >= deadline)
      return false;
  }
}

Result<void> Copy::save() {
  if (record_.max_bytes != 0 && own_bytes() > own_allowance())
    VXS_TRY(compactor_->remove_superseded());
  const auto saved_clock = VXS_TRY(store::AgeClock::read(files_));
  if (!saved_clock || clock_.has_news_since(*saved_clock) || clock_.has_moved_since(*saved_clock))
    VXS_TRY(clock_.write(files_));
  VXS_TRY(set_missing(store::read_missing_periods(files_)));
  progress_.fingerprints = fingerprints();
  std::erase_if(progress_.rewound,
                [this](const auto& entry) { return find_epoch(epochs_, entry.first) == nullptr; });
  std::erase_if(progress_.evicted,
                [this](const auto& entry) { return !progress_.sizes.contains(entry.first); });
  VXS_TRY(progress_.write(files_));
  record_.seq = head_.seq;
  record_.bytes = own_bytes() + earlier_bytes(files_.path());
  std::uint64_t wanted = earlier_bytes(files_.path());
  for (const auto& [number, size] : progress_.sizes) wanted += size;
  record_.wanted_bytes = std::max(wanted, record_.bytes) / 2 * 3;
  record_.updated_us = clock_.system_us();
  if (epochs_.empty()) record_.current_us = 0;
  if (!epochs_.empty() && (record_.current_us == 0 ||
                           record_.current_us > clock_.system_us() + store::AgeClock::kToleranceUs))
    record_.current_us = std::clamp<std::int64_t>(epochs_.back().end.time_us - record_.skew_us, 1,
                                                  clock_.system_us());
  return files_.write_state(store::kCopyRecordFile, record_.format());
}

}  // namespace vxs::replication::copy_worker
