#include "replication/copies/worker/epoch_view.hh"

#include <fmt/format.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <cerrno>
#include <csignal>
#include <filesystem>

#include "store/base/memory_file.hh"
#include "store/base/random.hh"
#include "store/base/subprocess.hh"
#include "store/base/text.hh"

namespace vxs::replication::copy_worker {

namespace {

/// Git reuses the writer's deltas and searches for no others.
constexpr std::string_view kViewConfig = R"([core]
repositoryFormatVersion = 0
bare = true
packedGitWindowSize = 1m
packedGitLimit = 32m
deltaBaseCacheLimit = 16m
compression = 1
[pack]
threads = 1
window = 0
depth = 64
writeReverseIndex = false
[uploadpack]
allowAnySHA1InWant = true
)";
constexpr std::chrono::minutes kGitTimeout{10};

}  // namespace

EpochView::EpochView(store::RepositoryFiles& files, const std::string& scratch)
    : files_(files), view_(files.env(), fmt::format("{}/{:016x}", scratch, random_bits()), false) {}

EpochView::~EpochView() {
  std::error_code ignored;
  std::filesystem::remove_all(path(), ignored);
}

Result<void> EpochView::create(const store::Epoch& epoch,
                               const std::set<store::ObjectId>& shallow) {
  for (const char* name :
       {"", "/objects", "/objects/pack", "/refs", "/vxenstored", "/vxenstored/tmp"}) {
    if (::mkdir((path() + name).c_str(), 0700) != 0)
      return os_error("cannot create", path() + name, errno);
  }
  VXS_TRY(view_.replace_file("HEAD", store::RepositoryFiles::kHeadContents));
  VXS_TRY(view_.replace_file("config", kViewConfig));
  VXS_TRY(view_.write_shallow(shallow));
  const std::string obsolete = VXS_TRY(files_.read_state("obsolete"));
  const auto packs = VXS_TRY(files_.pack_names());
  for (const std::string& name : packs) {
    if (epoch.owns(store::parse_epoch_file(name).epoch) &&
        (name.ends_with(".pack") || name.ends_with(".idx")) &&
        obsolete.find(name.substr(0, name.rfind('.'))) == std::string::npos)
      VXS_TRY(link("objects/pack/" + name, "objects/pack/" + name));
  }
  const auto loose = VXS_TRY(files_.list("objects"));
  for (const std::string& name : loose) {
    if (epoch.is_adopted && name.size() == 2) VXS_TRY(link("objects/" + name, "objects/" + name));
  }
  return {};
}

Result<void> EpochView::link(const std::string& file, const std::string& name) {
  if (::symlink((files_.path() + '/' + file).c_str(), (path() + '/' + name).c_str()) == 0)
    return {};
  return os_error("cannot create a link in", path(), errno);
}

Result<void> EpochView::run_git(std::vector<std::string> arguments, std::string_view input,
                                int output) {
  const Descriptor request = VXS_TRY(make_memory_file("git-input", input));
  const Descriptor errors(::memfd_create("git-errors", MFD_CLOEXEC));
  if (!errors || ::lseek(request.get(), 0, SEEK_SET) != 0)
    return os_error("cannot create a memory file", errno);
  arguments.insert(arguments.begin(), "git");
  const Subprocess::Options options{
      .arguments = std::move(arguments),
      .environment = {{"GIT_DIR", path()},
                      {"GIT_CONFIG_NOSYSTEM", "1"},
                      {"GIT_ATTR_NOSYSTEM", "1"},
                      {"GIT_PROTOCOL", "version=2"},
                      {"GIT_ALLOC_LIMIT", output < 0 ? "64m" : "0"}},
      .descriptors = {{STDIN_FILENO, request.get()},
                      {STDOUT_FILENO, output < 0 ? errors.get() : output},
                      {STDERR_FILENO, errors.get()}},
      .parent_death_signal = SIGKILL};
  Subprocess git = VXS_TRY(Subprocess::start(options));
  const auto status = git.wait_for(kGitTimeout);
  if (!status) return io_error("timed out waiting for Git", ETIMEDOUT);
  if (*status == 0) return {};
  return damaged(fmt::format("Git failed with status {}: {}", shell_status(*status),
                             trim(read_memory_file(errors.get()).substr(0, 500))));
}

}  // namespace vxs::replication::copy_worker
