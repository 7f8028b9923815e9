/**
 * The entry point for planned restarts: whether brokers may stop, whether they have stopped, and whether they are back.
 */

export { ProcessWatch } from './process-watch.ts'
export { HiddenTopicsError, isOttla, readReplication, restartProblemOf, storeWarnings } from './read-replication.ts'
export {
  laggingOn,
  type Replicated,
  type Replication,
  type Shortfall,
  shortfallsOf,
  unavoidableShortfalls,
} from './stop-rule.ts'
