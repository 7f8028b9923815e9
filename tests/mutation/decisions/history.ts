/** The decisions about the history of the metadata, and about the sessions of brokers. */
import type { DecidingFile } from '../deciding-files.ts'

const HISTORY = 'packages/broker/src/cluster/history'
const MEMBERSHIP = 'packages/broker/src/cluster/membership'

export const DECIDING_FILES: readonly DecidingFile[] = [
  {
    path: 'packages/metadata/src/image/history.ts',
    decides: ['fenced'],
    functions: ['containsPosition', 'isAheadOf', 'advanceHistory'],
  },
  {
    path: 'packages/broker/src/lifecycle/check-history.ts',
    decides: ['fenced'],
    functions: ['checkHistory', 'holdIfBehind'],
    equivalent: [['brokerId !== null → true', 'If no directory has a broker id, none has an owner to check']],
  },
  {
    path: `${HISTORY}/hold.ts`,
    decides: ['fenced'],
    functions: ['placeHold', 'reportsIn'],
  },
  {
    path: `${HISTORY}/copy-files.ts`,
    decides: ['truncated', 'acknowledged'],
    functions: ['readCopy', 'payloadsIn', 'create', 'append', 'hasRoomFor'],
    equivalent: [
      [
        'at + HEADER_BYTES <= bytes.length → at + HEADER_BYTES < bytes.length',
        'A header at the very end has no payload, which ends the file too',
      ],
      ['size < bytes → size <= bytes', 'It writes zero bytes'],
    ],
  },
  {
    path: `${HISTORY}/metadata-copy.ts`,
    decides: ['fenced', 'deleted'],
    functions: ['byAge', 'findCopy', '#continueWith', '#rewrite'],
    equivalent: [
      ["outcome !== 'abandoned' → true", 'Another directory is tried after an abandoned write, and its outcome counts'],
      [`'abandoned' → ""`, 'The same comparison'],
      [`'abandoned' → ""`, 'The result of `#adopt` for the same comparison'],
      [`'stalled' → ""`, 'Any value that differs from the other two states has the same effect'],
      [`'failing' → ""`, 'Any value that differs from the other two states has the same effect'],
    ],
  },
  {
    path: `${HISTORY}/recovery-plan.ts`,
    decides: ['elected', 'fenced'],
    functions: [
      'planRecovery',
      'mayHaveDiverged',
      'isOfAbandonedHistory',
      'recoveredDocuments',
      'restarted',
      'outlookOf',
    ],
    equivalent: [
      ['leaderEpoch > LEADER_EPOCH_MAX → leaderEpoch >= LEADER_EPOCH_MAX', 'The epoch is even, and the limit is odd'],
    ],
  },
  {
    path: `${HISTORY}/recovery.ts`,
    decides: ['deleted', 'fenced'],
    functions: ['recover', 'requestHold', 'load', 'nestedPrefixes'],
  },
  {
    path: `${MEMBERSHIP}/broker-session.ts`,
    decides: ['fenced'],
    functions: ['isLive', 'isExpired'],
  },
  {
    path: `${MEMBERSHIP}/controller-watch.ts`,
    decides: ['elected'],
    functions: ['#watch'],
    equivalent: [
      ['silentReports.size === 0 → false', 'Without reports, the next line finds none either'],
      [`\`broker-\${brokerId}-controller\` → \`\``, 'The client id of a probe appears only in logs and metrics'],
      [
        'await connection?.[Symbol.asyncDispose]() → connection?.[Symbol.asyncDispose]()',
        'A connection closes synchronously',
      ],
    ],
  },
  {
    path: `${MEMBERSHIP}/data-generations.ts`,
    decides: ['elected'],
    functions: ['#advanceGeneration', '#publish'],
    equivalent: [['true → false', 'The first generation sets `#isNoted` before it is read']],
  },
  { path: `${MEMBERSHIP}/disk-watch.ts`, decides: ['fenced', 'elected'], functions: ['#state', 'check', 'isHung'] },
  {
    path: `${MEMBERSHIP}/registration.ts`,
    decides: ['fenced'],
    functions: ['register', '#fenceItself', '#endWhenReplaced', '#writeSessionKey', 'isSuccessor', 'holderOfAddress'],
    equivalent: [
      ['{ signal: this.#stop.signal } → {}', 'The wait ends with the watcher, and `end` does nothing after a stop'],
      ["{ // An embedded store may be on th…'session.update-failed', error }) } → {}", 'Only a log line differs'],
      ['round.abort() → ;', 'The wait ends when the session key is gone, and aborts a signal that no one reads'],
      ['{ signal } → {}', 'The same wait as that of `round.abort()`'],
      [`'brokers/' → ""`, 'Only the revision of the read is used, which is the same for every prefix'],
      ['other.id === broker.id → false', '`untilIdIsFree` has just awaited the end of any session with this id'],
    ],
  },
  {
    path: `${MEMBERSHIP}/session-confirmation.ts`,
    decides: ['fenced', 'deleted'],
    functions: ['confirmSession', '#refresh'],
  },
  {
    path: `${MEMBERSHIP}/session-revocation.ts`,
    decides: ['fenced'],
    functions: ['connectionRefused', 'planRevocation'],
  },
  {
    path: `${MEMBERSHIP}/unresponsive-leaders.ts`,
    decides: ['fenced', 'elected'],
    functions: ['publish', 'planUnresponsiveLeader', 'planUnreachableController', 'ifMostHaveReported'],
    equivalent: [
      ['image.silentReports.size === 0 → false', 'Without reports, the loop skips every session'],
      [
        "{ logger.warn('Failed to report an … leaderId, error, }) return false } → {}",
        'Only a log line differs, because undefined is falsy too',
      ],
      [
        'image.sessions.get(brokerId)?.revision → image.sessions.get(brokerId).revision',
        'Both callers have found the session in the same image',
      ],
    ],
  },
]
