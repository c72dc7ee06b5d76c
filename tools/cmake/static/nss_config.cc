// Restricts a static binary to libc's built-in NSS services. If the host's nsswitch.conf lists
// another service, such as sss or systemd, libc would otherwise load a shared library that was
// built for the host's libc, and crash.
#include <nss.h>

#include <initializer_list>

namespace {

[[gnu::constructor]] void use_builtin_nss_services() {
  for (const char* const database : {"passwd", "group", "services", "protocols"}) {
    (void)::__nss_configure_lookup(database, "files");
  }
  (void)::__nss_configure_lookup("hosts", "files dns");
}

}  // namespace
