# Pacemaker starts and migrates a VM, and restarts it when its host loses power
# after: pacemaker
# shellcheck shell=bash
#: on host-a
check 'all machines join the cluster' \
  within 180 prints 'partition with quorum.*Online: \[ host-a host-b witness \]' crm_mon --one-shot
# Pacemaker would otherwise postpone actions on a machine with one busy CPU.
run crm_attribute --name load-threshold --update 10000%
# Only host-a uses the switch, so that a scenario finds all requests there.
cibadmin --modify --scope configuration --xml-pipe <<'END'
<configuration>
  <resources>
    <primitive id="switch" class="stonith" type="fence_scenario">
      <instance_attributes id="switch-settings">
        <nvpair id="switch-hosts" name="pcmk_host_list" value="host-a host-b witness"/>
      </instance_attributes>
    </primitive>
  </resources>
  <constraints>
    <rsc_location id="switch-not-on-host-b" rsc="switch" node="host-b" score="-INFINITY"/>
    <rsc_location id="switch-not-on-witness" rsc="switch" node="witness" score="-INFINITY"/>
  </constraints>
</configuration>
END
check 'the switch is ready' within 120 is_started switch host-a

# As in docs/how-to/restart-vms.md, but without failure-timeout, which would hide a failed action.
cibadmin --modify --scope configuration --xml-pipe <<'END'
<configuration>
  <resources>
    <primitive id="web1" class="ocf" provider="vxenstored" type="Xen">
      <instance_attributes id="web1-settings">
        <nvpair id="web1-xmfile" name="xmfile" value="/etc/xen/web1.cfg"/>
      </instance_attributes>
      <meta_attributes id="web1-meta">
        <nvpair id="web1-allow-migrate" name="allow-migrate" value="true"/>
      </meta_attributes>
      <operations>
        <op id="web1-start" name="start" interval="0" timeout="180s"/>
        <op id="web1-stop" name="stop" interval="0" timeout="120s"/>
        <op id="web1-monitor" name="monitor" interval="10s" timeout="30s"/>
        <op id="web1-migrate-to" name="migrate_to" interval="0" timeout="600s"/>
        <op id="web1-migrate-from" name="migrate_from" interval="0" timeout="120s"/>
      </operations>
    </primitive>
  </resources>
  <constraints>
    <rsc_location id="web1-on-host-a" rsc="web1" node="host-a" score="100"/>
    <rsc_location id="web1-not-on-witness" rsc="web1" node="witness" score="-INFINITY"
                  resource-discovery="never"/>
  </constraints>
</configuration>
END
check 'Pacemaker starts the VM' within 120 is_started web1 host-a
check 'the guest boots' within 90 is_booted web1
check 'this host holds the lock' locks_are 'host-a running'
check 'the guest writes to the shared disk' guest_writes first
check 'it leaves a note in its memory' guest_prints ok 'echo alive >/note && echo ok'

run crm_resource --resource web1 --move --node host-b
check 'Pacemaker moves the VM' within 180 is_started web1 host-b
check 'the lock has moved' within 30 locks_are 'host-b running'
check 'the domain has left this host' not domid web1

#: on host-b
check 'the migration was live' guest_prints alive 'cat /note'
check 'the guest reads what it wrote on the sender' guest_reads first
check 'it writes again' guest_writes second

#: on host-a
check 'no fence has been requested' not compgen -G '/run/cut-power-of-*'
date +%s >/run/power-lost
#: on host-b
#: switch-off

#: on host-a
check 'Pacemaker fences the host' within 120 test -e /run/cut-power-of-host-b
echo "Pacemaker's fence: $(($(date +%s) - $(</run/power-lost))) s after the power loss"
#: on host-b
#: switch-off
#: on host-a
rm /run/cut-power-of-host-b

check 'the agent fences it again' within 120 test -e /run/cut-power-of-host-b
echo "the agent's fence: $(($(date +%s) - $(</run/power-lost))) s after the power loss"
# Delay: an agent that did not wait for the result would release the lock in this time.
sleep 3
check 'the lock stays until that fence succeeds' locks_are 'host-b running'
#: on host-b
#: switch-off
#: on host-a
rm /run/cut-power-of-host-b

check 'the VM restarts here' within 120 is_booted web1
echo "the guest has booted: $(($(date +%s) - $(</run/power-lost))) s after the power loss"
check 'it reads what it wrote on the dead host' guest_reads second
check 'this host holds the lock' locks_are 'host-a running'
check 'the release is in the history' within 30 has_release host-a 'host=host-b vm=web1 disk=wwid-'
check 'it names the fence' prints 'fenced=fence-command' vxs log -p /tool/vxenstored/forced-release
check 'Pacemaker reports the VM as started' within 60 is_started web1 host-a
status=$(crm_mon --one-shot --failcounts --fence-history=3)
echo "$status"
check 'no action has failed' lacks "$status" 'Failed|fail-count'
check 'no further fence has been requested' not compgen -G '/run/cut-power-of-*'
