/**
 * The only member of a consumer group, in its own process. A consumer commits after each batch. A copier writes the
 * batch's keys to another topic, and commits in the same transaction; if that fails, it aborts and tries again.
 *
 * The program's arguments are `BOOTSTRAP SOURCE GROUP METADATA_AGE_MS [TARGET TRANSACTIONAL_ID]`, with an empty age for
 * the default. It prints `read KEY…` for each batch, and then `committed KEY…` or `failed ERROR`. It exits after an
 * error from which the client cannot recover.
 */
import { Child } from '../../support/child.ts'
import { HANG_MS } from '../../support/wait-until.ts'
import { Progress, type SourceRecord } from './progress.ts'

export interface ReaderOptions {
  readonly bootstrap: string
  readonly source: string
  readonly group: string
  readonly metadataAgeMs: number | undefined
  readonly copy: { readonly target: string; readonly transactionalId: string } | undefined
}

/** The longest time without progress. It outlasts a group's session. */
const STUCK_MS = 60_000

export class Reader implements AsyncDisposable {
  readonly options: ReaderOptions
  readonly progress = new Progress()
  readonly #child: Child

  constructor(program: readonly string[], options: ReaderOptions) {
    const { bootstrap, source, group, metadataAgeMs = '', copy } = options
    const args = [bootstrap, source, group, `${metadataAgeMs}`, ...(copy ? [copy.target, copy.transactionalId] : [])]
    this.options = options
    this.#child = new Child([...program, ...args], { onLine: (line) => this.progress.take(line) })
  }

  get isRunning(): boolean {
    return this.#child.isRunning
  }

  /** Resolves when its commits cover the records. A reader that hangs or exits instead is stuck. */
  async catchUp(records: readonly SourceRecord[], source: () => readonly SourceRecord[]): Promise<void> {
    if (this.progress.isStuck) return
    const missing = (): number => new Set(records).difference(new Set(this.progress.coveredIn(source()))).size
    // A busy machine can take longer than STUCK_MS to start the program.
    const timeoutMs = this.progress.lastKey < 0 ? HANG_MS : STUCK_MS
    try {
      for (let before = missing(); before > 0; before = missing())
        await this.#child.until('a commit', () => missing() < before, { intervalMs: 200, timeoutMs })
    } catch (error) {
      const lastError = this.#child.errors.match(/^\S.*/gm)?.at(-1)
      this.progress.abandon(this.#child.isRunning ? String(error) : `Exited: ${lastError}`)
      await this.#child.kill()
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#child.kill()
  }
}
