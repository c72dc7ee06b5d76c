// Domain operations that xl and the xenstore-* tools do not offer.
//
// usage: domain set-handle DOMID UUID   change the handle, as xenopsd does after a migration
//        domain is-introduced DOMID     exit with 0 if the Xenstore daemon serves the domain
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

int main(int argc, char** argv) {
  if (argc == 4 && strcmp(argv[1], "set-handle") == 0) return set_handle(atoi(argv[2]), argv[3]);
  if (argc == 3 && strcmp(argv[1], "is-introduced") == 0) return is_introduced(atoi(argv[2]));
  fputs("usage: domain set-handle DOMID UUID | domain is-introduced DOMID\n", stderr);
  return 2;
}
