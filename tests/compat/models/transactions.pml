/*
 * A partition leader that aborts hanging transactions, one producer that keeps its epoch, and its coordinator.
 *
 * The leader never aborts a record of a transaction that the coordinator knows, and no transaction hangs forever.
 */
#include "without.pml"

#define ABORT            1 /* the leader aborts a transaction that the coordinator does not know */
#define ALL_COORDINATORS 2 /* an unavailable coordinator is not taken to know nothing */
#define UNCHANGED        3 /* the leader aborts only if the producer has appended nothing since the question */

#define TRANSACTIONS_MAX 2

bit isKnown;      /* the coordinator has recorded the partition, and will send a marker */
bit isOpen;       /* in the partition */
bit hasLiveBatch; /* the open transaction has a batch of the transaction that the coordinator knows */
byte appends;     /* batches and markers of the producer */
byte transactions;

bit isAsking, isAnswered, answer;
byte appendsAtQuestion;

init {
  atomic {
    readWithout();
    if
    :: isOpen = 1 /* an imported log */
    :: skip
    fi
  }
  do
  :: d_step { !isKnown && transactions < TRANSACTIONS_MAX -> isKnown = 1; transactions++ }
  :: d_step { isKnown && !hasLiveBatch -> isOpen = 1; hasLiveBatch = 1; appends++ }
  :: d_step { isKnown -> isOpen = 0; hasLiveBatch = 0; isKnown = 0; appends++ } /* The marker is committed. */
  :: d_step { isKnown -> hasLiveBatch = 0; isKnown = 0 }                        /* A restore makes the coordinator forget. */
  :: d_step { HAS(ABORT) && isOpen && !isAsking -> isAsking = 1; appendsAtQuestion = appends }
  :: d_step { isAsking && !isAnswered -> isAnswered = 1; answer = isKnown }
  :: d_step { isAsking && !isAnswered -> isAnswered = 1; answer = HAS(ALL_COORDINATORS) } /* The request fails. */
  :: d_step {
       isAnswered ->
       if
       :: !answer && (appends == appendsAtQuestion || !HAS(UNCHANGED)) -> assert(!hasLiveBatch); isOpen = 0
       :: else
       fi;
       isAsking = 0; isAnswered = 0; answer = 0; appendsAtQuestion = 0
     }
  :: timeout -> assert(!isOpen); break
  od
}
