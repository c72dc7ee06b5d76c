// The components that the built-in CONTROL commands use.
#pragma once

#include "daemon/server/common/observer.hh"
#include "daemon/server/connection/connection.hh"
#include "daemon/server/domains/domains.hh"
#include "daemon/server/lifecycle/lifecycle.hh"
#include "daemon/server/quotas/accounts.hh"
#include "daemon/server/watches/watches.hh"
#include "transactions/head.hh"

namespace vxs::daemon {

struct ControlContext {
  const transactions::Head& head;
  const Domains& domains;
  const Connections& connections;
  const Watches& watches;
  Accounts& accounts;
  Lifecycle& lifecycle;
  Observer& observer;
};

}  // namespace vxs::daemon
