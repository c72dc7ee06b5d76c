/* A model of the rule in docs/explanation/pool-restore.md, which also lists its assumptions.
 *
 * Machines 0 and 1 are hosts that run etcd, 2 is a witness, and 3 is a host without etcd. The pool
 * is restored once, at any time. Any machine may lose power between any two steps. No step depends
 * on silence, so the model covers every partition. Sets of machines are bit masks.
 *
 *   -DHA        checks the HA store instead of one VM's disk
 *   -DOWN_ETCD  the user runs etcd: machine 2 is a mere server, and hosts adopt a restored cluster
 *   -DFLAW=...  weakens the rule; see the list below
 *   -DGOAL=...  fails when a host works under this condition, to show that the rule permits it
 *
 * To print a counterexample:
 *
 *   spin -DFLAW=ONE_BY_ONE -run -bfs restore.pml && spin -DFLAW=ONE_BY_ONE -t restore.pml
 */
#define SILENCE 1          /* a quorum is enough, as in 0.4.0 behind a partition */
#define OLD_HEARTBEAT 2    /* a heartbeat from before the boot confirms */
#define ONE_BY_ONE 3       /* the missing machines are released, or reset, one at a time */
#define NO_WITNESS 4       /* a restored pool does not wait for its witness */
#define BLIND_CONFIRM 5    /* `confirm` ignores a reply from another cluster */
#define BLIND_REMOVE 6     /* `remove` works on a machine that is not confirmed */
#define EMPTY_LIST 7       /* only registered etcd machines are awaited, even if there are none */
#define NO_RECHECK 8       /* a reply from etcd is used although the host has changed clusters */
#define EARLY_RECOVERY 9   /* --accept-loss does not wait for the missing machines */
#define KEEPS_IMAGE 10     /* a released host reports its saved lock when it returns */
#define ADOPTS_JOINED 11   /* adoption confirms the joined cluster, as `confirm` did in 0.5.0 */
#define ADOPTS_OLDER 12    /* adoption takes a host back to the old cluster, as in 0.5.0 */
#ifndef FLAW
#define FLAW 0
#endif
#ifndef GOAL
#define GOAL false
#endif
#ifndef OWN_ETCD
#define OWN_ETCD 0
#endif

#define OLD 0
#define NEW 1
#define ALL 15
#define ETCD 7
#define HOSTS 11
#define POOL (OWN_ETCD -> HOSTS : ALL)
#define HAS(set) (((set) & me) != 0)
#define ADD(set) set = set | me
#define DROP(set) set = set & ~me
#define COUNT(set) (((set) & 1) + ((set) >> 1 & 1) + ((set) >> 2 & 1))

byte up = ALL, confirmed = POOL;
byte joined, moved;        /* their record names the new cluster; their etcd belongs to it */
byte old_voters = ETCD;
byte awaited;              /* by the new cluster */
byte declared;             /* the operator has found these off, but the release is still running */
byte hearing, replied;     /* have yet to act on a confirmation; on a successful commit */
byte holder[2], saved[2];  /* the disk's lock in each cluster */
byte writing, image;       /* the truth: runs the VM; has an image that matches the disk */
bool abandoned, new_has_served;

#define MINE HAS(joined)
#define PEERS (MINE -> joined : ~joined)
#define SERVERS (up & (MINE -> moved : old_voters & ~moved))
#define QUORUM (!(MINE && abandoned) && 2 * COUNT(SERVERS) > COUNT((MINE -> moved : old_voters)))
#define CONNECTED (HAS(up & POOL) && QUORUM)
#define WAITING (CONNECTED && !HAS(confirmed))
#define ADMITTED (CONNECTED && HAS(confirmed))
#define MAY_WORK (ADMITTED && HAS(HOSTS) && (!MINE || awaited == 0 || FLAW == EARLY_RECOVERY))
#define OBSOLETE (!MINE && moved != 0 && !abandoned)
#define OLD_QUORUM (2 * COUNT(up & old_voters & ~moved) > COUNT(old_voters))
#define ROLL (FLAW == EMPTY_LIST -> 0 : (MINE -> (OWN_ETCD -> moved : ETCD) : old_voters))

inline join() {
  ADD(joined); DROP(confirmed); DROP(hearing);
  replied = (FLAW == NO_RECHECK -> replied : replied & ~me)
}

active [4] proctype machine() {
  byte me = 1 << _pid;
end:
  do
  :: d_step { HAS(up) -> printf("%d loses power\n", _pid);
       DROP(up); DROP(confirmed); DROP(hearing); DROP(replied); DROP(writing) }
  :: d_step { !HAS(up) -> printf("%d boots\n", _pid); ADD(up) }

  /* Confirmation. To keep the model small, only one machine at a time is delayed. */
  :: d_step { WAITING && hearing == 0 && ((ROLL & ~SERVERS) == 0 || FLAW == SILENCE) ->
       printf("all etcd machines reply to %d\n", _pid); ADD(hearing) }
  :: d_step { WAITING && hearing == 0 && ((confirmed & PEERS) != 0 || FLAW == OLD_HEARTBEAT) ->
       printf("%d reads a confirmed machine's heartbeat\n", _pid); ADD(hearing) }
  /* The operator checks the machines that are silent, and the command checks the others. */
  :: d_step { WAITING && hearing == 0 && (!OBSOLETE || FLAW == BLIND_CONFIRM && (moved & up) != 0) ->
       printf("the operator confirms %d\n", _pid); ADD(hearing) }
  :: d_step { HAS(hearing) -> printf("%d is confirmed\n", _pid); DROP(hearing); ADD(confirmed) }

  /* The restore. Machine 1 need not start one, because it resembles machine 0. */
  :: d_step { HAS(up & ETCD) && _pid != 1 && moved == 0 -> printf("%d restores the pool\n", _pid);
       ADD(moved); awaited = (FLAW == NO_WITNESS -> HOSTS : POOL);
       if :: !OWN_ETCD -> join(); ADD(confirmed) :: else fi }
  :: d_step { HAS(up & POOL) && OBSOLETE && (moved & up) != 0 -> printf("%d joins\n", _pid); join() }
  /* The operator follows the guide on each host, and does not know that the old servers are back. */
  :: d_step { OWN_ETCD && HAS(up & POOL) && moved != 0 && !abandoned && OLD_QUORUM ->
       printf("%d is told to adopt the restored cluster, but reaches the old one\n", _pid);
       if
       :: FLAW == (MINE -> ADOPTS_OLDER : ADOPTS_JOINED) -> join(); DROP(joined); ADD(confirmed)
       :: else
       fi }
  :: d_step { HAS(up & ETCD & ~moved) && moved != 0 && !abandoned && (MINE || OWN_ETCD) ->
       printf("%d moves its etcd\n", _pid); ADD(moved) }
  :: d_step { HAS(awaited & moved & ~HOSTS) -> printf("the witness has joined\n"); DROP(awaited) }
  :: d_step { ADMITTED && HAS(HOSTS) && !HAS(replied & holder[MINE]) -> printf("%d reports\n", _pid);
       holder[MINE] = holder[MINE] & ~me | writing & me;
       if
       :: MINE && (HAS(awaited) || FLAW == KEEPS_IMAGE) ->
            saved[NEW] = saved[NEW] | (saved[OLD] | image) & me; DROP(awaited)
       :: else
       fi }
  :: d_step { ADMITTED && MINE && declared == 0 && ((awaited & up) == 0 || FLAW == ONE_BY_ONE) ->
       declared = awaited & ~up; printf("the operator finds the set %d off\n", declared) }
  :: d_step { ADMITTED && MINE && declared != 0 -> printf("%d releases that set\n", _pid);
       awaited = awaited & ~declared; declared = 0 }
  :: d_step { HAS(joined) && awaited != 0 && joined == me && moved == me && !HAS(writing) ->
       printf("%d erases its abandoned restore\n", _pid); abandoned = true }
  :: d_step { !MINE && (ADMITTED && abandoned || WAITING && FLAW == BLIND_REMOVE) ->
       printf("%d removes the restored machines\n", _pid); old_voters = old_voters & ~moved }

#ifdef HA
  /* Within one cluster, the leader key orders the writes, so any host may be the leader here. */
  :: d_step { MAY_WORK && replied == 0 -> printf("%d commits a write\n", _pid); ADD(replied);
       new_has_served = new_has_served || MINE; holder[OLD] = (MINE -> 0 : me) }
  :: d_step { MAY_WORK && MINE -> printf("%d serves a read\n", _pid); new_has_served = true }
  :: d_step { HAS(replied) -> printf("%d acknowledges the write\n", _pid); DROP(replied);
       assert(!(HAS(holder[OLD]) && new_has_served)); assert(!(GOAL)) }
#else
  :: d_step { MAY_WORK && (holder[MINE] | saved[MINE]) == 0 -> printf("%d takes the lock\n", _pid);
       ADD(holder[MINE]); ADD(replied) }
  :: d_step { MAY_WORK && holder[MINE] == 0 && HAS(saved[MINE]) -> printf("%d resumes\n", _pid);
       assert(HAS(image)); DROP(saved[MINE]); ADD(holder[MINE]); ADD(replied); image = 0 }
  :: d_step { HAS(replied) -> printf("%d writes to the disk\n", _pid);
       DROP(replied); ADD(writing); image = 0; assert(writing == me); assert(!(GOAL)) }
  :: d_step { HAS(writing) -> printf("%d stops the VM\n", _pid); DROP(writing) }
  :: d_step { HAS(writing & holder[MINE]) -> printf("%d saves the VM\n", _pid);
       DROP(writing); DROP(holder[MINE]); ADD(saved[MINE]); image = me }
  /* The hosts carry the list of releases into the new cluster. */
  :: d_step { MAY_WORK && ((holder[MINE] | saved[MINE]) & ~up) != 0 ->
       printf("%d releases a dead host\n", _pid); image = image & up;
       holder[MINE] = holder[MINE] & up; saved[MINE] = saved[MINE] & up; saved[NEW] = saved[NEW] & up }
#endif
  od
}
