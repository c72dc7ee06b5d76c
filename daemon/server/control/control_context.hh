// The components that the built-in CONTROL commands use.
#pragma once

#include "daemon/server/common/clock.hh"
#include "daemon/server/common/observer.hh"
#include "daemon/server/common/request_counters.hh"
#include "daemon/server/connection/connection.hh"
#include "daemon/server/domains/domains.hh"
#include "daemon/server/domains/node_index.hh"
#include "daemon/server/lifecycle/lifecycle.hh"
#include "daemon/server/lifecycle/quota_setter.hh"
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
  IntroducedDomains& introduced;
  QuotaSetter& quotas;
  NodeIndex& node_index;
  const RequestCounters& counters;
  Clock& clock;
  Observer& observer;
};

}  // namespace vxs::daemon
