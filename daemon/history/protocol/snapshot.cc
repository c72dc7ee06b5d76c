#include "daemon/history/protocol/snapshot.hh"

#include <fcntl.h>
#include <sys/mman.h>

#include <array>
#include <cerrno>
#include <memory>

#include "store/base/env.hh"
#include "store/journal/checkpoint/checkpoint.hh"

namespace vxs::daemon::history {
namespace {

constexpr const char* kFileName = "snapshot";

Result<std::unique_ptr<EnvFile>> reopen(const Descriptor& file) {
  Descriptor copy(::fcntl(file.get(), F_DUPFD_CLOEXEC, 0));
  if (!copy) return os_error("cannot open", kFileName, errno);
  return make_posix_file(std::move(copy), kFileName);
}

}  // namespace

Result<Descriptor> create_snapshot_file(const Snapshot& snapshot) {
  Descriptor file(::memfd_create(kFileName, MFD_CLOEXEC));
  if (!file) return os_error("cannot create", kFileName, errno);
  VXS_TRY(write_snapshot(file, snapshot));
  return file;
}

Result<void> write_snapshot(const Descriptor& file, const Snapshot& snapshot) {
  const auto output = VXS_TRY(reopen(file));
  VXS_TRY(output->truncate(0));
  return store::write_checkpoint(*output,
                                 {.seq = snapshot.seq, .time_us = snapshot.time_us, .boot_id = {}},
                                 snapshot.tree, snapshot.system);
}

Result<Snapshot> read_snapshot(const Descriptor& file, store::TreeStats& stats,
                               store::PermTable& perms) {
  const auto input = VXS_TRY(reopen(file));
  const store::PermRef no_access = perms.intern(std::array{protocol::PermEntry{}});
  Snapshot snapshot{.tree = {stats, no_access, no_access, no_access}};
  const auto meta =
      VXS_TRY(store::load_checkpoint(*input, kFileName, perms, snapshot.tree, snapshot.system));
  snapshot.seq = meta.seq;
  snapshot.time_us = meta.time_us;
  return snapshot;
}

}  // namespace vxs::daemon::history
