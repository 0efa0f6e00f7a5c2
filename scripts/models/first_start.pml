/* Can a new list of fixed seeds act beside the cluster that one of its hosts has left? `first_start.sh` checks this
   model with spin.

   An old cluster has the voters 1, 2 and 3. Hosts 3, 4 and 5 get a new list, and are the bits 0, 1 and 2 of each mask.
   They start, crash, lose power or their disks, and abandon views at any time, and any link can be cut. Hosts 1 and 2
   are one process, which knows only host 3. If they forget their list, it is new and lacks host 3, so they count as off.

   Time is one assumption: a grace period ends only once all news has arrived that working links can carry.
   All founders install the first view in one step, and their grace periods end in one step.

   LIST     The hosts of the new list.
   ALL_ACK  The first lease of a new list needs an ack from every founder, instead of a majority.
   ROLLBACK The list is no new one: it was retired, and its hosts' disks say that it has worked.
   WORKER   A worker of the old cluster runs beside host 3, on its side of every cut.

   Each of these admits one case that the rules don't cover. Without them, the property holds.

   BEHIND_CUT     The new list's grace period ends while host 3 is cut from the old voters.
   RETURN_CUT     The new list has worked, and the old voters return while they are cut from host 3.
   RETURN_UNSEEN  The same without that cut, while host 3 is down, free or isolated.
   FOUNDER_CUT    The grace period ends while host 3 has given up, and is cut from both of its peers.
   FOUNDER_DEAD   It ends while host 3 is dead, and its peers have not been able to remove it.
   QUICK_REJOIN   A founder restarts and gets its seat back, before its peers see it free or the seat vacant.
   RETIRED_UNSEEN After a rollback, the grace period ends while no founder can hear, through host 3, of a working cluster.

   The other constants plant faults. With WORKED_BY_CLOCK, a list has worked once the grace period is over, even without
   a lease. With NEW_ONLY_WHILE_FREE, the stamp of the first view makes a founder ignore a caller that lacks its majority.
   With IGNORES_STAYING_OUT, a majority of a list that has worked goes on, although host 3 stays out.
   With IGNORES_WORKERS, only a voter of a cluster without a majority holds a founding up. */
#define OFF 0
#define WAITS 1 /* Free, with a list that has worked. */
#define IN_GRACE 2
#define ACTS 3
#define ISOLATED 4

#define ME (1 << _pid)
#define COUNT(m) (((m)&1) + ((m)>>1&1) + ((m)>>2&1))
#define MOST(m) (2 * COUNT(m) > COUNT(LIST))
#define NEXT(i) (1 << ((i) + 1) % 3)
#define LAST(i) (1 << ((i) + 2) % 3)
/* A link has the bit of the host that is at neither end. */
#define REACH(i) (1 << (i) | (cut & LAST(i) -> 0 : NEXT(i)) | (cut & NEXT(i) -> 0 : LAST(i)))
#define FREE (up & ~members)
#define CONTACT(i) MOST(peers[i] & REACH(i))
#define HAS_LEASE(i) (proven & 1 << (i) && CONTACT(i))
#define NEW_ACTS (HAS_LEASE(0) || HAS_LEASE(1) || HAS_LEASE(2))

/* What host 3 makes of a caller, and the old voters of a host that they list. */
#define IS_NEW (members & 1 -> fresh & 1 && !NEW_ONLY_WHILE_FREE : !(worked & 1))
#define MUST_WAIT (!IGNORES_CALLERS && (old == ACTS || old == IN_GRACE || old != OFF && IS_NEW && !IGNORES_BROKEN))
#define OLD_WORKS (old == ACTS || old == IN_GRACE)
#define HEARS_CALLER (up & ~over & 1 && !old_cut && (rival != MUST_WAIT || stays_out != (MUST_WAIT && OLD_WORKS)))
#define IS_HELD (rival || WORKER && IS_NEW && !IGNORES_WORKERS)
#define HEARS_LISTED ((old == WAITS || old == IN_GRACE) && !old_cut && !(silent & 1) && old_rival != (CONTACT(0) && !IGNORES_LISTED))
/* What its peers hear from host 3. A silent host leaves them with its last answer. */
#define TELLS (FREE & 1 && stays_out && !IGNORES_STAYING_OUT)
#define HEARS_THREE(i) (up & ~over & 1 << (i) && REACH(i) & ~silent & 1 && (told >> (i) & 1) != TELLS)
#define YIELDS (members & ~over & (told | IS_HELD))

/* A seat is lost if another process answers there, or if the two others have proof of death and remove its voter. */
#define CAN_REMOVE(i) (COUNT(peers[i] & REACH(i)) == 2 && ~up & ~silent & LIST && peers[i] & ~cut)
#define SEES_LOSS(i) (!NO_GIVING_UP && trial & ~over & 1 << (i) && (up & REACH(i) & ~peers[i] || CAN_REMOVE(i)))
#define QUIET (!HEARS_CALLER && !HEARS_LISTED && !HEARS_THREE(1) && !HEARS_THREE(2) && !YIELDS && \
  !SEES_LOSS(0) && !SEES_LOSS(1) && !SEES_LOSS(2))

/* The cases in which a grace period ends unsafely. */
#define IS_BEHIND_CUT (peers[_pid] & fresh & 1 && old_cut && old != OFF)
#define LACKS_THREE (peers[_pid] == 6 && trial & 6)
#define IS_FOUNDER_CUT (LACKS_THREE && up & 1 && REACH(0) == 1)
#define IS_FOUNDER_DEAD (LACKS_THREE && !(up & 1) && !CAN_REMOVE(1))
#define IS_RETIRED_UNSEEN (ROLLBACK && old != OFF && !(OLD_WORKS && !old_cut && up & 1 && peers[_pid] & REACH(0)))
#define MAY_RETURN (!(worked | disk | over | members & ~fresh) || (old_cut -> RETURN_CUT : CONTACT(0) || RETURN_UNSEEN))

byte old = ACTS, cut;
/* Host 3 `stays_out` if its rival has worked, and has `told` its peers so. */
bit old_cut, old_rival, rival, stays_out;
byte told;
/* `silent` hosts have lost power. `worked` and `disk` remember that the list has worked. */
byte up, silent, worked, disk = ROLLBACK * LIST;
/* `peers` are the processes that are in a host's cluster now, with itself. `trial` have founded it with a new list.
   For each member, that cluster is `fresh` if its list was new, `over` its grace period, and `proven` by a lease. */
byte members, peers[3], trial, fresh, over, proven;

inline leave() {
  if :: WORKED_BY_CLOCK && over & ME -> worked = worked | ME :: else fi;
  peers[0] = peers[0] & ~ME; peers[1] = peers[1] & ~ME; peers[2] = peers[2] & ~ME;
  peers[_pid] = 0; members = members & ~ME;
  trial = trial & ~ME; fresh = fresh & ~ME; over = over & ~ME; proven = proven & ~ME
}
inline enter(m) {
  peers[0] = (m & 1 -> m : peers[0]); peers[1] = (m & 2 -> m : peers[1]); peers[2] = (m & 4 -> m : peers[2]);
  members = members | m
}
inline stop() { leave(); up = up & ~ME; worked = worked & ~ME; rival = rival && _pid; stays_out = stays_out && _pid; told = told & ~ME }
#define WILLING (FREE & REACH(_pid) & ~told & ~IS_HELD)
#define FOUND(m) :: d_step { m & ME && (WILLING & m) == m && \
    (worked & ME || MAJORITY_FOUNDS -> MOST(m) : m == LIST && (COUNT(m) >= 3 || SHORT_FOUNDS)) -> \
  enter(m); \
  if :: worked & ME -> worked = worked | m :: else -> fresh = fresh | m; trial = trial | (m == LIST -> m : 0) fi; \
  printf("hosts %d found a cluster\n", m) }
#define OTHERS (7 & ~ME)
#define INHERIT(m) m = m | (m & OTHERS -> ME : 0)
#define SAY(what) printf(what, _pid + 3)

active [3] proctype host() {
  do
  :: d_step { LIST & ~up & ME -> up = up | ME; silent = silent & ~ME; worked = worked | disk & ME; SAY("%d starts\n") }
  :: d_step { up & ME -> stop(); SAY("%d crashes\n") }
  :: d_step { up & ME -> stop(); silent = silent | ME; SAY("%d loses power\n") }
  :: d_step { disk & ~up & ME -> disk = disk & ~ME; SAY("%d loses its disk\n") }
  :: d_step { cut = cut ^ ME; SAY("the link between the peers of %d is cut or healed\n") }
  :: d_step { _pid && HEARS_THREE(_pid) -> told = told ^ ME; SAY("%d hears whether 3 stays out\n") }
  FOUND(1) FOUND(3) FOUND(5) FOUND(6) FOUND(7)
  :: d_step { FREE & ~worked & ME && FREE & REACH(_pid) & worked -> worked = worked | ME; SAY("%d hears that the list has worked\n") }
  :: d_step { FREE & ME && peers[(_pid + 1) % 3] == OTHERS && !(cut & ME) && REACH(_pid) != ME &&
              (over & OTHERS || !(rival & ME) && (QUICK_REJOIN || !(trial & OTHERS))) ->
       enter(7); INHERIT(fresh); INHERIT(over); INHERIT(proven); SAY("%d joins\n") }
  /* A member may always give up. It must for a rival or a lost founder, because its grace period waits for QUIET. */
  :: d_step { members & ME -> leave(); SAY("%d gives up\n") }
  :: d_step { members & ~over & ME && QUIET && (BEHIND_CUT || !IS_BEHIND_CUT) &&
              (FOUNDER_CUT || !IS_FOUNDER_CUT) && (FOUNDER_DEAD || !IS_FOUNDER_DEAD) &&
              (RETIRED_UNSEEN || !IS_RETIRED_UNSEEN) ->
       over = over | peers[_pid]; SAY("the grace period of %d and its peers ends\n") }
  :: d_step { over & ME && CONTACT(_pid) && (!ALL_ACK || !(fresh & ~proven & ME) || (trial & peers[_pid] & REACH(_pid)) == LIST) ->
       proven = proven | peers[_pid]; worked = worked | ME; disk = disk | ME; SAY("%d has a lease\n") }
  od
}

active proctype old_voters() {
  do
  :: d_step { old_cut = !old_cut; printf("the link between 3 and the old voters is cut or healed\n") }
  :: d_step { HEARS_CALLER -> rival = MUST_WAIT; stays_out = rival && OLD_WORKS; printf("3 has a rival: %d\n", rival) }
  :: d_step { HEARS_LISTED -> old_rival = !old_rival; old = WAITS; printf("the old voters have a rival: %d\n", old_rival) }
  :: d_step { old == ACTS -> old = ISOLATED; printf("the old voters lose each other\n") }
  :: d_step { old == ISOLATED -> old = ACTS; printf("the old voters find each other\n") }
  :: d_step { old != OFF -> old = OFF; old_rival = 0; printf("the old voters stop\n") }
  :: d_step { old == OFF -> old = WAITS; printf("the old voters start, and remember their list\n") }
  :: d_step { old == WAITS && !old_rival -> old = IN_GRACE; printf("the old voters found a cluster\n") }
  :: d_step { old == IN_GRACE && QUIET && MAY_RETURN -> old = ACTS; printf("the old voters act\n") }
  :: d_step { NEW_ACTS && (old == ACTS || WITNESS) -> assert(false) }
  od
}
