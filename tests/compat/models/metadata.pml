/*
 * Two brokers and a metadata store that an operator restores from a snapshot, or replaces with an empty one.
 *
 * 1. A broker acts only on metadata that it has stored, and whose history contains the position on every disk.
 * 2. A leader epoch is never used twice.
 * 5. Nothing is deleted without a current read of the metadata.
 *
 * Each commit has a unique id, which stands for its position, and a history is the set of its commits.
 */
#include "without.pml"

#define STORING_FIRST      1 /* a broker stores an image before it acts on it */
#define POSITION_CHECK     2 /* a position outside the store's history puts the cluster on hold */
#define TERM_IDS           3 /* positions are compared by identity, and not only by their counters */
#define NEWEST_COPY        4 /* recovery loads the newest copy */
#define NEW_TIMELINE       5 /* recovery skips all leader epochs of the old timeline */
#define CONFIRMATION       6 /* a round of retention reads the store first */
#define ALL_BROKERS_REPORT 7 /* an assumption: after a restore, every broker starts before the cluster serves */

#define BROKERS 2
#define COMMITS_MAX 3
#define EPOCHS_PER_TIMELINE (COMMITS_MAX + 1)
#define ALL ((1 << BROKERS) - 1)

typedef Metadata {
  byte history;  /* a bit for each commit; 0 in an empty store */
  byte counter;
  byte epoch;    /* the partition's leader epoch */
  byte election; /* the commit that issued this epoch */
  bit retains;   /* the retention limit was raised */
  bit timeline
}

Metadata store, snapshot;
Metadata copy[BROKERS];  /* on disk */
Metadata image[BROKERS]; /* in memory; its history is 0 until the process has read the store */
byte commits = 1;
bit isOnHold, isRestored, isRecovered;
byte unreported;         /* the brokers that have not compared their position since the restore */

/* Observers, which the protocol does not read. */
byte issuer[2 * EPOCHS_PER_TIMELINE];
byte actedOn;            /* the commits on which some broker has acted */
bit isRaiseAcknowledged;

#define CONTAINS(b) (copy[b].timeline < store.timeline || \
  (HAS(TERM_IDS) -> (copy[b].history & ~store.history) == 0 : copy[b].counter <= store.counter))
#define IS_SERVING (!isOnHold && store.history != 0 && (unreported == 0 || !HAS(ALL_BROKERS_REPORT)))
/* Commits may precede a broker's report. That is why equal counters prove nothing. */
#define MAY_COMMIT (!isOnHold && store.history != 0 && unreported != ALL && commits <= COMMITS_MAX)

inline assign(to, from) {
  to.history = from.history; to.counter = from.counter; to.epoch = from.epoch;
  to.election = from.election; to.retains = from.retains; to.timeline = from.timeline
}

inline forget(it) {
  it.history = 0; it.counter = 0; it.epoch = 0; it.election = 0; it.retains = 0; it.timeline = 0
}

inline commit() {
  store.history = store.history | (1 << commits); store.counter++; commits++
}

inline publish(b) {
  assign(image[b], store);
  if
  :: HAS(STORING_FIRST) -> assign(copy[b], store)
  :: else
  fi;
  assert((actedOn & ~image[b].history) == 0); /* 1 */
  actedOn = actedOn | image[b].history;
  isRaiseAcknowledged = isRaiseAcknowledged | image[b].retains
}

/* `ottla cluster recover`, with the copy of broker b. Changes that only a broker that was given up had stored are forfeited. */
inline recover(b, isOtherGivenUp) {
  assign(store, copy[b]);
  store.timeline = 1;
  store.election = commits;
  store.epoch = (HAS(NEW_TIMELINE) -> EPOCHS_PER_TIMELINE : store.epoch + 1);
  commit();
  if
  :: isOtherGivenUp -> actedOn = actedOn & store.history; isRaiseAcknowledged = isRaiseAcknowledged & store.retains
  :: else
  fi;
  isOnHold = 0; isRecovered = 1; unreported = 0
}

proctype broker(byte b) {
  do
  :: d_step { /* It compares its position with the store. */
       (unreported & (1 << b)) != 0 ->
       unreported = unreported & ~(1 << b);
       isOnHold = isOnHold || store.history == 0 || (HAS(POSITION_CHECK) && !CONTAINS(b))
     }
  :: d_step { /* It follows the store. It may not for a long time, as when it is cut off. */
       IS_SERVING && (unreported & (1 << b)) == 0 -> publish(b)
     }
  :: d_step { !HAS(STORING_FIRST) && image[b].history != 0 -> assign(copy[b], image[b]) }
  :: d_step { /* It leads in the epoch of its image. */
       image[b].history != 0 ->
       assert(issuer[image[b].epoch] == 0 || issuer[image[b].epoch] == image[b].election + 1); /* 2 */
       issuer[image[b].epoch] = image[b].election + 1
     }
  :: d_step { /* It applies retention. */
       image[b].history != 0 && (!HAS(CONFIRMATION) || (IS_SERVING && (unreported & (1 << b)) == 0)) ->
       if
       :: HAS(CONFIRMATION) -> publish(b)
       :: else
       fi;
       assert(image[b].retains || !isRaiseAcknowledged) /* 5 */
     }
  :: d_step { image[b].history != 0 -> forget(image[b]) } /* It restarts. */
  :: d_step { /* The operator recovers with its copy, which is the newest one. */
       isOnHold && !isRecovered && unreported == 0 && (copy[b].counter >= copy[1 - b].counter || !HAS(NEWEST_COPY)) ->
       recover(b, false)
     }
  :: d_step { isOnHold && !isRecovered -> recover(b, true) } /* The operator gives up the other broker. */
  od
}

init {
  atomic {
    readWithout();
    store.history = 1;
    assign(copy[0], store); assign(copy[1], store); assign(snapshot, store);
    run broker(0); run broker(1)
  }
  do
  :: d_step { MAY_COMMIT -> store.epoch++; store.election = commits; commit() }
  :: d_step { MAY_COMMIT && !store.retains -> store.retains = 1; commit() }
  :: d_step { !isRestored -> assign(snapshot, store) }
  :: d_step { !isRestored -> assign(store, snapshot); isRestored = 1; unreported = ALL }
  :: d_step { !isRestored -> forget(store); isRestored = 1; unreported = ALL }
  od
}
