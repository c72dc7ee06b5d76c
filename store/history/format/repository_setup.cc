#include "store/history/format/repository_setup.hh"

#include "store/history/format/epochs.hh"
#include "store/history/format/meta_file.hh"
#include "store/history/format/pin_names.hh"

namespace vxs::store {
namespace {

std::string readme(const std::string& host, const std::string& version) {
  return "Xenstore history of host " + host + ", written by vxenstored " + version +
         ".\n\n"
         "Every change is a commit on the branch main. A transaction that ran concurrently with\n"
         "other changes is a merge; failed transactions are on the branch failed. Both branches\n"
         "only fast-forward. The file shallow marks the point before which history has expired.\n\n"
         "A leaf node is a file that contains its value and one newline. A node with children is\n"
         "a directory with the files .value and .meta (creation order and permissions). Large\n"
         "directories are split into buckets (~12xx/1234). Values are untrusted guest data: do\n"
         "not print them unescaped on a terminal.\n\n"
         "    vxs git log --oneline --graph main\n"
         "    vxs git log --first-parent -p -- PATH\n"
         "    vxs git log --grep=^Conflicts-With: failed\n\n"
         "Use vxs(1) to query the history. The vxenstored documentation describes the format.\n"
         "Only vxenstored may write to this repository; make any other changes in a clone.\n";
}

}  // namespace

RepositorySetup history_repository_setup(const std::string& host, const std::string& version) {
  return {.config = "[vxenstored]\n\tlayout = " + std::string(kLayoutVersion) + '\n',
          .description = "Xenstore history of " + host + '\n',
          .readme = readme(host, version),
          .ref_prefixes = {"refs/heads/", epoch_ref_prefix(kMainBranch),
                           epoch_ref_prefix(kFailedBranch), std::string(kPinRefPrefix)}};
}

}  // namespace vxs::store
