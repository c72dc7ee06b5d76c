// Runs the queries of vxs on a forged history. They may fail, but must not crash, throw, hang or
// exhaust the memory.
//
// The input describes the history as text, so that its object IDs are always valid. Each section
// starts with a form feed and one of these lines:
//
//   file PATH                    The rest of the section is the contents of the file.
//   delete PREFIX                Deletes the files whose paths start with PREFIX.
//   commit REF TIME [PARENT...]  The rest is the message. REF is main, failed, shallow or none.
//                                Each PARENT is the number of an earlier commit, from 0.
#include <fcntl.h>

#include <algorithm>
#include <array>
#include <map>
#include <random>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/history/git/commit_object.hh"
#include "store/history/git/pack_builder.hh"
#include "store/history/git/tree_object.hh"
#include "tests/fuzz/check.hh"
#include "tools/vxs/cli/command_line.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/context.hh"
#include "tools/vxs/report_file/report_file.hh"

namespace {

using vxs::consume_until;
using vxs::fuzz::check;
using namespace vxs::store;
using namespace vxs::tools;

class ForgedHistory {
 public:
  void add_section(std::string_view text) {
    std::string_view line = consume_until(text, '\n');
    const std::string_view kind = consume_until(line, ' ');
    if (kind == "file") {
      files_[line.substr(0, kMaxPathBytes)] = add_object(ObjectType::kBlob, text);
    } else if (kind == "delete") {
      std::erase_if(files_, [&](const auto& file) { return file.first.starts_with(line); });
    } else if (kind == "commit") {
      add_commit(line, text);
    }
  }

  ReportHistory finish() {
    const PackStream::Finished pack = pack_.finish(hasher_).value().pack;
    history_.pack.append(pack.bytes).append(pack.checksum.raw());
    return history_;
  }

 private:
  using Files = std::map<std::string_view, ObjectId>;

  static constexpr std::size_t kMaxPathBytes = 256;  ///< Limits the recursion of add_tree().

  ObjectId add_object(ObjectType type, std::string_view data) {
    const ObjectId id = hasher_.hash(type, data);
    pack_.add(id, type, data);
    return id;
  }

  /// Adds the tree of `directory`, and advances `file` from its first file to beyond its last.
  ObjectId add_tree(std::string_view directory, Files::iterator& file) {
    std::string tree;
    while (file != files_.end() && file->first.starts_with(directory)) {
      const auto [path, blob] = *file;
      const std::size_t slash = path.find('/', directory.size());
      const std::string_view name = path.substr(0, slash).substr(directory.size());
      if (slash == std::string_view::npos) {
        append_entry(tree, EntryMode::kFile, name, blob);
        ++file;
      } else {
        append_entry(tree, EntryMode::kDirectory, name, add_tree(path.substr(0, slash + 1), file));
      }
    }
    return add_object(ObjectType::kTree, tree);
  }

  void add_commit(std::string_view line, std::string_view message) {
    const std::string_view ref = consume_until(line, ' ');
    const auto time = vxs::parse_integer<std::int64_t>(consume_until(line, ' ')).value_or(0);
    std::vector<ObjectId> parents;
    while (const auto number = vxs::parse_integer<std::size_t>(consume_until(line, ' '))) {
      if (!commits_.empty()) parents.push_back(commits_[std::min(*number, commits_.size() - 1)]);
    }
    auto first_file = ref == "failed" ? files_.end() : files_.begin();  // That branch has no files.
    std::string text;
    append_commit(text, {.tree = add_tree("", first_file),
                         .parents = parents,
                         .author = "xl <dom0@host>",
                         .author_time = time,
                         .committer = "vxenstored <vxenstored@host>",
                         .committer_time = time,
                         .message = message});
    const ObjectId id = commits_.emplace_back(add_object(ObjectType::kCommit, text));
    if (ref == "main") history_.main = id;
    if (ref == "failed") history_.failed = id;
    if (ref == "shallow") history_.shallow = id;
  }

  ObjectHasher hasher_;
  PackBuilder pack_;
  Files files_;
  std::vector<ObjectId> commits_;
  ReportHistory history_;
};

/// Runs a command like the program does, but discards its output.
void run_query(const std::string& repository, Command (*describe)(),
               std::vector<const char*> arguments) {
  const std::string name = describe().name;
  arguments.insert(arguments.begin(), {"vxs", "-R", repository.c_str(), name.c_str()});
  int exit_code = 0;
  auto invocation = parse_command_line(
      {{"Queries", {describe}}}, static_cast<int>(arguments.size()), arguments.data(), exit_code);
  check(invocation.has_value(), "the command line must be valid");
  const vxs::Descriptor null(::open("/dev/null", O_WRONLY | O_CLOEXEC));
  Output out(ColourMode::kNever, null.get());
  const Needs needs = invocation->command.needs();
  Source source(invocation->common, needs);
  Limits limits(invocation->common, out, needs.claim);
  Context context{invocation->common, out, source, limits};
  (void)run_command(invocation->command, context);
}

void run_queries(const std::string& path) {
  run_query(path, why_command, {"dom1"});
  run_query(path, why_command, {"--json", "dom1"});
  run_query(path, vms_command, {"--since", "1"});
  run_query(path, log_command, {"--graph", "/"});
  run_query(path, log_command, {"--json", "-p", "web"});
  run_query(path, log_command, {"--failed"});
  run_query(path, log_command, {"--races"});
  run_query(path, show_command, {"12"});
  run_query(path, show_command, {"16"});
  run_query(path, diff_command, {"9..HEAD"});
  run_query(path, blame_command, {"/"});
  run_query(path, watches_command, {"--all", "/"});
  run_query(path, watches_command, {"--at", "12"});
  run_query(path, top_command, {"--since", "1"});
  run_query(path, top_command, {"conflicts"});
  run_query(path, top_command, {"time"});
  run_query(path, ls_command, {"/"});
  run_query(path, fsck_command, {});
  run_query(path, report_command, {"-o", (path + "/report").c_str(), "dom1"});
}

/// Replaces the number after a random label by a small or an extreme one.
void forge_number(std::string& text, std::minstd_rand& random) {
  constexpr std::string_view kDigits = "0123456789";
  constexpr std::array kLabels{"Seq:", "Time:", "commit", ": ", "=", "..", " ", "\n"};
  constexpr std::array kExtremes{"0",
                                 "9999",
                                 "65535",
                                 "4294967295",
                                 "1099511627776",
                                 "9223372036854775807",
                                 "18446744073709551615"};
  const char* const label = kLabels[random() % kLabels.size()];
  const std::size_t start = text.find_first_of(kDigits, text.find(label, random() % text.size()));
  if (start == std::string::npos) return;
  text.replace(
      start, text.find_first_not_of(kDigits, start) - start,
      random() % 2 == 0 ? kExtremes[random() % kExtremes.size()] : std::to_string(random() % 32));
}

}  // namespace

// Weak, because only libFuzzer defines it.
extern "C" [[gnu::weak]] std::size_t LLVMFuzzerMutate(char* data, std::size_t size,
                                                      std::size_t max_size);

/// An input takes long to run, so most mutations forge several numbers and keep the syntax valid.
extern "C" std::size_t LLVMFuzzerCustomMutator(char* data, std::size_t size, std::size_t max_size,
                                               unsigned seed) {
  std::minstd_rand random(seed);
  if (size == 0 || random() % 3 == 0) return LLVMFuzzerMutate(data, size, max_size);
  std::string text(data, size);
  for (auto count = 1 + random() % 8; count > 0; --count) forge_number(text, random);
  return text.copy(data, max_size);
}

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  ForgedHistory history;
  for (std::string_view input(reinterpret_cast<const char*>(data), size); !input.empty();)
    history.add_section(consume_until(input, '\f'));
  const auto report = unpack_report(history.finish());
  check(report || report.error().kind == vxs::Error::Kind::kDamaged, "only damage may fail");
  if (report) run_queries((*report)->path());
  return 0;
}
