/** Starts, kills and replaces the applications that copy a topic in transactions, with one process per application at a time. */
import { type ChildProcess, spawn } from 'node:child_process'
import { join } from 'node:path'
import { deferred } from '@ottla/base'
import { kafkaJars } from '../../support/apache-kafka.ts'
import { NODE26, PYTHON, REPOSITORY, succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { type Command, jvmProgram, pythonProgram, QUICK_JVM } from '../foreign/toolchains.ts'

const SOURCES = join(REPOSITORY, 'tests/compat/transactions')

export interface CopierProgram {
  readonly name: string
  /** The command-line arguments that precede and follow the standard arguments: bootstrap, source, target and the copier's name. */
  readonly ready: () => Promise<{ readonly before: Command; readonly after?: readonly string[] }>
}

export const COPIERS: readonly CopierProgram[] = [
  { name: 'java-classic', ready: () => javaCopier('classic') },
  { name: 'java-consumer', ready: () => javaCopier('consumer') },
  {
    name: 'librdkafka',
    ready: async () => ({ before: [(await pythonProgram('confluent.py', []))[0], join(SOURCES, 'copy_confluent.py')] }),
  },
  { name: 'debian-librdkafka', ready: async () => ({ before: [PYTHON, join(SOURCES, 'copy_confluent.py')] }) },
  { name: 'spring', ready: async () => ({ before: await jvmProgram('SpringCopy', []) }) },
  { name: 'ottla', ready: async () => ({ before: [NODE26, join(SOURCES, 'copy-ottla.ts')] }) },
]

async function javaCopier(protocol: string) {
  const jars = join(await kafkaJars(), '*')
  const classes = new TempDirectory('copier')
  await succeed('javac', ['-nowarn', '-cp', jars, '-d', classes.path, join(SOURCES, 'Copy.java')])
  return { before: ['java', ...QUICK_JVM, '-cp', `${classes.path}:${jars}`, 'Copy'] as const, after: [protocol] }
}

/** An application that copies a topic. Its process is restarted automatically until the application is disposed. */
export class Copier implements AsyncDisposable {
  readonly #command: Command
  readonly #children = new Set<ChildProcess>()
  #newest: ChildProcess | null = null
  #isOver = false
  /** The output of its processes, excluding startup lines. */
  readonly events: string[] = []
  starts = 0

  constructor(command: Command) {
    this.#command = command
    this.#start()
  }

  /**
   * Kills the process, which is restarted immediately. Returns false if the newest process was already killed and has not exited
   * yet.
   */
  kill(): boolean {
    return this.#newest?.killed === false && this.#newest.kill('SIGKILL')
  }

  /** Starts a second process with the same transactional id. The older process keeps running until it is fenced. */
  replace(): void {
    this.#start()
  }

  /** Stops the application gracefully, without restarting it. */
  stop(): Promise<void> {
    return this.#end('SIGTERM')
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#end('SIGKILL')
  }

  async #end(signal: NodeJS.Signals): Promise<void> {
    this.#isOver = true
    const ends = Array.from(this.#children, async (child) => {
      const ended = deferred<void>()
      child.once('close', () => ended.resolve())
      child.kill(signal)
      await ended.promise
    })
    await Promise.all(ends)
  }

  #start(): void {
    const [program, ...args] = this.#command
    const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'] })
    const end = (): void => void child.kill('SIGKILL')
    process.once('exit', end)
    this.#children.add(child)
    this.#newest = child
    this.starts++
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (chunk: Buffer) => {
        const lines = String(chunk).split('\n')
        this.events.push(...lines.filter((line) => line !== '' && line !== 'ready' && !line.startsWith('SLF4J')))
      })
    }
    child.on('close', () => {
      process.off('exit', end)
      this.#children.delete(child)
      if (this.#newest === child && !this.#isOver) this.#start()
    })
  }
}
