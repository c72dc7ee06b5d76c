# A restored VM reboots, and an abandoned image is refused
# after: start
# shellcheck shell=bash
#: on host-a
run xl save web1 /srv/web1.save
check 'saving keeps the lock' locks_are 'host-a saved'
run xl restore /srv/web1.save
old=$(domid web1)
run xl reboot web1
check 'the restored guest reboots' within 120 restarted "$old"
check 'and keeps its lock' locks_are 'host-a running'
run xl save web1 /srv/web1.save

#: on host-b
check 'a release warns about the image' \
  matches "$(vxs pool release host-a --disk wwid-35000000000000001 2>&1)" 'image .* is now invalid'
check 'the release is in the history' within 30 has_release host-b 'host=host-a vm=web1 '
run create_web1 -p
run xl destroy web1
check 'xl destroy releases the lock at once' locks_are ''

#: on host-a
check 'the image is refused' refused VXS_RESTORE_UNCHECKED xl restore /srv/web1.save
check 'the refusal leaves no lock' locks_are ''
