# The two users are isolated, and tracing, the Git jobs and cloning work
# after: enable
# shellcheck shell=bash
history=/var/lib/vxenstored/history.git
as() { setpriv --reuid "$1" --regid "$1" --clear-groups "${@:2}"; }
denied() { matches "$(not as "$@" 2>&1)" 'Permission denied'; } # USER COMMAND...

run systemd-tmpfiles --create vxenstored.conf
for user in vxenstored vxenstored-history; do
  check "$user cannot connect" denied $user env XENSTORED_PATH=/run/xenstored/socket xenstore-read /
  for directory in /run/xenstored /run/vxenstored /var/lib/vxenstored; do
    check "$user cannot write to $directory" denied $user touch $directory/file
  done
done
check "the history's user cannot read the journal" denied vxenstored-history ls /run/vxenstored/journal/
check "the daemon's user cannot read the history" denied vxenstored ls $history/

trace=/var/log/xen/xenstored-trace.log
is_traced() { store write "/tool/$1" 1 && grep -q "/tool/$1" $trace; }
run store control logfile $trace
check 'the daemon writes a trace' within 20 is_traced first
run logrotate --force /etc/logrotate.d/vxenstored
check 'and reopens it after rotation' within 30 is_traced rotated

run choom --pid "$(supervisor_pid)" --adjust -900
run prlimit --pid "$(supervisor_pid)" --nofile=200000
check "the daemon gets the supervisor's OOM score" within 90 grep -qx -- -900 "/proc/$(daemon_pid)/oom_score_adj"
check 'and its limits' within 90 grep -q 'open files *200000' "/proc/$(daemon_pid)/limits"

check 'vxs git reads the history' within 30 vxs git show main:tool/rotated
run env GIT_DEFAULT_REF_FORMAT=files git clone --quiet --mirror -u 'vxs git upload-pack' file://$history /root/clone.git
check 'the clone is complete' equal "$(git --git-dir=/root/clone.git show main:tool/rotated)" 1

mkdir -p /etc/vxenstored /etc/systemd/system/vxenstored-archive.service.d
printf '[Service]\nReadWritePaths=/srv\n' >/etc/systemd/system/vxenstored-archive.service.d/test.conf
echo ARCHIVE=/srv/archive.git >/etc/vxenstored/archive.conf
GIT_DEFAULT_REF_FORMAT=files git init --quiet --bare --object-format=sha1 --initial-branch=main \
  /srv/archive.git
chown -R vxenstored-history: /srv/archive.git
systemctl daemon-reload
run systemctl start vxenstored-archive
check 'the archive is complete' equal "$(vxs --repository /srv/archive.git git show main:tool/rotated)" 1
check "Git ran only as the history's user" equal "$(find $history /srv/archive.git ! -user vxenstored-history)" ''
check 'vxs status finds no problems' vxs status
