/* Can a cluster forget leases, because its founders store their length only late in the grace period?
   `first_leases.sh` checks this model with spin.

   Three founders with a new list enter their first view at tick 0. A tick is a heartbeat interval. In each, any of them
   may stop or give up, and any link may be cut. A founder gives up for one that it has not heard for two ticks. Once two
   have passed the grace period in contact, leases exist. All then restart with a shorter member timeout, and the new
   cluster must have a founder that waits for those leases. Only the first founder has a disk.

   The others may also stand still for any time. Heartbeats wait for them, and then seem fresh. The first does not,
   because a founder that stands still before its write loses that under any rule.

   STORES_AT  The tick at which a founder stores the length of the leases.
   NOTICES    A founder gives up if it has stood still for two ticks. Otherwise it just stops looking at GRACE_ENDS. */
#define GRACE_ENDS 7
#define HAS(m, i) ((m) >> (i) & 1)
/* A link has the bit of the founder that is at neither end. */
#define HEARS(i, j) ((i) != (j) && HAS(runs, j) && !HAS(cut, 3 - (i) - (j)))
#define AGED(n) (n < 3 -> n + 1 : 3)

/* `members` are still in the view, and those of them that don't stand still are in `runs`. Those in `passed` have
   ended their trial. A founder's own entry in `silence` says how long ago it last ran. */
byte tick, members = 7, runs, cut, knows, passed, silence[9], queued[3];
bit has_leases;
byte i, j, stay;

inline step() {
  for (i : 0 .. 2) {
    for (j : 0 .. 2) {
      queued[i] = queued[i] | HEARS(i, j) << j;
      silence[3 * i + j] = (HAS(runs, i) && HAS(queued[i], j) -> 0 : AGED(silence[3 * i + j]));
      if
      :: HAS(runs & ~passed, i) && silence[3 * i + j] > 2 && (NOTICES || i != j && tick < GRACE_ENDS) ->
         members = members & ~(1 << i)
      :: else
      fi
    };
    if :: HAS(runs, i) -> silence[4 * i] = 0; queued[i] = 0 :: else fi
  };
  runs = runs & members;
  knows = knows | (tick >= STORES_AT -> runs : 0);
  passed = passed | (tick >= GRACE_ENDS -> runs : 0);
  for (i : 0 .. 2) {
    if
    :: HAS(runs & passed, i) && (HEARS(i, (i + 1) % 3) || HEARS(i, (i + 2) % 3)) -> has_leases = 1
    :: else
    fi
  };
  tick++
}

active proctype cluster() {
  do
  :: tick <= GRACE_ENDS + 1 -> atomic {
       select (stay : 0 .. 7); select (cut : 0 .. 7); select (runs : 0 .. 3);
       d_step { members = members & stay; runs = (2 * runs + 1) & members; step(); stay = 0; cut = 0; runs = 0; i = 0; j = 0 }
     }
  :: has_leases -> break
  od;
  /* The others forget that the list has worked, so the next cluster needs the first founder. */
  assert(knows & 1)
}
