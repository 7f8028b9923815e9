/**
 * ProbeDisks (10060), an Ottla extension between brokers. A broker whose fsyncs are slow asks how long those of another
 * broker take.
 */
import { api } from '../codec.ts'
import { int16, int32, string } from '../types.ts'

export const ProbeDisks = api(10_060, 'ProbeDisks', { versions: [0, 0], flexible: 0, listeners: ['broker'] }, {
  request: {
    brokerId:      int32,
    /**
     * Set if the sender has released its session because this directory hangs. Clients cannot ask it then, so the
     * receiver reports it.
     */
    hungDirectory: string.nullable(),
  },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode:      int16,
    /** The time of an fsync in the slowest log directory; −1 if it is unknown. */
    syncMs:         int32,
  },
})
