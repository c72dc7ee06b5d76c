#include "store/journal/recovery/load_state.hh"

#include "store/base/result.hh"
#include "store/journal/recovery/recovery.hh"

namespace vxs::store {

Result<void> load_state(Env& env, const std::string& directory, const std::string& boot_id,
                        PermTable& perms, Tree& tree, RecoveryReport& report) {
  JournalOptions options;
  options.directory = directory;
  options.boot_id = boot_id;
  options.restore_on_reboot = true;
  report = {};
  const ReplayHook no_hook;
  Recovery recovery(env, options, perms, tree, report, no_hook);
  VXS_TRY(recovery.run());
  if (recovery.damage()) return tl::unexpected(*recovery.damage());
  return {};
}

}  // namespace vxs::store
