// The options of `vxenstored-replicate serve`, which leads an HA store or stands by.
#pragma once

#include "daemon/config/pool_settings.hh"

namespace vxs::replication {

using ServeOptions = config::HaStoreSettings;

}  // namespace vxs::replication
