# Prometheus alert rules. Add this file to rule_files in prometheus.yml.
#
# Each rule in the first group selects one of the problems that `vxs status` reports. Thresholds and
# time windows belong in tools/vxs/health and replication/health, not here. `for: 1m` only delays
# the notification for a condition that may clear between two scrapes.
groups:
  - name: vxenstored
    rules:
      - alert: XenstoreDown
        expr: vxenstored_problem{problem="daemon-down"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: vxenstored is not responding on {{ $labels.instance }}
          description: >-
            Running VMs continue, but none can be started, changed or stopped. See `journalctl -t
            xenstored`. `vxs status` shows whether the daemon is absent or unresponsive, or whether
            a stock daemon is serving instead.

      - alert: XenstoreDaemonCrashed
        expr: vxenstored_problem{problem="daemon-crashed"} == 1
        labels: {severity: critical}
        annotations:
          summary: vxenstored on {{ $labels.instance }} crashed within the last hour
          description: >-
            The supervisor restarts the daemon and clients stay connected. `vxs status` shows the
            count, time and signal. See `journalctl -t xenstored`.

      - alert: XenstoreStoreLost
        expr: vxenstored_problem{problem="store-lost"} == 1
        labels: {severity: critical}
        annotations:
          summary: vxenstored on {{ $labels.instance }} started without its previous store
          description: >-
            Running guests have lost their watches or all their nodes. `vxs status` shows how to
            recover.

      - alert: XenstoreClientsDisconnected
        expr: vxenstored_problem{problem="clients-disconnected"} == 1
        labels: {severity: critical}
        annotations:
          summary: vxenstored on {{ $labels.instance }} stopped and disconnected its clients
          description: >-
            Most clients do not reconnect, so VMs may fail to start or stop. `vxs status` shows how
            to restart them.

      - alert: XenstoreHostRingUnserved
        expr: vxenstored_problem{problem="host-ring-unserved"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: dom0's kernel on {{ $labels.instance }} cannot use Xenstore
          description: >-
            Its ring is not served, so its backends cannot connect devices. `vxs status` shows the
            cause and the remedy.

      - alert: XenstoreGuestsDisabled
        expr: vxenstored_problem{problem="guests-disabled"} == 1
        labels: {severity: critical}
        annotations:
          summary: A guest on {{ $labels.instance }} crashed vxenstored twice and was disabled
          description: >-
            The guest may be hostile. It cannot use Xenstore until it is restarted or its ring is
            enabled. `vxs status` names the guest and the command.

      - alert: XenstoreEventsMissed
        expr: vxenstored_problem{problem="events-missed"} == 1
        labels: {severity: critical}
        annotations:
          summary: Watch events were lost on {{ $labels.instance }} within the last hour
          description: >-
            A dom0 client stopped reading, or a driver domain exceeded its memory quota. Devices may
            have failed to connect. `vxs status` names the watcher.

      - alert: XenstoreWritesRejected
        expr: vxenstored_problem{problem="journal-failing"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Xenstore on {{ $labels.instance }} rejects all writes
          description: >-
            The journal cannot be written. `vxs status` names its directory; free space there.

      - alert: XenstoreHistoryNotWritten
        expr: vxenstored_problem{problem="history-not-written"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The Xenstore history on {{ $labels.instance }} is not being written
          description: >-
            Xenstore is unaffected, but the history will have a gap. `vxs status` shows the cause.

      - alert: XenstoreConfigInvalid
        expr: vxenstored_problem{problem="config-invalid"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The configuration of vxenstored on {{ $labels.instance }} is invalid
          description: A host that boots with it records no history. `vxs status` shows the error.

      - alert: XenstoreStateDirUnresponsive
        expr: vxenstored_problem{problem="state-dir-unresponsive"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Xenstore's state directory on {{ $labels.instance }} does not respond
          description: The history can be neither read nor written. Check the disk or the mount.

      - alert: XenstoreReplicationNoQuorum
        expr: vxenstored_problem{problem="replication-no-quorum"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Xenstore on {{ $labels.instance }} cannot reach an etcd quorum
          description: >-
            Disk locks, replication and the HA store are unavailable. Start etcd's members, or
            restore the pool if too many are lost for good. `vxs status` shows the details.

      - alert: XenstoreHaNoLeader
        expr: vxenstored_problem{problem="ha-no-leader"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The HA store has no leader, as seen from {{ $labels.instance }}
          description: >-
            Its requests fail on this host; running VMs are unaffected. `vxs status` shows the last
            leader and term. Check etcd, and `journalctl -u vxenstored-ha` on each member.

      - alert: XenstoreHaMemberDown
        expr: vxenstored_problem{problem="ha-member-down"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The HA store is unavailable on {{ $labels.instance }}
          description: >-
            The replicator or the daemon has stopped or hangs. See `journalctl -u vxenstored-ha`.

      - alert: XenstoreDiskTwoWriters
        expr: vxenstored_problem{problem="disk-two-writers"} == 1
        labels: {severity: critical}
        annotations:
          summary: >-
            Two hosts can write to one disk, as seen from {{ $labels.instance }}
          description: >-
            Stop all but one of the VMs immediately. `vxs status` shows the details and the remedy.

      - alert: XenstoreDuplicateVm
        expr: vxenstored_problem{problem="duplicate-vm"} == 1
        labels: {severity: critical}
        annotations:
          summary: >-
            A VM is running on two hosts, as seen from {{ $labels.instance }}
          description: >-
            Stop all but one of the domains. `vxs status` shows the details and the remedy.

      - alert: XenstoreDiskUnlocked
        expr: vxenstored_problem{problem="disk-unlocked"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            A VM writes to a disk without its lock, as seen from {{ $labels.instance }}
          description: >-
            Another host may write to the same disk. `vxs status` shows the details and the remedy.

      - alert: XenstoreLocksBlocked
        expr: vxenstored_problem{problem="locks-blocked"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            No new disk locks are granted, as seen from {{ $labels.instance }}
          description: >-
            VMs that need a lock cannot start until every member has reported its locks.
            `vxs status` shows the details and the remedy.

      - alert: XenstoreEtcdAlarm
        expr: vxenstored_problem{problem="etcd-alarm"} == 1
        labels: {severity: critical}
        annotations:
          summary: >-
            etcd is full or corrupt, as seen from {{ $labels.instance }}
          description: >-
            etcd rejects writes, so VMs that need a lock cannot start. `vxs status` shows the
            details and the remedy.

      - alert: XenstoreVmFailed
        expr: vxenstored_problem{problem="vm-failed"} == 1
        labels: {severity: warning}
        annotations:
          summary: VM {{ $labels.name }} on {{ $labels.instance }} has failed ({{ $labels.kind }})
          description: >-
            It crashed, or failed to start. On that host, `vxs why '{{ $labels.name }}'` shows the
            cause. If the VM has been started again, or has an unusual name, use the command that
            `vxs status` prints.

      - alert: XenstoreChangeNotApplied
        expr: vxenstored_problem{problem="change-not-applied"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: vxenstored on {{ $labels.instance }} does not run what is installed
          description: >-
            A changed setting or an upgrade is not in force, or another daemon will start at boot.
            `vxs status` shows which, and the remedy.

      - alert: XenstoreGuestRingsUnserved
        expr: vxenstored_problem{problem="guest-rings-unserved"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Running guests on {{ $labels.instance }} cannot use Xenstore
          description: >-
            Their rings could not be attached after a daemon restart. `vxs status` lists the guests
            and the cause.

      - alert: XenstoreRingSlotsLow
        expr: vxenstored_problem{problem="ring-slots-low"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Xenstore on {{ $labels.instance }} has few or no connection slots for new domains
          description: >-
            Without a free slot, no domain can be started. `vxs status` shows the usage. Shut down
            or migrate domains, or close idle clients.

      - alert: XenstoreZombieDomains
        expr: vxenstored_problem{problem="zombie-domains"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Xen on {{ $labels.instance }} still lists domains that were released
          description: >-
            A process, a backend or another guest probably maps their memory. `vxs status` lists
            the domains.

      - alert: XenstoreEventFlood
        expr: vxenstored_problem{problem="event-flood"} == 1
        labels: {severity: warning}
        annotations:
          summary: >-
            A guest on {{ $labels.instance }} caused a flood of watch events within the last hour
          description: >-
            Only the events that this guest caused were coalesced. `vxs status` names the guest, and
            `vxs top` shows what it writes.

      - alert: XenstoreJournalDiskLow
        expr: vxenstored_problem{problem="journal-disk-low"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Low disk space for the Xenstore journal on {{ $labels.instance }}
          description: >-
            The journal may grow by more than the free space, and all writes would then fail. `vxs
            status` names its directory; free space there.

      - alert: XenstoreJournalNearlyFull
        expr: vxenstored_problem{problem="journal-nearly-full"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The Xenstore journal on {{ $labels.instance }} is nearly full
          description: Guests that write heavily are throttled. `vxs top` shows the top writers.

      - alert: XenstoreHistoryDiskLow
        expr: vxenstored_problem{problem="history-disk-low"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Low disk space for the Xenstore history on {{ $labels.instance }}
          description: Free some space or lower max-size, or the history will be suspended.

      - alert: XenstoreHistoryLagging
        expr: vxenstored_problem{problem="history-lagging"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The Xenstore history on {{ $labels.instance }} is lagging
          description: Check the load on the disk. `vxs top` shows the top writers.

      - alert: XenstoreHistoryGap
        expr: vxenstored_problem{problem="history-gap"} == 1
        labels: {severity: warning}
        annotations:
          summary: Changes are missing from the Xenstore history on {{ $labels.instance }}
          description: New changes are recorded. `vxs status` shows the range and the cause.

      - alert: XenstoreHistoryDamaged
        expr: vxenstored_problem{problem="history-damaged"} == 1
        labels: {severity: warning}
        annotations:
          summary: The Xenstore history on {{ $labels.instance }} was damaged
          description: >-
            New changes are still recorded. Check the disk, then delete the directory that `vxs
            status` names.

      - alert: XenstoreStatusIncomplete
        expr: vxenstored_problem{problem="status-incomplete"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The status of vxenstored on {{ $labels.instance }} is incomplete
          description: Problems may go undetected. Check the versions of vxs and the daemon.

      - alert: XenstoreUnsupervised
        expr: vxenstored_problem{problem="unsupervised"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: vxenstored on {{ $labels.instance }} has no supervisor
          description: >-
            All clients are disconnected when the daemon exits. `vxs status` shows the remedy.

      - alert: XenstorePoisonRequest
        expr: vxenstored_problem{problem="poison-requests"} == 1
        labels: {severity: warning}
        annotations:
          summary: A request repeatedly crashed vxenstored on {{ $labels.instance }}
          description: >-
            The request is saved in a file that `vxs status` names. Report it, then remove the file.

      - alert: XenstoreReplicationLagging
        expr: vxenstored_problem{problem="replication-lagging"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Xenstore replication on {{ $labels.instance }} has stopped or is lagging
          description: If the host fails, its latest changes are lost. `vxs status` shows the cause.

      - alert: XenstorePoolCheckFailed
        expr: vxenstored_problem{problem="pool-check-failed"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            A check of the pool cannot run, as seen from {{ $labels.instance }}
          description: >-
            Other problems may go undetected. `vxs status` shows the details and the remedy.

      - alert: XenstorePoolHostDown
        expr: vxenstored_problem{problem="pool-host-down"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            A member of the pool sends no heartbeats, as seen from {{ $labels.instance }}
          description: >-
            Its VMs may still be running, and its disks stay locked. `vxs status` shows the details
            and the remedy.

      - alert: XenstorePoolMisconfigured
        expr: vxenstored_problem{problem="pool-misconfigured"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            A host has a wrong name, address or clock, as seen from {{ $labels.instance }}
          description: >-
            Its disk locks or its status may be affected. `vxs status` shows the details and the
            remedy.

      - alert: XenstoreLockMismatch
        expr: vxenstored_problem{problem="lock-mismatch"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            A disk lock does not match the running VMs, as seen from {{ $labels.instance }}
          description: >-
            The disk cannot be used on other hosts. `vxs status` shows the details and the remedy.

      - alert: XenstoreMigrationUnfinished
        expr: vxenstored_problem{problem="migration-unfinished"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            A migration has left a domain behind, as seen from {{ $labels.instance }}
          description: >-
            That domain still has the VM's disks. `vxs status` shows the details and the remedy.

      - alert: XenstoreCertificateExpiring
        expr: vxenstored_problem{problem="certificate-expiring"} == 1
        labels: {severity: warning}
        annotations:
          summary: >-
            A certificate has expired or expires within 30 days, as seen from {{ $labels.instance }}
          description: >-
            Renew it, or hosts will lose their connection to etcd. `vxs status` shows the details
            and the remedy.

      - alert: XenstoreCopyStale
        expr: vxenstored_problem{problem="copy-stale"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A copy of a history is old or missing, as seen from {{ $labels.instance }}
          description: >-
            If the host fails, its last changes may be unavailable. `vxs status` shows the details
            and the remedy.

      - alert: XenstoreHaDegraded
        expr: vxenstored_problem{problem="ha-degraded"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            The HA store lacks a leader or a working standby, as seen from {{ $labels.instance }}
          description: >-
            It is unavailable, or may not survive the failure of a host. `vxs status` shows the
            details and the remedy.

      - alert: XenstoreEtcdDegraded
        expr: vxenstored_problem{problem="etcd-degraded"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            etcd has a failed member or too few members, as seen from {{ $labels.instance }}
          description: >-
            One more failure may prevent VMs from starting on all hosts. `vxs status` shows the
            details and the remedy.

      - alert: XenstoreEtcdNearlyFull
        expr: vxenstored_problem{problem="etcd-nearly-full"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The etcd cluster of {{ $labels.instance }} is close to its quota
          description: >-
            At the quota, disk locks, replication and the HA store stop on all hosts. Compact and
            defragment etcd. `vxs status` shows the size.

      - alert: XenstoreEtcdEndpointConflict
        expr: vxenstored_problem{problem="etcd-endpoint-conflict"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The etcd endpoints of {{ $labels.instance }} are not one cluster
          description: >-
            Hosts may disagree about the disk locks. `vxs status` names the endpoints.

      - alert: XenstoreEtcdPeersUnchecked
        expr: vxenstored_problem{problem="etcd-peers-unchecked"} == 1
        for: 1m
        labels: {severity: info}
        annotations:
          summary: Some links between etcd's members are not probed, as seen from {{ $labels.instance }}
          description: >-
            A closed peer port would not be reported. `vxs status` names the members.

      - alert: XenstoreLockSaved
        expr: vxenstored_problem{problem="lock-saved"} == 1
        for: 1m
        labels: {severity: info}
        annotations:
          summary: >-
            A saved VM holds a disk lock, as seen from {{ $labels.instance }}
          description: >-
            The VM cannot be started until it is restored or its lock is released. `vxs status`
            shows the details and the remedy.

      - alert: XenstoreHistoryDisabled
        expr: vxenstored_problem{problem="history-disabled"} == 1
        labels: {severity: info}
        annotations:
          summary: The Xenstore history on {{ $labels.instance }} is disabled
          description: Changes are not recorded, because the configuration disables the history.

      - alert: XenstoreHistoryExpiryDelayed
        expr: vxenstored_problem{problem="history-expiry-delayed"} == 1
        labels: {severity: info}
        annotations:
          summary: The Xenstore history on {{ $labels.instance }} may outlive max-age
          description: The clock has jumped, or an epoch is unusually long. See `vxs status`.

      - alert: XenstoreHistoryQuotaExceeded
        expr: vxenstored_problem{problem="history-quota-exceeded"} == 1
        labels: {severity: info}
        annotations:
          summary: A guest on {{ $labels.instance }} exceeded its history quota
          description: Its values are omitted from the history. `vxs status` names the guest.

      - alert: XenstoreQuotaExceeded
        expr: vxenstored_problem{problem="guest-quota-exceeded"} == 1
        labels: {severity: info}
        annotations:
          summary: >-
            {{ if $labels.name }}{{ $labels.name }} (dom{{ $labels.domid }}){{ else }}dom{{
            $labels.domid }}{{ end }} on {{ $labels.instance }} exceeded its '{{ $labels.quota }}'
            quota
          description: >-
            Xenstore rejected its requests, and its drivers may fail. `vxs quota {{ $labels.domid
            }}` shows its usage.

      - alert: XenstoreGuestsCutOff
        expr: vxenstored_problem{problem="guests-cut-off"} == 1
        labels: {severity: info}
        annotations:
          summary: A guest on {{ $labels.instance }} is cut off from Xenstore
          description: Its ring is disabled after a protocol error. `vxs status` names the guest.

  # Failures of the monitoring itself, during which the rules above cannot fire.
  - name: vxenstored-monitoring
    rules:
      - alert: XenstoreExporterDown
        expr: up{job="vxenstored"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The Xenstore metrics of {{ $labels.instance }} cannot be scraped
          description: See `systemctl status vxenstored-exporter`.
