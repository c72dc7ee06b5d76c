// Stubs for the Xen library calls that xen-init-dom0 and xenconsoled make at boot. Mapping a
// guest's console page always fails.
extern "C" {
#include <xenctrl.h>
#include <xenforeignmemory.h>
}

#include <cerrno>

namespace {

xc_cpupoolinfo_t default_pool;
char memory_handle;

int fail_not_implemented() {
  errno = ENOSYS;
  return -1;
}

}  // namespace

extern "C" {

xc_cpupoolinfo_t* xc_cpupool_getinfo(xc_interface*, uint32_t pool) {
  if (pool == 0) return &default_pool;
  errno = ENOENT;
  return nullptr;
}

void xc_cpupool_infofree(xc_interface*, xc_cpupoolinfo_t*) {}

int xc_domain_sethandle(xc_interface*, uint32_t, xen_domain_handle_t) {
  return fail_not_implemented();
}

int xc_flask_sid_to_context(xc_interface*, int, char*, uint32_t) { return fail_not_implemented(); }

xenforeignmemory_handle* xenforeignmemory_open(xentoollog_logger*, unsigned) {
  return reinterpret_cast<xenforeignmemory_handle*>(&memory_handle);
}

int xenforeignmemory_close(xenforeignmemory_handle*) { return 0; }

void* xenforeignmemory_map(xenforeignmemory_handle*, uint32_t, int, size_t, const xen_pfn_t*,
                           int*) {
  (void)fail_not_implemented();
  return nullptr;
}

int xenforeignmemory_unmap(xenforeignmemory_handle*, void*, size_t) {
  return fail_not_implemented();
}

}  // extern "C"
