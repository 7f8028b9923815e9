/**
 * Sends the answers of one machine whose state is committed. Owns the last doubt: whether this broker still was the coordinator when
 * it decided them. Without a session in the metadata store, another broker may have taken its place, with members and
 * offsets that this one does not know. A replica that received a response of this broker after the decision, and then fetched
 * again, did not lead at the time of the decision. So the answers wait for such a fetch from each replica that could be elected.
 * If they do not come, the clients look for the coordinator again.
 */
import { type Clock, PerTurnQueue, type Timer, type Timers } from '@ottla/base/time'
import { SILENT_FOLLOWER_MS } from '../../partition/leader/leader-epoch-state.ts'
import type { Partition } from '../../partition/partition.ts'
import { PARKED_STEPS_MAX, rejectAnswers } from './parked-answers.ts'
import type { Answer } from './state-machine.ts'

/** Answers that one step, or one fetch of a follower, sends in one turn of the event loop. */
export const GIVEN_AT_ONCE_MAX = 200
/** Fetches of followers are looked for this often, while answers wait for them. */
const LOOK_MS = 20

export interface CommittedAnswersOptions {
  readonly partition: Pick<Partition, 'leaderRole'>
  readonly clock: Clock
  readonly timers: Timers
}

interface Doubtful {
  readonly answers: readonly Answer[]
  /** By the monotonic clock. */
  readonly decidedMs: number
}

export class CommittedAnswers {
  readonly #options: CommittedAnswersOptions
  /** Answers that wait for a later turn. They are sent even if the machine is unloaded. */
  readonly #later: PerTurnQueue
  #doubtful: Doubtful[] = []
  #timer: Timer | null = null

  constructor(options: CommittedAnswersOptions) {
    this.#options = options
    this.#later = new PerTurnQueue({ perTurnMax: GIVEN_AT_ONCE_MAX, timers: options.timers })
  }

  send(answers: readonly Answer[], decidedMs = this.#options.clock.monotonicMs()): void {
    if (this.#wasLeaderAt(decidedMs)) return this.#give(answers)
    if (this.#doubtful.length >= PARKED_STEPS_MAX) return rejectAnswers(answers, 'COORDINATOR_NOT_AVAILABLE')
    this.#doubtful.push({ answers, decidedMs })
    this.#timer ??= this.#options.timers.after(LOOK_MS, this.#look)
  }

  /** Whether an answer that is decided now would be sent at once. */
  get isSure(): boolean {
    return this.#wasLeaderAt(this.#options.clock.monotonicMs())
  }

  rejectAll(): void {
    this.#timer?.cancel()
    this.#timer = null
    const rejected = this.#doubtful
    this.#doubtful = []
    for (const { answers } of rejected) rejectAnswers(answers, 'NOT_COORDINATOR')
  }

  readonly #look = (): void => {
    this.#timer = null
    const lateMs = this.#options.clock.monotonicMs() - SILENT_FOLLOWER_MS
    const waiting = this.#doubtful
    this.#doubtful = []
    const sure: Answer[] = []
    for (const each of waiting) {
      if (this.#wasLeaderAt(each.decidedMs)) for (const answer of each.answers) sure.push(answer)
      else if (each.decidedMs <= lateMs) rejectAnswers(each.answers, 'NOT_COORDINATOR')
      else this.#doubtful.push(each)
    }
    if (this.#doubtful.length > 0) this.#timer = this.#options.timers.after(LOOK_MS, this.#look)
    this.#give(sure)
  }

  #wasLeaderAt(decidedMs: number): boolean {
    return this.#options.partition.leaderRole?.wasLeaderAt(decidedMs) === true
  }

  /**
   * There may be an answer for each of many members. Each is a reply to encode and a socket to write to, so only some of them are
   * sent in each turn.
   */
  #give(answers: readonly Answer[]): void {
    for (const [index, answer] of answers.entries()) {
      if (index < GIVEN_AT_ONCE_MAX) answer.give()
      else this.#later.add(() => answer.give())
    }
  }
}
