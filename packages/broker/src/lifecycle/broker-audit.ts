/** Wires the audit trail of a broker. This file is loaded only with `audit.enable`. */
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
  readonly #lines: AsyncDisposable

  constructor(options: Options) {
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

  async [Symbol.asyncDispose](): Promise<void> {
    await using _lines = this.#lines
    await this.trail[Symbol.asyncDispose]()
  }
}
