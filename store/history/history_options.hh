// The options and the reports of a HistoryWriter (history_writer.hh).
#pragma once

#include <atomic>
#include <cstdint>
#include <string>
#include <vector>

#include "store/env.hh"
#include "store/record.hh"

namespace vxs::store {

/// How many numbers are left out above those of the history when the numbers that were given out
/// since are unknown.
inline constexpr Seq kSeqJump = Seq{1} << 32U;

struct HistoryOptions {
  std::string repository;  ///< path of the bare repository, created 0700 when missing
  std::string host;        ///< host name in author addresses
  std::string boot_id;     ///< Boot: trailer
  std::string version;     ///< for the repository's description and README
  /// Of the daemon. The repository names it until sign_off(), for readers that ask it to publish.
  std::string socket{};
  bool sync = true;  ///< fsync packs before they become visible
  /// Commits per second of one guest, by the records' times, that stay single; beyond that (and for
  /// everybody whenever history lags, note_lag()) up to 64 records are folded into one commit that
  /// lists them. A second's worth may come at once. 0: nothing is folded.
  std::uint32_t fold_rate = 200;
  /// Whose commits have no rate: the control domain's and the store domain's (G1).
  std::vector<DomId> without_fold_rate{0};
  /// What a guest's commits may add to the packs: so many bytes at once (0: any number), and so
  /// many a day, by the records' times. Beyond that its values are `<omitted>`, and what it makes
  /// and removes is summed up in one commit a minute, or as seldom as its share pays for. Those of
  /// without_fold_rate have no such limit.
  std::uint64_t guest_at_once = 64U << 20U;
  std::uint64_t guest_a_day = 100U << 20U;
  /// What the repository may take of the disk. When it has so much, the oldest single commits go,
  /// and what they did remains in one commit a minute. 0: it grows for ever.
  std::uint64_t size = 0;
  /// Directories kept in memory; cold ones are dropped and read back from the packs. A quarter more
  /// for as long as one record takes. Smaller than what is written in turn, every commit reads.
  std::size_t cache_bytes = 64U << 20U;
  /// A pack larger than this is made in a file below vxenstored/tmp, not in memory.
  std::size_t pack_bytes = 16U << 20U;
  /// Becomes true when the daemon waits for the writer to end. The writer then still publishes, but
  /// leaves the work that keeps the repository small to the next one. nullptr: never true.
  const std::atomic<bool>* stopping = nullptr;
  /// Redaction rules (redaction.hh): path globs, or protocol::kCredentialsRule.
  std::vector<std::string> redact{};
};

struct HistoryError {
  enum class Kind : std::uint8_t { kIo, kDamaged, kMismatch } kind = Kind::kIo;
  int code = 0;
  std::string message;
};

struct HistoryStats {
  std::uint64_t commits = 0, conflicts = 0, objects = 0, bytes = 0;
  std::uint64_t folded = 0;           ///< records that share their commit with others
  std::uint64_t packs = 0;            ///< that readers need
  std::uint64_t cache_bytes = 0;      ///< of HistoryOptions::cache_bytes in use
  std::vector<DomId> beyond_share{};  ///< guests whose values are left out now
  // While values are removed from the history that is there:
  std::uint64_t redacted_bytes = 0;   ///< of the new one, so far
  std::uint64_t to_redact_bytes = 0;  ///< of the old one; 0: nothing is to be removed
  std::string redact_error{};         ///< why it does not go on before the next start; "": it does
};

/// The newest Seq the repository knows of, noted ones included (HistoryWriter::durable_seq() of the
/// writer to come); 0 if there is no repository or no commit. Reads only, and no objects where the
/// last writer came to its end. Errors: kIo, kDamaged.
[[nodiscard]] tl::expected<Seq, HistoryError> newest_history_seq(Env& env,
                                                                 const std::string& repository);

}  // namespace vxs::store
