/** The names under which Ottla 0.1.0 exported these types. */
import type { ClientEventData } from '../client-events.ts'
import type { AsyncFormat } from '../formats.ts'
import type { Sender } from '../typed-topic.ts'

/** @deprecated Use ClientEventData. */
export type ClientFacts = ClientEventData

/** @deprecated Use AsyncFormat. */
export interface LateFormat<In, Out = In> extends Omit<AsyncFormat<In, Out>, 'isAsync'> {
  readonly isLate: true
}

/** @deprecated Use Sender. */
export type Sends = Sender
