#include "daemon/files/domids.hh"

#include <fmt/format.h>

#include <optional>

#include "daemon/logging/spdlog.hh"
#include "daemon/process/domid_record.hh"
#include "daemon/xen/domain_list.hh"
#include "store/base/error_text.hh"

namespace vxs::daemon {

Result<void> choose_domids(config::Config& config, const config::GivenDomids& given,
                           DomidChoice choice) {
  const auto list = DomainList::open();  // open_xen() reports the error
  DomId store = given.store.value_or(0);
  if (list && !given.store) store = list->local_domid().value_or(0);
  std::optional<DomId> control = given.control;
  if (list && !control) control = list->find_control_domain();
  if (!control && (!list || store == 0)) control = 0;

  process::HostDomids domids{.store = store, .control = control.value_or(0)};
  if (choice != DomidChoice::kFirst) {
    const auto previous = process::recorded_domids(config.socket_path).value_or(domids);
    domids = {.store = given.store.value_or(previous.store),
              .control = given.control.value_or(previous.control)};
    if (domids.store != store || domids.control != control) {
      spdlog::warn(
          "keeping --master-domid {} and --priv-domid {} until the host reboots, although Xen "
          "reports {} and {}",
          domids.store, domids.control, store, control ? std::to_string(*control) : "none");
    }
  } else if (!control) {
    return rejected(
        fmt::format("cannot identify the control domain: the daemon runs in domain {}, and Xen "
                    "reports no domain with the control capability",
                    store),
        fmt::format("use --master-domid {} --priv-domid DOMID, where DOMID is the domain that may "
                    "access every node",
                    store));
  }
  config.store_domid = domids.store;
  config.control_domid = domids.control;
  if (domids != process::HostDomids())
    spdlog::info("running in dom{}; the control domain is dom{}", domids.store, domids.control);
  if (choice == DomidChoice::kTrial) return {};
  if (const auto recorded = process::record_domids(config.socket_path, domids); !recorded)
    spdlog::warn("{}", recorded.error().text());
  return {};
}

}  // namespace vxs::daemon
