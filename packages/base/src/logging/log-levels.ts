/**
 * The log levels of a process, which can change while it runs. The names of the levels are Kafka's. An entry belongs to
 * a part of the broker by the first word of its `event` field, so no component needs a logger of its own. Every other
 * entry belongs to the root.
 */

export type LogLevel = 'debug' | 'info' | 'warn' | 'error'

/**
 * The lowest level that each of Kafka's levels writes. FATAL writes errors, because the cause of a crash is logged as
 * one.
 */
const THRESHOLDS = {
  TRACE: 'debug',
  DEBUG: 'debug',
  INFO: 'info',
  WARN: 'warn',
  ERROR: 'error',
  FATAL: 'error',
} as const

export type LevelName = keyof typeof THRESHOLDS

export const LEVEL_NAMES = Object.keys(THRESHOLDS) as readonly LevelName[]

export const ROOT_LOGGER = 'root'

/** The first words of the events of each part. */
const EVENTS: { readonly [part: string]: readonly string[] } = {
  cleaner: ['cleaner'],
  controller: ['controller', 'election', 'topic', 'internal-topic'],
  coordinators: ['coordinator', 'transaction', 'streams-group'],
  links: ['link', 'mirror'],
  membership: ['broker', 'cluster', 'session', 'registration', 'data-generation', 'clock'],
  metadata: ['metadata-store', 'metadata-copy', 'etcd', 'postgres'],
  network: ['connection', 'listener', 'sendfile'],
  replication: ['replica', 'leader', 'isr', 'partition'],
  requests: ['request'],
  retention: ['retention'],
  security: ['security', 'authentication', 'acl', 'oauth', 'tls'],
  services: ['service', 'console', 'registry'],
  'share-groups': ['share-group', 'share-partition', 'share-coordinator', 'dead-letters'],
  storage: ['log', 'log-directory', 'partition-directory', 'journal', 'checkpoint', 'file'],
  tiering: ['tiering', 'object-store', 'object-store-lease', 'diskless', 'diskless-cache'],
}

const PART_OF_WORD: ReadonlyMap<string, string> = new Map(
  Object.entries(EVENTS).flatMap(([part, words]) => words.map((word) => [word, part] as const)),
)

export const LOGGER_NAMES: readonly string[] = [ROOT_LOGGER, ...Object.keys(EVENTS)]

export class LogLevels {
  #root: LevelName
  /** The parts that do not follow the root. */
  readonly #parts = new Map<string, LevelName>()

  constructor(root: LogLevel) {
    this.#root = root.toUpperCase() as LevelName
  }

  /** Returns the effective level of one of `LOGGER_NAMES`. */
  get(logger: string): LevelName {
    return this.#parts.get(logger) ?? this.#root
  }

  set(logger: string, level: LevelName): void {
    if (logger === ROOT_LOGGER) this.#root = level
    else this.#parts.set(logger, level)
  }

  /** Lets a part follow the root again. */
  unset(part: string): void {
    this.#parts.delete(part)
  }

  /** Returns the lowest level that is written for an entry with this `event` field. */
  thresholdOf(event: unknown): LogLevel {
    if (this.#parts.size === 0 || typeof event !== 'string') return THRESHOLDS[this.#root]
    return THRESHOLDS[this.get(PART_OF_WORD.get(event.split('.', 1)[0]!) ?? ROOT_LOGGER)]
  }
}
