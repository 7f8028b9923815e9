/** Wires the audit trail of a broker. This file is loaded only with `audit.enable`. */
import { ConfigError } from '@ottla/config'
import { levelToRaise, type MetadataImage, SECURITY_LEVEL } from '@ottla/metadata'
import { AuditTrail, type AuditTrailOptions } from '../audit/audit-trail.ts'
import { TopicWriter, type TopicWriterParts } from '../audit/topic-writer.ts'
import type { ControllerClient } from '../cluster/commands/controller-client.ts'
import { AuditedAccess } from '../handlers/dispatch/audited-access.ts'
import { AuditedRequests, actorOf } from '../handlers/dispatch/audited-requests.ts'

/** The trail owns `lines`, because it writes after the coordinators have closed their connections. */
type Options = Omit<AuditTrailOptions, 'write'> &
  TopicWriterParts & { readonly lines: AsyncDisposable; readonly controller: ControllerClient }

export class BrokerAudit implements AsyncDisposable {
  readonly trail: AuditTrail
  readonly requests: AuditedRequests
  /** Undefined without `audit.access.topics`. */
  readonly access: AuditedAccess | undefined
  readonly #image: () => MetadataImage
  readonly #lines: AsyncDisposable

  constructor(options: Options) {
    this.#image = options.image
    this.#lines = options.lines
    this.trail = new AuditTrail({ ...options, write: (batch) => writer.write(batch) })
    this.requests = new AuditedRequests({ ...options, trail: this.trail })
    const config = options.config()
    const topics = config.list('audit.access.topics')
    if (topics.length > 0)
      this.access = new AuditedAccess({
        ...options,
        topics,
        intervalMs: config.int('audit.access.interval.ms'),
        record: (context, action) => this.trail.accessed(actorOf(context), action),
      })
    const writer: TopicWriter = new TopicWriter({
      ...options,
      controller: this.requests.controller(options.controller, null),
    })
  }

  /** Throws ConfigError if brokers that would let clients write the audit topic can still join the cluster. */
  checkLevel(): void {
    const { clusterId, features } = this.#image()
    const level = clusterId === '' ? null : levelToRaise(features, SECURITY_LEVEL)
    if (level === null) return
    const advice = `Upgrade all brokers without it, then run: ottla cluster features --set ${level}`
    throw new ConfigError([
      `Cannot start with audit.enable=true: it requires a higher feature level in this cluster. ${advice}`,
    ])
  }

  async start(): Promise<void> {
    // Another broker may have created the cluster since the first check.
    this.checkLevel()
    await this.trail.start()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await using _lines = this.#lines
    await this.trail[Symbol.asyncDispose]()
  }
}
