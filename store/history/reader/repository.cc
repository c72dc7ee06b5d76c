#include "store/history/reader/repository.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <iterator>

#include "store/base/checksum_line.hh"
#include "store/base/error_text.hh"
#include "store/base/read_text.hh"
#include "store/base/text.hh"
#include "store/base/time_text.hh"
#include "store/base/version.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/complete_part.hh"
#include "store/history/format/epochs.hh"
#include "store/history/format/layout_version.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/reader/early_history.hh"
#include "store/history/reader/query_cache.hh"
#include "store/history/reader/revision.hh"

namespace vxs::store::reader {
namespace {

/// An ordinary clone has only `main` as a local branch.
constexpr std::array<std::string_view, 2> kBranchPrefixes{"refs/heads/", "refs/remotes/origin/"};

/// A result that needs fewer reads is not worth a file in the cache.
constexpr std::uint64_t kMinReadsForCache = 1024;
constexpr std::uint64_t kReadsPerProgress = 1024;

const char* type_name(git_object_t type) { return git_object_type2string(type); }

ReadCommit stored_commit_reader(const Repository& repository) {
  return [&repository](const ObjectId& id) { return repository.object(id, GIT_OBJECT_COMMIT); };
}

/// Returns the inputs, other than objects and periods, that decide how commits are presented
/// (read_commit_text()). A cached result is valid only for the same text.
std::string describe_view(const Repository& repository, bool is_early) {
  std::string text(version());
  for (const ObjectId& boundary : repository.shallow()) text += boundary.hex();
  if (!is_early) return text;
  for (const GitRefName& ref : repository.refs("refs/").value_or(std::vector<GitRefName>()))
    text += ref.name + ref.target.hex();
  return text;
}

/// Rejects the formats that libgit2 cannot read. They are recognised by their files, not by
/// `config`.
Result<void> check_git_format(Env& env, const std::string& path) {
  if (env.exists(path + "/reftable/tables.list")) {
    return with_hint(
        io_error(fmt::format(
            "cannot open the history repository {}: the ref format reftable is not supported",
            path)),
        "make another copy with 'git clone --mirror --ref-format=files'");
  }
  constexpr std::size_t kSha256Digits = 64;
  for (const char* const file : {"/refs/heads/main", "/packed-refs"}) {
    const std::string text = env.read_file(path + file).value_or("");
    std::string_view line = text;
    if (line.starts_with('#')) consume_until(line, '\n');
    if (line.find_first_not_of("0123456789abcdef") != kSha256Digits) continue;
    return with_hint(
        io_error(fmt::format(
            "cannot open the history repository {}: the object format SHA-256 is not supported",
            path)),
        "clone the original history, or import it into a repository made with 'git init --bare "
        "--object-format=sha1'");
  }
  return {};
}

}  // namespace

Result<Repository> Repository::open(const std::string& path, Index index) {
  Repository result;
  result.path_ = path;
  result.index_ = index;
  initialise_libgit2();
  for (const char* const part : {"/HEAD", "/objects", "/refs"}) {
    if (::access((path + part).c_str(), R_OK) == 0) continue;
    const int error = errno;
    const bool is_other_file =
        (error == ENOENT || error == ENOTDIR) && ::access(path.c_str(), F_OK) == 0;
    const char* const reason = is_other_file ? "not a bare Git repository" : std::strerror(error);
    if (error == ENOENT && std::string_view(part) == "/refs") {
      return with_hint(
          io_error(
              fmt::format("cannot open the history repository {}: the directory refs is missing",
                          path),
              error),
          "some archives omit empty directories; create " + path + "/refs");
    }
    return io_error(fmt::format("cannot open the history repository {}: {}", path, reason), error);
  }
  VXS_TRY(check_git_format(*result.env_, path));
  VXS_TRY(result.refresh());
  result.shallow_at_open_ = result.shallow_;
  const auto supported = check_readable_layout(path, result.layout_version_);
  if (!supported) return with_kind(Error::Kind::kIo, supported.error());
  return result;
}

Result<void> Repository::limit_to_complete_part() {
  RepositoryFiles files(*env_, path_, false);
  auto objects = VXS_TRY(ObjectStore::open_without_limits(path_));
  auto part = VXS_TRY(find_complete_part(files, objects));
  if (!part) return {};
  complete_part_ = std::make_shared<const CompletePart>(*std::move(part));
  return refresh();
}

Result<void> Repository::refresh() const {
  RepositoryFiles files(*env_, path_, false);
  // List the index first: if an expiry has deleted a part, `shallow` then has the new boundary.
  index_files_.clear();
  cached_part_prefix_.clear();
  if (const auto names =
          trusts_index() ? files.list(std::string(kIndexDirectory)) : std::vector<std::string>()) {
    for (const std::string& name : *names) {
      if (const EpochFile file = parse_epoch_file(name); file.epoch != 0)
        index_files_[file.id] = fmt::format("{}/{}/{}", path_, kIndexDirectory, name);
    }
  }
  auto shallow = complete_part_ ? complete_part_->links.shallow : VXS_TRY(files.read_shallow());
  if (odb_ && shallow == shallow_) return read_periods();
  VXS_TRY(release_memory());
  shallow_ = std::move(shallow);
  parts_->clear();
  joined_.reset();
  VXS_TRY(read_periods());
  const auto read = [this](const ObjectId& id, ObjectType type) {
    // ObjectType uses Git's type numbers.
    auto bytes = object(id, static_cast<git_object_t>(type));
    return bytes ? std::optional(*std::move(bytes)) : std::nullopt;
  };
  if (const auto head = main_head()) layout_version_ = read_layout_version(*head, read);
  early_ = EarlyHistory::find(refs("refs/").value_or(std::vector<GitRefName>()), layout_version_,
                              stored_commit_reader(*this));
  return {};
}

Result<void> Repository::release_memory() const {
  // Open only the object database: opening the repository would make libgit2 read its
  // configuration.
  git_odb* odb = nullptr;
  odb_.reset();  // Databases that are open at the same time share their packs.
  if (git_odb_open(&odb, (path_ + "/objects").c_str()) != 0) {
    auto error =
        io_error(fmt::format("cannot read the objects of {}: {}", path_, git_last_message()));
    if (git_odb_new(&odb) == 0) odb_.reset(odb);
    return error;
  }
  odb_.reset(odb);
  return {};
}

Result<std::string> Repository::commit(const ObjectId& id) const {
  return early_ ? early_->read_commit(stored_commit_reader(*this), id)
                : object(id, GIT_OBJECT_COMMIT);
}

ReadCommit Repository::commit_reader() const {
  return [this](const ObjectId& id) { return commit(id); };
}

Result<void> Repository::read_periods() const {
  std::vector<GitRefName> branches;
  // An error is reported when a branch is read.
  for (const std::string_view prefix : kBranchPrefixes) {
    std::ranges::move(refs(prefix).value_or(std::vector<GitRefName>()),
                      std::back_inserter(branches));
  }
  Periods periods = VXS_TRY(list_periods(branches, commit_reader()));
  if (periods != periods_) joined_.reset();
  periods_ = std::move(periods);
  return {};
}

Result<void> Repository::select_period(const std::string& name) {
  std::vector<std::string> names;
  for (const Period& period : periods_[kMainBranch]) names.push_back(period.name);
  if (names.empty()) names.emplace_back(kBranchNames[kMainBranch]);
  if (std::ranges::count(names, name) == 0) {
    return not_found(fmt::format("cannot find the branch '{}' in {}", name, path_),
                     fmt::format("use one of {}", fmt::join(names, ", ")));
  }
  selected_period_ = name;
  joined_.reset();
  return {};
}

Result<const JoinedPeriods*> Repository::joined_periods() const {
  if (!joined_) joined_ = VXS_TRY(load_joined_periods());
  if (const auto& period = joined_->separate;
      period && limit_handler_ && !std::exchange(has_reported_period_, true)) {
    report({Limit::Kind::kSearch,
            fmt::format("this archive also has a separate history, which ends at {}; to query it, "
                        "use '--branch {}'",
                        format_local_time(period->end_time * kSecondUs), period->name)});
  }
  return &*joined_;
}

Result<JoinedPeriods> Repository::load_joined_periods() const {
  const std::string name = joined_periods_name();
  const CheckedContents saved =
      verify_checksum(cache_ ? read_text(cache_->path(name)).value_or("") : "");
  if (auto joined = JoinedPeriods::parse(saved.contents, periods_); joined && saved.is_verified())
    return *std::move(joined);
  const std::uint64_t reads_before = reads_;
  JoinedPeriods joined =
      VXS_TRY(join_periods(periods_, selected_period_, shallow_, commit_reader()));
  if (cache_ && reads_ - reads_before >= kMinReadsForCache)
    cache_->save(name, with_checksum(joined.format()));
  return joined;
}

std::string Repository::joined_periods_name() const {
  std::string inputs = describe_view(*this, early_ != nullptr);
  for (const std::vector<Period>& branch : periods_) {
    for (const Period& period : branch) inputs += period.ref.name + period.ref.target.hex();
  }
  return "periods-" + ObjectHasher().digest(inputs).hex();
}

Result<ObjectId> Repository::period_before(const ObjectId& commit) const {
  const JoinedPeriods* const joined = VXS_TRY(joined_periods());
  const auto found = joined->parents.find(commit);
  return found == joined->parents.end() ? ObjectId{} : found->second;
}

std::string Repository::index_file(const ObjectId& newest) const {
  if (cache_ && cached_part_prefix_.empty()) list_cache();
  const auto file = index_files_.find(newest);
  // The daemon indexes the stored commits, whose parents may differ from those of commit().
  return file == index_files_.end() || (early_ && !cache_) ? std::string() : file->second;
}

void Repository::use_cache(const std::string& root) {
  auto cache = QueryCache::open(root, path_, selected_period_);
  if (!cache) return;
  cache_ = std::make_shared<const QueryCache>(*std::move(cache));
  if (!cache_->list().empty()) list_cache();
}

void Repository::list_cache() const {
  std::string view = describe_view(*this, early_ != nullptr);
  if (has_periods() && !joined_) {
    if (auto joined = load_joined_periods()) joined_ = *std::move(joined);
  }
  if (joined_) {
    for (const auto& [commit, parent] : joined_->parents) view += commit.hex() + parent.hex();
  }
  cached_part_prefix_ = fmt::format("part-{}-", ObjectHasher().digest(view).hex());
  const std::string periods = joined_periods_name();
  index_files_.clear();
  for (const std::string& name : cache_->list()) {
    std::string_view rest = name;
    const auto id =
        consume_prefix(rest, cached_part_prefix_) ? ObjectId::from_hex(rest) : std::nullopt;
    if (id && commit(*id)) {
      index_files_[*id] = cache_->path(name);
    } else if (name != periods) {
      cache_->remove(name);
    }
  }
}

void Repository::keep_index_file(const ObjectId& newest, std::string_view bytes) const {
  if (cached_part_prefix_.empty()) list_cache();
  const std::string name = cached_part_prefix_ + newest.hex();
  if (cache_->save(name, bytes)) index_files_[newest] = cache_->path(name);
}

void Repository::drop_index_file(const ObjectId& newest) const {
  if (index_files_.erase(newest) != 0) cache_->remove(cached_part_prefix_ + newest.hex());
}

Result<ObjectId> Repository::ref(const std::string& name) const {
  if (complete_part_) {
    const auto found = complete_part_->links.refs.find(name);
    if (found != complete_part_->links.refs.end()) return found->second;
    return not_found(fmt::format("cannot find {} in {}", name, path_));
  }
  int is_valid_name = 0;  // `name` may be user input such as "../".
  git_reference_name_is_valid(&is_valid_name, name.c_str());
  const auto id =
      is_valid_name != 0 ? RepositoryFiles(*env_, path_, false).read_ref(name) : ObjectId{};
  if (!id)
    return io_error(fmt::format("cannot read {} in {}: {}", name, path_, id.error().message),
                    id.error().code);
  if (id->is_null()) return not_found(fmt::format("cannot find {} in {}", name, path_));
  return *id;
}

Result<ObjectId> Repository::main_head() const {
  std::string name = branch_ref(kMainBranch);
  if (has_periods()) {
    name = selected_period_.empty() ? periods_[kMainBranch].front().ref.name
                                    : VXS_TRY(joined_periods())->main_ref;
  }
  auto head = ref(name);
  if (!head && head.error().kind == Error::Kind::kNotFound) {
    return not_found(fmt::format("the history in {} has no commits yet", path_));
  }
  return head;
}

Result<ObjectId> Repository::failed_head() const {
  if (has_periods())
    return joined_periods().map([](const JoinedPeriods* joined) { return joined->failed_head; });
  for (const std::string_view prefix : kBranchPrefixes) {
    auto head = ref(std::string(prefix).append(kBranchNames[kFailedBranch]));
    if (head || head.error().kind != Error::Kind::kNotFound) return head;
  }
  return early_ ? early_->failed_head() : ObjectId{};
}

Result<std::vector<GitRefName>> Repository::refs(std::string_view prefix) const {
  if (complete_part_) {
    std::vector<GitRefName> kept;
    for (const auto& [name, target] : complete_part_->links.refs) {
      if (name.starts_with(prefix)) kept.push_back({name, target});
    }
    return kept;
  }
  const auto names = RepositoryFiles(*env_, path_, false).ref_names(std::string(prefix));
  if (!names) {
    return io_error(fmt::format("cannot list the refs of {}: {}", path_, names.error().message),
                    names.error().code);
  }
  std::vector<GitRefName> found;
  for (std::string name : *names) {
    name.insert(0, prefix);
    if (const auto target = ref(name)) found.push_back({std::move(name), *target});
  }
  return found;
}

Result<ObjectId> Repository::expand(const std::string& hex) const {
  git_oid prefix;
  git_oid full;
  if (git_oid_fromstrn(&prefix, hex.data(), hex.size()) != 0) {
    return invalid(fmt::format("invalid commit ID '{}': expected hexadecimal digits", hex));
  }
  const int error = git_odb_exists_prefix(&full, odb_.get(), &prefix, hex.size());
  if (error == GIT_EAMBIGUOUS) {
    return invalid(fmt::format("ambiguous commit ID '{}': specify more digits", hex));
  }
  if (error != 0) {
    return not_found(fmt::format("cannot find commit {}{}", hex,
                                 shallow_.empty() ? "" : ": it may have been removed"));
  }
  return from_git(full);
}

Result<std::string> Repository::object(const ObjectId& id, git_object_t type) const {
  git_odb_object* raw = nullptr;
  const git_oid oid = to_git(id);
  if (git_odb_read(&raw, odb_.get(), &oid) != 0) {
    std::string cause = git_last_message();
    const auto shallow = RepositoryFiles(*env_, path_, false).read_shallow();
    if (shallow && *shallow != shallow_at_open_) {
      cause = "older history was removed during this command; run it again";
    }
    return io_error(
        fmt::format("cannot read {} {} in {}: {}", type_name(type), id.hex(), path_, cause));
  }
  const GitOdbObject object(raw);
  if (git_odb_object_type(raw) != type) {
    return io_error(fmt::format("{} in {} is a {}, not a {}", id.hex(), path_,
                                type_name(git_odb_object_type(raw)), type_name(type)));
  }
  std::string bytes(static_cast<const char*>(git_odb_object_data(raw)), git_odb_object_size(raw));
  if (!has_valid_id(id, type, bytes)) {
    return io_error(fmt::format("cannot read {} {} in {}: object hash mismatch", type_name(type),
                                id.hex(), path_));
  }
  count_read(type, bytes);
  return bytes;
}

bool Repository::has_valid_id(const ObjectId& id, git_object_t type, std::string_view bytes) const {
  // libgit2 also detects the known collisions of SHA-1, which is too slow for the trees.
  if (git_oid hash; verifies_all_ && type != GIT_OBJECT_TREE)
    return git_odb_hash(&hash, bytes.data(), bytes.size(), type) == 0 && from_git(hash) == id;
  // Only objects with forged IDs can form a cycle, which would make a walk endless.
  const bool is_verified =
      type == GIT_OBJECT_COMMIT ||
      (type == GIT_OBJECT_TREE && (verifies_all_ || is_saved_ || !trusts_index()));
  return !is_verified || ObjectHasher().hash(static_cast<ObjectType>(type), bytes) == id;
}

void Repository::count_read(git_object_t type, std::string_view bytes) const {
  ++reads_;
  if (!progress_handler_) return;
  if (const auto commit = type == GIT_OBJECT_COMMIT ? store::parse_commit(bytes) : std::nullopt)
    last_read_time_ = commit->committer_time;
  if (reads_ % kReadsPerProgress != 0) return;
  const std::string time = format_local_time(last_read_time_ * kSecondUs);
  progress_handler_(fmt::format("reading the history at {}; {} objects so far",
                                time.substr(0, time.rfind(':')), reads_));
}

Result<HistorySource> history_source(const Repository& repository) {
  const std::string head = VXS_TRY(repository.commit(VXS_TRY(repository.main_head())));
  return parse_history_source(boot_id_trailer(head));
}

}  // namespace vxs::store::reader
