/*
 * One tiered partition with two replicas, under unclean elections, lost records, late uploads, a lost manifest and a restore.
 *
 * 3. The manifest only grows at its end, and always wins.
 * 4. A leader that may lack committed records serves nobody until it has taken over the manifest.
 * 6. Brokers never repair the bucket.
 * And: a leader that was elected cleanly has all committed records.
 *
 * Each record has a unique id. A log of up to two records is one byte, with a nibble for each record.
 */
#include "without.pml"

#define SOLE_CANDIDATE      1 /* a sole candidate that has lost records is no candidate */
#define RECOVERING          2 /* after an unclean election, the leader waits for its takeover */
#define MANIFEST_WINS       3 /* a log that lacks the manifest's last record restarts at the manifest's end */
#define CONDITIONAL_WRITE   4 /* an upload changes the manifest only if its version is the expected one */
#define EMPTY_MANIFEST      5 /* a takeover writes the manifest even if it is empty */
#define STOP_AT_LOST_OBJECT 6 /* a missing manifest is not taken for an empty one */
#define RESTART_RECOVERS    7 /* a replica that has not caught up since its start is recovering, even after a clean election */
#define TAKEOVER            8 /* a leader reads and writes the manifest before it ends its recovery or uploads */

#define NONE 2
#define RECORDS_MAX 3
#define ELECTIONS_MAX 3

#define LENGTH(log) (log == 0 -> 0 : (log < 16 -> 1 : 2))
#define IS_PREFIX(part, whole) (part == 0 || part == whole || part == (whole & 15))

byte logs[2];
byte isr = 3;
byte leader = 0;
byte mayLack; /* the replicas whose logs are not known to be complete */
bit isRecovering, hasTakenOver, hasManifest, wasRestored;
byte records, elections;

byte manifest, version;
bit isManifestLost;
byte takenVersion;            /* the version that the leader has written last */
byte pending, pendingVersion; /* an upload in flight, possibly of a deposed leader; 0 if there is none */
bit isPendingOwn;

/* Observers, which the protocol does not read. */
byte committed, uploaded;

#define IS_SERVING (leader != NONE && !isRecovering)

inline depose() {
  leader = NONE; hasTakenOver = 0; isPendingOwn = 0; takenVersion = 0
}

inline writeManifest(content) {
  assert(IS_PREFIX(uploaded, content)); /* 3, 6 */
  manifest = content; uploaded = content; isManifestLost = 0; version++
}

proctype replica(byte b) {
  do
  :: d_step { /* The leader commits a record. */
       leader == b && IS_SERVING && records < RECORDS_MAX && LENGTH(logs[b]) < 2 ->
       records++;
       committed = logs[b] | (records << (4 * LENGTH(logs[b])));
       logs[b] = committed;
       logs[1 - b] = (isr == 3 -> committed : logs[1 - b])
     }
  :: d_step { leader == 1 - b && isr == 3 -> isr = 1 << leader }                   /* It leaves the ISR. */
  :: d_step { leader == 1 - b && IS_SERVING -> logs[b] = logs[leader]; isr = 3; mayLack = 0 } /* It catches up. */
  :: d_step { leader == b -> depose() }
  :: d_step { /* It crashes, and recovery finds that the last record is lost. */
       leader != b && logs[b] != 0 ->
       logs[b] = (LENGTH(logs[b]) == 2 -> logs[b] & 15 : 0);
       isr = (isr == 3 || HAS(SOLE_CANDIDATE) -> isr & ~(1 << b) : isr)
     }
  :: d_step { /* A clean election. */
       leader == NONE && (isr & (1 << b)) != 0 && elections < ELECTIONS_MAX ->
       assert(IS_PREFIX(committed, logs[b]));
       leader = b; elections++; isRecovering = (mayLack & (1 << b)) != 0
     }
  :: d_step { /* An unclean election. */
       leader == NONE && (isr & (1 << b)) == 0 && elections < ELECTIONS_MAX ->
       leader = b; elections++; isr = 1 << b; committed = logs[b]; isRecovering = HAS(RECOVERING);
       mayLack = mayLack | (isRecovering << b)
     }
  :: d_step { /* The takeover. If the manifest changes between its read and its write, the leader repeats it. */
       leader == b && !hasTakenOver && !(isManifestLost && hasManifest && HAS(STOP_AT_LOST_OBJECT)) ->
       if
       :: HAS(TAKEOVER) && IS_PREFIX(manifest, logs[b]) && (manifest != 0 || HAS(EMPTY_MANIFEST)) -> writeManifest(manifest)
       :: HAS(TAKEOVER) && !IS_PREFIX(manifest, logs[b]) && HAS(MANIFEST_WINS) ->
          logs[b] = manifest; committed = manifest; isr = 1 << b; writeManifest(manifest)
       :: HAS(TAKEOVER) && !IS_PREFIX(manifest, logs[b]) && !HAS(MANIFEST_WINS) -> writeManifest(logs[b])
       :: else
       fi;
       takenVersion = version; hasTakenOver = 1; hasManifest = 1; isRecovering = 0; mayLack = mayLack & ~(1 << b)
     }
  :: d_step { /* It begins an upload. */
       leader == b && hasTakenOver && pending == 0 && takenVersion == version && LENGTH(logs[b]) > LENGTH(manifest) ->
       pending = logs[b]; pendingVersion = takenVersion; isPendingOwn = 1
     }
  od
}

init {
  atomic { readWithout(); run replica(0); run replica(1) }
  do
  :: d_step { /* The upload arrives. */
       pending != 0 ->
       if
       :: pendingVersion == version || !HAS(CONDITIONAL_WRITE) ->
          writeManifest(pending);
          takenVersion = (isPendingOwn -> version : takenVersion)
       :: else
       fi;
       pending = 0; pendingVersion = 0; isPendingOwn = 0
     }
  :: d_step { hasManifest && !isManifestLost && version < 4 -> isManifestLost = 1; manifest = 0; version++ }
  :: d_step { /* The disks and the metadata are restored from a backup of the empty partition. The bucket is not. */
       !wasRestored ->
       depose(); wasRestored = 1; logs[0] = 0; logs[1] = 0; committed = 0; isr = 3; mayLack = (HAS(RESTART_RECOVERS) -> 3 : 0)
     }
  :: d_step { IS_SERVING && !IS_PREFIX(uploaded, logs[leader]) -> assert(false) } /* 4 */
  od
}
