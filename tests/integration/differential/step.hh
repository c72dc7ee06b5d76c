// Defines a step of a differential run: one client or hypervisor action applied to both daemons.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace vxs::differential {

// Clients 0 to 3 are sockets. In a run with guests, clients 4 to 7 are domains 1 to 4.
constexpr unsigned kSockets = 4;
constexpr unsigned kGuests = 4;
constexpr unsigned kClients = kSockets + kGuests;
constexpr int kSlots = 3;  // Maximum number of open transactions per client.

// Steps identify transactions by slot, because the daemons may assign different IDs. These are the
// special slot values.
constexpr int kNoTransaction = -1;
constexpr int kBogusTransaction = -2;  // Uses an ID that neither daemon has assigned.
constexpr unsigned kBurstLength = 6;
constexpr uint32_t kBogusId = 0x7FFFFFF0;

enum class Kind {
  kRequest,    // Send `type` and `payload` in the transaction in `slot`.
  kStart,      // Start a transaction in `slot`; `payload` is the region that it may access.
  kEnd,        // End the transaction in `slot`; `payload` is the TRANSACTION_END argument.
  kListAll,    // List the whole directory `payload` with DIRECTORY_PART.
  kBurst,      // Send `type` and `payload` kBurstLength times without waiting for replies.
  kReconnect,  // Close the connection and open a new one.
  // Hypervisor operations performed by a toolstack. `payload` lists the domids.
  kCreate,        // `type` selects the domain handle (UUID).
  kShutdown,      // `type` is the shutdown reason.
  kResumeDomain,  // Resume after a shutdown.
  kSoftReset,
  kDestroy,  // Destroy all listed domains simultaneously.
};

// Returns true for hypervisor operations.
bool is_machine_step(Kind kind);

struct Step {
  Kind kind = Kind::kRequest;
  unsigned client = 0;
  uint32_t type = 0;
  std::string payload;
  int slot = kNoTransaction;
};

bool is_guest(unsigned client);
// Returns the client's domid, or 0 for a socket.
uint32_t domid_of(unsigned client);
// Returns the client index of a guest.
unsigned client_index(uint32_t domid);
// Returns the step's arguments that are guest domids (1 to kGuests).
std::vector<uint32_t> domids_in(const Step& step);

// Formats a step as a transcript line, escaping unprintable bytes.
std::string describe(const Step& step);
// Returns the name of the step's message type, with a suffix for multi-request steps.
std::string name_of(const Step& step);
// Quotes and escapes `bytes`, abbreviating long runs of the same byte.
std::string quote(std::string_view bytes);

// Returns the payload up to the first NUL.
std::string_view first_argument(std::string_view payload);

// Resolves `path` relative to domain `domid`, as both daemons do (C1-C4). Returns nullopt if the
// path is malformed. Special paths (`@name`) are returned unchanged.
std::optional<std::string> absolute_path(std::string_view path, uint32_t domid = 0);
// Applies absolute_path() to the step's first argument.
std::optional<std::string> path_of(const Step& step);

}  // namespace vxs::differential
