// Domain operations that xl and the xenstore-* tools do not offer.
//
// usage: domain set-handle DOMID UUID   change the handle, as xenopsd does after a migration
//        domain is-introduced DOMID     exit with 0 if the Xenstore daemon serves the domain
//        domain channels DOMID          list the domain's Xenstore and console event channels
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xenctrl.h>
#include <xenstore.h>

static int set_handle(uint32_t domid, const char* uuid) {
  xen_domain_handle_t handle;
  const char* digits = uuid;
  for (size_t i = 0; i < sizeof handle; ++i, digits += 2) {
    if (*digits == '-') ++digits;
    if (strspn(digits, "0123456789abcdef") < 2 || sscanf(digits, "%2hhx", &handle[i]) != 1) {
      fprintf(stderr, "invalid UUID '%s': expected 32 lower-case hexadecimal digits\n", uuid);
      return 2;
    }
  }
  xc_interface* const xen = xc_interface_open(NULL, NULL, 0);
  if (xen == NULL || xc_domain_sethandle(xen, domid, handle) != 0) {
    perror("cannot set the domain's handle");
    return 1;
  }
  xc_interface_close(xen);
  return 0;
}

static int is_introduced(uint32_t domid) {
  struct xs_handle* const xs = xs_open(0);
  if (xs == NULL) {
    perror("cannot connect to Xenstore");
    return 2;
  }
  const bool introduced = xs_is_domain_introduced(xs, domid);
  xs_close(xs);
  return introduced ? 0 : 1;
}

// The toolstack allocates these two channels first. Xen's lsevtchn is packaged only for x86.
static int list_channels(uint32_t domid) {
  xc_interface* const xen = xc_interface_open(NULL, NULL, 0);
  for (evtchn_port_t port = 1; port <= 2; ++port) {
    xc_evtchn_status_t channel = {.dom = domid, .port = port};
    if (xen == NULL || xc_evtchn_status(xen, &channel) != 0) {
      perror("cannot query the event channel");
      return 1;
    }
    if (channel.status != EVTCHNSTAT_interdomain) {
      fprintf(stderr, "port %u is not connected (status %u)\n", port, channel.status);
      return 1;
    }
    printf("port %u is connected to port %u of dom%u\n", port, channel.u.interdomain.port,
           channel.u.interdomain.dom);
  }
  xc_interface_close(xen);
  return 0;
}

int main(int argc, char** argv) {
  if (argc == 4 && strcmp(argv[1], "set-handle") == 0) return set_handle(atoi(argv[2]), argv[3]);
  if (argc == 3 && strcmp(argv[1], "is-introduced") == 0) return is_introduced(atoi(argv[2]));
  if (argc == 3 && strcmp(argv[1], "channels") == 0) return list_channels(atoi(argv[2]));
  fputs("usage: domain set-handle DOMID UUID | is-introduced DOMID | channels DOMID\n", stderr);
  return 2;
}
